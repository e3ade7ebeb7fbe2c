// A user's Compose file, parsed for editing: its exact text, its nodes with their positions, its value and its habits.
import { type Document, isMap, type YAMLMap } from "yaml";
import { yamlDocuments } from "../../../base/yaml.ts";
import { UsageError } from "../../errors.ts";
import { isNull } from "./nodes.ts";
import { contentOf, valueAt } from "./values.ts";

export interface Source {
  readonly name: string;
  /** Without the BOM, which the parser would count as indentation. */
  readonly text: string;
  readonly document: Document;
  /** Null: the file has no value. */
  readonly root: YAMLMap | null;
  readonly value: unknown;
  /** The anchored nodes that some alias uses. */
  readonly shared: ReadonlySet<unknown>;
  readonly lineEnd: string;
  readonly isJson: boolean;
}

/** Returns the text's byte order mark, or "". */
export const bomOf = (text: string): string => (text.startsWith("\ufeff") ? "\ufeff" : "");

/** Returns what the text's first line ends with. */
export const lineEndOf = (text: string): string => /\r?\n/.exec(text)?.[0] ?? "\n";

function isJson(text: string): boolean {
  try {
    return JSON.parse(text) !== null;
  } catch {
    return false;
  }
}

/** `text`: without a BOM. Throws a UsageError unless it is one map, or nothing. */
export function parsed(name: string, text: string): Source {
  try {
    const [document = yamlDocuments("---")[0]!, ...others] = yamlDocuments(text, { schema: "failsafe" });
    if (others.length > 0) throw new UsageError(`${name} has several documents: write to another file`);
    const root = isMap(document.contents) ? document.contents : null;
    if (root === null && !isNull(document.contents)) throw new UsageError(`${name} is not a Compose file: its top level must be a map`);
    return { name, text, document, root, ...contentOf(document), lineEnd: lineEndOf(text), isJson: isJson(text) };
  } catch (error) {
    throw error instanceof UsageError ? error : new UsageError(`${name}: ${(error as Error).message}`);
  }
}

/** Throws if a change to the node would also change other places. */
export function refuseShared({ shared }: Source, node: unknown, path: readonly string[]): void {
  if (!shared.has(node)) return;
  const { anchor } = node as YAMLMap;
  throw new UsageError(`${path.join(".")} has the anchor &${anchor}, which others share: move it to a top-level key such as x-labels`);
}

/** Callers ask for many paths of one file in a row. */
let lastRead: { readonly text: string; readonly value: unknown } | undefined;

/** Returns the file's value at a path, through aliases, merge keys and `key=value` lists. Scalars stay text. Undefined: it has none. */
export function ownValue(name: string, text: string, path: readonly string[]): unknown {
  if (lastRead?.text !== text) lastRead = { text, value: parsed(name, text.slice(bomOf(text).length)).value };
  return structuredClone(valueAt(lastRead.value, path));
}
