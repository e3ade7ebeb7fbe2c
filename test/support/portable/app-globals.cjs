// An app's test that replaces globals at some moment, and uses all parts of embedded hosts. Any test runner can load it.
const assert = require("node:assert");
const { once } = require("node:events");

const MOMENTS = ["before the import", "before the start", "after the start", "for a while"];
const SETTINGS = { resolvConf: "/dev/null" };
const DELAY_MS = 50;

async function startCluster(manager, worker) {
  const { token, status } = await manager.cluster.init();
  await manager.network.create({ name: "lab", driver: "overlay", options: { encrypted: "" } });
  await worker.cluster.join({ token, managers: status.managerAddresses });
}

/** The request needs timers: for health checks, and for the delay. */
async function fetchFromOtherHost(manager, worker) {
  const health = { protocol: "http", port: 80, intervalMs: 100 };
  await manager.service.create({ name: "web", networks: [{ network: "lab" }], health });
  const member = await manager.createProgram({ name: "member", network: "lab", service: "web" });
  const server = require("node:http").createServer((_, response) => response.end("hello"));
  member.listen(80, server);
  // Nothing but the calls lets the event loop turn here.
  for (let members = []; members[0]?.state !== "serving";) {
    members = (await worker.service.inspect({ service: "web" })).service.members;
  }
  const client = await worker.createProgram({ name: "client", network: "lab" });
  await manager.fault.add({ from: [{ name: "member" }], to: [{ name: "host:worker" }], delayMs: DELAY_MS });
  assert.strictEqual(await (await client.fetch("http://web/")).text(), "hello");
}

/** The server speaks first, as MySQL does. A mock would wait for a request. */
async function reachMachine(host) {
  const server = require("node:net").createServer((socket) => socket.end("welcome"));
  await once(server.listen(0, "127.0.0.1"), "listening");
  const { port } = server.address();
  const { gateway } = (await host.network.create({ name: "out" })).network.ipam[0];
  const program = await host.createProgram({ network: "out", egress: [`${gateway}:${port}`] });
  const socket = program.connect(port, gateway);
  assert.strictEqual(String(await once(socket, "data")), "welcome");
  socket.destroy();
  await once(server.close(), "close");
}

/** A mock would refuse the request, and let the health check connect to a server that is down. */
async function serveLocalServer(host) {
  const server = require("node:http").createServer((_, response) => response.end("local"));
  await once(server.listen(0, "127.0.0.1"), "listening");
  const { port } = server.address();
  await host.network.create({ name: "in", internal: true });
  const program = await host.createProgram({ name: "local", network: "in" });
  await program.serve(80, port);
  assert.strictEqual(await (await program.fetch("http://local/")).text(), "local");
  await program.close();
  await once(server.close(), "close");

  // The checks begin once the port is served.
  await host.service.create({ name: "db", networks: [{ network: "in" }] });
  await (await host.createProgram({ service: "db" })).serve(80, port);
  await host.service.update({ service: "db", health: { protocol: "tcp", port: 80, intervalMs: 100 } });
  for (let members = []; !JSON.stringify(members).includes("its local server is down");) {
    members = (await host.service.inspect({ service: "db" })).service.members;
  }
}

/**
 * `load` returns the library. `install` replaces the globals, and fake clocks have to show a time before 2020. `remove` restores them.
 * It is only called for the moment "for a while".
 */
async function useHosts({ moment, load, install, remove }) {
  assert(MOMENTS.includes(moment), moment);
  if (moment === "before the import") await install();
  const { startHost, connect } = await load();
  if (moment === "before the start") await install();
  const manager = await startHost({ name: "manager", settings: SETTINGS });
  const worker = await startHost({ name: "worker", settings: SETTINGS });
  try {
    if (moment === "after the start" || moment === "for a while") await install();
    await startCluster(manager, worker);
    if (moment === "for a while") await remove();
    await fetchFromOtherHost(manager, worker);
    await reachMachine(worker);
    await serveLocalServer(manager);
    const bySocket = await connect({ socket: manager.socket });
    const { network } = await bySocket.network.inspect({ network: "lab" });
    bySocket.close();
    assert(network.createdAt > "2020", network.createdAt);
    await worker.close();
    assert.strictEqual((await manager.cluster.listNodes()).nodes.length, 1);
  } finally {
    await worker.close();
    await manager.close();
  }
}

module.exports = { MOMENTS, useHosts };
