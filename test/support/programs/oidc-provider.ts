// oidc-provider, a certified OpenID Connect provider, for the tests of logins. It is installed under build/partners.
import { join } from "node:path";
import { makeOnce } from "../../../scripts/make-once.mjs";
import { ROOT, run } from "../../../scripts/steps.mjs";

const VERSION = "9.18.0";

/** Returns the path of its main module. */
export async function oidcProvider() {
  const folder = await makeOnce(join(ROOT, "build/partners", `oidc-provider-${VERSION}`), (made) =>
    run(["npm", "install", "--prefix", made, "--ignore-scripts", "--no-audit", "--no-fund", `oidc-provider@${VERSION}`]),
  );
  return join(folder, "node_modules/oidc-provider/lib/index.js");
}
