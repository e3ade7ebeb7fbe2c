// Connections that the kernel forwards while somebody watches: records of an engine and of the kernel, put together.

import { describe, expect, it } from "vitest";
import { DatapathState, type Settings } from "../../../../src/datapath/datapath-state.ts";
import type { ShardClient } from "../../../../src/datapath/shard-client.ts";
import { TableSync } from "../../../../src/datapath/sync/table-sync.ts";
import { DOMAIN_INDEXES } from "../../../../src/datapath/tables/domains.ts";
import { Book } from "../../../../src/datapath/watched/book.ts";
import { ConnectionWatch } from "../../../../src/datapath/watched/watch.ts";
import * as abi from "../../../../wasm/shared/abi.ts";
import { WATCHED_DOMAINS_LENGTH } from "../../../../wasm/shared/layout.ts";
import { IDLE_PROGRAMS } from "../../../support/fakes/idle-programs.ts";

const [TCP, UDP] = [6, 17];
const FINISHED = abi.WATCHED_FIRST_FINISHED | abi.WATCHED_SECOND_FINISHED;
const ALL = new Uint8Array(WATCHED_DOMAINS_LENGTH).fill(0xff);
const NONE = new Uint8Array(0);

/** Bytes and packets from 10.0.0.1:80 and 10.0.0.2:40000. */
type Counts = readonly [firstBytes: number, secondBytes: number, firstPackets: number, secondPackets: number];

function record(length: number, protocol: number, counts: Counts, domain: number): DataView {
  const view = new DataView(new ArrayBuffer(length));
  for (const [at, host] of [
    [abi.WATCHED_FIRST, 1],
    [abi.WATCHED_SECOND, 2],
  ] as const) {
    view.setUint16(at + 10, 0xffff);
    view.setUint32(at + 12, 0x0a000000 + host);
  }
  view.setUint16(abi.WATCHED_PORTS, 80);
  view.setUint16(abi.WATCHED_PORTS + 2, 40000);
  view.setUint16(abi.WATCHED_DOMAIN, domain, true);
  view.setUint8(abi.WATCHED_PROTOCOL, protocol);
  for (const [i, count] of counts.entries()) view.setBigUint64(abi.WATCHED_FIRST_BYTES + 8 * i, BigInt(count), true);
  return view;
}

const bytesOf = ({ buffer }: DataView): Uint8Array => new Uint8Array(buffer as ArrayBuffer);

const byKernel = (protocol: number, counts: Counts, domain = 1): Uint8Array => bytesOf(record(abi.WATCHED_BEGAN, protocol, counts, domain));

function byEngine(protocol: number, counts: Counts, beganMs: number, state: number, domain = 1): Uint8Array {
  const view = record(abi.WATCHED_LENGTH_EACH, protocol, counts, domain);
  view.setUint8(abi.WATCHED_STATE, state);
  view.setFloat64(abi.WATCHED_BEGAN, beganMs, true);
  return bytesOf(view);
}

describe("a book", () => {
  function reader() {
    const book = new Book({ domain: (index) => `net ${index}`, port: () => undefined });
    const read = (nowMs: number, engine: Uint8Array, kernel: Uint8Array, domains = ALL) => {
      book.take(0, engine, nowMs);
      const isWanting = book.takeKnown(kernel, domains, nowMs);
      const connections = [...book.settle(nowMs).connections].map((one) => one.view(0, 0));
      const texts = connections.map((one) => {
        const sent = [one.clientBytes, one.clientPackets, one.serverBytes, one.serverPackets].join(" ");
        return `${one.client.port}: ${sent}${one.hasEnded ? " ended" : ""}`;
      });
      return isWanting ? [...texts, "wanting"] : texts;
    };
    return { read };
  }
  const OPENED = abi.WATCHED_BY_SECOND | abi.WATCHED_SEEN_BEGIN;

  it("adds up what engine and kernel have forwarded, and a connection is complete when it ends", () => {
    const { read } = reader();
    read(1000, NONE, NONE);
    expect(read(2000, byEngine(TCP, [0, 0, 1, 1], 1500, OPENED), byKernel(TCP, [10, 5000, 3, 4]))).toEqual(["40000: 5000 5 10 4"]);
    expect(read(3000, NONE, byKernel(TCP, [0, 700, 0, 1]))).toEqual(["40000: 5700 6 10 4"]);
    expect(read(4000, NONE, NONE)).toEqual([]);
    const end = byEngine(TCP, [0, 0, 2, 2], 1500, OPENED | FINISHED);
    expect(read(5000, end, byKernel(TCP, [0, 1000, 0, 2]))).toEqual(["40000: 6700 9 10 5 ended"]);
    expect(read(6000, NONE, byKernel(TCP, [0, 0, 0, 1]))).toEqual([]);
  });

  it("doesn't count what was forwarded before its domain was watched", () => {
    const { read } = reader();
    const domains = new Uint8Array(WATCHED_DOMAINS_LENGTH);
    domains[0] = 1 << 2;
    expect(read(1000, byEngine(UDP, [0, 9, 0, 1], 900, abi.WATCHED_BY_SECOND), byKernel(UDP, [0, 100, 0, 1]), domains)).toEqual([
      "40000: 9 1 0 0",
    ]);
    expect(read(2000, NONE, byKernel(UDP, [0, 100, 0, 1]))).toEqual([]);
    expect(read(3000, NONE, byKernel(UDP, [0, 100, 0, 1]))).toEqual(["40000: 109 2 0 0"]);
  });

  it("keeps UDP open while only the kernel sees it, with the same client, and ends it when both are silent", () => {
    const { read } = reader();
    read(1000, byEngine(UDP, [0, 9, 0, 1], 900, abi.WATCHED_BY_SECOND), NONE);
    for (let nowMs = 2000; nowMs <= 61_000; nowMs += 1000) expect(read(nowMs, NONE, byKernel(UDP, [0, 0, 1, 0]))).toHaveLength(1);
    // The engine gets one of the server's, and has forgotten who began.
    expect(read(62_000, byEngine(UDP, [0, 0, 1, 0], 61_500, 0), NONE)).toEqual(["40000: 9 1 0 61"]);
    expect(read(91_000, NONE, NONE)).toEqual([]);
    expect(read(97_000, NONE, NONE)).toEqual(["40000: 9 1 0 61 ended"]);
  });

  it("keeps figures until an engine has reported the connection, and asks once if it doesn't", () => {
    const { read } = reader();
    read(1000, NONE, NONE);
    expect(read(2000, NONE, byKernel(TCP, [0, 0, 1, 0]))).toEqual([]);
    expect(read(3000, NONE, NONE)).toEqual([]);
    expect(read(4000, NONE, byKernel(TCP, [0, 70, 0, 1]))).toEqual(["wanting"]);
    expect(read(5000, NONE, byKernel(TCP, [0, 70, 0, 1]))).toEqual([]);
    expect(read(6000, byEngine(TCP, [0, 5, 0, 1], 5500, abi.WATCHED_BY_SECOND), NONE)).toEqual(["40000: 145 3 0 1"]);
  });
});

it("engines judge all flows when a domain is watched for the first time, and not while the kernel is read", async () => {
  const log: string[] = [];
  const state = new DatapathState();
  const reply = { records: NONE, drops: NONE, more: false, missedConnections: 0, missedDrops: 0 };
  const request = async ({ kind }: { kind: string }) => {
    log.push(kind);
    return reply;
  };
  const client = { request } as unknown as ShardClient;
  state.settings = {} as Settings;
  state.shards = [{ number: 0, client, sync: new TableSync(client, state.rows.indexes) }];
  for (const name of ["a", "b"]) state.rows.indexes.of(DOMAIN_INDEXES).ensure(name);
  state.observe = async (start) => {
    log.push("judge");
    return await start();
  };
  state.fastPath.kernel = {
    ...IDLE_PROGRAMS,
    fastPathFigures: async () => {
      log.push("kernel");
      return NONE;
    },
  };
  const watch = new ConnectionWatch(state);
  const domains = ["a"];
  const readings = watch.follow({ domains: () => domains });
  const next = async (): Promise<string[]> => {
    await readings.next();
    return log.splice(0);
  };
  expect(await next()).toEqual(["judge", "watch", "kernel"]);
  expect(await next()).toEqual(["watch", "kernel"]);
  domains.push("b");
  expect(await next()).toEqual(["judge", "watch", "kernel"]);
  domains.pop();
  expect(await next()).toEqual(["watch", "kernel"]);
  await readings.return!();
});
