// Scenarios with the library, for a process that behaves as on macOS (libc.ts). The arguments are a scenario's name and its values. The
// result is printed as JSON.
const { once } = require("node:events");
const { createSocket } = require("node:dgram");
const { writeFileSync } = require("node:fs");
const net = require("node:net");
const os = require("node:os");
const { join } = require("node:path");
const { setTimeout: pause } = require("node:timers/promises");
const dnsPacket = require("dns-packet");
const { Worker } = require("node:worker_threads");
const { startHost } = require("../../../build/library.cjs");

const settings = { resolvConf: "/dev/null" };

/** Resolves to "ok", or to the error's message. */
const outcomeOf = (work) =>
  work.then(
    () => "ok",
    (error) => error.message,
  );

async function listen(options) {
  const server = net.createServer((socket) => socket.destroy()).listen(options);
  await once(server, "listening");
  return server;
}

async function withHost(work) {
  const host = await startHost({ settings });
  await host.network.create({ name: "lab", enableIpv6: true });
  return await work(host).finally(() => host.close());
}

const publish = (host, hostAddress, hostPortFirst) =>
  host.sandbox.create({
    name: "vm",
    machine: {},
    attachments: [{ network: "lab" }],
    publish: [{ hostAddress: hostAddress || undefined, hostPortFirst, portFirst: 80 }],
  });

const SCENARIOS = {
  /** Publishes the port of a server. */
  async publishBeside(serverAddress, hostAddress) {
    const server = await listen({ host: serverAddress, port: 0 });
    return await withHost((host) => outcomeOf(publish(host, hostAddress, server.address().port)));
  },

  /** Starts a server at a published port, and again when that is withdrawn. */
  listenBeside: (serverAddress) =>
    withHost(async (host) => {
      const { sandbox } = await publish(host, "", 0);
      const place = { host: serverAddress, port: sandbox.ports[0].hostPort };
      const during = await outcomeOf(listen(place));
      await host.sandbox.remove({ sandbox: "vm", force: true });
      return { during, after: await outcomeOf(listen(place)) };
    }),

  /** Gives a NIC one more address while a port is published. Waits until the host listens there, and then starts a server. */
  listenAtNewAddress: (address) =>
    withHost(async (host) => {
      const { sandbox } = await publish(host, "", 0);
      const port = sandbox.ports[0].hostPort;
      const before = os.networkInterfaces();
      os.networkInterfaces = () => ({ ...before, en9: [{ address, cidr: `${address}/32`, family: "IPv4", internal: false }] });
      const { listen: listenNow } = net.Server.prototype;
      await new Promise((resolve) => {
        net.Server.prototype.listen = function (options) {
          if (options.host === address) this.once("listening", resolve);
          return listenNow.call(this, options);
        };
      });
      return await outcomeOf(listen({ host: address, port }));
    }),

  /** Lets a program forward the port of a server. */
  async forwardBeside(serverAddress) {
    const server = await listen({ host: serverAddress, port: 0 });
    return await withHost(async (host) => {
      const app = await host.createProgram({ name: "app", network: "lab" });
      return await outcomeOf(app.forward("db:80", { port: server.address().port }));
    });
  },

  /** Joins a manager to which the system allows no connection. */
  joinUnreachable: () =>
    withHost(async (manager) => {
      const { token, status } = await manager.cluster.init();
      net.Socket.prototype.connect = function () {
        process.nextTick(() => this.destroy(Object.assign(new Error("connect EHOSTUNREACH"), { code: "EHOSTUNREACH" })));
        return this;
      };
      return await withHost((worker) => outcomeOf(worker.cluster.join({ token, managers: status.managerAddresses })));
    }),

  /** Returns how many of so many clients a published port greets at a time. */
  manyConnections: (count) =>
    withHost(async (host) => {
      const app = await host.createProgram({ name: "app", network: "lab" });
      app.listen(80, (socket) => socket.on("error", () => {}).write("hello"));
      const { sandbox } = await host.sandbox.update({ sandbox: "app", publishAdd: [{ hostAddress: "127.0.0.1", portFirst: 80 }] });
      const greet = () =>
        outcomeOf(
          once(
            net.connect(sandbox.ports[0].hostPort, "127.0.0.1").on("error", () => {}),
            "data",
          ),
        );
      const outcomes = await Promise.all(Array.from({ length: Number(count) }, greet));
      return outcomes.filter((outcome) => outcome === "ok").length;
    }),

  /** Returns how many requests the stores of twelve hosts had under way at most. */
  async busyStores(folder) {
    let busy = 0;
    let most = 0;
    const { postMessage, emit } = Worker.prototype;
    Worker.prototype.postMessage = function (message) {
      most = Math.max(most, ++busy);
      postMessage.call(this, message);
    };
    Worker.prototype.emit = function (name, ...values) {
      if (name === "message" && values[0].id !== null) busy--;
      return emit.call(this, name, ...values);
    };
    const hosts = await Promise.all(Array.from({ length: 12 }, (_, n) => startHost({ settings, stateDir: join(folder, `${n}`) })));
    await Promise.all(hosts.map((host) => host.network.create({ name: "lab" })));
    await Promise.all(hosts.map((host) => host.close()));
    return most;
  },

  /** Looks up a company's name before and after a VPN comes up. `report` is the file that the stand-in for scutil prints. */
  async splitDns(report) {
    const entry = async (number, domain, address) => {
      const server = createSocket("udp4").bind(0, "127.0.0.1");
      server.on("message", (query, from) => {
        const { id, questions } = dnsPacket.decode(query);
        const answers = questions.filter(({ type }) => type === "A").map(({ name }) => ({ type: "A", name, ttl: 3600, data: address }));
        server.send(dnsPacket.encode({ type: "response", id, questions, answers }), from.port, from.address);
      });
      await once(server, "listening");
      return `\nresolver #${number}\n${domain}  nameserver[0] : 127.0.0.1\n  port     : ${server.address().port}\n`;
    };
    const home = `DNS configuration\n${await entry(1, "", "10.73.0.201")}`;
    const withVpn = home + (await entry(2, "  domain   : corp.example\n", "10.73.0.202"));
    const appOn = async (host) => {
      await host.network.create({ name: "lab", ipam: [{ subnet: "10.73.0.0/24" }] });
      const app = await host.createProgram({ name: "app", network: "lab" });
      // Nothing has these addresses, so the error tells which one the name has led to.
      return (name) => once(app.connect({ host: name, port: 80, timeoutMs: 100 }), "error").then(([error]) => error.address ?? error.code);
    };
    writeFileSync(report, home);
    const lookUp = await appOn(await startHost());
    const withOwnFile = await (await appOn(await startHost({ settings })))("wiki.corp.example");
    const before = await lookUp("wiki.corp.example");
    writeFileSync(report, withVpn);
    let during = before;
    while (during === before) during = await pause(50).then(() => lookUp("wiki.corp.example"));
    return { withOwnFile, before, during, other: await lookUp("example.org") };
  },

  openStore: (stateDir) => outcomeOf(startHost({ settings, stateDir }).then((host) => host.close())),
};

const [name, ...values] = process.argv.slice(2);
SCENARIOS[name](...values).then((result) => process.stdout.write(JSON.stringify(result), () => process.exit(0)));
