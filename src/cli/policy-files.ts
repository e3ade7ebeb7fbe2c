// Reads files with Kubernetes' NetworkPolicy, as kubectl does. This is a separate file so that only `policy apply` loads the parser.

import { readdirSync, statSync } from "node:fs";
import { join } from "node:path";
import type { Document } from "yaml";
import type { Policy } from "../api/generated/weft/v1/Policy.ts";
import { policyMessage } from "../api/policy-messages.ts";
import { whyUnreadable } from "../base/file-errors.ts";
import { MIB, readUpTo } from "../base/limited-input.ts";
import { render } from "../base/phrase.ts";
import { yamlDocuments } from "../base/yaml.ts";
import { objectsIn, otherObject, readManifest } from "../policy/manifest.ts";
import { callersPath } from "./callers-files.ts";
import { UsageError } from "./errors.ts";
import type { CliHost } from "./session.ts";
import { textIn } from "./text-file.ts";

// The parser needs almost a hundred times a text's size in memory, so both limits are checked before it runs.
const BYTES_MAX = 4 * MIB;
/** A network has at most 1,000 policies, but the files may be for several networks, and have other objects. */
const DOCUMENTS_MAX = 5000;

const tooMuch = (name: string, hasOthers: boolean, limit: string): UsageError =>
  new UsageError(
    `${name}${hasOthers ? " and the files before it have" : " has"} more than ${limit}, which is the limit for one command: apply the policies in several parts`,
  );

export interface PolicyFiles {
  readonly byNetwork: ReadonlyMap<string, Policy[]>;
  /** Explain which parts of the files have no effect. */
  readonly notes: readonly string[];
}

/** The policies in all files. `network`: the network for all of them, whatever the files say. */
export function policiesIn(files: readonly (readonly [name: string, bytes: Uint8Array])[], network: string | undefined): PolicyFiles {
  const byNetwork = new Map<string, Policy[]>();
  const notes: string[] = [];
  const texts = files.map(([name, bytes]) => [name, withLineFeeds(textIn(name, bytes))] as const);
  let documents = 0;
  for (const [index, [name, text]] of texts.entries()) {
    documents += countDocuments(text);
    if (documents > DOCUMENTS_MAX) throw tooMuch(name, index > 0, `${DOCUMENTS_MAX} documents`);
  }
  for (const [name, text] of texts) {
    for (const { object, where } of documentsIn(name, text).flatMap(([document, at]) => objectsIn(document, at))) {
      const other = otherObject(object);
      if (other !== null) {
        notes.push(`${name}: ${other} is skipped, because it isn't a policy`);
        continue;
      }
      const { namespace, policy, unused } = readManifest(object, where);
      for (const rules of unused)
        notes.push(`${where}: ${policy.name} has rules for ${rules} that have no effect, because policyTypes doesn't include them`);
      const reference = network ?? namespace;
      if (reference === null)
        throw new UsageError(`${name}: ${policy.name} has no namespace: name the network with --network, or add a namespace to the file`);
      byNetwork.getOrInsert(reference, []).push(policyMessage(policy));
    }
  }
  if (byNetwork.size === 0) throw new UsageError(`${files.map(([name]) => name).join(" and ")}: no policy found`);
  return { byNetwork, notes };
}

function attempt<T>(name: string, read: () => T): T {
  try {
    return read();
  } catch (error) {
    throw new UsageError(`${name}: ${(error as Error).message}`);
  }
}

/** The parser treats a lone CR as text, although YAML defines it as a line break. */
export const withLineFeeds = (text: string): string => text.replace(/\r\n?/g, "\n");

/** Such a line separates documents wherever it is, even within a string. */
const countDocuments = (text: string): number => 1 + (text.match(/\n---(?=\s|$)/g)?.length ?? 0);

/** Parses YAML or JSON. Throws UsageError. */
export function documentsIn(name: string, text: string): [value: unknown, where: string, document: Document][] {
  const all = attempt(name, () => yamlDocuments(text, { merge: true }));
  return all.flatMap((document, index) => {
    const value: unknown = attempt(name, () => document.toJS());
    if (value === null) return []; // between two lines of ---
    return [[value, all.length === 1 ? name : `${name}: document ${index + 1}`, document]];
  });
}

const ENDINGS = /\.(?:json|ya?ml)$/;

/** Reads files, the files in folders that kubectl would read, and standard input for "-". Stops at the limit for all of them together. */
export async function filesAt(paths: readonly string[], host: Pick<CliHost, "readInput">): Promise<[name: string, bytes: Uint8Array][]> {
  const files: [string, Uint8Array][] = [];
  let leftBytes = BYTES_MAX;
  const add = (name: string, bytes: Uint8Array | null): void => {
    if (bytes === null) throw tooMuch(name, files.length > 0, `${BYTES_MAX / MIB} MiB`);
    files.push([name, bytes]);
    leftBytes -= bytes.length;
  };
  for (const path of paths) {
    if (path === "-") add("standard input", await host.readInput(leftBytes));
    else
      for (const file of reading(path, () => namesAt(path)))
        add(
          file,
          reading(file, () => readUpTo(callersPath(file), leftBytes)),
        );
  }
  return files;
}

function namesAt(path: string): string[] {
  if (!statSync(callersPath(path)).isDirectory()) return [path];
  const names = readdirSync(callersPath(path)).filter((name) => ENDINGS.test(name) && statSync(callersPath(join(path, name))).isFile());
  if (names.length === 0) throw new Error("the folder has no .yaml, .yml or .json file");
  return names.sort().map((name) => join(path, name));
}

function reading<T>(path: string, read: () => T): T {
  try {
    return read();
  } catch (error) {
    throw new UsageError(`${path} can't be read: ${render(whyUnreadable(error))}`);
  }
}
