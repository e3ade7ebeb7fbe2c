// What a test needs besides Node. A test or a helper declares that in a comment, and a test also needs what its helpers need:
//
//   // @needs addon openssl partner:door:newest
//
// A word is a row of NAMED, a Debian package of TEST_PACKAGES, or a download or build of prerequisites.ts. Folders add their own.
// The needs also decide which command runs a test (suites.ts).
import { DEMO_PACKAGES, TEST_PACKAGES } from "../../scripts/setup.ts";
import { StepError } from "../../scripts/steps.mjs";
import { declared } from "./imports.ts";
import type { Environment } from "./prerequisites.ts";
import { prerequisitesNamed } from "./prerequisites.ts";

/** `npm test` installs none of these. */
const LARGE = ["chromium", "qemu-system-x86", "qemu-system-arm"];
const FOR_GATE = ["root", ...LARGE, "tshark", "zsh", "fish"];
const WITH_NODE = ["linux", "ipv6", "engine", "bundle", "map-page", "portable"];
const NETWORK_TOOLS = [...Object.keys(DEMO_PACKAGES), "procps"];

/** `stages` are those of scripts/build.ts. */
const NAMED: Readonly<Record<string, { also?: string[]; stages?: string[] }>> = {
  /** What only Linux has, such as /proc, /dev/full, abstract sockets and loopback addresses other than 127.0.0.1. */
  linux: {},
  /** Network namespaces and TAPs, which a user namespace can provide. */
  namespaces: { also: ["linux", ...NETWORK_TOOLS] },
  /** The machine's own root, such as for BPF, cgroups and other users. */
  root: { also: ["namespaces", "ethtool"] },
  /** The address ::1, and sockets of that family. */
  ipv6: {},
  cargo: {},
  /** The commit of the latest release, which a source archive or a shallow clone lacks. */
  history: { also: ["git"] },
  engine: { stages: ["wasm", "wasm-tests"] },
  addon: { also: ["linux", "cargo", "gcc", "libc6-dev", "clang-19"], stages: ["native"] },
  /** smoltcp, compiled to WebAssembly. */
  tcp: { stages: ["tcp"] },
  /** The bundled JavaScript. */
  bundle: { stages: ["bundle"] },
  "map-page": { stages: ["map"] },
  /** The portable daemon, the CLI and the library. */
  portable: { also: ["engine", "bundle", "map-page"] },
  /** The whole product. */
  weft: { also: ["portable", "addon"], stages: ["bill", "man"] },
  sender: { also: ["cargo", "gcc", "libc6-dev"], stages: ["sender"] },
  vectors: { also: ["cargo"], stages: ["vectors"] },
};

/** A host test that declares `namespaces` gets no more than it names. */
function ofFolder(file: string, own: readonly string[]) {
  const host = ["root", "weft", "sender", ...Object.keys(TEST_PACKAGES).filter((name) => !LARGE.includes(name))];
  if (file.startsWith("test/kernel/")) return ["root", "addon"];
  if (file.startsWith("test/portable/")) return ["portable"];
  if (file.startsWith("test/nightly/")) return [...host, ...LARGE];
  if (file.startsWith("test/e2e/") || file.startsWith("test/interop/")) return own.includes("namespaces") ? ["weft"] : host;
  return [];
}

const isPlain = (word: string) => Object.hasOwn(NAMED, word) || Object.hasOwn(TEST_PACKAGES, word);

/** Returns the words with all that they imply. */
export function withImplied(words: readonly string[]) {
  const all = new Set(words);
  for (const word of all) for (const more of NAMED[word]?.also ?? []) all.add(more);
  return [...all];
}

/** @param file a test, below ROOT */
export function needsOf(file: string): string[] {
  const own = declared(file, "needs");
  const unknown = own.find((word) => !isPlain(word) && prerequisitesNamed(word, {}) === undefined);
  if (unknown !== undefined)
    throw new StepError(`${file} or one of its helpers needs "${unknown}", which is unknown: see test/runner/needs.ts for the words`);
  return withImplied([...own, ...ofFolder(file, own)]);
}

/** Reports whether a file needs no download, no large package and not the machine's own root. `npm test -- --all` runs these. */
export const isSelfContained = (file: string): boolean => needsOf(file).every((word) => isPlain(word) && !FOR_GATE.includes(word));

/** Reports whether Node and npm are enough to build and run a file. */
export const needsOnlyNode = (file: string): boolean => needsOf(file).every((word) => WITH_NODE.includes(word));

/** Returns a file's project in vitest.config.ts. */
export function projectOf(file: string): "host" | "kernel" | "unit" | "unit-ipv6" {
  if (/^test\/(e2e|interop|nightly)\//.test(file)) return "host";
  const needs = needsOf(file);
  if (needs.includes("namespaces")) return "kernel";
  return needs.includes("ipv6") ? "unit-ipv6" : "unit";
}

export const stagesFor = (needs: readonly string[]) => new Set(["proto", ...needs.flatMap((word) => NAMED[word]?.stages ?? [])]);

export const packagesFor = (needs: readonly string[]) =>
  Object.fromEntries(Object.entries(TEST_PACKAGES).filter(([name]) => needs.includes(name)));

/** @param env with which it runs */
export function prerequisitesOf(file: string, env: Environment) {
  const all = needsOf(file).flatMap((word) => prerequisitesNamed(word, env) ?? []);
  return [...new Map(all.map((one) => [one.name, one])).values()];
}
