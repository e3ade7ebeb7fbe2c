// Tools that replace the globals of an app under test: jest, nock and msw. They are installed under build/partners.
import { join } from "node:path";
import { makeOnce } from "../../../scripts/make-once.mjs";
import { ROOT, run } from "../../../scripts/steps.mjs";

/** The newer ones replace sockets. The older ones replace node:http. */
const PACKAGES = ["jest@30.5.2", "nock@15.0.7", "msw@3.0.13", "nock-14@npm:nock@14.0.10", "msw-2@npm:msw@2.15.0"];

/** Returns a folder from which `require` finds them. */
export function mockingTools() {
  const versions = PACKAGES.map((name) => name.split("@").at(-1));
  return makeOnce(join(ROOT, "build/partners", ["mocking-tools", ...versions].join("-")), (made) =>
    run(["npm", "install", "--prefix", made, "--ignore-scripts", "--no-audit", "--no-fund", ...PACKAGES]),
  );
}
