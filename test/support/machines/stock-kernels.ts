// The kernels that most users have, with their distributions' updates. build/guest-SUITE keeps each; remove that folder to get a newer one.
import { join } from "node:path";
import { debianPackages } from "../../../scripts/setup.ts";
import { ROOT } from "../../../src/base/paths.ts";
import { aptFor } from "../packages/partners.ts";
import { UBUNTU } from "../stock/stock-systems.ts";
import { OLDEST, type Platform } from "./guest-boot.ts";
import { distributionKernel } from "./guest-kernel.ts";

/** Ubuntu's `virtual` is its generic kernel without the drivers that only real hardware needs. */
const KERNELS = {
  jammy: { metapackage: "linux-image-virtual", source: { ...UBUNTU, suites: ["jammy-updates"] } },
  noble: { metapackage: "linux-image-virtual", source: { ...UBUNTU, suites: ["noble-updates"] } },
  trixie: { metapackage: "linux-image-amd64", source: { suites: ["trixie"] } },
} as const;

export type KernelSuite = keyof typeof KERNELS;

/** Downloads the kernel, unless it is there. */
export async function stockKernel(suite: KernelSuite): Promise<Platform> {
  const { metapackage, source } = KERNELS[suite];
  const folder = join(ROOT, `build/guest-${suite}`);
  await distributionKernel(folder, metapackage, async (work) => {
    await debianPackages({ zstd: "zstd" });
    return aptFor(work, source);
  });
  // With CMPXCHG16B, QEMU 7.2 can damage the flags register in the allocator of newer kernels.
  return { ...OLDEST, folder, qemu: ["qemu-system-x86_64", "-cpu", "Westmere,-cx16"] };
}
