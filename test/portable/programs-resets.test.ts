// Faults between programs, above all those that reset connections. Programs remind their peers every 20 seconds, which would reveal a
// lasting cut too. So the tests heal the fault before they wait, or look at the sockets at once.
// @needs tcp
import { once } from "node:events";
import { expect, it } from "vitest";
import type { TcpSocket } from "../../src/tcp/types.ts";
import { cluster, machine } from "../support/portable/hosts.ts";
import { answerOf, echo, endOf, idle, localClient, localServer, twoPrograms } from "../support/portable/local-ports.ts";

const APP_TO_DB = { from: [{ name: "app" }], to: [{ name: "db" }] };
const DB_TO_APP = { from: [{ name: "db" }], to: [{ name: "app" }] };
const QUIET = { onError(): void {} };

it("delays, cuts and resets what passes through forward and serve", async () => {
  const { api, app, db } = await twoPrograms();
  const local = await localServer();
  await db.serve(7, local.port);
  const errors: string[] = [];
  const port = await app.forward("db:7", { onError: ({ message }) => errors.push(message) });
  const accepted = once(local.server, "connection");
  const client = await idle(localClient(port));

  const slow = await api.fault.add({ ...APP_TO_DB, delayMs: 100 });
  const startMs = performance.now();
  await idle(client);
  expect(performance.now() - startMs).toBeGreaterThan(95);
  await slow.heal();

  // Without `reset`, an idle connection outlasts the fault.
  await (await api.fault.add({ ...APP_TO_DB, cut: true, reject: true, both: true })).heal();
  await idle(client);

  const ends = Promise.all([endOf(client), endOf((await accepted)[0])]);
  await (await api.fault.add({ ...APP_TO_DB, reset: true })).heal();
  expect(await ends).toEqual(["ECONNRESET", "ECONNRESET"]);

  const reset = await api.fault.add({ ...APP_TO_DB, reset: true });
  expect(reset.fault).toMatchObject({ reset: true, cut: true, reject: true });
  expect(await endOf(localClient(port))).toBe("ECONNRESET");
  expect(errors).toEqual([expect.stringContaining("or an injected fault forbids the connection")]);
  await reset.heal();
  expect(await answerOf(localClient(port))).toBe("hello");
});

it("resets a whole pool in both IP versions and a waiting fetch, but only at the fault's port and between its sides", async () => {
  const { api, app, db } = await twoPrograms();
  const other = await api.createProgram({ name: "other", network: "lab" });
  const server = db.listen(7, echo);
  db.listen(8, echo);
  app.listen(7, echo);
  const pool = await Promise.all(Array.from({ length: 200 }, (_, at) => idle(app.connect(7, db.addresses[at % 2]!))));
  const spared = await Promise.all([app.connect(8, "db"), other.connect(7, "db"), db.connect(7, "app")].map(idle));
  const ends = Promise.all(pool.map(endOf));
  const error = once(pool[0]!, "error");
  const reset = await api.fault.add({ ...APP_TO_DB, reset: true, ports: { protocol: "tcp", first: 7, last: 7 } });
  expect(pool.filter(({ destroyed }) => !destroyed)).toEqual([]);
  expect(new Set(await ends)).toEqual(new Set(["ECONNRESET"]));
  expect((await error)[0].message).toBe(`read ECONNRESET: fault ${reset.fault.id} has reset the connection`);
  await Promise.all(spared.map(idle));
  expect(await new Promise((resolve) => server.getConnections((_, count) => resolve(count)))).toBe(1);

  for (const socket of spared) socket.on("error", () => {});
  const silent = db.listen(80, (socket) => socket.on("error", () => {}));
  const fetched = expect(app.fetch("http://db/")).rejects.toMatchObject({ cause: { code: "ECONNRESET" } });
  await once((await once(silent, "connection"))[0], "data");
  await (await api.fault.add({ ...APP_TO_DB, reset: true })).heal();
  await fetched;
});

it("resets a service's clients that have the selected member, and spares the others", async () => {
  const { api, app } = await twoPrograms();
  await api.service.create({ name: "web", networks: [{ network: "lab" }] });
  for (const name of ["one", "two"])
    (await api.createProgram({ name, service: "web" })).listen(7, (socket) => {
      socket.write(name);
      echo(socket);
    });
  const clients = new Map<string, TcpSocket>();
  while (clients.size < 2) {
    const client = app.connect(7, "web").on("error", () => {});
    clients.set(String((await once(client, "data"))[0]), client);
  }
  const first = endOf(clients.get("one")!);
  await api.fault.add({ from: [{ name: "app" }], to: [{ name: "one" }], reset: true, both: true });
  // The member's reset was sent before this echo.
  const second = once(await idle(clients.get("two")!), "error");
  expect(clients.get("one")!.destroyed).toBe(true);
  expect(await first).toBe("ECONNRESET");
  const { fault } = await api.fault.add({ from: [{ name: "app" }], to: [{ name: "web" }], reset: true });
  // The client's own end knows of this one, as it must if the members are containers.
  expect((await second)[0].message).toContain(`fault ${fault.id}`);
});

it("resets the connections between two workers before it returns", async () => {
  const [a, b, c] = await cluster("a", "b", "c");
  await a.network.create({ name: "lab", driver: "overlay", options: { encrypted: "" } });
  const app = await b.createProgram({ name: "app", network: "lab" });
  const db = await c.createProgram({ name: "db", network: "lab" });
  await db.serve(7, (await localServer()).port);
  const port = await app.forward("db:7", QUIET);
  const direct = await idle(app.connect(7, "db"));
  const ends = Promise.all([endOf(direct), endOf(await idle(localClient(port)))]);
  const reset = await a.fault.add({ ...APP_TO_DB, reset: true });
  expect(direct.destroyed).toBe(true);
  expect(await ends).toEqual(["ECONNRESET", "ECONNRESET"]);
  await reset.heal();
  expect(await answerOf(localClient(port))).toBe("hello");
});

it("fails new connections whose answers it cuts, in both IP versions and through forward", async () => {
  const { api, app, db } = await twoPrograms();
  const other = await api.createProgram({ name: "other", network: "lab" });
  db.listen({ port: 7, allowHalfOpen: true }, echo);
  const port = await app.forward("db:7", QUIET);
  const reset = await api.fault.add({ ...DB_TO_APP, reset: true });
  for (const host of ["db", ...db.addresses]) {
    const [error] = await once(app.connect(7, host), "error");
    expect(error).toMatchObject({ code: "EHOSTUNREACH", message: expect.stringContaining(`fault ${reset.fault.id} cuts off`) });
  }
  expect(await endOf(localClient(port))).toBe("ECONNRESET");
  expect(await answerOf(other.connect(7, "db"))).toBe("hello");
  await reset.heal();
  expect(await answerOf(localClient(port))).toBe("hello");

  await api.fault.add({ ...DB_TO_APP, reset: true, ports: { protocol: "tcp", first: 7, last: 7 } });
  expect(await answerOf(localClient(port))).toBe("hello");
});

it("fails a new connection whose answers it cuts if the server is no program", async () => {
  const { api, app } = await twoPrograms();
  const { address } = await machine(api, "vm", "lab");
  await api.fault.add({ from: [{ name: "vm" }], to: [{ name: "app" }], reset: true });
  expect(await endOf(app.connect(7, address))).toBe("EHOSTUNREACH");
});

it("lets a member whose answers it cuts refuse the service's clients", async () => {
  const { api, app } = await twoPrograms();
  await api.service.create({ name: "web", networks: [{ network: "lab" }] });
  for (const name of ["one", "two"])
    (await api.createProgram({ name, service: "web" })).listen(7, (socket) => socket.on("error", () => {}).end());
  await api.fault.add({ from: [{ name: "one" }], to: [{ name: "app" }], reset: true });
  expect(await endOf(app.connect(7, "web"))).toBe("FIN");
  // Neither fault selects all members, so the client's end can't tell.
  await api.fault.add({ from: [{ name: "two" }], to: [{ name: "app" }], reset: true });
  expect(await endOf(app.connect(7, "web"))).toBe("ECONNREFUSED");
});

it("fails new connections whose answers it cuts between two workers", async () => {
  const [a, b, c] = await cluster("a", "b", "c");
  await a.network.create({ name: "lab", driver: "overlay", options: { encrypted: "" } });
  const app = await b.createProgram({ name: "app", network: "lab" });
  const db = await c.createProgram({ name: "db", network: "lab" });
  await db.serve(7, (await localServer()).port);
  const port = await app.forward("db:7", QUIET);
  expect(await answerOf(localClient(port))).toBe("hello");
  const reset = await a.fault.add({ ...DB_TO_APP, reset: true });
  expect(await endOf(app.connect(7, "db"))).toBe("EHOSTUNREACH");
  expect(await endOf(localClient(port))).toBe("ECONNRESET");
  await reset.heal();
  expect(await answerOf(localClient(port))).toBe("hello");
});

it("refuses a reset that can't work", async () => {
  const { api } = await twoPrograms();
  for (const name of ["one", "two"]) await machine(api, name, "lab");
  await expect(api.fault.add({ from: [{ name: "one" }], to: [{ name: "two" }], reset: true })).rejects.toThrow(/none among one, two/);
  await expect(api.fault.add({ ...APP_TO_DB, reset: true, delayMs: 5 })).rejects.toThrow(/with a reset, nothing arrives/);
  await expect(api.fault.add({ ...APP_TO_DB, reset: true, ports: { protocol: "udp", first: 7, last: 7 } })).rejects.toThrow(/only TCP/);
  expect((await api.fault.list()).faults).toEqual([]);
});
