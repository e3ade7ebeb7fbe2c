// npm runs this when it installs Weft from git, to build it, and also after `npm ci` in a checkout, where scripts/setup.mjs prevents it. It
// installs nothing on the host.
import { spawnSync } from "node:child_process";
import { build } from "./build.mjs";
import { report } from "./steps.mjs";

/** Returns why the build can't start, and the remedy. */
function whyUnbuildable() {
  // npm passes --global on to the npm that prepares the package. That npm then links the temporary folder instead of installing into it.
  if (process.env.npm_config_global === "true") {
    return "npm can't install from git with --global: in a clone, run `npm run package` and `npm install --global build/packages/weft-[0-9]*.tgz`";
  }
  const missing = ["cargo", "cc", "clang"].filter((program) => spawnSync(program, ["--version"], { stdio: "ignore" }).error !== undefined);
  if (missing.length === 0) return null;
  return `weft is built from its sources here, for which ${missing.join(" and ")} must be installed: cargo 1.88 or newer from https://rustup.rs, the others by \`apt-get install gcc libc6-dev clang\``;
}

if (process.env.WEFT_SETUP === undefined) {
  const reason = whyUnbuildable();
  if (reason !== null) {
    console.error(reason);
    process.exit(1);
  }
  try {
    await build();
  } catch (error) {
    report(error);
    process.exit(1);
  }
}
