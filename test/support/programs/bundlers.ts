// Bundlers, and the packages of a web app, for the tests of docs/bundlers.md. They are installed under build/partners.
import { npmPackages } from "./npm-packages.ts";

const BUNDLERS = ["esbuild@0.28.2", "vite@8.4.6", "next@16.5.3", "react@19.3.1", "react-dom@19.3.1"];
/** The version that docs/bundlers.md describes. */
const PRISMA = ["prisma", "@prisma/client", "@prisma/adapter-pg"].map((name) => `${name}@7.10.1`);
const PACKAGES = [...BUNDLERS, ...PRISMA];

/** Returns a project that has these packages. */
export function bundlersFolder(): Promise<string> {
  const versions = new Set(PACKAGES.map((name) => name.split("@").at(-1)));
  return npmPackages(["bundlers", ...versions].join("-"), PACKAGES);
}
