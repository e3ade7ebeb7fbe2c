// npm runs this when it installs Weft from git, to build it, and also after `npm ci` in a checkout, where scripts/setup.ts prevents it. It
// installs nothing on the host. Without the compilers, the package gets the portable daemon, the CLI and the library.
import { buildPossible } from "./build.ts";
import { BUILD_PACKAGES, missingPackages, whyNoAddon } from "./setup.ts";
import { report, StepError } from "./steps.mjs";

/** Only Linux can make the tarball, which has the native addon. */
const GLOBAL_REMEDY =
  process.platform === "linux"
    ? "in a clone, run `npm run package -- npm` and `npm install --global ./build/packages/weft-[0-9]*.tgz`"
    : "install it in a project, or install a release's tarball";

/** Returns which compilers are missing, and the remedy, or null. */
async function whyNoCompilers() {
  const missing = await missingPackages(BUILD_PACKAGES);
  return missing.length === 0 ? null : `packages are missing: on Debian, run \`apt-get install ${missing.join(" ")}\``;
}

if (process.env.WEFT_SETUP === undefined) {
  try {
    // npm passes --global on to the npm that prepares the package. That npm then links the temporary folder instead of installing into it.
    if (process.env.npm_config_global === "true") {
      throw new StepError(`npm can't install from git with --global: ${GLOBAL_REMEDY}`);
    }
    const reason = (await whyNoAddon()) ?? (await whyNoCompilers());
    await buildPossible(reason, { isTcpOptional: true });
  } catch (error) {
    report(error);
    process.exit(1);
  }
}
