// Bundles the product with all packages that it uses into a few files in build/, so that an installation needs nothing from node_modules:
//
//   weft.cjs           the command line, with V8's compiled code beside it
//   weft-daemon.cjs    the same with the daemon
//   library.cjs        what programs import from the package weft, which has a daemon too; with its entries and its types
//   worker.cjs         the datapath's thread
//   store-worker.cjs   the store's thread
//   forwarder.cjs      the program in a laptop's sandbox
//   lmdb.cjs           LMDB, with its addon lmdb.node
//   client/            the client library of the package weft-cli, its types, and the licences of that package
//   modules/           files that bundled packages read while they run
//   LICENSES           the licences of all bundled packages
//   bundled.json       a list of these, for the bill of materials
//
// Node needs longer to find and compile 400 modules than a daemon needs to forward again. The command line has a bundle without the daemon,
// so V8 reads half as much code for each command. Packages are a tenth of the size, install without a network, and are the same for Debian,
// npm and containers.
import { execFileSync } from "node:child_process";
import { copyFileSync, cpSync, existsSync, mkdirSync, readFileSync, renameSync, rmSync, writeFileSync } from "node:fs";
import { dirname, join, relative } from "node:path";
import { compileFunction } from "node:vm";
import { rolldown } from "rolldown";
import { bindGlobals } from "./bind-globals.ts";
import { writeClientEntries, writeLibraryEntries } from "./build-client.ts";
import type { Package } from "./licenses.mjs";
import { licenseTexts } from "./licenses.mjs";
import { lmdbTarget } from "./lmdb-addons.ts";
import { ROOT, StepError, withSlashes } from "./steps.mjs";

const OUTPUT = join(ROOT, "build");
const MODULES = join(ROOT, "node_modules");
const ENTRIES = {
  "weft.cjs": "src/main.ts",
  "weft-daemon.cjs": "src/main.ts",
  "client/index.cjs": "src/api/library.ts",
  "library.cjs": "src/portable/library.ts",
  "worker.cjs": "src/datapath/shard/worker.ts",
  "store-worker.cjs": "src/store/lmdb-worker.ts",
  "forwarder.cjs": "src/forward/forwarder/main.ts",
  "lmdb.cjs": "node_modules/lmdb/dist/index.cjs",
};
/** What a bundle could import, but never does. Only the library has programs. */
const NEVER_LOADED: Readonly<Record<string, (string | RegExp)[]>> = {
  "weft.cjs": [/(daemon|portable)[\\/]daemon\.ts$/],
  "weft-daemon.cjs": ["undici"],
};
/** The bundles of weft-cli. */
const CLIENTS = ["weft.cjs", "client/index.cjs"];
/** The bundles that run in other people's programs. Bun 1.3 can't load CommonJS with `using`, so there it becomes calls of a helper. */
const IN_APPS = ["library.cjs", "client/index.cjs", "store-worker.cjs", "lmdb.cjs"];
/** Folders that bundled packages expect relative to themselves. */
const PACKAGE_FILES = ["grpc-health-check/proto", "@grpc/reflection/build/proto/grpc"];

/** Makes bundled packages find their own files in build/modules. */
const ownFolders = {
  name: "own folders",
  transform(code: string, id: string) {
    if (!id.startsWith(MODULES) || !code.includes("__dirname")) return null;
    const folder = JSON.stringify(withSlashes(join("modules", relative(MODULES, dirname(id)))));
    return code.replaceAll(/\b__dirname\b/g, `(require("node:path").join(__dirname, ${folder}))`);
  },
};

const LOAD_LMDB = `require(require(${JSON.stringify(join(ROOT, "src/base/paths.ts"))}).lmdbAddonPath(__dirname))`;

/** LMDB would otherwise search node_modules for this platform's addon. */
const lmdbAddon = {
  name: "LMDB's addon",
  transform(code: string, id: string) {
    if (id !== join(ROOT, ENTRIES["lmdb.cjs"])) return null;
    const search = /loadNAPI__default\["default"\]\(dirName\)/;
    if (!search.test(code)) throw new StepError("lmdb loads its addon in another way than scripts/build-bundle.ts expects: compare them");
    return code.replace(search, () => LOAD_LMDB);
  },
};

/** Deno's `isReadable` doesn't know web streams, so an aborted or broken body would never end. Failing a closed stream does nothing. */
const undiciOnDeno = {
  name: "undici on Deno",
  transform(code: string, id: string) {
    if (id !== join(MODULES, "undici/lib/web/fetch/index.js")) return null;
    const test = "if (isReadable(stream))";
    if (!code.includes(test)) throw new StepError("undici fails a body in another way than scripts/build-bundle.ts expects: compare them");
    return code.replaceAll(test, "if (isReadable(stream) ?? true)");
  },
};

/** Loading undici would give the app's own `fetch` another dispatcher. */
const undiciWithoutGlobals = {
  name: "undici without globals",
  transform(code: string, id: string) {
    if (id !== join(MODULES, "undici/lib/global.js")) return null;
    const install = "setGlobalDispatcher(new Agent())";
    if (!code.includes(install))
      throw new StepError("undici sets its dispatcher in another way than scripts/build-bundle.ts expects: compare them");
    return code.replace(install, "");
  },
};

const SERVER_FILES =
  /@grpc\/grpc-js\/build\/src\/(server|server-interceptors|orca|experimental|load-balancer-(outlier-detection|.*round-robin))\.js$/;

/** Commands are only clients of one server. Without this, they would read and run the rest of gRPC each time. */
const clientsOnly = {
  name: "gRPC for clients",
  load: (id: string) => (SERVER_FILES.test(withSlashes(id)) ? "exports.setup = () => {};" : null),
};

/**
 * Removes the second pair of parentheses around module functions. With them, V8 compiles these functions immediately and stores them all in
 * its compiled form, although a command needs only a small part. A function ends at the first brace that isn't indented.
 */
const lateModules = (code: string) => code.replaceAll(/(__commonJSMin\()\((\([\w$, ]*\) => \{\n(?:(?!\})[^\n]*\n)*\})\)\);$/gm, "$1$2);");

/** V8 reads an ASCII file in half the time. */
const toAscii = (code: string) => code.replaceAll(/[^\0-\x7f]/g, (unit) => `\\u${unit.charCodeAt(0).toString(16).padStart(4, "0")}`);

/** Returns the files of each bundle's modules, and the names that it exports. */
async function bundle() {
  const bundles: Map<string, { files: string[]; exports: string[] }> = new Map();
  mkdirSync(join(OUTPUT, "client"), { recursive: true });
  for (const [file, entry] of Object.entries(ENTRIES)) {
    const modules = await rolldown({
      input: join(ROOT, entry),
      platform: "node",
      transform: { target: IN_APPS.includes(file) ? "es2024" : "esnext" },
      external: ["lmdb", /\.node$/, ...(NEVER_LOADED[file] ?? [])],
      // A bundler can't follow this package's other format.
      resolve: { alias: { "jsonc-parser": join(MODULES, "jsonc-parser/lib/esm/main.js") } },
      plugins: [ownFolders, lmdbAddon, undiciOnDeno, undiciWithoutGlobals, ...(CLIENTS.includes(file) ? [clientsOnly] : [])],
      // Does for other modules what lateModules does.
      optimization: { pifeForModuleWrappers: false },
      logLevel: "warn",
    });
    const { output } = await modules.generate({
      format: "cjs",
      codeSplitting: false,
      comments: { jsdoc: false },
      paths: { lmdb: "./lmdb.cjs" },
    });
    bundles.set(file, { files: output[0].moduleIds, exports: output[0].exports });
    const code = toAscii(lateModules(file === "library.cjs" ? await bindGlobals(output[0].code) : output[0].code));
    compileFunction(code.replace(/^#!.*/, ""), [], { filename: file }); // throws if the replacements have broken the syntax
    // A running daemon has the old file mapped (bin/start.cjs).
    writeFileSync(join(OUTPUT, `${file}.new`), code);
    renameSync(join(OUTPUT, `${file}.new`), join(OUTPUT, file));
  }
  return bundles;
}

/** Copies LMDB's addon for this platform, and returns its package's folder. The Node-API addon works with every version of Node. */
function copyAddon() {
  const report = process.report.getReport() as unknown as { header: { glibcVersionRuntime?: string } };
  const isMusl = process.platform === "linux" && report.header.glibcVersionRuntime === undefined;
  const { name, file } = lmdbTarget(`${process.platform}-${process.arch}${isMusl ? "-musl" : ""}`);
  const folder = join(MODULES, name);
  const addon = join(folder, file);
  if (!existsSync(addon)) {
    throw new StepError(`${addon} is missing: install the optional package ${name} by \`npm ci --include=optional\``);
  }
  // Write a new file: a running daemon has the old one mapped, and would die if it were overwritten.
  copyFileSync(addon, join(OUTPUT, "lmdb.node.new"));
  renameSync(join(OUTPUT, "lmdb.node.new"), join(OUTPUT, "lmdb.node"));
  return folder;
}

function copyPackageFiles() {
  rmSync(join(OUTPUT, "modules"), { recursive: true, force: true });
  for (const folder of PACKAGE_FILES) cpSync(join(MODULES, folder), join(OUTPUT, "modules", folder), { recursive: true });
}

/** "node_modules/a/node_modules/@b/c/index.js" -> "node_modules/a/node_modules/@b/c" */
const packageFolder = (file: string) => /^.*[/]node_modules[/](?:@[^/]+[/])?[^/]+/.exec(withSlashes(file))?.[0];

/** Returns the packages that contain the files. */
function packagesOf(files: string[]): Package[] {
  const folders = new Set(files.map(packageFolder).filter((folder) => folder !== undefined));
  return [...folders].map((folder) => ({ folder, ...JSON.parse(readFileSync(join(folder, "package.json"), "utf8")) }));
}

const addon = copyAddon();
copyPackageFiles();
const bundled = await bundle();
writeClientEntries(join(OUTPUT, "client"));
writeLibraryEntries(OUTPUT, bundled.get("library.cjs")?.exports ?? []);
const filesOf = (bundles: string[]) => bundles.flatMap((name) => bundled.get(name)?.files ?? []);
writeFileSync(join(OUTPUT, "client/LICENSES"), licenseTexts(packagesOf(filesOf(CLIENTS))));
const packages = packagesOf([...filesOf(Object.keys(ENTRIES)), join(addon, "package.json")]);
writeFileSync(join(OUTPUT, "LICENSES"), licenseTexts(packages));
const listed = packages.map(({ name, version, license, folder }) => ({
  name,
  version,
  license,
  folder: withSlashes(relative(ROOT, folder)),
}));
writeFileSync(join(OUTPUT, "bundled.json"), JSON.stringify(listed));
execFileSync(process.execPath, [join(ROOT, "bin/code-cache.cjs")], { stdio: "inherit" });
