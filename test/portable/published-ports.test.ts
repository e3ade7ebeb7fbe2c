// Published ports on loopback, and a guest's way to a server there. test/e2e/portable-internet.test.ts has other machines and IPv6.
import { once } from "node:events";
import { type AddressInfo, connect, createServer, type Server, type Socket } from "node:net";
import { expect, it, onTestFinished } from "vitest";
import { expectRemedy } from "../support/diagnostics.ts";
import { temporaryFolder } from "../support/folders.ts";
import { type Api, cluster, host, warningsOf } from "../support/portable/hosts.ts";
import { bootTcp, routedGuest, routerOf } from "../support/portable/tcp-guests.ts";
import { errorOf, readAll, seededBytes } from "../support/tcp/wire.ts";

const LOCALHOST = "127.0.0.1";
const GATEWAY = "10.73.0.1";
const IPAM = { ipam: [{ subnet: "10.73.0.0/24" }] };
const ON_LAB = { attachments: [{ network: "lab" }] };
const stateDirs = [temporaryFolder(), temporaryFolder()] as const;

const to = (portFirst: number, hostPortFirst = 0) => ({ hostAddress: LOCALHOST, hostPortFirst, portFirst });
const dial = (port: number): Socket => connect({ host: LOCALHOST, port, allowHalfOpen: true });
const fetch = (port: number): Promise<string> => readAll(dial(port).end()).then(String, (error) => error.code);
const portsOf = async (api: Api, sandbox: string): Promise<number[]> =>
  (await api.sandbox.inspect({ sandbox })).sandbox!.ports.map(({ hostPort }) => hostPort);
const checked = (port: number) => ({ protocol: "tcp", port });
const statesOf = async (api: Api) => (await api.service.inspect({ service: "web" })).service!.members.map(({ state }) => state);
const diagnostics = async (api: Api) => (await api.node.status()).diagnostics;

async function listening(port = 0): Promise<Server & { readonly port: number }> {
  const server = createServer((socket) => socket.on("error", () => {}).pipe(socket));
  await once(server.listen(port, LOCALHOST), "listening");
  onTestFinished(() => void server.close());
  return Object.assign(server, { port: (server.address() as AddressInfo).port });
}

it.each(["bridge", "overlay"])("leads a free port to a machine on a network of the driver %s, until it is removed", async (driver) => {
  const [api] = await cluster("a");
  await api.network.create({ name: "lab", driver, ...IPAM });
  (await routedGuest(api, "vm", { ...ON_LAB, publish: [to(7), to(8)] })).echo(7);
  const [echo, closed] = (await portsOf(api, "vm")) as [number, number];
  const sent = seededBytes(1, 1 << 20);
  expect((await readAll(dial(echo).end(sent))).equals(sent)).toBe(true);
  expect(await fetch(closed)).toBe("ECONNRESET");
  const open = dial(echo);
  open.write("?");
  await once(open, "data");
  const error = errorOf(open);
  await api.sandbox.update({ sandbox: "vm", publishRemove: [to(7)] });
  expect(await error).toMatchObject({ code: "ECONNRESET" });
  expect(await fetch(echo)).toBe("ECONNREFUSED");

  // The next machine has the same address, and another MAC.
  await api.sandbox.remove({ sandbox: "vm", force: true });
  (await routedGuest(api, "next", { ...ON_LAB, publish: [to(7, echo)] })).echo(7);
  expect(String(await readAll(dial(echo).end("?")))).toBe("?");
});

it.each(["bridge", "overlay"])("balances a service's port on a network of the driver %s", async (driver) => {
  const [api] = await cluster("a");
  await api.network.create({ name: "lab", driver, ...IPAM });
  const { service } = await api.service.create({ name: "web", networks: [{ network: "lab" }], publish: [to(80)], health: checked(80) });
  for (const name of ["one", "two"]) {
    const { stack } = await routedGuest(api, name, { ...ON_LAB, service: "web" });
    stack.listen({ port: 80 }).on("connection", (socket) =>
      socket
        .on("error", () => {})
        .end(name)
        .resume(),
    );
  }
  await expect.poll(() => statesOf(api)).toEqual(["serving", "serving"]);
  const answers = await Promise.all(Array.from({ length: 30 }, () => fetch(service!.ports[0]!.hostPort)));
  expect(new Set(answers)).toEqual(new Set(["one", "two"]));
  expect(await warningsOf(api)).toEqual([]);
});

it("refuses a port that is in use and changes nothing, and opens one that was taken during a restart as soon as it is free", async () => {
  const stateDir = stateDirs[0];
  const first = await host({ stateDir });
  const [taken, free] = await Promise.all([listening(), listening()]);
  free.close();
  const request = { name: "vm", machine: {}, publish: [to(80, free.port), to(81, taken.port)] };
  await expect(first.sandbox.create(request)).rejects.toThrow(`${LOCALHOST}:${taken.port}/tcp: address already in use`);
  expect([(await first.sandbox.list()).sandboxes, await fetch(free.port)]).toEqual([[], "ECONNREFUSED"]);
  await first.sandbox.create({ ...request, publish: [to(80, free.port)] });
  await first.close();

  const other = await listening(free.port);
  const api = await host({ stateDir });
  await expectRemedy(
    "portable-port-closed",
    () => diagnostics(api),
    () => other.close(),
  );
  const router = await routerOf(api, "vm");
  (await bootTcp(api, "vm")).routeBy(router).tellAddress(80);
  expect(await fetch(free.port)).toBe(router);
});

it("opens a cluster's ports only on its manager, from where they reach a worker's members", async () => {
  const [manager, worker] = await cluster("manager", "worker");
  await manager.network.create({ name: "lab", driver: "overlay", options: { encrypted: "" }, ...IPAM });
  await manager.service.create({ name: "web", networks: [{ network: "lab" }], health: checked(7) });
  await expect.poll(async () => (await worker.service.list()).services).toHaveLength(1);
  (await routedGuest(worker, "vm", { ...ON_LAB, service: "web" })).echo(7);
  const { hostPort } = (await manager.service.update({ service: "web", publishAdd: [to(7)] })).service!.ports[0]!;
  await expect.poll(() => readAll(dial(hostPort).end("?")).then(String, String), { timeout: 30_000 }).toBe("?");
  const sent = seededBytes(2, 1 << 19);
  expect((await readAll(dial(hostPort).end(sent))).equals(sent)).toBe(true);
  const places = async (api: Api) => (await api.service.list()).services[0]!.ports.map((port) => port.places);
  expect([await places(manager), await places(worker)]).toEqual([[[{ address: LOCALHOST, port: hostPort }]], [[]]]);
  expect([await warningsOf(manager), await warningsOf(worker)]).toEqual([[], []]);
  const unpublish = () => manager.service.update({ service: "web", publishRemove: [to(7)] });
  await expectRemedy("portable-cluster-ports", () => diagnostics(worker), unpublish);
});

it("lets a program be a checked member behind a published port, and reach a named port of the host", async () => {
  const api = await host();
  const server = await listening();
  await api.network.create({ name: "lab", ...IPAM });
  const { service } = await api.service.create({ name: "web", networks: [{ network: "lab" }], publish: [to(80)], health: checked(80) });
  const program = await api.createProgram({ network: "lab", service: "web", egress: [`${GATEWAY}:${server.port}`] });
  program.listen(80, (socket) =>
    socket
      .on("error", () => {})
      .end("hello")
      .resume(),
  );
  await expect.poll(() => statesOf(api)).toEqual(["serving"]);
  expect(await fetch(service!.ports[0]!.hostPort)).toBe("hello");
  expect(String(await readAll(program.connect({ host: GATEWAY, port: server.port, allowHalfOpen: true }).end("?")))).toBe("?");
});

it("gives the machines of a host without egress what Linux would, and leaves no socket when it closes", async () => {
  const stateDir = stateDirs[1];
  const server = await listening();
  const old = await host({ stateDir, settings: { egress: false, "bridge.enabled": false } });
  await old.cluster.init();
  await old.network.create({ name: "lab", driver: "overlay", ...IPAM });
  await old.network.create({ name: "inner", internal: true });
  await old.network.create({ name: "inner-overlay", driver: "overlay", internal: true });
  const names = ["lab", "inner", "inner-overlay"];
  for (const name of names) await old.sandbox.create({ name, machine: {}, attachments: [{ network: name }] });
  await old.close();

  const api = await host({ stateDir });
  expect(await Promise.all(names.map((name) => routerOf(api, name)))).toEqual([GATEWAY, "", ""]);
  expect(await warningsOf(api)).toEqual([]);
  const address = (await api.network.inspect({ network: "weft_gwbridge" })).network!.ipam[0]!.gateway;
  await api.sandbox.update({ sandbox: "lab", egress: [`${address}:${server.port}`] });
  const { stack } = (await bootTcp(api, "lab")).routeBy(GATEWAY);
  stack.connect({ address, port: server.port }).on("error", () => {});
  const [accepted] = await once(server, "connection");
  await Promise.all([api.close(), errorOf(accepted)]);
});
