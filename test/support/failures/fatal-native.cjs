// The native addon, except that the process is killed at one call, for a daemon that is started with WEFT_NATIVE set to this file and
// WEFT_TEST_FATE to a file. If that file has a number n, the n-th call from then on that has an effect outside of the process isn't made,
// and the process is killed by SIGKILL. Each call is also written to a file, so that a test can count them.
const { readFileSync, appendFileSync } = require("node:fs");
const { join } = require("node:path");

const real = require(join(__dirname, "../../../build/weft.node"));
const fate = process.env.WEFT_TEST_FATE ?? "";
/** Frequent calls that don't change anything. */
const HARMLESS = ["wake", "layoutConstants", "namespaceInode", "linkIndex", "links", "lockFile", "Poller"];

/** Empty without the file, which the test may remove at any time. */
function fateLines() {
  try {
    return readFileSync(fate, "utf8").trim().split("\n");
  } catch {
    return [];
  }
}

/** @param {string} name @param {(...values: unknown[]) => unknown} call */
const mortal =
  (name, call) =>
  /** @param {unknown[]} values */
  (...values) => {
    const [fatal, ...made] = fateLines();
    if (fatal !== undefined) {
      if (made.length === Number(fatal)) process.kill(process.pid, "SIGKILL");
      appendFileSync(fate, `${name}\n`);
    }
    return call(...values);
  };

module.exports = { ...real };
for (const [name, call] of Object.entries(real)) {
  if (typeof call === "function" && !HARMLESS.includes(name)) module.exports[name] = mortal(name, call);
}
