// The address service as its user sees it: what it sends when, with virtual time and sockets in memory.
import { beforeEach, describe, expect, it } from "vitest";
import { ServedMachines } from "../../../src/machines/host.ts";
import type { MachineLease } from "../../../src/machines/lease.ts";
import { MachineServices } from "../../../src/machines/machines.ts";
import { expectRemedy } from "../../support/diagnostics.ts";
import { dhcpv4, LEASE } from "../../support/machines/machine-frames.ts";
import { SimTime } from "../../support/sim/sim-time.ts";

const DISCOVER = Buffer.from(dhcpv4([[53, Uint8Array.of(1)]]));
const DECLINE = Buffer.from(dhcpv4([[53, Uint8Array.of(4)]]));

/** One socket after the other, with the promises of the addon: `onRequest` is called once after `takeRequest` has returned null. */
class MemorySockets {
  readonly sent: string[] = [];
  readonly open = new Set<number>();
  /** Called before a socket is there. */
  opening = async (): Promise<void> => {};
  refusal: string | null = null;
  #last = 0;
  #isWatched = false;
  #onRequest = (): void => {};
  readonly #waiting: Buffer[] = [];

  async openRequests(_: string | null, __: string, onRequest: () => void): Promise<number> {
    await this.opening();
    this.#onRequest = onRequest;
    this.open.add(++this.#last);
    return this.#last;
  }

  takeRequest(): Buffer | null {
    const next = this.#waiting.shift() ?? null;
    if (next === null) this.#isWatched = true;
    return next;
  }

  sendFrame(_: number, frame: Uint8Array): void {
    if (this.refusal !== null) throw new Error(this.refusal);
    this.sent.push(frame[12] === 0x08 ? "offer" : `advertisement ${Buffer.from(frame).readUInt16BE(60)}`);
  }

  async closeRequests(socket: number): Promise<void> {
    this.open.delete(socket);
  }

  arrive(...frames: readonly Buffer[]): void {
    this.#waiting.push(...frames);
    if (!this.#isWatched) return;
    this.#isWatched = false;
    this.#onRequest();
  }
}

let time: SimTime;
let sockets: MemorySockets;
let services: MachineServices;
let log: string[];

const open = (lease: Partial<MachineLease> = {}): Promise<void> => services.open("db", "/run/netns/db", "eth0", { ...LEASE, ...lease });
const ADVERTISEMENT = "advertisement 1800";

beforeEach(() => {
  [time, sockets, log] = [new SimTime(), new MemorySockets(), []];
  services = new MachineServices({
    native: sockets,
    log: (level, message) => log.push(`${level}: ${message}`),
    clock: { monotonicMs: () => time.nowMs },
    timers: time.timersOf({ isAlive: true }),
  });
});

describe("the address service", () => {
  it("advertises the router at once, each 200 s, and when the lease changes", async () => {
    await open();
    expect(sockets.sent).toEqual([ADVERTISEMENT]);
    await time.pass(400_000);
    expect(sockets.sent).toEqual(Array(3).fill(ADVERTISEMENT));
    await open({ routerIpv6: null });
    expect(sockets.sent.slice(3)).toEqual(["advertisement 0"]);
    await services.close("db");
    await time.pass(400_000);
    expect(sockets.sent.length).toBe(4);
  });

  it("withdraws a router that the machine has no longer, also when the service starts anew", async () => {
    await open({ routerIpv6: { address: "fe80::77", mac: "02:00:00:00:00:77" } });
    await open();
    expect(sockets.sent).toEqual([ADVERTISEMENT, "advertisement 0", ADVERTISEMENT]);
  });

  it("answers twenty requests at once and ten a second, however many arrive", async () => {
    await open({ ipv6: null });
    sockets.arrive(...Array(1000).fill(DISCOVER));
    expect(sockets.sent.length).toBe(20);
    await time.pass(10_000);
    expect(sockets.sent.length).toBe(120);
    await time.pass(88_000);
    expect(sockets.sent.length).toBe(1000);
    await time.pass(10_000);
    sockets.arrive(DISCOVER);
    expect(sockets.sent.length).toBe(1001);
  });

  it("survives an interface that is down", async () => {
    sockets.refusal = "send: ENETDOWN";
    await open();
    sockets.arrive(DISCOVER);
    sockets.refusal = null;
    sockets.arrive(DISCOVER);
    expect(sockets.sent).toEqual(["offer"]);
    expect(log).toEqual(Array(2).fill("debug: lost an answer to a virtual machine"));
  });

  it("warns of a machine with another MAC than its card's", async () => {
    await open({ mac: "02:00:00:00:00:77" });
    sockets.arrive(DISCOVER, DISCOVER);
    expect(sockets.sent).not.toContain("offer");
    await expectRemedy(
      "vm-wrong-mac",
      () => [services.warning("db", "db")],
      ({ remedy }) => {
        expect(remedy).toBe("set 02:00:00:00:00:77 on its NIC");
        sockets.arrive(Buffer.from(DISCOVER.toString("hex").replaceAll(LEASE.mac.replaceAll(":", ""), "020000000077"), "hex"));
      },
    );
    expect(sockets.sent).toContain("offer");
  });

  it("warns once if another station has the machine's address", async () => {
    await open();
    sockets.arrive(DECLINE, DECLINE);
    const warning = "warn: a virtual machine declined its address, because another machine answers for it";
    expect(log).toEqual([warning]);
    await open();
    sockets.arrive(DECLINE);
    expect(log).toEqual([warning, warning]);
  });

  it("closes what was still opening, and ends the service before", async () => {
    let finish = (): void => {};
    sockets.opening = () => new Promise((resolve) => (finish = resolve));
    const opening = open();
    const closing = services.close("db");
    finish();
    await Promise.all([opening, closing]);
    expect([sockets.open.size, sockets.sent]).toEqual([0, []]);
    sockets.opening = async () => {};
    await open();
    await open();
    expect(sockets.open.size).toBe(1);
  });

  it("can be opened after a failure, and refuses a malformed lease before that", async () => {
    await expect(open({ ipv4: "10.2.0.5" })).rejects.toThrow("invalid address 10.2.0.5: use an address and a length: 10.0.0.2/24");
    sockets.opening = () => Promise.reject(new Error("if_nametoindex eth0: ENODEV"));
    await expect(open()).rejects.toThrow("ENODEV");
    await services.close("db");
    sockets.opening = async () => {};
    await open();
    expect(sockets.sent).toEqual([ADVERTISEMENT]);
  });
});

it("answers as a router on each card that has IPv6, also beside one that is too narrow for it", async () => {
  const written: string[] = [];
  const writeSysctls = async (_: string | null, values: Readonly<Record<string, string>>): Promise<void> => {
    if (Object.keys(values).some((name) => name.includes("narrow"))) throw new Error("ENOENT");
    written.push(...Object.keys(values));
  };
  const native = Object.assign(sockets, { writeSysctls, translateMachine: async () => {} });
  const machines = new ServedMachines({ native, folder: "/run/weft/machines", log: () => {} });
  const leases = new Map(["narrow", "wide"].map((name) => [name, { ...LEASE }]));
  await machines.serve("db", "/run/netns/db", { leases, egress: null });
  await machines.close("db");
  expect(written).toContain("net/ipv6/conf/wide/forwarding");
});
