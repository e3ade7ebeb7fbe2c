// What `npm test -- FILE` sets up. A host test gets all of it. Any other test gets only the stages of the build and the Debian packages
// that its sources mention, so that it runs in seconds, and without root.
import { existsSync } from "node:fs";
import { join } from "node:path";
import { TEST_PACKAGES } from "../setup.mjs";
import { ROOT } from "../steps.mjs";
import { sourcesOf } from "./imports.mjs";

/** @typedef {{ privileged: boolean, packages: Record<string, string | null>, stages: ReadonlySet<string> }} Needs */

const HOST_TEST = /^test\/(e2e|interop|nightly)\//;
const WEFT = ["native", "wasm", "proto", "dist", "bundle", "map", "man"];

/** Stages of scripts/build.mjs, and the text in a test that shows their use. @type {readonly [readonly string[], RegExp][]} */
const STAGES = [
  [WEFT, /"bin\/weft"|readBuild\(|ROOT, "build"\)|"build\/(weft\.|LICENSES|commit)/],
  [
    ["native"],
    /\bnative\(\)|ADDON_PATH|SHIM_PATH|build\/docker-plugin|src\/(ports\/\w+|host\/addresses|datapath\/shard\/aead|base\/log-writer)\.ts"/,
  ],
  [["wasm"], /ENGINE_RELEASE_PATH|build\/wasm\//],
  [["proto", "bundle"], /src\/store\/lmdb[\w-]*\.ts"|WORKER_PATH/],
  [["map"], /MAP_PAGE_PATH|cli\(\["map"/],
  [["vectors"], /build\/vectors/],
];
/** A program that is named as the first argument of a call, or the first word of a command line. */
const PROGRAM = /[([]\s*"(?:\/usr\/bin\/)?([\w.-]+)"[,)]/g;

/** @type {Map<string, { stages: string[], programs: string[] }>} */
const known = new Map();

/** Returns what one source file of tests mentions. @param {string} path @param {string} source */
function mentionsOf(path, source) {
  let mentions = known.get(path);
  if (mentions === undefined) {
    // Imports of types load nothing.
    const text = source.replaceAll(/^import type .*/gm, "");
    const programs = [...text.matchAll(PROGRAM)].map(([, program = ""]) => program);
    if (text.includes("descriptors.py")) programs.push("python3-protobuf");
    if (text.includes("scripts/publish-files.mjs")) programs.push("apt-ftparchive", "gpg", "gpg-agent", "gpgv");
    mentions = { stages: STAGES.flatMap(([keys, use]) => (use.test(text) ? keys : [])), programs };
    known.set(path, mentions);
  }
  return mentions;
}

/** @param {string} file a test, below ROOT @returns {Needs} */
function needsOfFile(file) {
  if (HOST_TEST.test(file)) return { privileged: true, packages: TEST_PACKAGES, stages: new Set([...WEFT, "sender"]) };
  const sources = sourcesOf(file);
  const mentions = [...sources].flatMap(([path, text]) => (path.startsWith("test/") ? [mentionsOf(path, text)] : []));
  const stages = new Set(mentions.flatMap((one) => one.stages));
  if (file.startsWith("test/kernel/")) stages.add("native");
  if ([...sources.keys()].some((path) => path.includes("/generated/"))) stages.add("proto");
  // Many tests import the addon's module and never load the addon. If one of them does, it must not get an old build.
  if (sources.has("src/ports/native.ts") && existsSync(join(ROOT, "build/weft.node"))) stages.add("native");
  const programs = new Set(mentions.flatMap((one) => one.programs));
  const packages = Object.entries(TEST_PACKAGES).filter(([name, program]) => programs.has(program ?? name));
  const privileged = file.startsWith("test/kernel/") || sources.has("test/support/namespaces.ts");
  return { privileged, packages: Object.fromEntries(packages), stages };
}

/** @param {readonly string[]} files tests, below ROOT @returns {Needs} */
export function needsOf(files) {
  const all = files.map(needsOfFile);
  return {
    privileged: all.some(({ privileged }) => privileged),
    packages: Object.assign({}, ...all.map(({ packages }) => packages)),
    stages: new Set(all.flatMap(({ stages }) => [...stages])),
  };
}
