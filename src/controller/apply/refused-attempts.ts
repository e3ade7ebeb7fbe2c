// Tells the history what was refused to Docker's containers, to users' sandboxes and virtual machines, and to their clients.
// Clients that watch connections hear of refused lookups, those of all sandboxes.
import type { Id, SandboxRecord } from "../../records/records.ts";
import { isUsersSandbox } from "../../records/traits.ts";
import type { ViewContext } from "../state/context.ts";
import { featureState, type HasFeatures } from "../state/features.ts";
import { type EndView, endAt } from "../views/ends.ts";

export interface RefusedAttempt {
  readonly sandbox: SandboxRecord;
  /** The sandbox is the server. */
  readonly isCaller: boolean;
  /** It has passed, because the list is only audited. */
  readonly isAudit?: boolean;
  /** Of the other end. Empty: the lookup of `name` was refused. */
  readonly address: string;
  /** What the sandbox has looked up. Empty: nothing. */
  readonly name: string;
  /** The names that it may have meant, if several lead to the address. */
  readonly guesses?: readonly string[];
  /** Who has the address on the sandbox's network. */
  readonly end: EndView | undefined;
  /** Empty for a lookup. */
  readonly protocol: string;
  readonly port: number;
}

type Listener = (attempt: RefusedAttempt) => void;
type Needs = HasFeatures & Pick<ViewContext, "cluster" | "pending" | "state">;

const listenersOf = featureState((): Listener[] => []);

export function onRefusedAttempt(context: HasFeatures, listener: Listener): void {
  listenersOf(context).push(listener);
}

/** `networkId`: where it happened; null for a lookup. */
export function reportAttempt(context: Needs, id: Id, networkId: Id | null, attempt: Omit<RefusedAttempt, "sandbox" | "end">): void {
  const sandbox = context.state.sandboxes.get(id);
  if (sandbox === undefined || (sandbox.engine !== "docker" && !isUsersSandbox(sandbox))) return;
  for (const listener of listenersOf(context))
    listener({ ...attempt, sandbox, end: networkId === null ? undefined : endAt(context, networkId, attempt.address) });
}

export interface RefusedLookup {
  readonly sandbox: Id;
  readonly name: string;
  /** The list or policy that doesn't have the name. */
  readonly by: string;
}

type LookupListener = (lookup: RefusedLookup) => void;

const lookupListenersOf = featureState(() => new Set<LookupListener>());

/** Returns the function that removes the listener. */
export function onRefusedLookup(context: HasFeatures, listener: LookupListener): () => void {
  lookupListenersOf(context).add(listener);
  return () => void lookupListenersOf(context).delete(listener);
}

/** Tells `weft connections` and the map. */
export function reportLookup(context: HasFeatures, lookup: RefusedLookup): void {
  for (const listener of lookupListenersOf(context)) listener(lookup);
}

/** A name that has led the sandbox to a neighbour for the first time. */
export interface ResolvedName {
  readonly sandbox: SandboxRecord;
  readonly name: string;
}

const resolvedListenersOf = featureState((): ((resolved: ResolvedName) => void)[] => []);

export function onResolvedName(context: HasFeatures, listener: (resolved: ResolvedName) => void): void {
  resolvedListenersOf(context).push(listener);
}

/** Tells the history that earlier lookups of the name were for a neighbour. */
export function reportResolved(context: HasFeatures, resolved: ResolvedName): void {
  for (const listener of resolvedListenersOf(context)) listener(resolved);
}
