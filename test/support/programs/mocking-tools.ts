// Tools that replace the globals of an app under test: jest, nock and msw. They are installed under build/partners.
import { join } from "node:path";
import { makeOnce } from "../../../scripts/make-once.mjs";
import { ROOT, run } from "../../../scripts/steps.mjs";

const JEST = "30.5.2";
/** The newer ones replace sockets. The older ones replace node:http. */
const PACKAGES = [`jest@${JEST}`, "nock@15.0.2", "msw@3.0.13", "nock-14@npm:nock@14.0.10", "msw-2@npm:msw@2.15.0"];

/** Returns a folder from which `require` finds them. */
export const mockingTools = () =>
  makeOnce(join(ROOT, "build/partners", `jest-${JEST}-nock-msw`), (made) =>
    run(["npm", "install", "--prefix", made, "--ignore-scripts", "--no-audit", "--no-fund", ...PACKAGES]),
  );
