// The entry of the package weft, which the build copies to build/library.entry.cjs. It stands between bundlers and the library, which
// can't be bundled: it reads WebAssembly, starts a worker and loads an addon.
//
// A bundler only gets this small file, which then says what to change. Tools that trace an external package's files, as Next.js does for
// its standalone output, find them all here. They only follow `join(__dirname, "text")`, so each path has that form.
"use strict";

const BUNDLED =
  'a bundler has copied the package weft into this program, where it can\'t find its files: make "weft" external, ' +
  'with `--external:weft` for esbuild, `ssr: { external: ["weft"] }` for Vite, or `serverExternalPackages: ["weft"]` for Next.js. ' +
  "See node_modules/weft/docs/bundlers.md";

// In a bundle that is an ES module, `require` may not work either.
if (typeof __dirname === "undefined") throw new Error(BUNDLED);

require("../bin/node-version.cjs").throwIfOld();

const { existsSync } = require("node:fs");
const { join } = require("node:path");

if (!existsSync(join(__dirname, "library.entry.cjs"))) throw new Error(BUNDLED);

/** What the library loads. An installation may lack some of these. */
const FILES = {
  library: join(__dirname, "library.cjs"),
  description: join(__dirname, "../package.json"),
  commit: join(__dirname, "commit.json"),
  engine: join(__dirname, "wasm/engine.release.wasm"),
  tcpModule: join(__dirname, "wasm/tcp.wasm"),
  storeWorker: join(__dirname, "store-worker.cjs"),
  lmdb: join(__dirname, "lmdb.cjs"),
  lmdbAddon: join(__dirname, "lmdb.node"),
  lmdbAddonForArm: join(__dirname, "arm64/lmdb.node"),
  lmdbAddonsForOthers: join(__dirname, "lmdb-addons"),
  apiDefinition: join(__dirname, "../proto"),
  filesOfPackages: join(__dirname, "modules"),
};

module.exports = require(/* webpackIgnore: true */ FILES.library);
