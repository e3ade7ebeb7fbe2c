// oidc-provider, a certified OpenID Connect provider, for the tests of logins. It is installed under build/partners.
import { join } from "node:path";
import { npmPackages } from "./npm-packages.ts";

const VERSION = "9.18.0";

/** Returns the path of its main module. */
export async function oidcProvider(): Promise<string> {
  const folder = await npmPackages(`oidc-provider-${VERSION}`, [`oidc-provider@${VERSION}`]);
  return join(folder, "node_modules/oidc-provider/lib/index.js");
}
