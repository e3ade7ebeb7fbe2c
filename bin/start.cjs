// biome-ignore-all lint/style/useNodejsImportProtocol: an old Node does not know it.
// Starts the CLI where Node is new enough. Any Node since version 10 can read this file, so that an old one gets a sentence and no
// stack trace.
//
// V8 takes the compiled code from beside the bundle, if it is of this very V8. Else it compiles, which takes 0.2 s, and the first process that may
// write there leaves it for the next ones. What the build leaves for daemons lacks most functions, because none has served yet. A modification time
// of 0 marks it, and the first daemon that has served replaces it: soon after its start, because V8 discards the code of functions that aren't called any more.
"use strict";
const { existsSync, readFileSync, renameSync, statSync, writeFileSync } = require("fs");
const Module = require("module");
const { dirname, join } = require("path");
const { setFlagsFromString } = require("v8");
const { Script } = require("vm");

require("./node-version.cjs").exitIfOld();

/** After this time a daemon has served. */
const SERVED_MS = 5000;
/** V8 collects a daemon's garbage when there is so much of it, compared with what is in use. By itself it waits for up to three times as much. */
const GARBAGE_PERCENT = 30;
const DAEMON_BUNDLE = join(__dirname, "../build/weft-daemon.cjs");
/** The package weft-cli has no daemon, and its command says so. */
const IS_DAEMON = (process.argv.includes("daemon") || process.argv[2] === "gvproxy") && existsSync(DAEMON_BUNDLE);
/** Commands start faster without the code of the daemon, which the other bundle has as well. */
const BUNDLE = IS_DAEMON ? DAEMON_BUNDLE : join(__dirname, "../build/weft.cjs");

// V8 refuses all compiled code, also that of Node's own modules, if a flag isn't as it was then. The sizes that bin/weft gives have had their
// effect already.
for (const flag of ["min", "max"]) setFlagsFromString(`--${flag}-semi-space-size=0`);
// Others reopen their logs for it. Node's own listener would start the debugger.
process.on("SIGUSR1", () => {});

function readCache() {
  try {
    return readFileSync(`${BUNDLE}.cache`);
  } catch (_) {
    return undefined;
  }
}

function isFromBuild() {
  try {
    return statSync(`${BUNDLE}.cache`).mtimeMs === 0;
  } catch (_) {
    return false;
  }
}

/** @param {import("vm").Script} script */
function writeCache(script) {
  try {
    const path = `${BUNDLE}.cache`;
    writeFileSync(`${path}.${process.pid}`, script.createCachedData());
    renameSync(`${path}.${process.pid}`, path);
  } catch (_) {
    // The installation belongs to another user, or is read-only.
  }
}

/** A daemon maps its source, which V8 would otherwise keep a copy of. */
function readSource() {
  if (IS_DAEMON) {
    try {
      // As src/base/paths.ts finds it.
      const own = join(__dirname, "../build", process.arch);
      const addon = require(join(existsSync(own) ? own : dirname(own), "weft.node"));
      addon.spareMemory();
      const [before, after] = Module.wrap("\0").split("\0");
      return addon.mapText(before, BUNDLE, after);
    } catch (_) {
      // The daemon says what is wrong with the addon.
    }
  }
  return Module.wrap(readFileSync(BUNDLE, "latin1"));
}

const script = new Script(readSource(), { filename: BUNDLE, cachedData: readCache() });
const isComplete = script.cachedDataRejected === false && !(IS_DAEMON && isFromBuild());
if (IS_DAEMON) {
  setTimeout(() => {
    if (!isComplete) writeCache(script);
    // Not earlier, because V8 takes compiled code only while all flags are as they were when it was stored.
    setFlagsFromString(`--heap-growing-percent=${GARBAGE_PERCENT}`);
  }, SERVED_MS).unref();
} else if (!isComplete) process.once("exit", () => writeCache(script));
const main = { exports: {} };
script.runInThisContext()(main.exports, Module.createRequire(BUNDLE), main, BUNDLE, dirname(BUNDLE));
