// The kernel forwards flows that it knows from the engine (wasm/state/fast-path.ts, native/bpf/forward.c), and nobody may notice: whatever frames
// come, and whatever the tables become between them, all frames leave as if the engine had seen each.
import fc from "fast-check";
import { afterAll, describe, expect, it } from "vitest";
import { POLLER_LAYOUT } from "../../src/datapath/memory.ts";
import { native } from "../../src/ports/native.ts";
import { prepareVeths } from "../../src/ports/veths.ts";
import { PORT_MAX } from "../../wasm/shared/limits.ts";
import { ACK, ethernet, ipv6, pattern, SYN, udp } from "../support/engine/packet-builder.ts";
import { BUILDS, Engine, type TapInput } from "../support/engine/wasm.ts";
import { type Forwarded, Hosts, type Kernel } from "../support/fast-path/fast-path-hosts.ts";
import {
  type Flow,
  type Frame,
  inputOf,
  meshStories,
  PORTS,
  prepare,
  serviceStories,
  stories,
} from "../support/fast-path/fast-path-stories.ts";
import { KernelPrograms } from "../support/fast-path/kernel-programs.ts";
import { testNamespaces } from "../support/namespaces.ts";

/** The nightly run has more than 100,000 frames. */
const RUNS = Math.min(Number(process.env.WEFT_PROPERTY_RUNS ?? 40), 1300);

const SEED = Number(process.env.WEFT_FUZZ_SEED ?? 1);

/** On a busy machine, a run takes up to 100 ms. */
const TIMEOUT_MS = 30_000 + 200 * RUNS;

const TC_ACT_REDIRECT = 7;
const [FIN, RST] = [1, 4];

function expectNoDifference(hosts: Hosts, about = stories, numRuns = RUNS): void {
  fc.assert(
    fc.property(about, (story) => hosts.run(story)),
    { numRuns, seed: SEED },
  );
  expect(hosts.known).toBeGreaterThan(RUNS / 4);
}

function expectNoDifferenceOfServices(hosts: Hosts, about = serviceStories, numRuns = RUNS): void {
  expectNoDifference(hosts, about, numRuns);
  expect(hosts.translated).toBeGreaterThan(RUNS / 4);
}

describe.each(BUILDS)("known flows (%s)", (build) => {
  it(
    "leave as if the engine had seen each frame",
    () => {
      expectNoDifference(new Hosts(build, new KernelPrograms()));
    },
    TIMEOUT_MS,
  );

  it(
    "to and from services leave as if the engine had seen each frame",
    () => {
      expectNoDifferenceOfServices(new Hosts(build, new KernelPrograms()));
    },
    TIMEOUT_MS,
  );

  it(
    "of the routing mesh leave as if the engine had seen each frame",
    () => {
      // Few of these stories have a connection that lasts.
      expectNoDifferenceOfServices(new Hosts(build, new KernelPrograms()), meshStories, Math.max(RUNS, 120));
    },
    TIMEOUT_MS,
  );
});

const DATAGRAM: Frame = { flow: 0, backwards: false, flags: 0, odd: null, size: 20, number: 0, changed: [], isFinished: true };
const datagram = (ends: Flow["ends"]): TapInput => inputOf([{ ends, family: 4, protocol: 17, isAnswer: false }], DATAGRAM);

/** Lets an engine judge the frames, and the kernel learn their flows. */
function teach(kernel: Kernel, ...inputs: readonly TapInput[]): void {
  const engine = new Engine("release");
  prepare(engine, [2]);
  for (const domain of [0, 1]) engine.exports.domainGenerationSet(domain, kernel.raise(domain));
  engine.exports.fastPathSet(1);
  for (const input of inputs) {
    engine.run([input]);
    kernel.learn(engine);
  }
}

function expectFamiliesApart(kernel: Kernel): void {
  teach(kernel, datagram([1, 2]));
  expect(kernel.forward(datagram([1, 2]))?.port).toBe(2);
  // These begin with the bytes of 10.0.0.1 and 10.0.0.2.
  const packet = ipv6({ source: "a00:1::", destination: "a00:2::" }, udp({ source: 40000, destination: 80 }, pattern(20, 0)));
  expect(
    kernel.forward({ port: 1, frame: ethernet({ source: "02:00:00:00:00:01", destination: "02:00:00:00:00:02" }, packet) }),
  ).toBeNull();
}

describe("an entry of the table of flows", () => {
  it("for IPv4 lets no IPv6 pass", () => expectFamiliesApart(new KernelPrograms()));

  it("that becomes another flow's while a program has it sends no frame to that flow's receiver", () => {
    const kernel = new KernelPrograms();
    teach(kernel, datagram([1, 2]), datagram([1, 3]));
    expect(kernel.forward(datagram([1, 3]))?.port).toBe(3);
    kernel.interrupt = () => kernel.reuseEntry();
    expect(kernel.forward(datagram([1, 2]))?.port).toBe(2);
  });

  it("that is half another flow's leaves the frame to the engine", () => {
    const kernel = new KernelPrograms();
    teach(kernel, datagram([1, 2]), datagram([1, 3]));
    kernel.reuseEntry(4); // the receiver
    expect(kernel.forward(datagram([1, 2]))).toBeNull();
  });
});

it.each([
  ["between two sandboxes passes in the kernel", 2, () => {}, true],
  ["to a service goes to the engine", 9, () => {}, false],
  ["of a sandbox with rules goes to the engine", 2, (engine: Engine) => engine.limit(2, [0]), false],
  ["that is watched goes to the engine", 2, (engine: Engine) => engine.exports.watchSet(1), false],
])("the end of a connection %s", (_, to, change, passes) => {
  const [kernel, engine] = [new KernelPrograms(), new Engine("release")];
  const segment = (flags: number): TapInput =>
    inputOf([{ ends: [1, to], family: 4, protocol: 6, isAnswer: false }], { ...DATAGRAM, flags });
  prepare(engine, [2]);
  engine.exports.fastPathSet(1);
  change(engine);
  engine.run([segment(SYN)]);
  kernel.learn(engine);
  expect([ACK, ACK | FIN, RST].map((flags) => kernel.forward(segment(flags)) !== null)).toEqual([true, passes, passes]);
});

it("a frame to a service that the kernel can't encapsulate reaches the engine as it came", () => {
  const [kernel, toService] = [new KernelPrograms(), datagram([1, 9])];
  teach(kernel, toService);
  expect(kernel.forward(toService)?.frame).not.toEqual(toService.frame);
  kernel.isRemote = true;
  kernel.setPlain(0, true);
  teach(kernel, toService);
  expect(kernel.forward(toService)).toBeNull();
  expect(kernel.memberCounts([42])[0]).toBe(2n);
  expect(kernel.forEngine).toEqual(toService.frame);
});

it("the program takes no flow to another host unless its network is marked as plain, whatever the table says", () => {
  const [kernel, toService] = [new KernelPrograms(), datagram([1, 9])];
  kernel.isRemote = true;
  teach(kernel, toService);
  const taken = [false, true, false].map((isPlain) => {
    kernel.setPlain(0, isPlain);
    kernel.forward(toService);
    return kernel.memberCounts([42])[0];
  });
  expect(taken).toEqual([0n, 1n, 1n]);
});

/**
 * Has the kernel run its programs, without interfaces. It runs them for frames from veth 1, which is that of sandbox 1 here. The others
 * share another veth, so the engine gets what they send. Counts tell where a frame goes, as the verdict is the same for all.
 */
class RealKernel implements Kernel {
  readonly #poller = new (native().Poller)();
  #engine: Engine | null = null;

  raise(domain: number): number {
    return native().raiseGenerations([domain])[0]!;
  }

  learn(engine: Engine): void {
    if (this.#engine !== engine) {
      this.#engine = engine;
      this.#poller.attach(engine.bytes, POLLER_LAYOUT);
      for (const port of PORTS) {
        this.#poller.addSender(port, this.#poller.wakeFd, false);
        this.#poller.setVeth(port, port === 1 ? 1 : 2);
      }
    }
    this.#poller.flush(0);
  }

  forward({ port, frame, vnet }: TapInput): Forwarded | null {
    // Test runs have no super-frames, and refuse frames that end before the end of their IP header.
    const isWhole = frame.length >= 14 + (frame[12] === 0x86 ? 40 : 20);
    // Their checksums are finished.
    if (port !== 1 || (vnet?.flags ?? 0) !== 0 || !isWhole) return null;
    const received = (): BigUint64Array =>
      native()
        .kernelCounts([...PORTS])
        .filter((_, i) => i % 4 === 2);
    const before = received();
    const result = native().runKernelProgram(frame);
    expect(result.verdict).toBe(TC_ACT_REDIRECT);
    const index = received().findIndex((count, i) => count !== before[i]);
    return index < 0 ? null : { port: PORTS[index]!, frame: result.frame };
  }

  memberCounts(members: readonly number[]): bigint[] {
    return [...native().kernelCounts(members.map((member) => PORT_MAX + member))];
  }

  forgetMembers(members: readonly number[]): void {
    native().forgetKernelCounts(members.map((member) => PORT_MAX + member));
  }

  wait(): boolean {
    return false;
  }
}

describe("known flows in the kernel", () => {
  const namespaces = testNamespaces();
  afterAll(() => namespaces.removeAll());

  it("of IPv4 let no IPv6 pass", async () => {
    await prepareVeths(namespaces.path("cables"));
    expectFamiliesApart(new RealKernel());
  });

  it(
    "leave as if the engine had seen each frame",
    async () => {
      await prepareVeths(namespaces.path("cables"));
      expectNoDifference(new Hosts("release", new RealKernel()));
    },
    TIMEOUT_MS,
  );

  it(
    "to and from services leave as if the engine had seen each frame",
    async () => {
      await prepareVeths(namespaces.path("cables"));
      expectNoDifferenceOfServices(new Hosts("release", new RealKernel()));
    },
    TIMEOUT_MS,
  );
});
