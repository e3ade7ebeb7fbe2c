// The timers of multicast snooping, on a virtual clock. test/nightly/lan-multicast.test.ts has real members.
import fc from "fast-check";
import { beforeEach, expect, it } from "vitest";
import { generalQuery, readMessage } from "../../src/datapath/multicast/messages.ts";
import { Snooping } from "../../src/datapath/multicast/snooping.ts";
import { complement, sum } from "../../src/net/internet-checksum.ts";
import { HEARD_MESSAGE, STATION_VTEP } from "../../wasm/shared/abi.ts";
import { SimTime } from "../support/sim-time.ts";

const MINUTE_MS = 60_000;
const [JOIN, LEAVE] = [4, 3];

/** An IGMPv3 report about 239.0.X.Y, from the MAC that ends with `sender`. */
function report(type: number, group: number, sender = 1): Buffer {
  const message = Buffer.of(0x22, 0, 0, 0, 0, 0, 0, 1, type, 0, 0, 0, 239, 0, group >> 8, group);
  message.writeUInt16BE(complement(sum(message)), 2);
  return Buffer.concat([Buffer.alloc(11), Buffer.of(sender, 8, 0, 0x45, 0, 0, 36), Buffer.alloc(16), message]);
}

let time: SimTime;
let snooping: Snooping;
let queries: number;
let domain: string | undefined;
/** What an engine would have. */
let keys: Set<string>;

beforeEach(() => {
  [time, queries, domain, keys] = [new SimTime(), 0, "net", new Set()];
  snooping = new Snooping({
    names: { domain: () => domain, port: (index) => `port${index}`, vtep: (index) => `host${index}` },
    change({ keys: words }) {
      for (let at = 0; at < words.length; at += 3) keys[words[at + 2] ? "add" : "delete"](`${words[at]} ${words[at + 1]}`);
    },
    query: () => void queries++,
    clock: { monotonicMs: () => time.nowMs },
    timers: time.timersOf({ isAlive: true }),
  });
});

const hear = (station: number, frame: Uint8Array): void =>
  snooping.heard([{ domain: 1, station, isIpv6: false, kind: HEARD_MESSAGE, frame }]);
const groups = (): string[] => snooping.entries().map(({ group, to }) => `${group} ${Object.values(to)}`);

it("keeps a member that answers, and forgets one that has missed two queries", async () => {
  hear(1, report(JOIN, 1));
  hear(2, report(JOIN, 1));
  for (let minutes = 1; minutes <= 7; minutes++) {
    await time.pass(MINUTE_MS);
    hear(1, report(JOIN, 1));
    if (minutes === 4) expect(groups()).toHaveLength(2);
  }
  expect([groups(), keys.size]).toEqual([["239.0.0.1 port1"], 1]);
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

it("reads any message with a valid checksum without throwing", () => {
  const types = fc.constantFrom(0x11, 0x12, 0x16, 0x17, 0x22);
  fc.assert(
    fc.property(types, fc.uint8Array({ minLength: 4, maxLength: 60 }), (type, rest) => {
      const message = Buffer.concat([Buffer.of(type, 0, 0, 0), rest]);
      message.writeUInt16BE(complement(sum(message)), 2);
      const frame = Buffer.concat([Buffer.alloc(14), Buffer.of(0x45, 0, 0, 20 + message.length), Buffer.alloc(16), message]);
      expect(readMessage(frame, 4)?.kind).toBe(type === 0x11 ? "query" : "report");
    }),
  );
});
