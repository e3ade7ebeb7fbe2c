// Finds the host that a user means: by its name, its id, the start of its id, or "self" for this host, as in Docker.
// base/references.ts has the rules for "name:NAME", and for short ids.

import { invalidArgument, notFound } from "../base/errors.ts";
import { nearest } from "../base/nearest.ts";
import { exactName, isShortId, shortIdError, type Use } from "../base/references.ts";
import type { NodeView } from "./admin.ts";

const SELF = "self";

/** Throws NOT_FOUND with the most similar name, or INVALID_ARGUMENT if several hosts match. */
export function findNode<View extends Pick<NodeView, "node" | "isSelf">>(
  views: readonly View[],
  reference: string,
  use: Use = "change",
): View {
  if (reference === "") throw invalidArgument("the host's name is empty: use a name or an id from `weft node ls`");
  const tests: ((view: View) => boolean)[] = [
    ({ node }) => node.id === reference,
    ({ node }) => node.name === (exactName(reference) ?? reference),
    ({ isSelf }) => isSelf && reference === SELF,
    ({ node }) => node.id.startsWith(reference) && !isShortId(reference, use),
  ];
  for (const test of tests) {
    const found = views.filter(test);
    if (found.length === 1) return found[0]!;
    if (found.length > 1) throw invalidArgument(`${reference} matches ${found.length} hosts: use an id from \`weft node ls --no-trunc\``);
  }
  if (views.some(({ node }) => node.id.startsWith(reference))) throw shortIdError("node", reference);
  const names = views.map(({ node }) => node.name);
  const similar = nearest(exactName(reference) ?? reference, names, Math.floor(reference.length / 3));
  throw notFound(`node ${reference} not found; ${similar === null ? "list all hosts with `weft node ls`" : `did you mean ${similar}?`}`);
}
