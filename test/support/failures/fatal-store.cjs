// The native addon, except that the process is killed when its store writes certain records, for a daemon that is started with WEFT_NATIVE set to
// this file and WEFT_TEST_FATE to a file. That file begins with a line like "before cluster/rows/network/*" or "after cluster/self": the process is
// killed by SIGKILL instead of the write, or when it is on the disk and nobody has heard of that. Each write is added to the file as a
// line, by its first record.
const { appendFileSync, existsSync, readFileSync } = require("node:fs");
const { join } = require("node:path");
const { Worker } = require("node:worker_threads");

const fate = process.env.WEFT_TEST_FATE ?? "";

/** The written keys without the ids in them. @param {{puts?: {key: string}[], deletes?: string[]}[]} transactions */
const namesOf = (transactions) => {
  const keys = transactions.flatMap(({ puts = [], deletes = [] }) => [...puts.map(({ key }) => key), ...deletes]);
  return [...new Set(keys.map((key) => key.replace(/[0-9a-f]{12,}/g, "*")))];
};

/** @param {"before" | "after"} when @param {string[]} names */
const pass = (when, names) => {
  if (!existsSync(fate)) return;
  const [wish] = readFileSync(fate, "utf8").split("\n");
  if (names.some((name) => wish === `${when} ${name}`)) process.kill(process.pid, "SIGKILL");
  appendFileSync(fate, `${when} ${names[0]}\n`);
};

/** The keys of writes that aren't answered yet, by the number of the request. @type {Map<number, string[]>} */
const writing = new Map();
const { postMessage, emit } = Worker.prototype;

/** @this {Worker} @param {any} message @param {any[]} rest */
Worker.prototype.postMessage = function (message, ...rest) {
  if (message?.request?.kind === "commit") {
    const names = namesOf(message.request.transactions);
    pass("before", names);
    writing.set(message.id, names);
  }
  return postMessage.call(this, message, ...rest);
};

/** @this {Worker} @param {any} event @param {any[]} values */
Worker.prototype.emit = function (event, ...values) {
  const names = event === "message" ? writing.get(values[0]?.id) : undefined;
  if (names !== undefined) {
    writing.delete(values[0].id);
    pass("after", names);
  }
  return emit.call(this, event, ...values);
};

module.exports = require(join(__dirname, "../../../build/weft.node"));
