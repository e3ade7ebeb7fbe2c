// How the engine gives connections to the members of a service: each its share, and none to another member without need. The table of flows
// is compared with a plain Map while members come, go and drain, and time passes.
import * as fc from "fast-check";
import { describe, expect, it } from "vitest";
import { VIP_MAC } from "../../src/datapath/declarations.ts";
import { FLOW_DATAGRAM_S, FLOW_ENDED_S, FLOW_UNANSWERED_S } from "../../wasm/shared/limits.ts";
import { Mesh } from "../support/engine/mesh.ts";
import { ACK, ethernet, ipv4, type L4, pattern, SYN, tcp, udp } from "../support/engine/packet-builder.ts";
import { BUILDS, type Build, Engine, type Input } from "../support/engine/wasm.ts";

const VIP = "10.0.0.100";
const FIN = 1;
const BATCH = 256;
const addressOf = (port: number): string => `10.0.${port >> 8}.${port & 255}`;
const macOf = (port: number): string => `02:00:00:00:00:${port.toString(16).padStart(2, "0")}`;

/** A network with callers at port 1 and members at other ports. */
function network(build: Build, weights: ReadonlyMap<number, number>): Engine {
  const engine = new Engine(build);
  engine.domain(0);
  engine.tap(1, 0);
  engine.pin(0, macOf(1), { port: 1 });
  engine.vip(1, 0, VIP);
  engine.neighbor(0, VIP, VIP_MAC);
  for (const [port, weight] of weights) {
    engine.tap(port, 0);
    engine.pin(0, macOf(port), { port });
    engine.backend(port, 1, addressOf(port), macOf(port), weight);
  }
  return engine;
}

/** The n-th client's packet to the VIP. */
const toVip = (n: number, payload: (source: number) => L4): Input => ({
  port: 1,
  frame: ethernet(
    { source: macOf(1), destination: VIP_MAC },
    ipv4({ source: `10.1.${(n >> 8) & 255}.${n & 255}`, destination: VIP }, payload(1024 + (n >> 16) * 7 + (n % 4001))),
  ),
});

const syn = (source: number): L4 => tcp({ source, destination: 80, flags: SYN });

/** Returns the member that gets each of `count` connections. */
function choices(engine: Engine, count: number): number[] {
  const chosen: number[] = [];
  for (let from = 0; from < count; from += BATCH) {
    const inputs = Array.from({ length: Math.min(BATCH, count - from) }, (_, n) => toVip(from + n, syn));
    chosen.push(...engine.run(inputs).map(({ port }) => port));
  }
  return chosen;
}

const members = (count: number, weight = 1): Map<number, number> => new Map(Array.from({ length: count }, (_, n) => [n + 2, weight]));

describe("the choice of a member", () => {
  const COUNT = 60_000;
  const share = (chosen: readonly number[], member: number): number => chosen.filter((one) => one === member).length / chosen.length;

  it("gives ten members equal shares, within five percent", () => {
    const chosen = choices(network("release", members(10)), COUNT);
    expect(chosen).toHaveLength(COUNT);
    for (const member of members(10).keys()) expect(Math.abs(share(chosen, member) * 10 - 1)).toBeLessThan(0.05);
  });

  it("gives members shares by weight", () => {
    const weights = new Map([
      [2, 1],
      [3, 2],
      [4, 5],
      [5, 0],
    ]);
    const chosen = choices(network("release", weights), COUNT);
    for (const [member, weight] of weights) expect(Math.abs(share(chosen, member) - weight / 8)).toBeLessThan(0.01);
  });

  it("moves only the connections of a member that leaves, even those that the table has forgotten", () => {
    const before = choices(network("release", members(10)), 20_000);
    const rest = members(10);
    rest.delete(7);
    const after = choices(network("release", rest), 20_000);
    expect(after.filter((member, n) => member !== before[n] && before[n] !== 7)).toEqual([]);
    const moved = after.filter((_, n) => before[n] === 7);
    for (const member of rest.keys()) expect(Math.abs(share(moved, member) * 9 - 1)).toBeLessThan(0.4);
  });
});

describe("the choice of a host and its member", () => {
  it.each([4, 6] as const)("gives all members equal shares over IPv%i, whichever host the client comes by", (family) => {
    const members = { 1: [20], 2: [21, 22], 3: [23, 24, 25], 4: [] };
    const mesh = new Mesh("release", members);
    const got = new Map<string, number>();
    const rounds = 3000;
    for (let n = 0; n < rounds; n++) {
      for (const entry of [1, 4]) {
        const [arrived] = mesh.fromClient(entry, family, tcp({ source: 1024 + n + 5000 * entry, destination: 80, flags: SYN }));
        const key = `${entry} to ${arrived!.port}`;
        got.set(key, (got.get(key) ?? 0) + 1);
      }
    }
    const expected = rounds / 6;
    expect(got.size).toBe(12);
    for (const count of got.values()) expect(Math.abs(count - expected)).toBeLessThan(5 * Math.sqrt(expected));
  });
});

interface Flow {
  member: number;
  /** When the last packet came, but for SYNs that the client repeats. */
  seenS: number;
  answered: boolean;
  finished: { client: boolean; member: boolean };
}

interface Model {
  weights: Map<number, number>;
  /** By client and protocol. */
  flows: Map<string, Flow>;
  nowS: number;
}

type Command = fc.Command<Model, Engine>;
type Protocol = "tcp" | "udp";

const CLIENTS = 40;
const PORTS = [2, 3, 4, 5, 6];
const keyOf = (client: number, protocol: Protocol): string => `${protocol} ${client}`;
const payloadOf =
  (protocol: Protocol, flags: number) =>
  (source: number): L4 =>
    protocol === "tcp" ? tcp({ source, destination: 80, flags }) : udp({ source, destination: 80 }, pattern(9));

const hasEnded = ({ finished }: Flow): boolean => finished.client && finished.member;

function isExpired(flow: Flow, protocol: Protocol, { weights, nowS }: Model): boolean {
  const silentS = nowS - flow.seenS;
  if (silentS <= FLOW_ENDED_S) return false;
  if (hasEnded(flow)) return true;
  if (!flow.answered) return silentS > FLOW_UNANSWERED_S;
  return protocol === "udp" && (weights.get(flow.member) === 0 || silentS > FLOW_DATAGRAM_S);
}

/** Whether the packet may go to another member than the one that the flow has. */
function mayMove(flow: Flow, protocol: Protocol, flags: number, { weights }: Model): boolean {
  const isGivenUp = !flow.answered && weights.get(flow.member) === 0;
  return protocol === "udp" ? isGivenUp : flags === SYN && (hasEnded(flow) || isGivenUp);
}

class Send implements Command {
  readonly client: number;
  readonly protocol: Protocol;
  readonly flags: number;

  constructor(client: number, protocol: Protocol, flags: number) {
    this.client = client;
    this.protocol = protocol;
    this.flags = flags;
  }
  check = (): boolean => true;
  run(model: Model, engine: Engine): void {
    const { client, protocol, flags } = this;
    const key = keyOf(client, protocol);
    const before = model.flows.get(key);
    const sent = engine.run([toVip(client, payloadOf(protocol, flags))]);
    const serving = [...model.weights].filter(([, weight]) => weight > 0).map(([port]) => port);
    const isKnown = before !== undefined && !isExpired(before, protocol, model) && !mayMove(before, protocol, flags, model);
    const isRepeated = isKnown && protocol === "tcp" && flags === SYN && !before.answered;
    const others = serving.filter((port) => port !== before?.member);
    const isSilent = isRepeated && model.nowS > before.seenS && others.length > 0;
    const stays = isKnown && !isSilent;
    if (!stays && serving.length === 0) {
      expect(sent.map(({ port }) => port)).not.toContain(2);
      return;
    }
    expect(sent).toHaveLength(1);
    const member = sent[0]!.port;
    if (stays) expect(member).toBe(before.member);
    else expect(isSilent ? others : serving).toContain(member);
    const flow = stays ? before : { member, seenS: 0, answered: false, finished: { client: false, member: false } };
    if (!stays || !isRepeated) flow.seenS = model.nowS;
    if (flags & FIN && protocol === "tcp") flow.finished.client = true;
    model.flows.set(key, flow);
  }
  toString = (): string => `${this.protocol} packet of client ${this.client}, flags ${this.flags}`;
}

class Answer implements Command {
  readonly client: number;
  readonly protocol: Protocol;
  readonly flags: number;

  constructor(client: number, protocol: Protocol, flags: number) {
    this.client = client;
    this.protocol = protocol;
    this.flags = flags;
  }
  check = (model: Readonly<Model>): boolean => {
    const flow = model.flows.get(keyOf(this.client, this.protocol));
    return flow !== undefined && !isExpired(flow, this.protocol, model);
  };
  run(model: Model, engine: Engine): void {
    const { client, protocol, flags } = this;
    const flow = model.flows.get(keyOf(client, protocol))!;
    const source = 1024 + (client % 4001);
    const payload =
      protocol === "tcp" ? tcp({ source: 80, destination: source, flags }) : udp({ source: 80, destination: source }, pattern(9));
    const packet = (from: string) => ipv4({ source: from, destination: `10.1.0.${client}` }, payload);
    const [sent] = engine.run([
      { port: flow.member, frame: ethernet({ source: macOf(flow.member), destination: macOf(1) }, packet(addressOf(flow.member))) },
    ]);
    expect(Buffer.from(sent!.frame)).toEqual(Buffer.from(ethernet({ source: VIP_MAC, destination: macOf(1) }, packet(VIP))));
    flow.seenS = model.nowS;
    flow.answered = true;
    if (flags & FIN && protocol === "tcp") flow.finished.member = true;
  }
  toString = (): string => `answer to client ${this.client} by ${this.protocol}, flags ${this.flags}`;
}

class SetWeight implements Command {
  readonly port: number;
  readonly weight: number;

  constructor(port: number, weight: number) {
    this.port = port;
    this.weight = weight;
  }
  check = (): boolean => true;
  run(model: Model, engine: Engine): void {
    engine.backend(this.port, 1, addressOf(this.port), macOf(this.port), this.weight);
    model.weights.set(this.port, this.weight);
  }
  toString = (): string => `member ${this.port} gets weight ${this.weight}`;
}

class Remove implements Command {
  readonly port: number;

  constructor(port: number) {
    this.port = port;
  }
  check = (model: Readonly<Model>): boolean => model.weights.has(this.port);
  run(model: Model, engine: Engine): void {
    engine.exports.backendDelete(this.port);
    model.weights.delete(this.port);
    for (const [key, { member }] of model.flows) if (member === this.port) model.flows.delete(key);
  }
  toString = (): string => `member ${this.port} is removed`;
}

class Wait implements Command {
  readonly seconds: number;

  constructor(seconds: number) {
    this.seconds = seconds;
  }
  check = (): boolean => true;
  run(model: Model, engine: Engine): void {
    model.nowS += this.seconds;
    engine.exports.tick(model.nowS * 1000);
  }
  toString = (): string => `${this.seconds} s pass`;
}

const client = fc.integer({ min: 1, max: CLIENTS });
const protocol = fc.constantFrom<Protocol>("tcp", "udp");
const commands = [
  fc.tuple(client, protocol, fc.constantFrom(SYN, ACK, FIN | ACK)).map((args) => new Send(...args)),
  fc.tuple(client, protocol, fc.constantFrom(SYN | ACK, ACK, FIN | ACK)).map((args) => new Answer(...args)),
  fc.tuple(fc.constantFrom(...PORTS), fc.constantFrom(0, 1, 1, 3)).map((args) => new SetWeight(...args)),
  fc.constantFrom(...PORTS).map((port) => new Remove(port)),
  fc.constantFrom(1, 5, FLOW_ENDED_S + 1, FLOW_UNANSWERED_S + 1, FLOW_DATAGRAM_S + 1).map((seconds) => new Wait(seconds)),
];

describe.each(BUILDS)("flows (%s)", (build) => {
  it("stay with their members, as in a Map", async () => {
    await fc.assert(
      fc.property(fc.commands(commands, { maxCommands: 120, size: "+1" }), (sequence) => {
        const weights = new Map(PORTS.map((port) => [port, 1]));
        const engine = network(build, weights);
        fc.modelRun(() => ({ model: { weights, flows: new Map(), nowS: 0 }, real: engine }), sequence);
        expect(engine.lawDifference()).toBe(0);
      }),
      { numRuns: Number(process.env.WEFT_PROPERTY_RUNS ?? 20), seed: 13 },
    );
  });
});
