// Finds the libraries for container images in a Debian of either architecture that is unpacked and can't be run: readelf says what a
// program needs, where ldd would start it.
import { existsSync } from "node:fs";
import { join } from "node:path";
import type { System } from "../package-image.ts";
import { run, StepError } from "../steps.mjs";
import { MOUNTS, mountedNode } from "./inputs.ts";

/** The folder of libraries, and the loader that programs name. */
const PLACES = {
  amd64: { libraries: "/lib/x86_64-linux-gnu", loader: "/lib64/ld-linux-x86-64.so.2" },
  arm64: { libraries: "/lib/aarch64-linux-gnu", loader: "/lib/ld-linux-aarch64.so.1" },
};
/** Weft's addon loads it by its name. */
const NFTABLES = "libnftables.so.1";

export function debianSystem(architecture: "amd64" | "arm64"): System {
  const root = join(MOUNTS.systems, architecture);
  const { libraries, loader } = PLACES[architecture];

  async function neededBy(path: string) {
    return [...(await run(["readelf", "--dynamic", path])).matchAll(/\(NEEDED\).*\[(.*)\]/g)].map(([, name = ""]) => name);
  }
  return {
    node: join(mountedNode(architecture), "bin/node"),
    busybox: join(root, "bin/busybox"),
    libraries: async (programs) => {
      const found = new Map([[loader, join(root, loader)]]);
      const names = new Set([NFTABLES, ...(await Promise.all(programs.map(neededBy))).flat()]);
      // The loop comes to names that are added meanwhile.
      for (const name of names) {
        if (loader.endsWith(`/${name}`)) continue;
        const path = join(libraries, name);
        const source = join(root, path);
        if (!existsSync(source))
          throw new StepError(`no package of Debian for images has ${name}: add it to IMAGE in scripts/release/inputs.ts`);
        found.set(path, source);
        for (const one of await neededBy(source)) names.add(one);
      }
      return found;
    },
  };
}
