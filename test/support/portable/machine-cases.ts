// What machines on stream sockets get from a daemon. The same cases run against the portable daemon and against the Linux one.
import { once } from "node:events";
import { setImmediate as turn } from "node:timers/promises";
import { expect, it, onTestFinished } from "vitest";
import * as wire from "../../../scripts/demo/packets.ts";
import { type Api, boot, type Machine, machine } from "./hosts.ts";

const BRIEFLY_MS = 200;
const DISCARD_PORT = 9;

const datagram = (from: Machine, to: Machine, data: Buffer): Buffer =>
  wire.ipv4(from, to.mac, to.address, wire.UDP, wire.udp(40_000, DISCARD_PORT, data));

/** A datagram of this length whose bytes all follow from its number. */
function numbered(number: number, length: number): Buffer {
  const data = Buffer.alloc(length, number);
  data.writeUInt32BE(number);
  return data;
}

/** Collects the numbers of the datagrams that a machine receives. A damaged one counts as -1. */
function numbersAt(receiver: Machine): number[] {
  const numbers: number[] = [];
  receiver.on("packet", (packet: wire.Packet) => {
    const { to, data } = wire.readUdp(packet) ?? {};
    if (to === DISCARD_PORT) numbers.push(data!.equals(numbered(data!.readUInt32BE(), data!.length)) ? data!.readUInt32BE() : -1);
  });
  return numbers;
}

/** `daemon` returns the API of a daemon without networks of these names. */
export function machineCases(daemon: () => Promise<Api>): void {
  let networks = 0;

  /** Two machines on a new network. After the test, every packet must be accounted for. */
  async function pair(): Promise<{ api: Api; network: string; a: Machine; b: Machine; dropped(reason: string): Promise<number> }> {
    const api = await daemon();
    const network = `lab${++networks}`;
    await api.network.create({ name: network, internal: true, ipam: [{ subnet: `10.71.${networks}.0/24` }] });
    onTestFinished(async () => {
      for await (const { lawDifference } of api.diagnostics.stats()) expect(lawDifference).toBe("0");
      for (const { id } of (await api.sandbox.list()).sandboxes) await api.sandbox.remove({ sandbox: id });
    });
    const count = async (reason: string): Promise<number> =>
      Number((await api.diagnostics.drops({ all: true })).reasons.find(({ name }) => name === reason)!.packets);
    const before = new Map((await api.diagnostics.drops({ all: true })).reasons.map(({ name, packets }) => [name, Number(packets)]));
    const a = await machine(api, "a", network);
    const b = await machine(api, "b", network);
    return { api, network, a, b, dropped: async (reason) => (await count(reason)) - before.get(reason)! };
  }

  it("gives them addresses and names, and lets them ping each other and the gateway", async () => {
    const { network, a, b } = await pair();
    expect(a.lease).toMatchObject({ address: `10.71.${networks}.2`, mask: "255.255.255.0", router: "", resolver: "169.254.53.53" });
    expect(await a.resolve("b")).toEqual([b.address]);
    expect(await a.resolve(`b.${network}`)).toEqual([b.address]);
    expect(await a.resolve("example.org")).toEqual([]);
    for (const address of [b.address, `10.71.${networks}.1`, a.lease.resolver]) expect(await a.ping(address)).not.toBeNull();
  });

  it("balances a service, and stops using a member that is removed", async () => {
    const { api, network, a } = await pair();
    await api.service.create({ name: "web", networks: [{ network }], drainMs: 0 });
    for (const name of ["one", "two"]) (await machine(api, name, network, { service: "web" })).serve(7, () => name);
    const [vip] = await a.resolve("web");
    const answers = async () => new Set(await Promise.all(Array.from({ length: 30 }, () => a.ask(vip!, 7, "who?"))));
    expect(await answers()).toEqual(new Set(["one", "two"]));
    await api.sandbox.remove({ sandbox: "one", force: true });
    expect(await answers()).toEqual(new Set(["two"]));
  });

  it("applies allowlists and policies, and lists what they refuse", async () => {
    const { api, network, a, b } = await pair();
    for (const port of [7, 8]) b.serve(port, () => "here");
    await api.sandbox.update({ sandbox: "a", egress: ["b:7/udp"] });
    expect(await a.resolve("b")).toEqual([b.address]);
    expect(await a.ask(b.address, 7, "?")).toBe("here");
    expect(await a.ask(b.address, 8, "?")).toBe("refused");
    await expect.poll(async () => (await api.sandbox.listRefused({ sandbox: "a" })).destinations).toMatchObject([{ count: "1" }]);
    await api.sandbox.update({ sandbox: "a", noEgress: true });
    const ingress = { rules: [{ allPeers: true, ports: [{ protocol: "udp", first: 8, last: 8 }] }] };
    await api.policy.apply({ network, policies: [{ name: "only-8", subject: { name: "b" }, ingress }] });
    expect(await a.ask(b.address, 8, "?")).toBe("here");
    expect(await a.ask(b.address, 7, "?", BRIEFLY_MS)).not.toBe("here");
  });

  it("traces and captures their frames", async () => {
    const { api, a, b } = await pair();
    const nodes: string[] = [];
    for await (const { lines } of api.diagnostics.trace({ sandbox: "a", destination: "b" })) nodes.push(...lines.map(({ node }) => node));
    expect(nodes).toContain("l2-forward");
    let captured = Buffer.alloc(0);
    for await (const { data } of api.diagnostics.capture({ sandbox: "b" })) {
      if (captured.length === 0) a.nic.send(datagram(a, b, Buffer.from("a needle")));
      captured = Buffer.concat([captured, data]);
      if (captured.includes("a needle")) break;
    }
    expect(captured.includes(datagram(a, b, Buffer.from("a needle")))).toBe(true);
  });

  it("delays their frames for a fault, and sends what waits when it is healed", async () => {
    const { api, a, b } = await pair();
    await a.ping(b.address);
    const between = { from: [{ name: "a" }], to: [{ name: "b" }] };
    const slow = await api.fault.add({ ...between, delayMs: 150 });
    expect(await a.ping(b.address)).toBeGreaterThanOrEqual(149);
    await slow.heal();
    const numbers = numbersAt(b);
    const stuck = await api.fault.add({ ...between, delayMs: 60_000 });
    for (const number of [1, 2, 3]) a.nic.send(datagram(a, b, numbered(number, 100)));
    await a.ping(a.lease.resolver);
    expect(numbers).toEqual([]);
    await stuck.heal();
    await expect.poll(() => numbers).toEqual([1, 2, 3]);
  });

  it("reads frames that are split anywhere, and skips what is too short for one", async () => {
    const { a, b } = await pair();
    const numbers = numbersAt(b);
    const sent = Array.from({ length: 40 }, (_, number) => number);
    const frames = sent.flatMap((number) => [datagram(a, b, numbered(number, 4 + number * 36)), Buffer.alloc(number % 14)]);
    const bytes = Buffer.concat(frames.map(wire.withLength));
    for (let at = 0, pieces = 0; at < bytes.length; await turn()) {
      const length = at < 200 ? 1 : 1 + ((++pieces * 211) % 700);
      a.socket.write(bytes.subarray(at, at + length));
      at += length;
    }
    await expect.poll(() => numbers).toEqual(sent);
  });

  it("ends a connection that announces an impossible frame, and lets the latest connection count", async () => {
    const { api, a, b } = await pair();
    a.socket.write(Buffer.of(0x7f, 0, 0, 0));
    await once(a.socket, "close");
    const second = await boot(api, "a");
    const replaced = once(second.socket, "close");
    const third = await boot(api, "a");
    await replaced;
    expect(await b.ping(third.address)).not.toBeNull();
  });

  it("drops whole frames for a machine that doesn't read, keeps few of them, and serves the others meanwhile", async () => {
    const { api, network, a, b, dropped } = await pair();
    const other = await machine(api, "other", network);
    const numbers = numbersAt(b);
    b.socket.pause();
    // 28 MB, which the sender can only write as fast as the daemon reads.
    const count = 20_000;
    for (let number = 0; number < count; number++) {
      if (!a.socket.write(wire.withLength(datagram(a, b, numbered(number, 1400))))) await once(a.socket, "drain");
    }
    expect(await a.ping(other.address)).not.toBeNull();
    expect(await dropped("machine-full")).toBeGreaterThan(count / 2);
    b.socket.resume();
    await expect.poll(() => a.ping(b.address, BRIEFLY_MS)).not.toBeNull();
    expect(numbers.length).toBeGreaterThan(0);
    expect(numbers.length).toBeLessThan(count / 2);
    expect(numbers).not.toContain(-1);
    expect(numbers).toEqual([...new Set(numbers)].sort((one, two) => one - two));
  });

  it("counts frames for a machine that isn't running", async () => {
    const { a, b, dropped } = await pair();
    b.close();
    await expect
      .poll(() => {
        a.nic.send(datagram(a, b, numbered(1, 100)));
        return dropped("machine-away");
      })
      .toBeGreaterThan(0);
  });
}
