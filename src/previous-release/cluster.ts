// What a cluster needs while it may have hosts of 0.7.0.
import { forbidden, hasCode, unavailable } from "../base/errors.ts";
import { someOf } from "../base/text.ts";
import { awaitsUpgrade, PREVIOUS_RELEASE, type WithFeatures } from "./hosts.ts";

/**
 * For the row meta/needs. A manager of 0.7.0 admits older hosts unless they lack a word there, and today's managers don't record what their
 * rows use. No older version has this word, and 0.7.0 never removes it. The text is for its refusal.
 */
export const NEEDS_OF_PREVIOUS_RELEASE = { "tcp-fallback": `all its hosts need Weft ${PREVIOUS_RELEASE} or later` };

/** Without this in the answer to BeginFault, a manager of 0.7.0 refuses faults that reset connections. */
export const BEGIN_FAULT_FIELDS = { supportsReset: true };

/** For the `catch` of a worker that creates a project's row, which 0.7.0 doesn't allow. Its copy of the rows then decides alone. */
export function ifPreviousManager(error: unknown, managers: Iterable<WithFeatures>): null {
  if (hasCode(error, "FORBIDDEN") && [...managers].some(awaitsUpgrade)) return null;
  throw error;
}

interface Rows {
  /** The protocol that all hosts need. 0: hosts of 0.7.0 can still join. */
  readonly protocol: number;
  readonly nodes: ReadonlyMap<string, WithFeatures & { readonly name: string }>;
}

/** Throws if the cluster can't have the network yet, because 0.7.0 can't read `+private` in a list. */
export function refusePrivateWildcards(
  { name, options }: { readonly name: string; readonly options: Readonly<Record<string, string>> },
  { protocol, nodes }: Rows,
): void {
  if (protocol > 0 || !options["weft.egress"]?.includes("+private")) return;
  const awaited = [...nodes.values()].filter(awaitsUpgrade).map((node) => node.name);
  const what = `network ${name} has +private in weft.egress, which needs the cluster's upgrade to be finished`;
  if (awaited.length === 0) throw unavailable(`${what}: try again in a moment`);
  throw forbidden(
    `${what}: upgrade Weft on ${someOf(awaited.sort())}, or remove hosts that are gone for good with \`weft node rm --force NAME\``,
  );
}
