// Tools that replace the globals of an app under test: jest, nock and msw. They are installed under build/partners.
import { npmPackages } from "./npm-packages.ts";

/** The newer ones replace sockets. The older ones replace node:http. */
const PACKAGES = ["jest@30.5.2", "nock@15.0.7", "msw@3.0.13", "nock-14@npm:nock@14.0.10", "msw-2@npm:msw@2.15.0"];
const VERSIONS = PACKAGES.map((name) => name.split("@").at(-1));

/** Returns a folder from which `require` finds them. */
export const mockingTools = (): Promise<string> => npmPackages(["mocking-tools", ...VERSIONS].join("-"), PACKAGES);
