// Finds what has changed from one plan to the next, and the fewest nftables commands for it, so the cost of a change doesn't depend on the
// number of networks and published ports.
//
// Plans list sandboxes in the order of the store, and an unchanged sandbox is the same object in both. Comparing references skips all but
// one section of the lists: 5,000 entries take a few microseconds.
import { type Rules, translates } from "./rules.ts";
import { type Collection, TABLE } from "./table.ts";
import type { NatPlan, Publication } from "./types.ts";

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
 * Returns two smaller plans whose rules differ in the same elements as those of the given plans. Lists whose prefixes may contain each
 * other stay complete if they differ at all, because each element then depends on the whole list.
 */
export function reduced(before: NatPlan, now: NatPlan): readonly [NatPlan, NatPlan] {
  const networks = difference(before.networks, now.networks);
  const changed = difference(before.publications, now.publications);
  const [goneHere, comeHere] = [withNeighbours(before, changed.gone, changed), withNeighbours(now, changed.come, changed)];
  // Unchanged networks produce the same rules on both sides, so any one will do. Without a network there would be no rules to compare.
  const spans = now.networks.filter(({ transitName }) => transitName !== undefined);
  const areSourcesSame = (before.sources ?? []).join() === (now.sources ?? []).join();
  const same = isNone(networks) && areSourcesSame ? [...spans, ...now.networks].slice(0, 1) : null;
  const tunnels = difference(before.tunnels ?? [], now.tunnels ?? []);
  const calls = difference(before.calls ?? [], now.calls ?? []);
  const seconds = difference(before.secondPorts ?? [], now.secondPorts ?? []);
  const own = difference(before.own ?? [], now.own ?? []);
  const near = isNone(difference(before.near ?? [], now.near ?? [])) ? [[], []] : [before.near, now.near];
  const rest = ({
    callPort = null,
    sources = [],
    judging,
    hostAddresses = [],
    stations,
    departures,
    secondPort,
    tunnelEnds,
    stubs,
    unproxied,
    beside,
    dockerBridges,
    dockerSources = [],
    isStrict,
  }: NatPlan) => ({
    ...{ ...(isStrict && { isStrict }), ...(beside && { beside }), ...(dockerBridges && { dockerBridges, dockerSources }) },
    ...{ ...(stubs && { stubs }), ...(unproxied && { unproxied }) },
    ...{ callPort, sources, relays: [], ...(secondPort && { secondPort }), ...(tunnelEnds && { tunnelEnds }) },
    ...{ ...(judging && { judging, hostAddresses }), ...(stations && { stations }), ...(departures && { departures }) },
  });
  // If only one plan has any, the chains differ, and the table is replaced. The same holds for `judging`.
  const only = (plan: NatPlan, changed: NonNullable<NatPlan["own"]>) => (plan.own === undefined ? {} : { own: changed });
  return [
    {
      ...{ networks: same ?? before.networks, publications: goneHere, tunnels: tunnels.gone, calls: calls.gone, secondPorts: seconds.gone },
      ...{ ...rest(before), ...only(before, own.gone), near: near[0] ?? [] },
    },
    {
      ...{ networks: same ?? now.networks, publications: comeHere, tunnels: tunnels.come, calls: calls.come, secondPorts: seconds.come },
      ...{ ...rest(now), ...only(now, own.come), near: near[1] ?? [] },
    },
  ];
}

/** Publications that clients reach at a sandbox's own address share elements, so all of that sandbox's publications are compared. */
function withNeighbours(
  { publications }: NatPlan,
  own: readonly Publication[],
  { gone, come }: Difference<Publication>,
): readonly Publication[] {
  const targets = new Set([...gone, ...come].filter((one) => !translates(one)).map(({ target }) => target));
  if (targets.size === 0) return own;
  const mine = new Set(own);
  return publications.filter((one) => mine.has(one) || targets.has(one.target));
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
  `${verb} element ${TABLE} ${name} { ${elements.join(", ")} }\n`;
