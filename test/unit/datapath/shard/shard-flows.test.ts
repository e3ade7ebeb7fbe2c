// Connections to services outlive the engine and the daemon: the next engine sends them to the same members, whatever it would choose.
import { mkdtempSync, readFileSync, rmSync, statSync, truncateSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { afterEach, beforeEach, describe, expect, it } from "vitest";
import { VIP_MAC } from "../../../../src/datapath/declarations.ts";
import { ShardFlows } from "../../../../src/datapath/shard/shard-flows.ts";
import { FLOW_RECORD_LENGTH } from "../../../../wasm/shared/abi.ts";
import { ARGUMENTS, ARGUMENTS_LENGTH } from "../../../../wasm/shared/layout.ts";
import { ACK, ethernet, ipv4, tcp } from "../../../support/engine/packet-builder.ts";
import { Engine } from "../../../support/engine/wasm.ts";

const VIP = "10.0.0.100";
const mac = (port: number): string => `02:00:00:00:00:0${port}`;

let folder: string;
let path: string;

beforeEach(() => {
  folder = mkdtempSync(join(tmpdir(), "weft-flows-"));
  path = join(folder, "flows");
});
afterEach(() => rmSync(folder, { recursive: true }));

const viewsOf = ({ bytes }: Engine) => ({ bytes, argumentBytes: bytes.subarray(ARGUMENTS, ARGUMENTS + ARGUMENTS_LENGTH) });

/** An engine with a VIP and these members. */
function start(members: readonly number[]): Engine {
  const engine = new Engine("release");
  engine.domain(0);
  for (const port of [1, 2, 3, 4, 5]) {
    engine.tap(port, 0);
    engine.pin(0, mac(port), { port });
  }
  engine.vip(1, 0, VIP);
  for (const port of members) engine.backend(port, 1, `10.0.0.${port}`, mac(port));
  return engine;
}

/** Sends a packet of each connection, and returns the members that get them. */
function talk(engine: Engine, ports: readonly number[]): number[] {
  const inputs = ports.map((source) => ({
    port: 1,
    frame: ethernet(
      { source: mac(1), destination: VIP_MAC },
      ipv4({ source: "10.0.0.1", destination: VIP }, tcp({ source, destination: 80, flags: ACK })),
    ),
  }));
  return engine.run(inputs).map(({ port }) => port);
}

const range = (first: number, count: number): number[] => Array.from({ length: count }, (_, n) => first + n);

describe("saved connections", () => {
  it("go on with their members in the next engine, which has more of them", () => {
    const flows = new ShardFlows(path);
    const engine = start([2, 3]);
    const before = talk(engine, range(1000, 60));
    flows.save(engine.exports, viewsOf(engine));
    flows.close();

    const next = start([2, 3, 4, 5]);
    const fresh = talk(start([2, 3, 4, 5]), range(1000, 60));
    expect(fresh).not.toEqual(before);
    const saved = new ShardFlows(path);
    saved.restore(next.exports, viewsOf(next));
    expect(talk(next, range(1000, 60))).toEqual(before);
    saved.close();
  });

  it("survive in a file that is written anew when it has grown, without those that have ended", () => {
    const flows = new ShardFlows(path, 100);
    const engine = start([2, 3]);
    talk(engine, range(1000, 90));
    flows.save(engine.exports, viewsOf(engine));
    engine.exports.backendDelete(3);
    const kept = talk(engine, range(5000, 20));
    flows.save(engine.exports, viewsOf(engine));
    // The table is read in parts, and connections that begin meanwhile are saved too.
    flows.compact(engine.exports, viewsOf(engine));
    const during = talk(engine, range(9000, 5));
    flows.save(engine.exports, viewsOf(engine));
    for (let turn = 0; turn < 1000 && statSync(path).size > 100 * FLOW_RECORD_LENGTH; turn++)
      flows.compact(engine.exports, viewsOf(engine));
    flows.close();
    expect(statSync(path).size).toBeLessThan(100 * FLOW_RECORD_LENGTH);

    const next = start([2, 4, 5]);
    const saved = new ShardFlows(path);
    saved.restore(next.exports, viewsOf(next));
    expect(talk(next, [...range(5000, 20), ...range(9000, 5)])).toEqual([...kept, ...during]);
    saved.close();
  });

  it("don't come back with another service that has the same addresses", () => {
    const flows = new ShardFlows(path);
    const engine = start([2, 3]);
    flows.restore(engine.exports, viewsOf(engine));
    talk(engine, range(1000, 60));
    flows.save(engine.exports, viewsOf(engine));
    engine.exports.backendDelete(2);
    flows.forget();
    flows.compact(engine.exports, viewsOf(engine));
    // The second member is removed while the first one's flows are being removed from the file.
    engine.exports.backendDelete(3);
    flows.forget();
    for (let turn = 0; turn < 1000 && statSync(path).size > 0; turn++) flows.compact(engine.exports, viewsOf(engine));
    expect(statSync(path).size).toBe(0);
    flows.close();
  });

  it("are taken from a file that ends within a record, and not from garbage", () => {
    const flows = new ShardFlows(path);
    const engine = start([2, 3]);
    const before = talk(engine, range(1000, 10));
    flows.save(engine.exports, viewsOf(engine));
    flows.close();
    truncateSync(path, readFileSync(path).length - 7);
    const next = start([2, 3, 4, 5]);
    new ShardFlows(path).restore(next.exports, viewsOf(next));
    expect(talk(next, range(1000, 9))).toEqual(before.slice(0, 9));

    writeFileSync(path, Buffer.alloc(5000, 0xa5));
    const other = start([2]);
    new ShardFlows(path).restore(other.exports, viewsOf(other));
    expect(talk(other, [1])).toEqual([2]);
    expect(other.lawDifference()).toBe(0);
  });
});
