// From the kernel's readings to the history and the live views, with made-up readings. test/kernel/observe has real ones.
import { mkdtemp, rm } from "node:fs/promises";
import { tmpdir } from "node:os";
import { join } from "node:path";
import packet from "dns-packet";
import { describe, expect, onTestFinished, test } from "vitest";
import { Ends } from "../../../src/api/connections/ends.ts";
import { ObservedReporter, observedNamed } from "../../../src/api/connections/observed.ts";
import type { EndView } from "../../../src/controller/views/ends.ts";
import { historyPath, readHistory, writeHistory } from "../../../src/history/file.ts";
import { History } from "../../../src/history/history.ts";
import { worded } from "../../../src/history/names.ts";
import { select } from "../../../src/history/select.ts";
import { noticeText } from "../../../src/history/words.ts";
import { parentOf } from "../../../src/observe/cgroups.ts";
import type { Engine } from "../../../src/observe/peers.ts";
import { serviceOf } from "../../../src/observe/services.ts";
import type { ObservedEdge } from "../../../src/ports/observed.ts";
import { containerId, HOST_ADDRESS, ObservedDocker } from "../../support/docker/observed-docker.ts";

const NOTHING = { isInbound: false, isPrivate: false, sentBytes: 0, receivedBytes: 0, attempts: 0, connections: 0, resets: 0 };
const WORKED = { attempts: 1, connections: 1, sentBytes: 10, receivedBytes: 20 };

const edge = (cgroup: number, peer: string, more: Partial<ObservedEdge>): ObservedEdge => ({
  ...{ ...NOTHING, cgroup, peer, local: "172.18.0.2", localPort: 40_000, protocol: 6, port: 443 },
  ...more,
});

async function start(docker: ObservedDocker, number: number, service: string, address?: string): Promise<void> {
  await docker.mirror.current();
  docker.edges.follow({ added: [{ id: number, container: containerId(number) }], gone: [] }, true, docker.nowMs);
  docker.start(number, service, address);
  await docker.mirror.current();
}

function read(docker: ObservedDocker, edges: readonly ObservedEdge[] = [], afterMs = 1000): void {
  docker.nowMs += afterMs;
  docker.edges.take({ edges, answers: [], missedPackets: 0 }, docker.nowMs);
  docker.edges.expire(docker.nowMs);
}

function viewOf(docker: ObservedDocker) {
  const complete = {
    look: async () => {},
    catchUp: async () => {},
    unseen: () => [],
    unrecorded: () => ({ unseen: [], unseenServices: [] }),
  };
  return { containers: docker.containers, lines: docker.edges.lines, readMs: docker.nowMs, ...complete };
}

test("an attempt that is answered in the next reading isn't unanswered, and one that isn't is not shown as allowed meanwhile", async () => {
  const docker = new ObservedDocker();
  await start(docker, 1, "app", "172.18.0.2");
  read(docker, [edge(1, "198.51.100.7", { attempts: 1 }), edge(1, "198.51.100.8", { attempts: 2 })]);
  expect(docker.edges.lines.size).toBe(0);
  read(docker, [edge(1, "198.51.100.7", { connections: 1 })]);
  read(docker);
  expect(docker.rows()).toEqual([
    "shop/app -> 198.51.100.7 443/tcp: 1 ok, 0+0 bytes",
    "shop/app -> 198.51.100.8 443/tcp: 2 unanswered, 0+0 bytes",
  ]);
});

test("a neighbour whose start Docker reports late is still recorded by its name", async () => {
  const docker = new ObservedDocker();
  await start(docker, 1, "app", "172.18.0.2");
  read(docker, [edge(1, "172.18.0.3", WORKED)]);
  expect([docker.edges.holdsBack(docker.nowMs - 1), docker.edges.holdsBack(docker.nowMs)]).toEqual([false, true]);
  await start(docker, 2, "db", "172.18.0.3");
  read(docker);
  expect(docker.edges.holdsBack(docker.nowMs)).toBe(false);
  expect(docker.rows()).toEqual(["shop/app -> shop/db 443/tcp: 1 ok, 10+20 bytes"]);
});

describe("when containers are recreated, and a neighbour gets the database's address", () => {
  const toDb = (counts: Partial<ObservedEdge>): ObservedEdge[] => [edge(1, "172.18.0.3", { port: 5432, ...counts })];

  async function swapped(removed: readonly number[]): Promise<ObservedDocker> {
    const docker = new ObservedDocker();
    await start(docker, 1, "app", "172.18.0.2");
    await start(docker, 2, "db", "172.18.0.3");
    read(docker, toDb(WORKED));
    for (const number of removed) docker.remove(number);
    await start(docker, 3, "cache", "172.18.0.3");
    return docker;
  }

  test("the last call of a client that has ended was to the database", async () => {
    const docker = await swapped([1, 2]);
    read(docker, toDb(WORKED));
    read(docker, [], 2000);
    expect(docker.rows()).toEqual(["shop/app -> shop/db 5432/tcp: 2 ok, 20+40 bytes"]);
  });

  test("so are a running client's failed attempts, but not its connections that work", async () => {
    const docker = await swapped([2]);
    read(docker, toDb({ attempts: 1, resets: 1 }));
    expect(docker.rows()).toEqual(["shop/app -> shop/db 5432/tcp: 1 ok, 1 closed, 10+20 bytes"]);
    read(docker, toDb(WORKED));
    expect(docker.rows()).toContain("shop/app -> shop/cache 5432/tcp: 1 ok, 10+20 bytes");
  });
});

test("a known VPN server isn't a visitor if its datagram is the first after a restart, but a stranger is", async () => {
  const before = new ObservedDocker();
  await start(before, 1, "vpn", "172.18.0.2");
  const datagrams = { protocol: 17, localPort: 43_428, connections: 1, sentBytes: 10, receivedBytes: 20 };
  read(before, [edge(1, "93.184.216.34", { ...datagrams, port: 1194 })]);
  const docker = new ObservedDocker(undefined, before.history);
  await start(docker, 1, "vpn", "172.18.0.2");
  const inbound = { ...datagrams, isInbound: true, port: 43_428 };
  read(docker, [edge(1, "93.184.216.34", inbound)]);
  expect(docker.rows()).toEqual(["shop/vpn -> 93.184.216.34 1194/udp: 2 ok, 20+40 bytes"]);
  read(docker, [edge(1, "93.184.216.35", inbound)]);
  expect(docker.rows()).toContain("shop/vpn <- internet 43428/udp: 1 ok, 10+20 bytes");
});

describe("a call by a domain has one row, with all connections and bytes", () => {
  const network = { id: "w", name: "w", ipam: [{ subnet: "10.1.0.0/24" }] };
  const ends = [
    { kind: "host", name: "b", network, address: "10.1.0.254" },
    { kind: "service", name: "api", network, address: "10.1.0.9" },
  ];
  async function calling(address: string, ...names: string[]): Promise<ObservedDocker> {
    const docker = new ObservedDocker({ networks: { list: () => [network], ends: () => ends } } as unknown as Engine);
    await start(docker, 1, "app", "172.18.0.2");
    await start(docker, 2, "db", "172.18.0.3");
    for (const name of names) {
      const message = packet.encode({ type: "response", questions: [{ name, type: "A" }], answers: [{ name, type: "A", data: address }] });
      docker.edges.take(
        { edges: [], answers: [{ cgroup: 1, message, isStream: false, isLocal: true, isResolver: true }], missedPackets: 0 },
        docker.nowMs,
      );
      read(docker, [edge(1, address, { ...WORKED, attempts: 3, connections: 3 })]);
      read(docker, [edge(1, address, { receivedBytes: 1000 })]);
    }
    return docker;
  }

  test.each([
    ["this host, as for a published port", HOST_ADDRESS, "login.example", HOST_ADDRESS],
    ["a gateway", "172.18.0.1", "login.example", "172.18.0.1"],
    ["another host", "198.51.100.7", "login.example", undefined],
    ["another host on an overlay", "10.1.0.254", "login.example", "10.1.0.254"],
    ["a service's address", "10.1.0.9", "api", undefined],
    ["a container", "172.18.0.3", "shop/db", undefined],
  ])("if it leads to %s", async (_, address, server, hostAddress) => {
    const docker = await calling(address, "login.example");
    expect(docker.rows()).toEqual([`shop/app -> ${server} 443/tcp: 3 ok, 10+1020 bytes`]);
    expect(docker.history.contents().rows[0]!.hostAddress).toBe(hostAddress);
    expect(select(docker.history, ["host"], 0).rows).toHaveLength(Number(hostAddress !== undefined));
  });

  test("but without a lookup, the host's row has the address that was called", async () => {
    const docker = await calling("172.18.0.1");
    read(docker, [edge(1, "172.18.0.1", WORKED)]);
    expect(docker.history.contents().rows).toMatchObject([{ peer: { kind: "host" }, calledAddresses: ["172.18.0.1"] }]);
  });

  test("for each of this host's domains, while a view still shows the host", async () => {
    const docker = await calling(HOST_ADDRESS, "a.example", "b.example");
    expect(docker.rows()).toEqual(["a", "b"].map((name) => `shop/app -> ${name}.example 443/tcp: 3 ok, 10+1020 bytes`));
    const { ends } = new ObservedReporter(viewOf(docker), () => true).report([], Date.now());
    expect(ends.filter(({ address }) => address === HOST_ADDRESS)).toMatchObject([{ kind: "gateway", name: "" }]);
  });

  test("which still has the host's address after a restart", async () => {
    const { history } = await calling(HOST_ADDRESS, "login.example");
    const folder = await mkdtemp(join(tmpdir(), "weft-history-"));
    onTestFinished(() => rm(folder, { recursive: true }));
    await writeHistory(historyPath(folder), history.contents());
    const restored = new History(history.nowMs, await readHistory(historyPath(folder), expect.fail));
    expect(restored.contents().rows).toMatchObject([{ hostAddress: HOST_ADDRESS }]);
  });
});

describe("names that share an address", () => {
  const CDN = "198.51.100.9";
  const shown = ({ edges }: ObservedDocker): string[] => [...edges.lines].map((one) => `${one.peer.name}:${one.port}`).sort();
  async function started(): Promise<ObservedDocker> {
    const docker = new ObservedDocker();
    await start(docker, 1, "app", "172.18.0.2");
    return docker;
  }
  function use(docker: ObservedDocker, names: readonly string[], ...calls: Partial<ObservedEdge>[]): void {
    const answers = names.map((name) => {
      const message = packet.encode({ type: "response", questions: [{ name, type: "A" }], answers: [{ name, type: "A", data: CDN }] });
      return { cgroup: 1, message, isStream: false, isLocal: true, isResolver: true };
    });
    docker.nowMs += 1000;
    docker.edges.take({ edges: calls.map((one) => edge(1, CDN, one)), answers, missedPackets: 0 }, docker.nowMs);
  }

  test("one after the other, each has its own line and bytes", async () => {
    const docker = await started();
    use(docker, ["a.example"], WORKED);
    use(docker, ["b.example"], WORKED);
    use(docker, [], { receivedBytes: 1000 });
    use(docker, ["a.example"], WORKED);
    expect(shown(docker)).toEqual(["a.example:443", "b.example:443"]);
    expect(docker.rows()).toEqual([
      "shop/app -> a.example 443/tcp: 2 ok, 20+40 bytes",
      "shop/app -> b.example 443/tcp: 1 ok, 10+1020 bytes",
    ]);
    expect(docker.history.contents().rows.filter((row) => row.sharedAddress)).toEqual([]);
  });

  test.each([
    ["at once", [{ attempts: 6, connections: 6 }]],
    ["with late answers", [{ attempts: 6, connections: 1 }, {}, { connections: 5 }]],
    ["long after their lookups", [{}, {}, {}, ...Array(6).fill(WORKED)]],
    ["in vain", [{ attempts: 6 }, {}, {}]],
    ["by datagrams", Array(6).fill({ protocol: 17, sentBytes: 10, receivedBytes: 10 })],
  ])("none is missing if they are used %s", async (_, readings: Partial<ObservedEdge>[]) => {
    const docker = await started();
    const names = [..."abcdef"].map((letter) => `${letter}.example`);
    use(docker, names);
    for (const one of readings) use(docker, [], ...(Object.keys(one).length === 0 ? [] : [one]));
    expect(shown(docker)).toEqual(names.map((name) => `${name}:443`));
    expect(docker.rows().map((row) => row.split(" ")[2])).toEqual(names);
  });

  test("at once on two ports, both have both, and the notices have the address", async () => {
    const docker = await started();
    docker.history.present("shop/app", true);
    docker.nowMs += 86_400_000;
    use(docker, ["a.example", "b.example"], WORKED, { ...WORKED, port: 80 });
    expect(shown(docker)).toEqual(["a.example:443", "a.example:80", "b.example:443", "b.example:80"]);
    expect(docker.rows().filter((row) => row.includes("1 ok"))).toHaveLength(4);
    expect(docker.history.notices().map((row) => noticeText(worded(row)))).toEqual(
      [80, 443].map((port) => `shop/app reached ${CDN} (an address with several names) on ${port}/tcp`),
    );
  });

  test("a name that was only looked up isn't kept", async () => {
    const docker = await started();
    use(docker, ["browsed.example", "a.example"], WORKED);
    docker.nowMs += 60_000;
    use(docker, [], WORKED);
    expect(docker.rows()).toEqual(["shop/app -> a.example 443/tcp: 2 ok, 20+40 bytes"]);
  });

  test("on Weft's networks, a server gets the names that have led to it since its first connection", () => {
    let names = "a.example";
    const ends = new Ends(
      () => true,
      () => names,
    );
    const told = (): unknown[] => {
      ends.use({ id: "w", name: "w" }, [CDN]);
      return ends.news().ends.map(({ name }) => name);
    };
    expect([told(), told()]).toEqual([["a.example"], []]);
    names = "b.example, a.example";
    expect(told()).toEqual([names]);
  });
});

test("a UDP server's reply to a client from before the programs doesn't record that client's address", async () => {
  const docker = new ObservedDocker();
  await start(docker, 1, "vpn", "172.18.0.2");
  const datagram = { protocol: 17, port: 12_345, connections: 1, sentBytes: 32 };
  read(docker, [edge(1, "198.51.100.7", { ...datagram, localPort: 51_820 }), edge(1, "198.51.100.8", datagram)]);
  expect(docker.rows()).toEqual([
    "shop/vpn -> 198.51.100.8 12345/udp: 1 ok, 32+0 bytes",
    "shop/vpn <- internet 51820/udp: 1 ok, 32+0 bytes",
  ]);
});

test.each([
  ["isn't the internet reaching an unpublished port", 6881, []],
  ["can't be told from a client at a published one", 51_820, ["the internet reached shop/app on 51820/udp"]],
])("a late reply to one of a torrent client's many calls %s", async (_, localPort, notices) => {
  const docker = new ObservedDocker();
  await start(docker, 1, "app", "172.18.0.2");
  const datagram = { protocol: 17, localPort, connections: 1, sentBytes: 32 };
  read(
    docker,
    Array.from({ length: 300 }, (_, n) => edge(1, `93.0.${n >> 8}.${n & 255}`, { ...datagram, port: 20_000 + n })),
  );
  read(docker, [edge(1, "93.0.0.1", { ...datagram, isInbound: true, port: localPort })]);
  expect(docker.history.notices().map((row) => noticeText(worded(row)))).toEqual(notices);
});

test("a VPN's server keeps its row when the next daemon finds the tunnel open", async () => {
  const before = new ObservedDocker();
  await start(before, 1, "vpn", "172.18.0.2");
  const datagram = edge(1, "198.51.100.7", { protocol: 17, local: "2001:db8::2", port: 1194, connections: 1, sentBytes: 32 });
  read(before, [datagram]);
  const docker = new ObservedDocker(undefined, before.history);
  await docker.mirror.current();
  docker.edges.follow({ added: [{ id: 1, container: containerId(1) }], gone: [] }, false, docker.nowMs);
  docker.start(1, "vpn", "172.18.0.2");
  await docker.mirror.current();
  read(docker, [datagram]);
  expect(docker.rows()).toEqual(["shop/vpn -> 198.51.100.7 1194/udp: 2 ok, 64+0 bytes"]);
});

describe("a public peer that may be a client", () => {
  const DATAGRAM = { protocol: 17, localPort: 51_821, port: 12_345, connections: 1, sentBytes: 32 };

  test.each([
    ["a high port on the host's network", { ...DATAGRAM, local: HOST_ADDRESS }, true, "udp"],
    ["a client with a low port", { ...DATAGRAM, local: HOST_ADDRESS, port: 500 }, true, "udp"],
    ["a published port and a client with a low port", { ...DATAGRAM, localPort: 51_820, port: 53 }, true, "udp"],
    ["a public address, in a container that is older than the programs", { ...DATAGRAM, local: "2001:db8::2" }, false, "udp"],
    ["a connection without a SYN, between high ports", { port: 50_000, connections: 1, sentBytes: 32 }, true, "tcp"],
    ["a connection without a SYN, at a server's port", { localPort: 21_000, port: 12_345, connections: 1, sentBytes: 32 }, true, "tcp"],
    ["a client at port 53 of a server on the host's network", { ...DATAGRAM, local: HOST_ADDRESS, localPort: 3478, port: 53 }, true, "udp"],
    ["the same at port 123", { ...DATAGRAM, local: HOST_ADDRESS, localPort: 3478, port: 123 }, true, "udp"],
  ])("isn't recorded by address: %s", async (_, seen, fromStart, protocol) => {
    const docker = new ObservedDocker();
    await docker.mirror.current();
    docker.edges.follow({ added: [{ id: 1, container: containerId(1) }], gone: [] }, fromStart, docker.nowMs);
    docker.start(1, "vpn", "172.18.0.2");
    await docker.mirror.current();
    read(docker, [edge(1, "198.51.100.7", seen)]);
    expect(docker.rows()).toEqual([`shop/vpn -> internet 0/${protocol}: 1 ok, 32+0 bytes`]);
    expect(select(docker.history, [], 0).overflowed).toEqual([]);
  });

  test("isn't recorded by address if the server sends first after a long pause", async () => {
    const docker = new ObservedDocker();
    await start(docker, 1, "vpn", "172.18.0.2");
    read(docker, [edge(1, "198.51.100.7", { ...DATAGRAM, isInbound: true, port: 51_821 })]);
    read(docker, [], 200_000);
    read(docker, [edge(1, "198.51.100.7", DATAGRAM)]);
    expect(docker.rows()).toEqual(["shop/vpn -> internet 0/udp: 1 ok, 32+0 bytes", "shop/vpn <- internet 51821/udp: 1 ok, 32+0 bytes"]);
  });

  test("isn't the server of an old connection, or one that a resolver behind Docker's NAT asks from a random port", async () => {
    const docker = new ObservedDocker();
    await start(docker, 1, "app", "172.18.0.2");
    const old = edge(1, "198.51.100.7", { port: 5432, connections: 1, sentBytes: 32 });
    read(docker, [old, edge(1, "198.51.100.8", { ...DATAGRAM, localPort: 3478, port: 53 })]);
    expect(docker.rows().map((row) => row.split(" ")[2])).toEqual(["198.51.100.7", "198.51.100.8"]);
  });

  test("isn't one that got a SYN, a name server, or a peer on the LAN", async () => {
    const docker = new ObservedDocker();
    await start(docker, 1, "vpn", "172.18.0.2");
    const sent = { ...DATAGRAM, local: HOST_ADDRESS };
    const call = edge(1, "198.51.100.7", { ...WORKED, local: HOST_ADDRESS, port: 50_000 });
    read(docker, [call, edge(1, "198.51.100.8", { ...sent, port: 53 }), edge(1, "192.168.7.9", sent)]);
    expect(docker.rows().map((row) => row.split(" ")[2])).toEqual(["192.168.7.9", "198.51.100.7", "198.51.100.8"]);
  });
});

test("a ping counts, but the kernel's neighbour discovery and its replies to a stranger's ping don't", async () => {
  const docker = new ObservedDocker();
  await start(docker, 1, "app", "172.18.0.2");
  const sent = { port: 0, connections: 1, sentBytes: 64 };
  const own = [edge(1, "ff02::16", { ...sent, protocol: 0 }), edge(1, "2001:db8::3", { ...sent, protocol: 58 })];
  read(docker, [...own, edge(1, "198.51.100.66", { ...sent, protocol: 1 }), edge(1, "198.51.100.7", { ...sent, protocol: 1 })]);
  read(docker, [edge(1, "198.51.100.7", { port: 0, protocol: 1, receivedBytes: 64 })]);
  expect(docker.rows()).toEqual(["shop/app -> 198.51.100.7 0/icmp: 1 ok, 0+64 bytes"]);
});

test("the engine's connections are recorded but not shown again, and its refusals are left to it", async () => {
  const network = { id: "w", name: "w", ipam: [{ subnet: "10.1.0.0/24" }] };
  const end: EndView = { kind: "container", id: "s", name: "shop-app-1", network, address: "10.1.0.2", host: "", services: [] };
  const docker = new ObservedDocker({
    networks: { list: () => [network], ends: () => [end] },
    policies: { judge: ({ port }: { port: number }) => ({ by: "weft.egress", isAllowed: port === 443 }) },
  } as unknown as Engine);
  await start(docker, 1, "app", "172.18.0.2");
  const local = "10.1.0.2";
  read(docker, [
    edge(1, "198.51.100.7", { local, ...WORKED }),
    edge(1, "198.51.100.8", { local, attempts: 1 }),
    edge(1, "198.51.100.8", { local, attempts: 1, port: 25 }),
    edge(1, "198.51.100.8", { local, protocol: 17, port: 123, connections: 1, sentBytes: 48 }),
  ]);
  read(docker, [], 2000);
  expect(docker.rows()).toEqual([
    "shop/app -> 198.51.100.7 443/tcp: 1 ok, 10+20 bytes",
    "shop/app -> 198.51.100.8 443/tcp: 1 unanswered, 0+0 bytes",
  ]);
  expect(docker.edges.lines.size).toBe(0);
});

test("a view gets each line when it changes, and its end after a minute of silence", async () => {
  const docker = new ObservedDocker();
  await start(docker, 1, "app", "172.18.0.2");
  const reporter = new ObservedReporter(viewOf(docker), observedNamed(viewOf(docker), "shop/app")!);
  read(docker, [edge(1, "198.51.100.7", WORKED)]);
  const first = reporter.report([], Date.now());
  expect(first.ends.map(({ name, address, networkName }) => `${name || address} ${networkName}`)).toEqual([
    "shop-app-1 shop_default",
    "198.51.100.7 shop_default",
  ]);
  expect(first.connections).toMatchObject([{ verdict: "allowed", serverBytes: "20", summed: { connections: "1" } }]);
  expect(reporter.report([], Date.now())).toEqual({ ends: [], goneEnds: [], connections: [] });
  read(docker, [edge(1, "198.51.100.7", { attempts: 1, resets: 1 })]);
  expect(reporter.report([], Date.now()).connections).toMatchObject([{ verdict: "failed", diagnosis: { cause: "port closed" } }]);
  read(docker, [], 61_000);
  expect(reporter.report([], Date.now())).toMatchObject({ connections: [{ ended: true }], goneEnds: [] });
  expect([1, 2].flatMap(() => reporter.report([], Date.now()).goneEnds)).toEqual([first.ends[1]!.number]);
});

test("a live view has the sidecars of a container on Weft's networks, and leaves that container to the engine", async () => {
  const docker = new ObservedDocker();
  await docker.mirror.current();
  docker.startOnWeft(2, "vpn");
  docker.startOnWeft(3, "downloader", 2);
  await docker.mirror.current();
  const { ends } = new ObservedReporter(viewOf(docker), () => true).report([], Date.now());
  expect(ends).toMatchObject([{ kind: "container", composeService: "media/downloader", networkName: "media_default", address: "" }]);
});

test("with 1,000 containers, Docker describes each once, and nothing stays when they are gone", async () => {
  const docker = new ObservedDocker();
  const numbers = Array.from({ length: 1000 }, (_, index) => index + 1);
  const addressOf = (number: number): string => `172.18.${1 + (number >> 8)}.${number & 255}`;
  for (const number of numbers) await start(docker, number, `s${number}`, addressOf(number));
  expect(docker.described).toBe(1000);
  const calls = (number: number): ObservedEdge[] =>
    [addressOf((number % 1000) + 1), "198.51.100.7"].map((peer) => edge(number, peer, { ...WORKED, local: addressOf(number) }));
  read(docker, numbers.flatMap(calls));
  const { ends, connections } = new ObservedReporter(viewOf(docker), () => true).report([], Date.now());
  expect([ends.length, connections.length, docker.rows().length]).toEqual([1001, 2000, 2000]);

  docker.edges.follow({ added: [], gone: numbers.map((id) => ({ id, container: containerId(id) })) }, true, docker.nowMs);
  for (const container of docker.containers.all.values()) docker.containers.stopped(container);
  read(docker, [], 121_000);
  docker.containers.expire();
  expect([docker.edges.lines.size, docker.containers.all.size, docker.edges.orders().gone.length]).toEqual([0, 0, 1000]);
  expect(docker.containers.holderOf(addressOf(1))).toBeUndefined();
});

describe("names", () => {
  const compose = (project: string) => ({ "com.docker.compose.project": project, "com.docker.compose.service": "db" });
  test.each([
    ["shop-db-1", "postgres", compose("shop"), "shop/db"],
    ["backup", "postgres", compose("\u001b[2J"), "backup"],
    ["shop_db", "postgres", {}, "shop_db"],
    ["happy_turing", "registry.example:5000/acme/backup:2", {}, "backup"],
    ["zen_wu3", `sha256:${"ab".repeat(32)}`, {}, "abababababab"],
  ])("container %s", (name, image, labels, service) => expect(serviceOf(name, image, labels)).toBe(service));

  test.each([
    [null, null, true, "system.slice"],
    [null, null, false, "docker"],
    ["cgroupfs", null, true, "docker"],
    ["cgroupfs", "/jobs/ci", true, "jobs/ci"],
    [null, "docker-jobs.slice", true, "docker.slice/docker-jobs.slice"],
  ])("the cgroup for driver %s and parent %s", (cgroupDriver, cgroupParent, runsSystemd, folder) =>
    expect(parentOf({ cgroupDriver, cgroupParent }, runsSystemd).folder).toBe(`/sys/fs/cgroup/${folder}`),
  );
});
