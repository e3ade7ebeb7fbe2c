// The connections of several hosts as a manager follows them by gRPC: who may ask, and what is said of hosts that are away, silent or of an earlier
// version.
import { EventEmitter, on, once } from "node:events";
import { type AddressInfo, createServer, type Socket } from "node:net";
import { setTimeout as wait } from "node:timers/promises";
import { Server } from "@grpc/grpc-js";
import { pino } from "pino";
import { afterEach, expect, it, vi } from "vitest";
import { type ListenTo, watchCluster } from "../../../../src/api/connections/cluster.ts";
import type { WatchConnectionsRequest__Output } from "../../../../src/api/generated/weft/v1/WatchConnectionsRequest.ts";
import type { WatchConnectionsResponse } from "../../../../src/api/generated/weft/v1/WatchConnectionsResponse.ts";
import { connectPeer } from "../../../../src/api/hosts/client.ts";
import type { HostWatch } from "../../../../src/api/hosts/peer.ts";
import { listenBetween } from "../../../../src/api/hosts/server.ts";
import { BETWEEN } from "../../../../src/api/hosts/services.ts";
import { forbidden } from "../../../../src/base/errors.ts";
import type { CalledHost } from "../../../../src/cluster/admin.ts";
import type { NodeRole } from "../../../../src/cluster/rows.ts";
import { createAuthority, createNodeKey, fingerprint, issueCertificate } from "../../../../src/trust/authority.ts";
import { type Identity, serverCredentials } from "../../../../src/trust/credentials.ts";

const authority = createAuthority("weft");
const roles = new Map<string, NodeRole>();
const closers: (() => unknown)[] = [];
afterEach(async () => {
  for (const close of closers.splice(0).reverse()) await close();
});

function identityOf(node: string, role: NodeRole): Identity {
  const { privateKey, publicKey } = createNodeKey();
  const certificate = issueCertificate(authority, { publicKey, node, isManager: role === "manager" });
  roles.set(fingerprint(certificate), role);
  return { authority: authority.certificate, certificate, key: privateKey };
}
const manager = identityOf("a", "manager");

/** A host with one sandbox of its name, which makes readings all the time. */
const watching = (name: string): HostWatch =>
  async function* ({ names }, signal) {
    const end = {
      number: 1,
      kind: "sandbox",
      id: name,
      name,
      networkId: "n",
      networkName: "n",
      address: `10.0.0.${name}`,
      host: "",
      services: [],
    };
    for (let isFirst = true; !signal.aborted; isFirst = false) {
      const news = { at: new Date().toISOString(), ends: isFirst ? [end] : [], connections: [], drops: [], more: false };
      yield { news, unknown: names.filter((one) => one !== name) };
      await wait(50, undefined, { signal }).catch(() => {});
    }
  };

/** Returns the port of a worker of this version. */
async function listen(name: string): Promise<number> {
  const listening = await listenBetween(
    {
      ...{ addresses: ["127.0.0.1"], port: 0, identity: () => identityOf(name, "worker"), manager: () => null, whyIdle: () => null },
      isMember: (print, role) => roles.has(print) && (role === undefined || roles.get(print) === role),
      answers: {} as never,
      watch: watching(name),
    },
    pino({ level: "silent" }),
  );
  closers.push(() => listening.close());
  return listening.port;
}

/** Returns the port of a host that doesn't know the call. */
async function listenAsEarlier(name: string): Promise<number> {
  const server = new Server();
  server.addService(
    { Ping: BETWEEN.peer.Ping },
    { Ping: (_: unknown, answer: (error: null, response: object) => void) => answer(null, {}) },
  );
  const identity = identityOf(name, "worker");
  closers.push(() => server.forceShutdown());
  return await new Promise((done, fail) =>
    server.bindAsync(
      "127.0.0.1:0",
      serverCredentials(() => identity),
      (error, port) => (error ? fail(error) : done(port)),
    ),
  );
}

/** Returns a port that does this with each connection. */
async function tcp(handle: (socket: Socket) => unknown): Promise<number> {
  const sockets = new Set<Socket>();
  const server = createServer((socket) => {
    sockets.add(socket.on("error", () => {}));
    handle(socket);
  }).listen(0, "127.0.0.1");
  await once(server, "listening");
  closers.push(() => {
    for (const socket of sockets) socket.destroy();
    server.close();
  });
  return (server.address() as AddressInfo).port;
}

const host = (name: string, port?: number): CalledHost => ({
  ...{ id: name, name, isSelf: name === "a", isAway: false, identity: () => manager },
  place: port === undefined ? null : `127.0.0.1:${port}`,
});

function watch(hosts: () => readonly CalledHost[], names: string[] = [], listenTo?: ListenTo): AsyncGenerator<WatchConnectionsResponse> {
  const over = new AbortController();
  closers.push(() => over.abort());
  const request: WatchConnectionsRequest__Output = { names, sandboxes: [], networks: [], cluster: true };
  return watchCluster(request, watching("a"), { calledHosts: hosts }, over.signal, listenTo);
}

it("has all hosts that answer, and names the others with the reason", async () => {
  const [b, old, broken, silent] = await Promise.all([
    listen("b"),
    listenAsEarlier("old"),
    tcp((socket) => socket.destroy()),
    tcp(() => {}),
  ]);
  const hosts = [host("a"), host("b", b), host("old", old), host("broken", broken), host("silent", silent), host("roaming")];
  const lists = watch(() => hosts);
  const { ends, missingHosts } = (await lists.next()).value as WatchConnectionsResponse;
  expect(ends!.map(({ name, host }) => `${name} on ${host}`).sort()).toEqual(["a on ", "b on b"]);
  expect(Object.fromEntries(missingHosts!.map(({ name, reason }) => [name, reason]))).toEqual({
    old: expect.stringMatching(/doesn't support this call, because it runs a different version of Weft: install the same version/),
    broken: expect.stringMatching(/can't be reached/),
    silent: "it hasn't answered yet",
    roaming: expect.stringMatching(/^it is behind a NAT or a firewall/),
  });
  await lists.return(undefined);
});

it("waits for a silent host only once", async () => {
  vi.useFakeTimers({ toFake: ["setTimeout", "clearTimeout", "hrtime"] });
  closers.push(() => vi.useRealTimers());
  const silence: ListenTo = () => (signal) => on(new EventEmitter(), "nothing", { signal }) as AsyncIterable<never>;
  const lists = watch(() => [host("a"), host("silent", 1)], [], silence);
  const missing = { value: { missingHosts: [{ name: "silent", reason: "it hasn't answered yet" }] } };
  const first = lists.next();
  await vi.advanceTimersByTimeAsync(3000);
  expect(await first).toMatchObject(missing);
  // The clock stands still, so another wait would never end.
  expect(await lists.next()).toMatchObject(missing);
  await lists.return(undefined);
});

it("follows hosts that come, and forgets those that leave", async () => {
  const b = host("b", await listen("b"));
  let hosts = [host("a")];
  const lists = watch(() => hosts);
  const until = async (isThere: (list: WatchConnectionsResponse) => boolean): Promise<void> => {
    while (!isThere((await lists.next()).value as WatchConnectionsResponse));
  };
  await until(() => true);
  hosts = [host("a"), b];
  await until(({ ends }) => ends!.some(({ name }) => name === "b"));
  // It has another address.
  hosts = [host("a"), host("b", await listen("b"))];
  await until(({ ends }) => ends!.some(({ name }) => name === "b"));
  hosts = [host("a")];
  await until(({ goneEnds }) => goneEnds!.length === 1);
  await lists.return(undefined);
});

it("finds a name on any host, and refuses what none has", async () => {
  const hosts = [host("a"), host("b", await listen("b"))];
  expect(await watch(() => hosts, ["b"]).next()).toMatchObject({ done: false });
  await expect(watch(() => [...hosts, host("c")], ["b", "x"]).next()).rejects.toMatchObject({
    code: "NOT_FOUND",
    message: expect.stringMatching(/^the cluster has no sandbox, network or service named x, and c can't be asked: /),
  });
});

it("ends when this host is no manager any longer", async () => {
  let isManager = true;
  const lists = watch(() => {
    if (!isManager) throw forbidden("use a manager");
    return [host("a")];
  });
  await lists.next();
  isManager = false;
  await expect(lists.next()).rejects.toMatchObject({ code: "FORBIDDEN" });
});

it("is told to managers only, and as long as they are", async () => {
  const place = `127.0.0.1:${await listen("b")}`;
  const ask = (identity: Identity) => {
    const peer = connectPeer(place, () => identity);
    closers.push(() => peer.close());
    return peer.connections({}, new AbortController().signal)[Symbol.asyncIterator]();
  };
  await expect(ask(identityOf("c", "worker")).next()).rejects.toMatchObject({ code: "FORBIDDEN" });
  const demoted = identityOf("d", "manager");
  const stream = ask(demoted);
  expect((await stream.next()).value).toMatchObject({ unknown: [] });
  roles.set(fingerprint(demoted.certificate), "worker");
  await expect(
    (async () => {
      while (!(await stream.next()).done);
    })(),
  ).rejects.toMatchObject({ code: "FORBIDDEN" });
});
