// Reads files with Kubernetes' NetworkPolicy, as kubectl does. This is a separate file so that only `policy apply` loads the parser.
import { readdirSync, readFileSync, statSync } from "node:fs";
import { join } from "node:path";
import { parseAllDocuments } from "yaml";
import type { Policy } from "../api/generated/weft/v1/Policy.ts";
import { policyMessage } from "../api/policy-messages.ts";
import { decodeText } from "../base/text-input.ts";
import { objectsIn, otherObject, readManifest } from "../policy/manifest.ts";
import { UsageError } from "./errors.ts";

export interface PolicyFiles {
  readonly byNetwork: ReadonlyMap<string, Policy[]>;
  /** Explain which parts of the files have no effect. */
  readonly notes: readonly string[];
}

/** The policies in all files. `network`: the network for all of them, whatever the files say. */
export function policiesIn(files: readonly (readonly [name: string, bytes: Uint8Array])[], network: string | undefined): PolicyFiles {
  const byNetwork = new Map<string, Policy[]>();
  const notes: string[] = [];
  for (const [name, bytes] of files) {
    for (const { object, where } of documentsIn(name, bytes).flatMap(([document, at]) => objectsIn(document, at))) {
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
      byNetwork.set(reference, [...(byNetwork.get(reference) ?? []), policyMessage(policy)]);
    }
  }
  if (byNetwork.size === 0) throw new UsageError(`${files.map(([name]) => name).join(" and ")}: no policy found`);
  return { byNetwork, notes };
}

function documentsIn(name: string, bytes: Uint8Array): [document: unknown, where: string][] {
  const attempt = <T>(read: () => T): T => {
    try {
      return read();
    } catch (error) {
      throw new UsageError(`${name}: ${(error as Error).message}`);
    }
  };
  // The parser treats a lone CR as text, although YAML defines it as a line break.
  const text = attempt(() => decodeText(bytes)).replace(/\r\n?/g, "\n");
  const documents = parseAllDocuments(text, { merge: true });
  const all = Array.isArray(documents) ? documents : [];
  return all.flatMap((document, index) => {
    const [error] = document.errors;
    if (error !== undefined) throw new UsageError(`${name}: ${error.message.split("\n")[0]}`);
    const value: unknown = attempt(() => document.toJS());
    if (value === null) return []; // between two lines of ---
    return [[value, all.length === 1 ? name : `${name}: document ${index + 1}`]];
  });
}

const ENDINGS = /\.(?:json|ya?ml)$/;

/** Reads a file, or the files in a folder that kubectl would read. */
export function filesAt(path: string): [name: string, bytes: Uint8Array][] {
  try {
    if (!statSync(path).isDirectory()) return [[path, readFileSync(path)]];
    const names = readdirSync(path).filter((name) => ENDINGS.test(name) && statSync(join(path, name)).isFile());
    if (names.length === 0) throw new Error("the folder has no .yaml, .yml or .json file");
    return names.sort().map((name) => [join(path, name), readFileSync(join(path, name))]);
  } catch (error) {
    throw new UsageError(`${path} can't be read: ${(error as Error).message}`);
  }
}
