// The timers of multicast snooping, on a virtual clock. test/nightly/lan-multicast.test.ts has real members.
import { existsSync, mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import * as fc from "fast-check";
import { afterEach, beforeEach, expect, it } from "vitest";
import { Joined } from "../../../../src/datapath/multicast/joined.ts";
import { generalQuery, readMessage } from "../../../../src/datapath/multicast/messages.ts";
import { Snooping } from "../../../../src/datapath/multicast/snooping.ts";
import { formatAddress } from "../../../../src/net/address.ts";
import { complement, sum } from "../../../../src/net/internet-checksum.ts";
import { HEARD_DATA, HEARD_MESSAGE, STATION_VTEP } from "../../../../wasm/shared/abi.ts";
import { SimTime } from "../../../support/sim/sim-time.ts";

const MINUTE_MS = 60_000;
const [JOIN, LEAVE, BLOCK] = [4, 3, 6];
const [OLD_JOIN, OLD_LEAVE] = [0x16, 0x17];
const UPLINK = 9;

function frameOf(message: Buffer, sender: number): Buffer {
  message.writeUInt16BE(complement(sum(message)), 2);
  const header = Buffer.concat([Buffer.of(0x45, 0, 0, 20 + message.length, 0, 0, 0, 0, 1, 2)], 20);
  return Buffer.concat([Buffer.alloc(11), Buffer.of(sender, 8, 0), header, message]);
}

/** An IGMPv3 report about 239.0.X.Y, from the MAC that ends with `sender`. */
const report = (type: number, group: number, sender = 1): Buffer =>
  frameOf(Buffer.of(0x22, 0, 0, 0, 0, 0, 0, 1, type, 0, 0, 0, 239, 0, group >> 8, group), sender);
/** The same in IGMPv2. */
const oldReport = (type: number, group: number, sender = 1): Buffer => frameOf(Buffer.of(type, 0, 0, 0, 239, 0, 0, group), sender);

let time: SimTime;
let snooping: Snooping;
let queries: number;
/** What Weft has sent, besides general queries. */
let sent: string[];
let domain: string | undefined;
/** The names of the ports, by their numbers. */
let ports: string[];
/** What an engine would have. */
let keys: Set<string>;
let folder: string;
let daemon: { isAlive: boolean };

function start(): void {
  [queries, sent, keys, daemon] = [0, [], new Set(), { isAlive: true }];
  const [clock, timers] = [{ monotonicMs: () => time.nowMs }, time.timersOf(daemon)];
  snooping = new Snooping({
    names: { domain: () => domain, port: (index) => ports[index], vtep: (index) => `host${index}` },
    change({ keys: words }) {
      for (let at = 0; at < words.length; at += 3) keys[words[at + 2] ? "add" : "delete"](`${words[at]} ${words[at + 1]}`);
    },
    query(_, frame) {
      const message = readMessage(frame, 4);
      if (message === null) sent.push("all groups");
      else if (message.kind === "report") sent.push(`report ${message.changes.map(({ group }) => formatAddress(group))}`);
      else if (message.isGeneral) queries++;
      else sent.push(`query ${frame.subarray(42, 46).join(".")}`);
    },
    joined: new Joined({
      path: () => join(folder, "groups"),
      portName: (port) => (port === UPLINK ? undefined : ports[port]),
      portNumber: (name) => (ports.includes(name) ? ports.indexOf(name) : undefined),
      warn: (message) => expect.fail(message),
      ...{ clock, timers },
    }),
    ...{ clock, timers },
  });
}

function crash(): void {
  daemon.isAlive = false;
  start();
}

beforeEach(() => {
  [time, domain, ports] = [new SimTime(), "net", Array.from({ length: 10 }, (_, index) => `port${index}`)];
  folder = mkdtempSync(join(tmpdir(), "weft-groups-"));
  start();
});
afterEach(() => rmSync(folder, { recursive: true }));

const hear = (station: number, frame: Uint8Array): void =>
  snooping.heard([{ domain: 1, station, isIpv6: false, kind: HEARD_MESSAGE, frame }]);
const groups = (): string[] => snooping.entries().map(({ group, to }) => `${group} ${Object.values(to)}`);

const hearData = (): void => snooping.heard([{ domain: 1, station: 3, isIpv6: false, kind: HEARD_DATA, frame: new Uint8Array() }]);

it("keeps a member elsewhere that answers, and forgets those that have missed two queries", async () => {
  for (const station of [STATION_VTEP | 1, STATION_VTEP | 2, UPLINK]) hear(station, report(JOIN, 1));
  for (let minutes = 1; minutes <= 7; minutes++) {
    await time.pass(MINUTE_MS);
    hear(STATION_VTEP | 1, report(JOIN, 1));
    if (minutes === 4) expect(groups()).toHaveLength(3);
  }
  expect([groups(), keys.size, sent]).toEqual([["239.0.0.1 host1"], 1, []]);
});

it("keeps a sandbox that answers no query until it leaves, and answers other hosts for it", async () => {
  hear(1, report(JOIN, 1));
  await time.pass(10 * MINUTE_MS + 30_000);
  expect([groups(), queries, new Set(sent)]).toEqual([["239.0.0.1 port1"], 2 + 4, new Set(["report 239.0.0.1"])]);
  sent = [];
  hear(STATION_VTEP | 1, generalQuery(4, 1000));
  await time.pass(1400);
  expect(sent).toEqual(["report 239.0.0.1"]);
  hear(1, report(LEAVE, 1));
  await time.pass(10 * MINUTE_MS);
  expect([keys.size, sent.length, existsSync(join(folder, "groups"))]).toEqual([0, 1, false]);
});

it("doesn't answer for a sandbox that does so itself", async () => {
  for (let half = 0; half < 20; half++) {
    hear(1, report(JOIN, 1));
    await time.pass(500);
  }
  expect([queries, sent]).toEqual([2, []]);
});

it("asks other hosts for all groups if the silent ones don't fit into a report", async () => {
  for (let group = 0; group < 51; group++) hear(1, report(JOIN, group));
  await time.pass(3000);
  expect(sent.at(-1)).toBe("all groups");
});

it.each([
  ["data", hearData],
  ["another host's query", () => hear(STATION_VTEP | 1, generalQuery(4, 10_000))],
])("knows silent members after a crash, at their ports' new numbers, when it hears %s", async (_, wake) => {
  for (const group of [1, 2]) hear(1, report(JOIN, group));
  hear(2, report(JOIN, 3));
  hear(1, report(LEAVE, 2));
  await time.pass(200);
  crash();
  ports = ["", "new", "other", "third", "port1"];
  wake();
  await time.pass(2900);
  expect([groups(), sent[0]]).toEqual([["239.0.0.1 port1"], "report 239.0.0.1"]);
});

it("saves the last changes when it ends, and survives a damaged file", async () => {
  hear(1, report(JOIN, 1));
  snooping.end();
  start();
  hearData();
  await time.pass(3000);
  expect(groups()).toEqual(["239.0.0.1 port1"]);
  writeFileSync(join(folder, "groups"), '[["4 net",[["port1",["nonsense"]]]]]');
  crash();
  hearData();
  await time.pass(3000);
  expect(groups()).toEqual([]);
});

it.each([
  ["has blocked its source", () => hear(1, report(BLOCK, 1))],
  ["was removed, although another has its port's number", () => ports.splice(1, 1, "successor")],
])("forgets a silent sandbox that %s", async (_, change) => {
  hear(1, report(JOIN, 1));
  change();
  await time.pass(8 * MINUTE_MS);
  expect(keys.size).toBe(0);
});

it.each([
  ["port1", 1, ["query 239.0.0.1", "query 239.0.0.2"]],
  ["host1", STATION_VTEP | 1, []],
])("waits for other members of IGMPv2 at %s after a leave", async (name, station, asked) => {
  const kept = (): string[] => groups().filter((text) => text.endsWith(name));
  for (const type of [OLD_JOIN, OLD_LEAVE]) for (const group of [1, 2]) hear(station, oldReport(type, group));
  await time.pass(1000);
  expect([kept().length, sent]).toEqual([2, asked]);
  hear(station, oldReport(OLD_JOIN, 2, 7));
  await time.pass(1000);
  expect(kept()).toEqual([`239.0.0.2 ${name}`]);
});

it("sends a limited number of queries, however many leaves come", () => {
  for (let round = 0; round < 500; round++) for (const type of [OLD_JOIN, OLD_LEAVE]) hear(1, oldReport(type, 1));
  expect(sent).toHaveLength(32);
});

it("asks every two minutes, unless another querier does", async () => {
  hear(1, report(JOIN, 1));
  hear(1, report(LEAVE, 1));
  await time.pass(10 * MINUTE_MS);
  expect(queries).toBe(2 + 4);
  for (let round = 0; round < 5; round++) {
    hear(STATION_VTEP | 1, generalQuery(4, 10_000));
    await time.pass(125_000);
  }
  expect(queries).toBe(2 + 4);
});

it("keeps a group for a host until its last member leaves", () => {
  for (const sender of [1, 2]) hear(STATION_VTEP | 1, report(JOIN, 1, sender));
  hear(STATION_VTEP | 1, report(LEAVE, 1, 1));
  expect(groups()).toEqual(["239.0.0.1 host1"]);
  hear(STATION_VTEP | 1, report(LEAVE, 1, 2));
  expect(keys.size).toBe(0);
});

it("gives a sandbox with too many groups all of them, and leaves room for others", () => {
  for (let group = 0; group < 9000; group++) hear(1, report(JOIN, group));
  hear(2, report(JOIN, 1));
  expect(keys.size).toBe(8192 + 2);
  expect(groups().slice(-2)).toEqual(["all IPv4 port1", "239.0.0.1 port2"]);
});

it("forgets a network that was removed, and stops asking", async () => {
  hear(1, report(JOIN, 1));
  domain = undefined;
  await time.pass(10 * MINUTE_MS);
  expect([keys.size, queries, groups()]).toEqual([0, 0, []]);
});

it("reads any message with a valid checksum without throwing", async () => {
  const types = fc.constantFrom(0x11, 0x12, 0x16, 0x17, 0x22);
  await fc.assert(
    fc.property(types, fc.uint8Array({ minLength: 4, maxLength: 60 }), (type, rest) => {
      const message = Buffer.concat([Buffer.of(type, 0, 0, 0), rest]);
      expect(readMessage(frameOf(message, 0), 4)?.kind).toBe(type === 0x11 ? "query" : "report");
    }),
  );
});
