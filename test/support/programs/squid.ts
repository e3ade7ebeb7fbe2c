// Provides Debian's Squid without installing it, because an installation would start a proxy on the machine itself.
import { join } from "node:path";
import { makeOnce } from "../../../scripts/make-once.mjs";
import { ROOT } from "../../../scripts/steps.mjs";
import { unpack, withDependencies } from "../oracle/packages.ts";

const PACKAGES = ["squid", "squid-common", "squid-langpack"];

/** Returns the folder with the packages' files, and the libraries that the machine lacks. */
export function squidFolder(): Promise<string> {
  return makeOnce(join(ROOT, "build/squid"), async (root) => {
    await unpack(root, await withDependencies(PACKAGES), (name) => PACKAGES.includes(name));
  });
}
