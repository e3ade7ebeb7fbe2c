// What the kernel forwards while the engine is away (native/bpf/outage.h, src/datapath/fast-path/stations.ts). The engine is the oracle:
// whatever the tables have been, it would have sent each of these frames to the same port, with the same bytes.
import * as fc from "fast-check";
import { describe, expect, it } from "vitest";
import type { Declaration } from "../../src/datapath/declarations.ts";
import { ACK, arpRequest, checksumFault, ethernet, icmp, ipv4, neighborSolicitation, SYN } from "../support/engine/packet-builder.ts";
import { Engine, type TapInput } from "../support/engine/wasm.ts";
import {
  addressOf,
  type Flow,
  type Frame,
  flows,
  frames,
  inputOf,
  macOf,
  ODDITIES,
  PORTS,
} from "../support/fast-path/fast-path-stories.ts";
import { OUTAGE_S, OutageHost } from "../support/fast-path/outage-host.ts";

const RUNS = Math.min(Number(process.env.WEFT_PROPERTY_RUNS ?? 150), 3000);
const SEED = Number(process.env.WEFT_FUZZ_SEED ?? 1);
const [TCP, UDP] = [6, 17];
const FIN = 1;
const [GATEWAY, SERVICE] = [3, 9];
const FAMILIES = [4, 6] as const;

const engine = new Engine("release");

/** The sandboxes of fast-path-stories.ts that have each property. */
interface Tables {
  readonly isolated?: readonly number[];
  readonly limited?: readonly number[];
  readonly closed?: readonly number[];
  readonly members?: readonly number[];
  readonly unpinned?: readonly number[];
  readonly ownSources?: boolean;
  readonly hasFault?: boolean;
}

function declarationOf({
  isolated = [],
  limited = [],
  closed = [],
  members = [],
  unpinned = [],
  ownSources,
  hasFault,
}: Tables): Declaration {
  const domainOf = (port: number): string => (port < 4 ? "bridge" : "overlay");
  const common = { mtuBytes: 1400, learning: true, proxyNeighbors: true, clampMss: false, fdbLimit: 100, fdbAgeS: 300 };
  const ruled = PORTS.filter((port) => limited.includes(port) || closed.includes(port));
  const vips = members.length === 0 ? [] : FAMILIES.map((family) => ({ family, domain: "bridge", vip: addressOf(family, SERVICE) }));
  const fault = { both: true, cut: true, reject: false, loss: 0, delayMs: 0, seed: 1, first: 0, last: 65535, endsAtMs: 2 ** 31 - 1 };
  return {
    domains: [
      { id: "bridge", vni: null, ...common, ownSources: ownSources === true },
      { id: "overlay", vni: 9, ...common },
    ],
    ports: PORTS.map((port) => ({
      ...{ kind: "tap", id: `${port}`, domain: domainOf(port), namespacePath: null, interfaceName: `t${port}`, mac: macOf(port) },
      ...{ mtuBytes: 1400, isolated: isolated.includes(port), ...(port === GATEWAY && { isHost: true }) },
    })),
    fdb: PORTS.filter((port) => !unpinned.includes(port)).map((port) => ({
      domain: domainOf(port),
      mac: macOf(port),
      to: { port: `${port}` },
    })),
    neighbors: PORTS.flatMap((port) =>
      FAMILIES.map((family) => ({ domain: domainOf(port), address: addressOf(family, port), mac: macOf(port) })),
    ),
    limits: ruled.map((port) => ({
      port: `${port}`,
      lists: [...(limited.includes(port) ? [0] : []), ...(closed.includes(port) ? [8] : [])].join(" "),
    })),
    // They may use port 80 of sandbox 2.
    rules: limited.map((port) => ({
      port: `${port}`,
      list: 0,
      prefix: "10.0.0.2/32",
      protocol: "tcp",
      first: 80,
      last: 80,
      outside: false,
    })),
    vips: vips.map(({ domain, vip }) => ({ domain, address: vip, affinity: false })),
    backends: vips.flatMap(({ family, domain, vip }) =>
      members.map((port) => ({ domain, vip, address: addressOf(family, port), mac: macOf(port), weight: 1 })),
    ),
    faults: hasFault ? [{ id: "cut", protocol: "any", ...fault }] : [],
    faultSides: hasFault ? PORTS.map((port) => ({ fault: "cut", port: `${port}`, sends: true, receives: true, name: port })) : [],
  };
}

async function hostWith(tables: Tables = {}, outageS = OUTAGE_S): Promise<OutageHost> {
  const host = new OutageHost(engine, outageS);
  await host.declare(declarationOf(tables));
  return host;
}

const FRAME: Frame = { flow: 0, backwards: false, flags: ACK, odd: null, size: 20, number: 0, changed: [], isFinished: true };
const packet = (ends: Flow["ends"], protocol: number, frame: Partial<Frame> = {}, family: 4 | 6 = 4): TapInput =>
  inputOf([{ ends, family, protocol, isAnswer: false }], { ...FRAME, ...frame });
const syn = (ends: Flow["ends"], family: 4 | 6 = 4): TapInput => packet(ends, TCP, { flags: SYN }, family);
const hex = (bytes: Uint8Array): string => Buffer.from(bytes).toString("hex");

it("the engine would have forwarded every frame that the kernel forwards without it", { timeout: 90_000 + 200 * RUNS }, async () => {
  const few = fc.subarray(PORTS, { maxLength: 2 });
  const tables = fc.record(
    {
      ...{ isolated: fc.subarray([1, 2, 4, 5]), limited: few, closed: few, members: fc.subarray([1, 2, 3]), unpinned: few },
      ...{ ownSources: fc.boolean(), hasFault: fc.constantFrom(false, false, false, true) },
    },
    { requiredKeys: [] },
  );
  const traffic = fc.array(frames(ODDITIES), { maxLength: 40, size: "max" });
  const history = fc.array(fc.tuple(tables, traffic), { minLength: 1, maxLength: 3 });
  let bridged = 0;
  const property = fc.property(flows, history, traffic, async (all, before, during) => {
    const host = new OutageHost(engine);
    for (const [one, sent] of before) {
      await host.declare(declarationOf(one));
      for (const frame of sent) host.send(inputOf(all, frame));
    }
    host.kernel.endDaemon();
    const { members = [] } = before.at(-1)![0];
    for (const input of during.map((frame) => inputOf(all, frame))) {
      const forwarded = host.forward(input);
      if (forwarded === null) continue;
      const sent = host.judge(input);
      // Whether an answer comes from the VIP depends on frames that the engine didn't get. The tests below cover that.
      if (members.includes(input.port)) expect(sent.map(({ port }) => port)).toEqual([forwarded.port]);
      else expect(sent.map(({ port, frame }) => [port, hex(frame)])).toEqual([[forwarded.port, hex(forwarded.frame)]]);
    }
    bridged += host.kernel.bridged;
  });
  await fc.assert(property, { numRuns: RUNS, seed: SEED });
  expect(bridged).toBeGreaterThan(RUNS / 4);
});

describe("an engine that is silent", () => {
  it("gets new connections for 0.6 s, and the kernel forwards them from then until the limit", async () => {
    const host = await hostWith();
    const passes = [0, 0.5, 0.2, OUTAGE_S - 1, 1].map((seconds) => host.kernel.wait(seconds) && host.forward(syn([1, 2])) !== null);
    expect(passes).toEqual([false, false, true, true, false]);
    expect(host.kernel.bridged).toBe(1);
  });

  it("gets no packet of a known flow, although its lease ends, until the limit", async () => {
    const host = await hostWith({ limited: [1] });
    host.send(syn([1, 2]));
    host.kernel.wait(59.9);
    host.kernel.beat(OUTAGE_S);
    const passes = [0.3, 0.2, 300, 301].map((seconds) => host.kernel.wait(seconds) && host.forward(packet([1, 2], TCP)) !== null);
    expect(passes).toEqual([true, true, true, false]);
  });

  it("is replaced beyond the limit only between the host and sandboxes without rules, unless the network is routed", async () => {
    const passed = async (tables: Tables): Promise<(number | undefined)[]> => {
      const host = await hostWith(tables);
      const inputs = [syn([1, GATEWAY]), syn([GATEWAY, 1], 6), packet([1, GATEWAY], UDP), packet([1, 2], TCP)];
      for (const input of inputs) host.send(input);
      host.kernel.wait(OUTAGE_S + 1);
      const question = { port: 1, frame: arpRequest(macOf(1), addressOf(4, 1), addressOf(4, GATEWAY)) };
      return [...inputs, question].map((one) => host.forward(one)?.port);
    };
    expect(await passed({})).toEqual([GATEWAY, 1, GATEWAY, undefined, 1]);
    for (const tables of [{ limited: [1] }, { closed: [1] }, { ownSources: true }, { hasFault: true }])
      expect((await passed(tables)).slice(0, -1), JSON.stringify(tables)).toEqual([undefined, undefined, undefined, undefined]);
  });

  it("isn't replaced for flows whose lease had ended before", async () => {
    const host = await hostWith({ limited: [1] });
    host.send(syn([1, 2]));
    host.kernel.wait(121);
    host.kernel.beat(OUTAGE_S);
    host.kernel.endDaemon();
    expect(host.forward(packet([1, 2], TCP))).toBeNull();
  });

  it("isn't overtaken by datagrams of a flow that waits for it, for five seconds", async () => {
    const host = await hostWith();
    const [waiting, other] = [packet([1, 2], UDP), packet([1, GATEWAY], UDP)];
    expect(host.forward(waiting)).toBeNull();
    host.kernel.wait(1);
    expect([host.forward(waiting)?.port, host.forward(other)?.port]).toEqual([undefined, GATEWAY]);
    host.kernel.wait(4.1);
    expect(host.forward(waiting)?.port).toBe(2);
  });

  it("is never replaced if the limit is 0", async () => {
    const host = await hostWith({}, 0);
    host.send(syn([1, 2]));
    host.kernel.endDaemon();
    expect([syn([1, 2]), packet([1, 2], TCP)].map((one) => host.forward(one)?.port)).toEqual([undefined, 2]);
    host.kernel.wait(121);
    expect(host.forward(packet([1, 2], TCP))).toBeNull();
  });
});

describe("without a daemon", () => {
  async function killedWith(tables: Tables, ...before: readonly TapInput[]): Promise<OutageHost> {
    const host = await hostWith(tables);
    for (const input of before) host.send(input);
    host.kernel.endDaemon();
    return host;
  }

  it("a sandbox with rules can go on with its connections and end them, but opens none", async () => {
    const host = await killedWith({ limited: [1] }, syn([1, 2]));
    const passes = [ACK, ACK | FIN, SYN].map((flags) => host.forward(packet([1, 2], TCP, { flags })) !== null);
    expect(passes).toEqual([true, true, false]);
    expect([syn([2, 1]), syn([2, GATEWAY])].map((one) => host.forward(one)?.port)).toEqual([undefined, GATEWAY]);
  });

  it("a flow that new rules have ended stays ended", async () => {
    const host = await hostWith();
    host.send(syn([1, GATEWAY]));
    await host.declare(declarationOf({ limited: [1] }));
    host.kernel.endDaemon();
    expect(host.forward(packet([1, GATEWAY], TCP))).toBeNull();
  });

  it("a network that was in the middle of a change is closed, and others aren't", async () => {
    const host = await hostWith();
    let ports: (number | undefined)[] = [];
    await host.declare(declarationOf({ limited: [1] }), () => {
      host.kernel.endDaemon();
      ports = [syn([1, GATEWAY]), syn([4, 5])].map((one) => host.forward(one)?.port);
    });
    expect(ports).toEqual([undefined, 5]);
  });

  it("a network of which the kernel has refused an entry is closed", async () => {
    const host = await hostWith({ unpinned: [GATEWAY] });
    host.kernel.writeStationTable = () => {
      throw new Error("E2BIG");
    };
    await host.declare(declarationOf({}));
    host.kernel.endDaemon();
    expect([syn([1, 2]), syn([4, 5])].map((one) => host.forward(one)?.port)).toEqual([undefined, 5]);
    expect(host.warnings).toEqual(["new connections on this network won't work while the daemon is down: E2BIG"]);
  });

  it("a member's answer to a client of the VIP never arrives from the member's own address", async () => {
    const host = await killedWith({ members: [2] }, syn([1, SERVICE]));
    expect(host.forward(packet([1, 2], TCP, { backwards: true, flags: SYN | ACK }))).toBeNull();
  });

  it("a member opens connections, and answers those that clients open directly", async () => {
    const host = await killedWith({ members: [2] });
    const inputs = [syn([2, GATEWAY]), syn([1, 2]), packet([1, 2], TCP, { backwards: true, flags: SYN | ACK })];
    expect(inputs.map((one) => host.forward(one)?.port)).toEqual([GATEWAY, 2, 1]);
  });

  it("ICMP errors pass, and redirects don't", async () => {
    const host = await killedWith({});
    const [macs, addresses] = [
      { source: macOf(1), destination: macOf(2) },
      { source: addressOf(4, 1), destination: addressOf(4, 2) },
    ];
    const frameOf = (type: number): Uint8Array => ethernet(macs, ipv4(addresses, icmp(type, 1, new Uint8Array(32))));
    expect([3, 5].map((type) => host.forward({ port: 1, frame: frameOf(type) })?.port)).toEqual([2, undefined]);
  });

  it.each([
    [4, arpRequest],
    [6, neighborSolicitation],
  ] as const)("questions for IPv%i neighbours get the engine's answers", async (family, question) => {
    const host = await killedWith({ limited: [1], isolated: [4, 5], members: [2] });
    const ask = (port: number, target: number): TapInput => ({
      port,
      frame: question(macOf(port), addressOf(family, port), addressOf(family, target)),
    });
    for (const target of [2, GATEWAY, SERVICE]) {
      const answer = host.forward(ask(1, target))!;
      expect([[answer.port, hex(answer.frame)]]).toEqual(host.judge(ask(1, target)).map(({ port, frame }) => [port, hex(frame)]));
      if (family === 6) expect(checksumFault(answer.frame)).toBe("");
    }
    // Its own address, nobody's, one of another network, and an isolated neighbour's.
    expect([ask(1, 1), ask(1, 7), ask(1, 4), ask(4, 5)].map((one) => host.forward(one))).toEqual([null, null, null, null]);
  });
});
