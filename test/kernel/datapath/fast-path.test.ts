import { afterAll, describe, expect, it } from "vitest";
import { POLLER_LAYOUT } from "../../../src/datapath/memory.ts";
import { native } from "../../../src/ports/native.ts";
import { prepareVeths } from "../../../src/ports/veths.ts";
import { PORT_MAX } from "../../../wasm/shared/limits.ts";
import type { Engine, TapInput } from "../../support/engine/wasm.ts";
import { type Forwarded, Hosts, type Kernel } from "../../support/fast-path/fast-path-hosts.ts";
import { PORTS } from "../../support/fast-path/fast-path-stories.ts";
import {
  expectFamiliesApart,
  expectNoDifference,
  expectNoDifferenceOfReuse,
  expectNoDifferenceOfServices,
  TIMEOUT_MS,
} from "../../support/fast-path/properties.ts";
import { testNamespaces } from "../../support/namespaces.ts";

const TC_ACT_REDIRECT = 7;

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
      await expectNoDifference(new Hosts("release", new RealKernel()));
    },
    TIMEOUT_MS,
  );

  it("with a reused verdict leave as if the engine had seen each frame", { timeout: 2 * TIMEOUT_MS }, async () => {
    await prepareVeths(namespaces.path("cables"));
    await expectNoDifferenceOfReuse(new Hosts("release", new RealKernel()));
  });

  it(
    "to and from services leave as if the engine had seen each frame",
    async () => {
      await prepareVeths(namespaces.path("cables"));
      await expectNoDifferenceOfServices(new Hosts("release", new RealKernel()));
    },
    TIMEOUT_MS,
  );
});
