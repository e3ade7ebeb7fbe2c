// Parses users' YAML in linear time. The library would compare each key of a map with all earlier ones, and search the document for the
// anchor of each alias. One pass over the document does both here. The library is large, so import this file only when it is needed.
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
    visit(document, {
      Node(_, node) {
        if (isAlias(node)) bind(node, anchors.get(node.source));
        else if (node.anchor) anchors.set(node.anchor, node);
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

/** Leaves the library only this node to search. It still counts the aliases, and refuses a document that they would blow up. */
function bind(alias: Alias, anchored: Node | undefined): void {
  const resolve = alias.resolve.bind(alias);
  const aliasResolveCache = anchored === undefined ? [] : [anchored];
  alias.resolve = (document, context) =>
    context === undefined ? (anchored as ReturnType<Alias["resolve"]>) : resolve(document, { ...context, aliasResolveCache });
}
