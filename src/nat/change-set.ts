// Finds what has changed from one plan to the next, and the fewest nftables commands for it, so the cost of a change doesn't depend on the
// number of networks and published ports.
//
// Plans list sandboxes in the order of the store, and an unchanged sandbox is the same object in both. Comparing references skips all but
// one section of the lists: 5,000 entries take a few microseconds.
import { keepsCallers } from "./kept-callers.ts";
import type { Rules } from "./rules.ts";
import { type Collection, prefixed, TABLE } from "./table.ts";
import type { NatNetwork, NatPlan } from "./types.ts";

export interface Difference<T> {
  readonly gone: readonly T[];
  readonly come: readonly T[];
}

/** The last result for each older list. Rules, held ports and tracked connections need the same one, one after the other. */
const known = new WeakMap<object, { readonly now: object; readonly result: Difference<never> }>();

const isNone = ({ gone, come }: Difference<unknown>): boolean => gone.length + come.length === 0;

/** Compares two lists of plain data. An item that only moved within the list isn't part of the result. */
export function difference<T extends object>(before: readonly T[], now: readonly T[]): Difference<T> {
  const found = known.get(before);
  if (found?.now === now) return found.result;
  const result = compare(before, now);
  known.set(before, { now, result: result as Difference<never> });
  return result;
}

function compare<T extends object>(before: readonly T[], now: readonly T[]): Difference<T> {
  const [last, lastNow] = [before.length - 1, now.length - 1];
  const shorter = Math.min(before.length, now.length);
  let start = 0;
  while (start < shorter && (before[start] === now[start] || same(before[start]!, now[start]!))) start++;
  let end = 0;
  while (end < shorter - start && (before[last - end] === now[lastNow - end] || same(before[last - end]!, now[lastNow - end]!))) end++;
  const gone = before.slice(start, before.length - end);
  const come = now.slice(start, now.length - end);
  if (gone.length === 0 || come.length === 0) return { gone, come };
  const [old, fresh] = [new Set(gone), new Set(come)];
  return { gone: gone.filter((item) => !fresh.has(item)), come: come.filter((item) => !old.has(item)) };
}

/** Reports whether two items have the same fields. */
function same<T extends object>(a: T, b: T): boolean {
  for (const key in a) if (a[key] !== b[key]) return false;
  for (const key in b) if (!(key in a)) return false;
  return true;
}

/**
 * Returns two smaller plans whose rules differ in the same elements as those of the given plans. Only the lists that grow with the number
 * of networks, sandboxes and hosts become shorter. Everything else stays, so a new field of a plan needs no line here.
 */
export function reduced(before: NatPlan, now: NatPlan): readonly [NatPlan, NatPlan] {
  // Without a network, a shorter plan may have no rules to compare.
  if (before.networks.length === 0 || now.networks.length === 0) return [before, now];
  // Networks, sources and ranges have prefixes that may contain each other, so each element depends on the whole list.
  const areSourcesSame = (before.sources ?? []).join() === (now.sources ?? []).join();
  const few = areSourcesSame && isNone(difference(before.networks, now.networks)) && { networks: deciding(now.networks) };
  const noRanges = isNone(difference(before.near ?? [], now.near ?? [])) && { near: [] };
  // On pod networks, a publication shares an element with its pod's ingress list. Kubernetes nodes have few publications.
  const publications = [before, now].some(keepsCallers)
    ? { gone: before.publications, come: now.publications }
    : changedGroups(before.publications, now.publications, ({ target }) => target);
  const own = changedGroups(before.own ?? [], now.own ?? [], addressOf);
  const secondPorts = changedGroups(before.secondPorts ?? [], now.secondPorts ?? [], addressOf);
  const [tunnels, calls] = [difference(before.tunnels ?? [], now.tunnels ?? []), difference(before.calls ?? [], now.calls ?? [])];
  const shorter = (plan: NatPlan, side: keyof Difference<never>): NatPlan => ({
    ...{ ...plan, ...few, ...noRanges },
    ...{ publications: publications[side], secondPorts: secondPorts[side], tunnels: tunnels[side], calls: calls[side] },
    ...(plan.own && { own: own[side] }),
  });
  return [shorter(before, "gone"), shorter(now, "come")];
}

const addressOf = ({ address }: { readonly address: string }): string => address;

/** Unchanged networks produce the same rules on both sides. Only those are needed that decide what the rest of a plan becomes. */
function deciding(networks: readonly NatNetwork[]): NatNetwork[] {
  const any = networks.find(({ transitName }) => transitName !== undefined) ?? networks[0];
  return networks.filter((network) => network === any || network.spansHosts || network.keepsCallers);
}

/** Items with the same key can share an element, which stays until the last of them is gone. So each change brings its whole group. */
function changedGroups<T extends object>(before: readonly T[], now: readonly T[], groupOf: (item: T) => string): Difference<T> {
  const changed = difference(before, now);
  if (isNone(changed)) return changed;
  const groups = new Set([...changed.gone, ...changed.come].map(groupOf));
  const isInvolved = (item: T): boolean => groups.has(groupOf(item));
  return { gone: before.filter(isInvolved), come: now.filter(isInvolved) };
}

// ── from one table to the next ──

/**
 * The commands that turn a table of `before` into one of `after`; "" if there is no difference, and null if the table has to be replaced.
 * The result is the same as after a replacement, which the audit verifies after changes (host-nat.ts). For a new network it takes the
 * kernel and its library 0.4 ms; replacing the table takes 2 ms, and 5 ms with 200 networks.
 */
export function changeSet(before: Rules | null, after: Rules | null): string | null {
  if (before === null || after === null) return before === after ? "" : null;
  if (before.chains.join("\n") !== after.chains.join("\n") || before.collections.length !== after.collections.length) return null;
  const gone: string[] = [];
  const come: string[] = [];
  for (const [index, collection] of after.collections.entries()) {
    const old = before.collections[index]!;
    if (old.name !== collection.name || old.type !== collection.type) return null;
    const fewer = without(old, collection);
    const more = without(collection, old);
    // Replacing ranges with other ranges in one transaction fails on too many kernels.
    if (collection.interval && fewer.length > 0 && more.length > 0) return null;
    // The elements of a map are deleted by their key.
    if (fewer.length > 0) gone.push(command("delete", collection, collection.kind === "map" ? fewer.map(keyOf) : fewer));
    if (more.length > 0) come.push(command("add", collection, more));
  }
  return [...gone, ...come].join("");
}

function without({ elements }: Collection, other: Collection): string[] {
  const known = new Set(other.elements);
  return elements.filter((element) => !known.has(element));
}

const keyOf = (element: string): string => element.slice(0, element.lastIndexOf(" : "));

const command = (verb: "add" | "delete", { name }: Collection, elements: readonly string[]): string =>
  `${verb} element ${TABLE} ${prefixed(name)} { ${elements.join(", ")} }\n`;
