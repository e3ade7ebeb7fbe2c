// Parses users' YAML in linear time. The library would compare each key of a map with all earlier ones, and search the document for the
// anchor of each alias, which takes over a second for 30 KB. One pass over the document does both here.
//
// The library's limit of 100 uses of an anchor refuses large Compose files, so aliases are limited by the length of the expanded text.
// The library is large, so import this file only when it is needed.
import {
  type Alias,
  type Document,
  type DocumentOptions,
  isAlias,
  isMap,
  isScalar,
  LineCounter,
  type Node,
  parseAllDocuments,
  type SchemaOptions,
  visit,
  type YAMLMap,
} from "yaml";

/** Aliases may add this many times a document's length. */
const GROWTH_MAX = 100;

/** Throws an error whose message is one line, and says where the first mistake is. */
export function yamlDocuments(text: string, options: DocumentOptions & SchemaOptions = {}): Document[] {
  const lineCounter = new LineCounter();
  const mistake = (message: string, offset: number): Error => {
    const { line, col } = lineCounter.linePos(offset);
    return new Error(`${message} at line ${line}, column ${col}`);
  };
  const documents: Document[] = parseAllDocuments(text, { ...options, lineCounter, prettyErrors: false, uniqueKeys: false });
  for (const document of documents) {
    const [error] = document.errors;
    if (error !== undefined) throw mistake(error.message, error.pos[0]);
    const anchors = new Map<string, Node>();
    // The characters that aliases add to the document, and to each node in it.
    const added = new Map<unknown, number>();
    const isExcessive = (): boolean => added.get(document)! > GROWTH_MAX * lengthOf(document);
    visit(document, {
      Node(_, node, ancestors) {
        if (isAlias(node)) {
          const anchored = anchors.get(node.source);
          bind(node, anchored, isExcessive);
          const length = anchored && ancestors.includes(anchored) ? Infinity : lengthOf(anchored) + (added.get(anchored) ?? 0);
          for (const ancestor of ancestors) added.set(ancestor, (added.get(ancestor) ?? 0) + length);
        } else if (node.anchor) anchors.set(node.anchor, node);
        const repeated = isMap(node) ? repeatedKey(node) : undefined;
        if (repeated !== undefined) throw mistake("Map keys must be unique", repeated.range?.[0] ?? 0);
      },
    });
  }
  return documents;
}

/** Returns the value of a text with at most one document. Throws like `yamlDocuments`. */
export function yamlValue(text: string): unknown {
  const [first, ...others] = yamlDocuments(text);
  if (others.length > 0) throw new Error("it has several documents");
  return first?.toJS() ?? null;
}

function repeatedKey({ items }: YAMLMap): Node | undefined {
  const seen = new Set<unknown>();
  for (const { key } of items) {
    if (!isScalar(key)) continue;
    if (seen.has(key.value)) return key;
    seen.add(key.value);
  }
  return undefined;
}

const lengthOf = (node: Node | Document | undefined): number => (node?.range ? node.range[1] - node.range[0] : 0);

/** Leaves the library only this node to search. It passes a context when it builds values, which is when aliases are expanded. */
function bind(alias: Alias, anchored: Node | undefined, isExcessive: () => boolean): void {
  const resolve = alias.resolve.bind(alias);
  const aliasResolveCache = anchored === undefined ? [] : [anchored];
  alias.resolve = (document, context) => {
    if (context === undefined) return anchored as ReturnType<Alias["resolve"]>;
    if (isExcessive())
      throw new Error(`its aliases make it over ${GROWTH_MAX} times as long: nest fewer aliases, and none in its own anchor`);
    return resolve(document, { ...context, aliasResolveCache, maxAliasCount: -1 });
  };
}
