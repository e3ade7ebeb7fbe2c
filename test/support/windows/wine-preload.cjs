// Works around faults that Wine has and Windows doesn't. NODE_OPTIONS loads it into each process and worker thread of windows-machine.ts.
//
// Windows lengthens a file when a program maps more than the file has. Wine refuses that, and LMDB then hangs. So a new store starts as a
// long copy of an empty one, and LMDB maps it in chunks. The tests therefore don't cover how a store is created and grows on Windows.
const fs = require("node:fs");
const { syncBuiltinESMExports } = require("node:module");
const { join } = require("node:path");

const EMPTY_STORE = join(__dirname, "empty.mdb");
const STORE_BYTES = 16 * 2 ** 20;
const MDB_RDONLY = 0x20000;
const MDB_REMAP_CHUNKS = 0x4000000;

/** @param {string} path */
function lengthen(path) {
  if (!fs.statSync(path, { throwIfNoEntry: false })?.size) fs.writeFileSync(path, fs.readFileSync(EMPTY_STORE));
  if (fs.statSync(path).size < STORE_BYTES) fs.truncateSync(path, STORE_BYTES);
}

/** @typedef {{ open(options: { path: string, mapSize: number }, flags: number, jsFlags: number): number }} Env */

/** @param {new () => Env} Env the class of LMDB's addon */
const mappingInChunks = (Env) =>
  function ChunkedEnv() {
    const env = new Env();
    const openWhole = env.open.bind(env);
    /** @type {Env["open"]} */
    const open = (options, flags, jsFlags) => {
      if ((flags & MDB_RDONLY) === 0) lengthen(options.path);
      return openWhole({ ...options, mapSize: STORE_BYTES }, flags | MDB_REMAP_CHUNKS, jsFlags);
    };
    return Object.defineProperty(env, "open", { value: open });
  };

// The addon is the one place that both the package and Weft's bundle of it go through.
const { dlopen } = process;
process.dlopen = (module, ...rest) => {
  dlopen(module, ...rest);
  const addon = /** @type {{ exports: { Env?: new () => Env } }} */ (module).exports;
  if (addon.Env !== undefined && "lmdbError" in addon) Object.assign(addon, { Env: mappingInChunks(addon.Env) });
};

// Wine can't change the attributes of a mapped file.
const { chmodSync } = fs;
fs.chmodSync = (path, mode) => {
  try {
    chmodSync(path, mode);
  } catch (error) {
    if (/** @type {NodeJS.ErrnoException} */ (error).code !== "EBUSY") throw error;
  }
};
syncBuiltinESMExports();
