// Prints progress: one line for each step, with its duration. The output of a step is shown only if it fails. This file uses only modules
// of Node, because it runs before node_modules exists.
import { spawn } from "node:child_process";
import { existsSync } from "node:fs";
import { basename, delimiter, dirname, join, sep } from "node:path";
import { fileURLToPath } from "node:url";

/** The top folder of the checkout. */
export const ROOT = dirname(dirname(fileURLToPath(import.meta.url)));

export const IS_WINDOWS = process.platform === "win32";

/** Writes a path as imports, patterns and lists do on every system. @param {string} path */
export const withSlashes = (path) => path.replaceAll(sep, "/");

// Debian has ip, ethtool and sysctl in sbin folders, which may be missing from PATH.
if (!IS_WINDOWS) process.env.PATH = `${process.env.PATH ?? ""}:/usr/sbin:/sbin`;

/** Has the user's settings for downloads, as JSON, while tests run without them (test/support/vitest/environment.ts). */
export const SET_ASIDE = "WEFT_TEST_SET_ASIDE";

/** An expected failure, which is printed without a stack trace. `output`: the output of a failed program. */
export class StepError extends Error {
  /**
   * @param {string} message
   * @param {string} [output]
   */
  constructor(message, output = "") {
    super(message);
    this.output = output;
  }
}

/** How much of a failed program's output is shown. Some programs print the reason first, some last. */
const HEAD_LINES = 30;
const TAIL_LINES = 60;
const HEARTBEAT_MS = 10_000;
const colour = process.stdout.isTTY && !process.env.NO_COLOR;

/** @param {string} code @param {string} text */
const paint = (code, text) => (colour ? `\u001b[${code}m${text}\u001b[0m` : text);
export const green = (/** @type {string} */ text) => paint("32", text);
export const red = (/** @type {string} */ text) => paint("31", text);
export const bold = (/** @type {string} */ text) => paint("1", text);
export const dim = (/** @type {string} */ text) => paint("2", text);
export const cyan = (/** @type {string} */ text) => paint("36", text);

/** @param {number} sinceMs of performance.now() */
export const elapsed = (sinceMs) => `${((performance.now() - sinceMs) / 1000).toFixed(1)} s`;

/**
 * Runs a step and prints its line. `work` returns null if there was nothing to do, or text for the end of the line.
 * @template T
 * @param {string} name
 * @param {() => Promise<T> | T} work
 * @returns {Promise<T>}
 */
export async function step(name, work) {
  const started = performance.now();
  process.stdout.write(`${name.padEnd(44, " ")} `);
  // Prints a dot now and then, because cargo's first build takes minutes.
  const heartbeat = setInterval(() => process.stdout.write("."), HEARTBEAT_MS);
  try {
    const result = await work();
    const note = result === null ? dim("up to date") : typeof result === "string" ? result : green("done");
    process.stdout.write(`${note}  ${dim(elapsed(started))}\n`);
    return result;
  } catch (error) {
    process.stdout.write(`${red("failed")}  ${dim(elapsed(started))}\n`);
    throw error;
  } finally {
    clearInterval(heartbeat);
  }
}

/** Returns the script of the npm that started this process, or else of one that is installed as Node's installer for Windows does it. */
export function npmScript() {
  const folders = [dirname(process.execPath), ...(process.env.PATH ?? "").split(delimiter)];
  const scripts = [process.env.npm_execpath ?? "", ...folders.map((folder) => join(folder, "node_modules/npm/bin/npm-cli.js"))];
  // pnpm and Yarn also set the variable.
  return scripts.find((path) => basename(path) === "npm-cli.js" && existsSync(path));
}

/** On Windows, `npm` is a batch file. Only cmd.exe could start it, and would interpret the arguments. @param {string[]} argv */
function startable(argv) {
  const script = IS_WINDOWS && argv[0] === "npm" ? npmScript() : undefined;
  return script === undefined ? argv : [process.execPath, script, ...argv.slice(1)];
}

/**
 * Runs a program and returns its output. Throws StepError if it can't be started or fails.
 * @param {string[]} argv
 * @param {{ cwd?: string, env?: Record<string, string>, input?: string }} [options]
 * @returns {Promise<string>}
 */
export function run(argv, options = {}) {
  const [program, ...rest] = /** @type {[string, ...string[]]} */ (startable(argv));
  return new Promise((resolve, reject) => {
    const child = spawn(program, rest, {
      cwd: options.cwd ?? ROOT,
      env: { ...process.env, ...JSON.parse(process.env[SET_ASIDE] ?? "{}"), ...options.env },
      stdio: [options.input === undefined ? "ignore" : "pipe", "pipe", "pipe"],
    });
    let output = "";
    const take = (/** @type {Buffer} */ bytes) => {
      output += bytes.toString();
    };
    child.stdout?.on("data", take);
    child.stderr?.on("data", take);
    if (options.input !== undefined) child.stdin?.end(options.input);
    child.on("error", (error) => reject(new StepError(`${program} could not be started: ${error.message}`, output)));
    child.on("close", (code, signal) => {
      if (code === 0) resolve(output);
      else reject(new StepError(`\`${argv.join(" ")}\` ended with ${signal ?? `exit code ${code}`}`, output));
    });
  });
}

/** Prints a failure: the message, and the end of the failed program's output. @param {unknown} error */
export function report(error) {
  if (error instanceof StepError) {
    const lines = error.output.trimEnd().split("\n");
    const left = lines.length - HEAD_LINES - TAIL_LINES;
    const shown = left > 1 ? [...lines.slice(0, HEAD_LINES), dim(`... ${left} lines ...`), ...lines.slice(-TAIL_LINES)] : lines;
    if (error.output) console.error(shown.join("\n"));
    console.error(red(error.message));
  } else {
    console.error(error);
  }
}
