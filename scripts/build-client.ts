// Writes what programs need besides the bundle of a library: an entry for `import`, and the types for both entries. Both entries load the
// same bundle, so a process has only one class WeftError. weft-cli's library is build/client/index.cjs, and weft's is build/library.cjs.
import { copyFileSync, readdirSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { ROOT, StepError } from "./steps.mjs";

const INTERFACES = /^(?:\/\*\*(?:(?!\*\/)[\s\S])*\*\/\n)?export interface (?:.*\{\}$|[\s\S]*?^\})/gm;
const NODE_TYPES = /^import type \{.*\} from "node:.*";$/gm;

/** Returns what `pattern` finds in a source file. */
const matches = (path: string, pattern: RegExp) => [...readFileSync(join(ROOT, path), "utf8").matchAll(pattern)].map(([text]) => text);

/** Returns the paths of a folder's TypeScript files. */
function sourcesIn(folder: string) {
  const names = readdirSync(join(ROOT, folder)).filter((name) => name.endsWith(".ts"));
  return names.sort().map((name) => `${folder}/${name}`);
}

/** Returns the declarations with their comments that `pattern` finds in a source file. */
function declarations(path: string, pattern: RegExp) {
  const found = matches(path, pattern);
  if (found.length === 0) throw new StepError(`${path} has nothing like ${pattern}: compare it with scripts/build-client.ts`);
  return found;
}

/** Declares a function whose only parameter is optional. */
function declaredFunction(path: string, name: string) {
  const [head = ""] = declarations(path, new RegExp(`^/\\*\\*.*\\nexport async function ${name}\\(.*(?= \\{$)`, "gm"));
  return `${head.replace("export async function", "export declare function").replace(/: (\w+) = \{\}/, "?: $1")};`;
}

function clientTypes() {
  const codes = declarations("src/base/errors.ts", /(?<=^ {2})"[A-Z_]+"(?=, \/\/)/gm);
  return [
    declaredFunction("src/api/library.ts", "connect"),
    ...declarations("src/api/library.ts", INTERFACES),
    ...sourcesIn("src/api/library").flatMap((path) => matches(path, INTERFACES)),
    // Node has the symbol, but a project's `lib` may not declare it.
    "declare global {\n  interface SymbolConstructor {\n    readonly asyncDispose: unique symbol;\n  }\n}",
    `/** proto/weft/v1/network.proto explains them. */\nexport type ErrorCode =\n${codes.map((code) => `  | ${code}`).join("\n")};`,
    `/** What failed calls throw. The message is for people. */\nexport declare class WeftError extends Error {\n  readonly code: ErrorCode;\n  constructor(code: ErrorCode, message: string);\n}`,
    readFileSync(join(ROOT, "src/api/generated/library.ts"), "utf8"),
  ].join("\n\n");
}

/** Returns the client's types, and the interfaces of src/portable/library.ts, library/ and src/tcp, which may use Node's types. */
function libraryTypes() {
  const entry = "src/portable/library.ts";
  const paths = [entry, ...sourcesIn("src/portable/library"), "src/tcp/types.ts"];
  const interfaces = paths.flatMap((path) => matches(path, INTERFACES));
  // A project needs @types/node only for the names that the interfaces use.
  const imports = paths
    .flatMap((path) => matches(path, NODE_TYPES))
    .flatMap((line) => {
      const [, names = "", module] = /\{ (.*) \} from (.*);/.exec(line) ?? [];
      const used = names.split(", ").filter((name) => new RegExp(`\\b${name.split(" ").at(-1)}\\b`).test(interfaces.join()));
      return used.map((name) => `import type { ${name} } from ${module};`);
    });
  return [...new Set(imports), declaredFunction(entry, "startHost"), ...interfaces, clientTypes()].join("\n\n");
}

/**
 * @param name of the bundle
 * @param entry the file for `require`
 */
function writeEntries(folder: string, name: string, exported: readonly string[], types: string, entry: string) {
  writeFileSync(join(folder, `${name}.mjs`), `import bundle from "./${entry}";\n\nexport const { ${exported.join(", ")} } = bundle;\n`);
  writeFileSync(join(folder, `${name}.d.cts`), types);
  writeFileSync(join(folder, `${name}.d.mts`), `export * from "./${name}.cjs";\n`);
}

/**
 * Writes the files of weft-cli.
 * @param folder that of the bundle
 */
export function writeClientEntries(folder: string) {
  const entry = "index.entry.cjs";
  writeFileSync(join(folder, entry), 'require("../../bin/node-version.cjs").throwIfOld();\nmodule.exports = require("./index.cjs");\n');
  writeEntries(folder, "index", ["connect", "WeftError"], clientTypes(), entry);
}

/**
 * Writes the files of the package weft.
 * @param folder that of the bundle
 * @param exported by the bundle
 */
export function writeLibraryEntries(folder: string, exported: readonly string[]) {
  const entry = "library.entry.cjs";
  copyFileSync(join(ROOT, "scripts/library-entry.cjs"), join(folder, entry));
  writeEntries(folder, "library", exported, libraryTypes(), entry);
}
