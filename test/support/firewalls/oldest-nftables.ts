// The oldest nftables that Weft supports, which is that of Ubuntu 22.04. It runs with this machine's other libraries.
import { copyFileSync, rmSync } from "node:fs";
import { join } from "node:path";
import { makeOnce } from "../../../scripts/make-once.mjs";
import { ROOT } from "../../../src/base/paths.ts";
import { unpackPackages } from "../packages/partners.ts";
import { UBUNTU } from "../stock/stock-systems.ts";

const FILES = { sbin: ["nft"], "lib/x86_64-linux-gnu": ["libnftables.so.1", "libnftnl.so.11"] };

/** Returns a folder with the program and its libraries. */
export function oldestNftables(): Promise<string> {
  return makeOnce(join(ROOT, "build/partners/nftables-oldest"), async (made) => {
    const work = join(made, "work");
    await unpackPackages(work, { ...UBUNTU, suites: ["jammy"], packages: ["nftables"] });
    for (const [folder, names] of Object.entries(FILES))
      for (const name of names) copyFileSync(join(work, "root/usr", folder, name), join(made, name));
    rmSync(work, { recursive: true });
  });
}
