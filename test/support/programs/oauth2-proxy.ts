// Installs oauth2-proxy under build/partners. Debian doesn't have it, and conda-forge's build saves minutes of compiling. That is a static
// program, so its package is simply unpacked.
import { createHash } from "node:crypto";
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { makeOnce } from "../../../scripts/make-once.mjs";
import { debianPackages } from "../../../scripts/setup.ts";
import { ROOT, run, StepError } from "../../../scripts/steps.mjs";

const PACKAGE = "oauth2-proxy-7.15.1-ha8f183a_0";
const SHA256 = "8783036839c1f9ea9bf7225aa0c2ac33243628e574385eea63865077d99835f5";

/** Returns the program's path. */
export async function oauth2Proxy(): Promise<string> {
  const folder = await makeOnce(join(ROOT, "build/partners", PACKAGE), async (made) => {
    await debianPackages({ curl: "curl", unzip: "unzip", zstd: "zstd" });
    const archive = join(made, "package.zip");
    await run(["curl", "-fsSL", "-o", archive, `https://conda.anaconda.org/conda-forge/linux-64/${PACKAGE}.conda`]);
    const hash = createHash("sha256").update(readFileSync(archive)).digest("hex");
    if (hash !== SHA256) throw new StepError(`${PACKAGE} has the hash ${hash}, but test/support/programs/oauth2-proxy.ts names ${SHA256}`);
    await run(["unzip", "-q", archive], { cwd: made });
    await run(["tar", "--zstd", "-xf", `pkg-${PACKAGE}.tar.zst`], { cwd: made });
  });
  return join(folder, "bin/oauth2-proxy");
}
