// Rules for groups of addresses, which many ports share.
//
//   ports 1, 2   sandboxes with limits, 10.0.0.1 and 10.0.0.2
//   port 9       the gateway, behind which all other addresses are
import * as fc from "fast-check";
import { describe, expect, it } from "vitest";
import { RULE_ENTRY_LENGTH, RULE_LENGTH_GROUP, RULE_LIST_CALLERS, RULE_PORT_GROUPS } from "../../wasm/shared/abi.ts";
import { ARGUMENTS } from "../../wasm/shared/layout.ts";
import { GROUP_MAX } from "../../wasm/shared/limits.ts";
import { ethernet, ipv4, SYN, tcp, udp } from "../support/engine/packet-builder.ts";
import { BUILDS, type Build, Engine } from "../support/engine/wasm.ts";

const [TCP, UDP] = [6, 17];
const REFUSED_RANGE = 1;
const mac = (port: number): string => `02:00:00:00:00:0${port}`;

function network(build: Build): Engine {
  const engine = new Engine(build);
  engine.domain(0);
  for (const port of [1, 2, 9]) {
    engine.tap(port, 0);
    engine.pin(0, mac(port), { port });
    engine.neighbor(0, `10.0.0.${port}`, mac(port));
  }
  return engine;
}

let source = 1000;
/** Reports whether the sandbox behind `port` begins a connection to the address. */
function reaches(engine: Engine, port: number, destination: string, destinationPort: number, protocol = TCP): boolean {
  const ends = { source: `10.0.0.${port}`, destination };
  const ports = { source: ++source, destination: destinationPort };
  const payload = protocol === TCP ? tcp({ ...ports, flags: SYN, sequence: 1 }, new Uint8Array()) : udp(ports, new Uint8Array(4));
  const frame = ethernet({ source: mac(port), destination: mac(9) }, ipv4(ends, payload));
  return engine.run([{ port, frame }]).some((one) => one.port === 9);
}

describe.each(BUILDS)("groups of addresses (%s)", (build) => {
  it("are there once for all ports and lists", () => {
    const engine = network(build);
    engine.limit(1);
    engine.limit(2);
    engine.groupRule(1, 0, { protocol: TCP, first: 443 });
    engine.groupRule(2, 0);
    engine.groupRule(2, 1, { protocol: UDP, first: 53 });
    expect(reaches(engine, 1, "198.51.100.7", 443)).toBe(false);
    engine.member(0, "198.51.100.0/24");
    engine.member(1, "192.0.2.53/32");
    expect(reaches(engine, 1, "198.51.100.7", 443)).toBe(true);
    expect(reaches(engine, 1, "198.51.100.7", 444)).toBe(false);
    expect(reaches(engine, 2, "198.51.100.7", 444)).toBe(true);
    expect(reaches(engine, 2, "192.0.2.53", 53, UDP)).toBe(true);
    expect(reaches(engine, 2, "192.0.2.53", 53)).toBe(false);
    expect(reaches(engine, 1, "192.0.2.53", 53, UDP)).toBe(false);
  });

  it("stay when a port goes, and the port's rules for them go", () => {
    const engine = network(build);
    engine.limit(1);
    engine.groupRule(1, 5);
    engine.member(5, "198.51.100.7/32");
    engine.exports.portDelete(1);
    const left = engine.dump("ruleDump", RULE_ENTRY_LENGTH);
    expect(left.map((entry) => entry.getUint16(16, true))).toEqual([RULE_PORT_GROUPS + 5]);
  });

  it("have no groups, and no numbers beyond the last one", () => {
    const engine = network(build);
    const set = (port: number, group: number): number => {
      engine.view.setUint32(ARGUMENTS, group);
      return engine.exports.ruleSet(port, RULE_LENGTH_GROUP << 8, 0, 65535);
    };
    expect(set(1, RULE_PORT_GROUPS + GROUP_MAX - 1)).toBe(0);
    expect(set(1, RULE_PORT_GROUPS + GROUP_MAX)).toBe(REFUSED_RANGE);
    expect(set(1, 1)).toBe(REFUSED_RANGE);
    expect(set(RULE_PORT_GROUPS, RULE_PORT_GROUPS + 1)).toBe(REFUSED_RANGE);
    expect(set(1, RULE_PORT_GROUPS)).toBe(0);
  });

  it("decide as a plain model does, through changes", async () => {
    const group = fc.nat(3);
    const address = fc.nat(5);
    const change = fc.oneof(
      fc.record({ kind: fc.constant("member" as const), group, address, isSet: fc.boolean() }),
      fc.record({
        ...{ kind: fc.constant("rule" as const), group, isSet: fc.boolean() },
        ...{ port: fc.integer({ min: 1, max: 2 }), first: fc.integer({ min: 1, max: 3 }) },
      }),
    );
    await fc.assert(
      fc.property(fc.array(change, { maxLength: 30 }), (changes) => {
        const engine = network(build);
        for (const port of [1, 2]) engine.limit(port);
        const members = new Set<string>();
        const rules = new Set<string>();
        for (const one of changes) {
          if (one.kind === "rule" && one.isSet) {
            engine.groupRule(one.port, one.group, { protocol: TCP, first: one.first });
            rules.add(`${one.port} ${one.group} ${one.first}`);
          } else if (one.kind === "rule") {
            engine.groupRuleDelete(one.port, one.group, { protocol: TCP, first: one.first });
            rules.delete(`${one.port} ${one.group} ${one.first}`);
          } else if (one.isSet) {
            engine.member(one.group, `198.51.100.${one.address}/32`);
            members.add(`${one.group} ${one.address}`);
          } else {
            engine.memberDelete(one.group, `198.51.100.${one.address}/32`);
            members.delete(`${one.group} ${one.address}`);
          }
        }
        for (const port of [1, 2]) {
          for (let to = 0; to < 6; to++) {
            for (const first of [1, 2, 3]) {
              const isAllowed = [0, 1, 2, 3].some((number) => rules.has(`${port} ${number} ${first}`) && members.has(`${number} ${to}`));
              expect(reaches(engine, port, `198.51.100.${to}`, first)).toBe(isAllowed);
            }
          }
        }
      }),
      { numRuns: 30 },
    );
  });

  it("may be callers", () => {
    const engine = network(build);
    engine.limit(2, [RULE_LIST_CALLERS]);
    engine.groupRule(2, 0, { list: RULE_LIST_CALLERS, protocol: TCP, first: 80 });
    const call = (port: number): boolean => {
      const payload = tcp({ source: ++source, destination: port, flags: SYN, sequence: 1 }, new Uint8Array());
      const ends = { source: "10.0.0.1", destination: "10.0.0.2" };
      const frame = ethernet({ source: mac(1), destination: mac(2) }, ipv4(ends, payload));
      return engine.run([{ port: 1, frame }]).some((one) => one.port === 2);
    };
    engine.neighbor(0, "10.0.0.1", mac(1));
    expect(call(80)).toBe(false);
    engine.member(0, "10.0.0.1/32");
    expect([call(80), call(81)]).toEqual([true, false]);
  });
});
