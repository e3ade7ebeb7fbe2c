// Refuses a Node that is older than `engines` in package.json allows. Each entry calls this before it loads code whose syntax such a Node
// may not know. Any Node since version 10 can read this file.
"use strict";
const { engines } = require("../package.json");

/** Returns the sentence for an old Node, or null. */
function whyTooOld() {
  const { node, bun, deno } = process.versions;
  // These two claim some version of Node, which says little about what they can do.
  if (bun !== undefined || deno !== undefined) return null;
  const needed = Number(engines.node.replace(">=", ""));
  if (Number.parseInt(node, 10) >= needed) return null;
  return `${process.execPath} is Node ${node}, but Weft needs ${needed} or newer: install that from https://nodejs.org/en/download`;
}

/** For commands. bin/handover looks for the prefix in the journal. */
exports.exitIfOld = () => {
  const reason = whyTooOld();
  if (reason === null) return;
  console.error(`weft: ${reason}`);
  process.exit(1);
};

/** For the libraries, which mustn't end their program. */
exports.throwIfOld = () => {
  const reason = whyTooOld();
  if (reason !== null) throw new Error(reason);
};
