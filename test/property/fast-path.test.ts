import { describe, expect, it } from "vitest";
import { ACK, SYN } from "../support/engine/packet-builder.ts";
import { BUILDS, Engine, type TapInput } from "../support/engine/wasm.ts";
import { Hosts } from "../support/fast-path/fast-path-hosts.ts";
import { inputOf, meshStories, prepare } from "../support/fast-path/fast-path-stories.ts";
import { KernelPrograms } from "../support/fast-path/kernel-programs.ts";
import {
  DATAGRAM,
  datagram,
  expectFamiliesApart,
  expectNoDifference,
  expectNoDifferenceOfReuse,
  expectNoDifferenceOfServices,
  RUNS,
  TIMEOUT_MS,
  teach,
} from "../support/fast-path/properties.ts";

const [FIN, RST] = [1, 4];

describe.each(BUILDS)("known flows (%s)", (build) => {
  it(
    "leave as if the engine had seen each frame",
    async () => {
      await expectNoDifference(new Hosts(build, new KernelPrograms()));
    },
    TIMEOUT_MS,
  );

  it("with a reused verdict leave as if the engine had seen each frame", { timeout: 2 * TIMEOUT_MS }, async () => {
    await expectNoDifferenceOfReuse(new Hosts(build, new KernelPrograms()));
  });

  it(
    "to and from services leave as if the engine had seen each frame",
    async () => {
      await expectNoDifferenceOfServices(new Hosts(build, new KernelPrograms()));
    },
    TIMEOUT_MS,
  );

  it(
    "of the routing mesh leave as if the engine had seen each frame",
    async () => {
      // Few of these stories have a connection that lasts.
      await expectNoDifferenceOfServices(new Hosts(build, new KernelPrograms()), meshStories, Math.max(RUNS, 120));
    },
    TIMEOUT_MS,
  );
});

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

it.each<[string, number, (engine: Engine) => unknown, boolean]>([
  ["between two sandboxes passes in the kernel", 3, () => {}, true],
  ["to a service goes to the engine", 9, () => {}, false],
  ["to a member goes to the engine", 2, () => {}, false],
  ["to a sandbox with rules goes to the engine", 3, (engine) => engine.limit(3, [0]), false],
  ["that is watched goes to the engine", 3, (engine) => engine.exports.watchSet(1), false],
])("a second connection %s", (_, to, change, passes) => {
  const [kernel, engine] = [new KernelPrograms(), new Engine("release")];
  const flows = [{ ends: [1, to], family: 4, protocol: 6, isAnswer: false }] as const;
  const second = inputOf(flows, { ...DATAGRAM, flags: SYN, odd: "client's port" });
  prepare(engine, [2]);
  engine.exports.fastPathSet(1);
  change(engine);
  engine.run([inputOf(flows, { ...DATAGRAM, flags: SYN })]);
  kernel.learn(engine);
  expect(kernel.forward(second) !== null).toBe(passes);
  kernel.raise(0);
  expect(kernel.forward(second)).toBeNull();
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
