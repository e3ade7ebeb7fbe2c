// What tests prepare for the pages on installing and upgrading.
// @needs release:latest
import { expect } from "vitest";
import { earlierPackage, earlierWeft } from "../../packages/earlier.ts";
import { VERSION } from "../../packages/release.ts";
import { LATEST_RELEASE } from "../../packages/releases.ts";
import { CLUSTER } from "./preparations.ts";
import type { Setups } from "./setup.ts";

export const INSTALLING: Setups = {
  "docs/install.md": {
    firstExample: {
      section: { heading: "From a clone", reason: "it builds the packages that the first section installs" },
      withoutWeft: true,
      // The build needs compilers and registries. debian-package.ts runs its code.
      instead: { "npm run package": ([a]) => a.copyPackages("/share/build/packages") },
    },
  },
  "docs/upgrade.md": {
    firstExample: {
      withoutWeft: true,
      before: {
        async "A host or cluster of the previous release"([a]) {
          await a.must(`sudo apt install ${a.system.give(earlierPackage(earlierWeft(LATEST_RELEASE)))}`);
          await a.copyPackages("/share");
        },
      },
      after: async ([a]) => expect(await a.must("sudo weft info")).toMatch(new RegExp(`^version +${VERSION}`, "m")),
    },
    assumed: { "Several hosts": CLUSTER },
  },
};
