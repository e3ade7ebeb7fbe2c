// Makes tests import src and wasm/shared from build/dist, where tsc has compiled them.
//
// Otherwise, vitest transforms these modules again for each file of host tests, and turns each use of an import into the call of a getter,
// which slows down simulations. The gate uses this plugin. Single files and `npm run coverage` run from the sources, without a build.
import { existsSync } from "node:fs";
import { dirname, join, relative, resolve } from "node:path";
import type { Plugin } from "vitest/config";
import { withSlashes } from "../../../scripts/steps.mjs";

/** Matches the compiled modules, which Node must load by itself. */
export const COMPILED = /\/build\/dist\//;

/** @param root the checkout */
export function compiledSources(root: string): Plugin {
  return {
    name: "compiled-sources",
    enforce: "pre",
    resolveId(source, importer) {
      if (importer === undefined || !source.startsWith(".") || !source.endsWith(".ts")) return undefined;
      const path = relative(root, resolve(dirname(importer), source));
      const compiled = join(root, "build/dist", path.replace(/\.ts$/, ".js"));
      return existsSync(compiled) ? withSlashes(compiled) : undefined;
    },
  };
}
