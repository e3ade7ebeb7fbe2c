// One list of what several hosts say about their connections.
import { describe, expect, it } from "vitest";
import { Merger, type WatchedHost } from "../../../../src/api/connections/merger.ts";
import type { Connection__Output } from "../../../../src/api/generated/weft/v1/Connection.ts";
import type { ConnectionDrop__Output } from "../../../../src/api/generated/weft/v1/ConnectionDrop.ts";
import type { ConnectionEnd__Output } from "../../../../src/api/generated/weft/v1/ConnectionEnd.ts";
import type { WatchConnectionsResponse__Output } from "../../../../src/api/generated/weft/v1/WatchConnectionsResponse.ts";
import { random } from "../../../support/random.ts";

const BEGIN_MS = Date.parse("2026-03-01T12:00:00Z");
const at = (ms: number): string => new Date(BEGIN_MS + ms).toISOString();
const [a, b, c] = ["a", "b", "c"].map((name) => ({ id: `id-${name}`, name })) as [WatchedHost, WatchedHost, WatchedHost];

const end = (number: number, name: string, more: Partial<ConnectionEnd__Output> = {}): ConnectionEnd__Output => ({
  ...{ number, kind: "sandbox", id: `id-${name}`, name, networkId: "shop", networkName: "shop", address: `10.0.0.${name}`, host: "" },
  services: [],
  homeNetworkName: "",
  project: "",
  composeService: "",
  networkDisplayName: "",
  homeNetworkDisplayName: "",
  observed: false,
  allowlists: [],
  audited: false,
  ...more,
});
const connection = (number: number, client: number, server: number, more: Partial<Connection__Output> = {}): Connection__Output => ({
  ...{ number: String(number), protocol: "tcp", client, clientPort: 40000, server, serverPort: 5432, service: 0, servicePort: 0 },
  ...{ publishedPort: 0, clientBytes: "0", clientPackets: "1", serverBytes: "0", serverPackets: "1", beganAt: at(0), older: false },
  ...{ verdict: "allowed", rule: "", ended: false, intervalMs: 0, diagnosis: null, summed: null },
  ...more,
});
const drop = (number: number, from: number, to: number): ConnectionDrop__Output => ({
  ...{ number, from, to, protocol: "tcp", port: 5432, reason: "isolated", text: "", rule: "", packets: "3", lastAt: at(0), answers: false },
  diagnosis: null,
});
const reading = (ms: number, more: Partial<WatchConnectionsResponse__Output>): WatchConnectionsResponse__Output => ({
  ...{ at: at(ms), ends: [], goneEnds: [], connections: [], drops: [], goneDrops: [], missingHosts: [], unseen: [], more: false },
  ...{ unlistedDrops: "0", unlistedConnections: "0", ...more },
});

/** What a client makes of the lists, by the words of the proto file. */
class Client {
  readonly merger = new Merger(a);
  readonly ends = new Map<number, ConnectionEnd__Output>();
  readonly connections = new Map<string, Connection__Output>();
  readonly drops = new Map<number, ConnectionDrop__Output>();
  readonly #over = new Set<string>();

  /** A host says something, by a clock that is `skewMs` ahead. */
  hear(host: WatchedHost, ms: number, more: Partial<WatchConnectionsResponse__Output>, skewMs = 0): void {
    this.merger.take(host, reading(ms + skewMs, more), BEGIN_MS + ms);
  }

  /** Returns the connections of this list. */
  async list(ms: number): Promise<Connection__Output[]> {
    const told: Connection__Output[] = [];
    for await (const one of await this.merger.list(BEGIN_MS + ms, [])) {
      const news = one as WatchConnectionsResponse__Output;
      for (const view of news.ends) this.ends.set(view.number, view);
      for (const one of news.connections) {
        const { number, client, server, service, ended } = one;
        expect([client, server, ...(service === 0 ? [] : [service])].filter((end) => !this.ends.has(end))).toEqual([]);
        expect(this.#over.has(number)).toBe(false);
        if (ended) this.#over.add(number);
        this.connections.set(number, one);
        told.push(one);
      }
      for (const one of news.drops) {
        expect([one.from, one.to].filter((end) => !this.ends.has(end))).toEqual([]);
        this.drops.set(one.number, one);
      }
      for (const number of news.goneDrops ?? []) this.drops.delete(number);
      for (const number of news.goneEnds ?? []) this.ends.delete(number);
    }
    return told;
  }

  /** "web > db on b" */
  pair({ client, server }: Connection__Output): string {
    const name = (number: number): string => {
      const { name, address, host } = this.ends.get(number)!;
      return `${name || address}${host && ` on ${host}`}`;
    };
    return `${name(client)} > ${name(server)}`;
  }
}

/** The same two sandboxes, as each of their hosts knows them. */
const onA = [end(1, "1"), end(2, "2", { host: "b" })];
const onB = [end(7, "1", { host: "a" }), end(8, "2", { kind: "container", services: ["store"] })];

it("keeps apart what each host observes on Docker's own networks, and says what each can't see", async () => {
  const client = new Client();
  const place = { networkId: "host", observed: true };
  const ends = [end(1, "1", { ...place, kind: "container", address: "" }), end(2, "2", { ...place, kind: "outside", id: "" })];
  const failure = { verdict: "failed", diagnosis: { cause: "port closed", text: "" }, summed: { connections: "1", failures: "2" } };
  const connections = [connection(1, 1, 2, { clientPort: 0, serverBytes: "5", ...failure })];
  client.hear(a, 0, { ends, connections });
  client.hear(b, 0, { ends, connections, unseen: ["Weft can't see web"] });
  expect(await client.list(0)).toMatchObject([failure, failure]);
  expect((await (await client.merger.list(BEGIN_MS, [])).next()).value.unseen).toEqual(["on host b, Weft can't see web"]);
});

describe("a connection between two hosts", () => {
  it("is there once, with what both know", async () => {
    const client = new Client();
    const vip = end(3, "9", { kind: "service", name: "store" });
    client.hear(b, 0, { ends: onB, connections: [connection(5, 7, 8, { rule: "policy x, policy y", clientBytes: "10" })] });
    client.hear(a, 500, {
      ends: [...onA, vip],
      connections: [connection(1, 1, 2, { rule: "policy x", clientBytes: "12", service: 3, servicePort: 80 })],
    });
    const [one, ...others] = await client.list(500);
    expect(others).toEqual([]);
    expect(client.pair(one!)).toBe("1 > 2 on b");
    expect(client.ends.get(one!.server)).toMatchObject({ kind: "container", services: ["store"] });
    expect(client.ends.get(one!.service)?.name).toBe("store");
    expect(one).toMatchObject({ rule: "policy x, policy y", servicePort: 80, clientBytes: "10", ended: false });
    expect(client.ends.size).toBe(3);
  });

  it("is refused if one of them refuses it", async () => {
    const client = new Client();
    client.hear(a, 0, { ends: onA, connections: [connection(1, 1, 2, { rule: "policy x" })] });
    client.hear(b, 0, { ends: onB, connections: [connection(5, 7, 8, { verdict: "refused", rule: "--ingress" })] });
    expect(await client.list(0)).toMatchObject([{ verdict: "refused", rule: "--ingress" }]);
  });

  it("has the diagnosis of the server's host, which sees where the server listens", async () => {
    const client = new Client();
    const failed = (text: string) => ({ verdict: "failed", ended: true, diagnosis: { cause: "port closed", text } });
    client.hear(a, 0, { ends: onA, connections: [connection(1, 1, 2, failed("it refuses"))] });
    client.hear(b, 0, { ends: onB, connections: [connection(5, 7, 8, failed("it listens on port 80"))] });
    expect(await client.list(0)).toMatchObject([failed("it listens on port 80")]);
  });

  it("has the time between the readings of the host that counts", async () => {
    const client = new Client();
    const say = (ms: number, clientBytes: string): void =>
      client.hear(b, ms, { ends: onB, connections: [connection(5, 7, 8, { clientBytes })] });
    say(0, "1000");
    await client.list(0);
    say(1300, "2300");
    expect(await client.list(1500)).toMatchObject([{ clientBytes: "2300", intervalMs: 1300 }]);
    say(2300, "3300");
    say(3300, "4300");
    expect(await client.list(3500)).toMatchObject([{ clientBytes: "4300", intervalMs: 2000 }]);
  });

  it("goes on with the other host's figures when one is lost, and ends with the last", async () => {
    const client = new Client();
    client.hear(a, 0, { ends: onA, connections: [connection(1, 1, 2, { clientBytes: "100", serverBytes: "7" })] });
    client.hear(b, 0, { ends: onB, connections: [connection(5, 7, 8, { clientBytes: "90" })] });
    const [first] = await client.list(0);
    client.merger.lose(a);
    client.hear(b, 1000, { connections: [connection(5, 7, 8, { clientBytes: "95", serverBytes: "2" })] });
    const after = await client.list(1000);
    expect(after).toMatchObject([{ number: first!.number, clientBytes: "105", serverBytes: "9", ended: false }]);
    expect(client.pair(after[0]!)).toBe("1 > 2 on b");
    client.merger.lose(b);
    expect(await client.list(2000)).toMatchObject([{ number: first!.number, ended: true }]);
    expect(client.ends.size).toBe(2);
    await client.list(3000);
    expect(client.ends.size).toBe(0);
  });

  it("has both ends in a list, also if it has come and gone since the last one", async () => {
    const client = new Client();
    const ends = [end(1, "1"), end(3, "", { kind: "outside", id: "", address: "192.0.2.9" })];
    for (const ms of [0, 1000, 2000]) {
      client.hear(a, ms, { ends, connections: [connection(ms + 1, 1, 3)] });
      client.hear(a, ms + 500, { connections: [connection(ms + 1, 1, 3, { ended: true })], goneEnds: [3] });
      const [one, ...others] = await client.list(ms + 500);
      expect([others, client.ends.get(one!.server)?.address]).toEqual([[], "192.0.2.9"]);
    }
    await client.list(3000);
    expect([...client.ends.values()].map(({ name }) => name)).toEqual(["1"]);
  });

  it("isn't there again when the other host reports its end later, and a new one between the same ports is", async () => {
    const client = new Client();
    client.hear(a, 0, { ends: onA, connections: [connection(1, 1, 2, { ended: true })] });
    client.hear(b, 0, { ends: onB });
    const [first] = await client.list(0);
    client.hear(b, 1000, { connections: [connection(5, 7, 8, { ended: true })] });
    expect(await client.list(1000)).toEqual([]);
    client.hear(a, 2000, { connections: [connection(2, 1, 2)] });
    client.hear(b, 2000, { connections: [connection(6, 7, 8)] });
    const again = await client.list(2000);
    expect(again).toMatchObject([{ ended: false }]);
    expect(again[0]!.number).not.toBe(first!.number);
  });

  it("is one of several if they are pings, which have no ports", async () => {
    const client = new Client();
    const ping = { protocol: "icmp", clientPort: 0, serverPort: 0 };
    client.hear(a, 0, { ends: onA, connections: [connection(1, 1, 2, ping), connection(2, 2, 1, ping), connection(3, 1, 2, ping)] });
    client.hear(b, 0, { ends: onB, connections: [connection(5, 8, 7, ping), connection(6, 7, 8, ping), connection(9, 7, 8, ping)] });
    expect((await client.list(0)).map((one) => client.pair(one))).toEqual(["1 > 2 on b", "2 on b > 1", "1 > 2 on b"]);
  });

  it("is that of the client and the member if another host has passed it on", async () => {
    const client = new Client();
    const gateway = { kind: "gateway", id: "", name: "", networkId: "ingress", address: "10.9.0.1" };
    const vip = end(2, "store", { kind: "service", networkId: "ingress", address: "10.9.0.2" });
    const member = end(3, "2", { services: ["store"] });
    const sent = { clientBytes: "5", serverBytes: "50" };
    for (const first of [a, b]) {
      for (const host of [first, first === a ? b : a]) {
        if (host === a) client.hear(a, 0, { ends: [end(1, "", gateway), vip], connections: [connection(1, 1, 2, sent)] });
        else client.hear(b, 0, { ends: [end(1, "", gateway), vip, member], connections: [connection(1, 1, 3, { ...sent, service: 2 })] });
      }
      const [one, ...others] = await client.list(0);
      expect(others).toEqual([]);
      expect([client.ends.get(one!.client), client.ends.get(one!.server), client.ends.get(one!.service)]).toMatchObject([
        { kind: "gateway", host: "" },
        { name: "2", host: "b" },
        { name: "store" },
      ]);
      expect(one).toMatchObject(sent);
      for (const host of [a, b]) client.merger.lose(host);
      await client.list(0);
    }
  });

  it("leads where a host says that has seen its beginning", async () => {
    const client = new Client();
    const ports = { clientPort: 5432, serverPort: 40000 };
    client.hear(a, 0, { ends: onA, connections: [connection(1, 2, 1, { ...ports, older: true, clientBytes: "5", serverBytes: "50" })] });
    client.hear(b, 0, { ends: onB, connections: [connection(5, 7, 8, { clientBytes: "50", serverBytes: "5" })] });
    const [one] = await client.list(0);
    expect(client.pair(one!)).toBe("1 > 2 on b");
    expect(one).toMatchObject({ serverPort: 5432, clientBytes: "50", serverBytes: "5", older: false });
  });
});

it("has the times of this host's clock", async () => {
  const client = new Client();
  const hour = 3_600_000;
  client.hear(
    b,
    5000,
    { ends: onB, connections: [connection(5, 7, 8, { beganAt: at(hour + 1000) })], drops: [{ ...drop(1, 7, 8), lastAt: at(hour + 4000) }] },
    hour,
  );
  expect(await client.list(5000)).toMatchObject([{ beganAt: at(1000) }]);
  expect([...client.drops.values()]).toMatchObject([{ lastAt: at(4000) }]);
});

it("isn't upset by what can't be read", async () => {
  const client = new Client();
  expect(() => client.merger.take(b, { ...reading(0, {}), at: "noon" }, BEGIN_MS)).toThrow(/"noon" instead of a timestamp/);
  client.hear(
    b,
    0,
    { ends: onB, connections: [connection(1, 7, 8, { beganAt: "noon" }), connection(2, 7, 99)], goneEnds: [98], goneDrops: [97] },
    9000,
  );
  expect(await client.list(0)).toMatchObject([{ beganAt: "noon" }]);
});

it("knows hosts by their names, and not by the addresses that all of them have for themselves", async () => {
  const client = new Client();
  const gateway = { kind: "gateway", id: "", name: "", address: "10.0.0.254" };
  client.hear(a, 0, { ends: [end(1, "", gateway), end(2, "", { kind: "host", id: b.id, name: "b", host: "b", address: "10.0.0.253" })] });
  client.hear(b, 0, { ends: [end(1, "", gateway), end(2, "", { ...gateway, address: "10.0.0.253" })] });
  await client.list(0);
  const hosts = [...client.ends.values()].map(({ kind, id, host, address }) => [kind, id, host, address]);
  expect(hosts).toEqual([
    ["gateway", "", "", "10.0.0.254"],
    ["host", b.id, "b", "10.0.0.253"],
    ["host", b.id, "b", "10.0.0.254"],
  ]);
});

it("has the drops of all hosts until they forget them", async () => {
  const client = new Client();
  client.hear(a, 0, { ends: onA, drops: [drop(1, 1, 2)] });
  client.hear(b, 0, { ends: onB, drops: [drop(1, 7, 8)] });
  await client.list(0);
  expect([...client.drops.values()].map(({ from, to }) => [client.ends.get(from)!.name, client.ends.get(to)!.name])).toEqual([
    ["1", "2"],
    ["1", "2"],
  ]);
  client.hear(a, 1000, { goneDrops: [1] });
  await client.list(1000);
  expect(client.drops.size).toBe(1);
  client.merger.lose(b);
  await client.list(2000);
  expect(client.drops.size).toBe(0);
});

/** A host that reports as WatchConnections does, of a world in which each connection has two places. */
class Teller {
  readonly host: WatchedHost;
  readonly #numbers = new Map<string, number>();
  readonly #told = new Map<World, { readonly number: number; readonly ends: readonly number[] }>();
  #next = 0;

  constructor(host: WatchedHost) {
    this.host = host;
  }

  read(ms: number, world: readonly World[]): Partial<WatchConnectionsResponse__Output> {
    const ends: ConnectionEnd__Output[] = [];
    const goneEnds: number[] = [];
    const use = (name: string): number => {
      const key = this.#numbers.get(name) ?? ++this.#next;
      if (!this.#numbers.has(name))
        ends.push(end(key, name, { host: HOSTS[Number(name) % 3] === this.host ? "" : HOSTS[Number(name) % 3]!.name }));
      this.#numbers.set(name, key);
      return key;
    };
    const own = world.filter(({ from, to }) => [from, to].some((name) => HOSTS[Number(name) % 3] === this.host));
    const connections = own.flatMap((one) => {
      if (one.isOver && !this.#told.has(one)) return [];
      const told = this.#told.get(one) ?? { number: ++this.#next, ends: [use(one.from), use(one.to)] };
      this.#told.set(one, told);
      if (one.isOver) this.#told.delete(one);
      const [client, server] = told.ends as [number, number];
      return connection(told.number, client, server, { clientPort: one.port, clientBytes: String(ms), ended: one.isOver });
    });
    const used = new Set([...this.#told.values()].flatMap((one) => one.ends));
    for (const [name, number] of this.#numbers) {
      if (used.has(number)) continue;
      this.#numbers.delete(name);
      goneEnds.push(number);
    }
    return { ends, connections, goneEnds };
  }
}
interface World {
  readonly from: string;
  readonly to: string;
  readonly port: number;
  isOver: boolean;
}
const HOSTS = [a, b, c];

it.each(Array.from({ length: 8 }, (_, n) => n))(
  "has each connection once, whatever comes first and which host is lost (seed %i)",
  async (seed) => {
    const { below } = random(seed);
    const client = new Client();
    const tellers = new Map(HOSTS.map((host) => [host, new Teller(host)]));
    let world: World[] = [];
    const tell = (host: WatchedHost, ms: number): void => client.hear(host, ms, tellers.get(host)!.read(ms, world));
    for (let ms = 0; ms < 100_000; ms += 1000) {
      for (let n = below(4); n > 0; n--) {
        const [from, to] = [String(below(9)), String(below(9))];
        const port = 40000 + below(3);
        const isUsed = world.some((one) => one.port === port && [one.from, one.to].sort().join() === [from, to].sort().join());
        if (from !== to && !isUsed) world.push({ from, to, port, isOver: false });
      }
      for (const one of world) one.isOver ||= below(5) === 0;
      for (const host of HOSTS) {
        if (below(20) === 0) {
          client.merger.lose(host);
          tellers.set(host, new Teller(host));
        }
        tell(host, ms);
      }
      const names = new Set(world.flatMap(({ from, to }) => [from, to]));
      world = world.filter(({ isOver }) => !isOver);
      await client.list(ms);
      const live = [...client.connections.values()].filter(({ ended }) => !ended);
      const places = live.map(
        ({ client: from, server: to, clientPort }) => `${client.ends.get(from)!.name} ${client.ends.get(to)!.name} ${clientPort}`,
      );
      expect(places.sort()).toEqual(world.map(({ from, to, port }) => `${from} ${to} ${port}`).sort());
      // Those whose last connection has just ended are gone with the next list.
      const known = [...client.ends.values()].map(({ name }) => name);
      expect(known.filter((name, n) => known.indexOf(name) !== n || !names.has(name))).toEqual([]);
    }
  },
);
