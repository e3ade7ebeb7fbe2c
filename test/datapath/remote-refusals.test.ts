// What a caller on another host learns when a sandbox's rules refuse it.
//
//   port 1   the sandbox, which admits nobody
//   VTEP 1   the host of the caller
//   VTEP 2   another host
import { describe, expect, it } from "vitest";
import * as abi from "../../wasm/shared/abi.ts";
import { ICMP_ERRORS_PER_SECOND, REMOTE_REFUSAL_MS } from "../../wasm/shared/limits.ts";
import { ethernet, ipv4, ipv6, SYN, tcp, vxlan } from "../support/engine/packet-builder.ts";
import { BUILDS, type Build, Engine } from "../support/engine/wasm.ts";

const VNI = 42;
const UNDERLAY = 9;
const SERVER_MAC = "02:00:00:00:00:01";
const CALLER_MAC = "02:00:00:00:00:02";
const CALLERS_HOST = "192.0.2.1";
const OTHER_HOST = "192.0.2.2";
/** `error`: type and code of "administratively prohibited" in RFC 1812 and RFC 4443. */
const FAMILIES = [
  { name: "IPv4", ip: ipv4, headerBytes: 20, server: "10.0.0.1", caller: "10.0.0.2", stranger: "203.0.113.5", error: [3, 13] },
  { name: "IPv6", ip: ipv6, headerBytes: 40, server: "fd00::1", caller: "fd00::2", stranger: "2001:db8::5", error: [1, 1] },
] as const;

function overlay(build: Build): Engine {
  const engine = new Engine(build);
  engine.domain(0, { vni: VNI });
  engine.underlay(UNDERLAY);
  engine.vtep(1, CALLERS_HOST, UNDERLAY, [0]);
  engine.vtep(2, OTHER_HOST, UNDERLAY, [0]);
  engine.tap(1, 0);
  engine.pin(0, SERVER_MAC, { port: 1 });
  engine.pin(0, CALLER_MAC, { vtep: 1 });
  for (const { server, caller } of FAMILIES) {
    engine.neighbor(0, server, SERVER_MAC);
    engine.neighbor(0, caller, CALLER_MAC);
  }
  engine.limit(1, [abi.RULE_LIST_CALLERS]);
  return engine;
}

describe.each(BUILDS)("a refused caller on another host (%s)", (build) => {
  describe.each(FAMILIES)("$name", ({ ip, headerBytes, server, caller, stranger, error }) => {
    function syn(port: number, source: string = caller, mac: string = CALLER_MAC): Uint8Array {
      const segment = tcp({ source: port, destination: 80, flags: SYN, sequence: 1 }, new Uint8Array());
      return ethernet({ source: mac, destination: SERVER_MAC }, ip({ source, destination: server }, segment));
    }

    /** Returns the datagrams that the engine sends back. */
    function answers(engine: Engine, atMs: number, frames: readonly Uint8Array[], from: string = CALLERS_HOST): Uint8Array[] {
      engine.exports.tick(atMs);
      const sent = engine.run(frames.map((frame) => ({ port: UNDERLAY, from, datagrams: [vxlan(VNI, frame)] })));
      expect(engine.lawDifference()).toBe(0);
      expect(sent.filter(({ port }) => port !== UNDERLAY)).toEqual([]);
      return sent.flatMap(({ datagrams }) => datagrams);
    }

    it("gets an error once its connection has waited, and its next connection waits again", () => {
      const engine = overlay(build);
      const frame = syn(40000);
      for (const atMs of [0, 1000, REMOTE_REFUSAL_MS - 1]) expect(answers(engine, atMs, [frame])).toEqual([]);
      const [answer, ...others] = answers(engine, 3000, [frame, syn(40001)]);
      expect(others).toEqual([]);
      const message = answer!.subarray(8 + 14 + headerBytes);
      expect([...message.subarray(0, 2)]).toEqual(error);
      expect([...message.subarray(8)]).toEqual([...frame.subarray(14)]);
      expect(answers(engine, 60_000, [frame])).toEqual([]);
      expect(engine.drops()).toEqual({ "ingress-denied": 6 });
    });

    it.each([
      ["a client from outside", () => syn(40000, stranger), CALLERS_HOST],
      ["a station that uses the caller's address", () => syn(40000, caller, "02:00:00:00:00:03"), CALLERS_HOST],
      ["a host that uses the caller's MAC", () => syn(40000), OTHER_HOST],
    ])("%s gets none", (_, frame, from) => {
      const engine = overlay(build);
      for (const atMs of [0, 3000, 7000]) expect(answers(engine, atMs, [frame()], from)).toEqual([]);
    });

    it("gets none while the sandbox's own labels are still to follow", () => {
      const engine = overlay(build);
      expect(engine.exports.limitSet(1, (1 << abi.RULE_LIST_CALLERS) | abi.LIMIT_SILENT, 0, 1)).toBe(0);
      for (const atMs of [0, 3000, 7000]) expect(answers(engine, atMs, [syn(40000)])).toEqual([]);
    });

    it("gets a limited number of errors each second", () => {
      const engine = overlay(build);
      const frames = Array.from({ length: 3 * ICMP_ERRORS_PER_SECOND }, () => syn(40000));
      const counts = [0, 3000, 3500, 4000].map((atMs) => answers(engine, atMs, frames).length);
      expect(counts).toEqual([0, ICMP_ERRORS_PER_SECOND, 0, ICMP_ERRORS_PER_SECOND]);
    });
  });
});
