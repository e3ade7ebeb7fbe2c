// Checks the names that users give to objects, and finds the object that a reference means. The first step with a match decides, and
// several matches are an error:
//
//   1. a name or a full id: shop-web-1
//   2. Docker's name for a network, shop/web, or Kubernetes' NAMESPACE/POD
//   3. shop, for its default or only network; web, for the only Compose service of that name. Not for a removal: if that is repeated,
//      the name would pass from the removed object to one of these
//   4. the start of an id, which needs six digits for a change. Not if something else has that name, as on another host
//
// "name:web" only matches a name in step 1 (base/references.ts).
//
// views/compose-names.ts finds the matches of steps 2 and 3. Commands that take a name for many sandboxes use policy/meant.ts.

import { ambiguous, forbidden, invalidArgument, notFound } from "../../base/errors.ts";
import { nearest } from "../../base/nearest.ts";
import { exactName, isShortId, shortIdError, type Use } from "../../base/references.ts";
import type { Id } from "../../records/records.ts";
import { POLICIES, roleOf } from "../../records/roles.ts";

const NAME = /^[a-zA-Z0-9][a-zA-Z0-9_.-]*$/;
/** Short enough for a file name on any file system. */
export const NAME_BYTES_MAX = 128;

/** Kubernetes' users write NAMESPACE/POD for what is named POD.NAMESPACE here. Subnets and other texts stay as they are. */
export const podReference = (reference: string): string => reference.replace(/^([a-z0-9-]+)\/([a-z0-9.-]*[a-z][a-z0-9.-]*)$/, "$2.$1");

/** Sorts by code units, so lists have the same order on every host. */
export const byName = (a: { readonly name: string }, b: { readonly name: string }): number =>
  a.name < b.name ? -1 : a.name > b.name ? 1 : 0;

export const isName = (text: string): boolean => NAME.test(text) && text.length <= NAME_BYTES_MAX;

/** Throws INVALID_ARGUMENT. `what`: "network name". */
export function checkName(name: string, what: string): void {
  if (!NAME.test(name)) throw invalidArgument(`invalid ${what} ${JSON.stringify(name)}: only [a-zA-Z0-9][a-zA-Z0-9_.-]* are allowed`);
  if (name.length > NAME_BYTES_MAX)
    throw invalidArgument(`invalid ${what} ${name.slice(0, 20)}...: ${name.length} characters, at most ${NAME_BYTES_MAX}`);
}

/** The kernel's __NEW_UTS_LEN. */
const UTS_NAME_MAX = 64;

/**
 * Allows what the kernel and /etc/hosts accept, like Docker. This includes underscores, which are common although RFC 1123 excludes them.
 */
export function checkHostname(hostname: string, what = "hostname"): void {
  // biome-ignore lint/suspicious/noControlCharactersInRegex: the pattern refuses them
  if (!hostname.split(".").every((label) => /^[^\s#\x00-\x1f\x7f]+$/.test(label) && Buffer.byteLength(label) <= 63)) {
    throw invalidArgument(
      `invalid ${what} ${JSON.stringify(hostname)}: use labels of up to 63 bytes, separated by dots, without spaces and "#"`,
    );
  }
  const bytes = Buffer.byteLength(hostname);
  if (bytes > UTS_NAME_MAX) {
    throw invalidArgument(
      `invalid ${what} ${JSON.stringify(hostname)}: ${bytes} characters, but the kernel accepts at most ${UTS_NAME_MAX}`,
    );
  }
}

const isReserved = (name: string): boolean => POLICIES[roleOf({ name, ingress: false })].isPredefined;

/** Users can't create predefined networks. */
export function refusePredefined(name: string): void {
  if (isReserved(name)) throw forbidden(`operation is not permitted on predefined ${name} network`);
}

/** Users can't remove predefined networks. */
export function refusePredefinedRemoval(name: string): void {
  if (isReserved(name)) throw forbidden(`${name} is a pre-defined network and cannot be removed`);
}

const PLURALS = { network: "networks", sandbox: "sandboxes", service: "services" } as const;

export interface OtherNames<T> {
  /** The objects that the reference may mean in steps 2 and 3. */
  readonly matches?: (reference: string) => readonly T[];
  /** The name that users know. */
  readonly shown?: (object: T) => string;
  /** Describes what else has this name. Null: nothing. */
  readonly elsewhere?: (reference: string) => string | null;
  /** What to do if no name is similar. Default: list all objects. */
  readonly advice?: string | undefined;
  /** Default: "change". */
  readonly use?: Use | undefined;
}

/** Throws NOT_FOUND with the most similar name, or INVALID_ARGUMENT if the reference is ambiguous. */
export function resolve<T extends { readonly id: Id; readonly name: string }>(
  what: keyof typeof PLURALS,
  given: string,
  objects: ReadonlyMap<Id, T>,
  findByName: (name: string) => T | undefined,
  {
    matches: matchesOf = () => [],
    shown = ({ name }) => name,
    elsewhere = () => null,
    advice = `list all ${PLURALS[what]} with \`weft ${what} ls\``,
    use = "change",
  }: OtherNames<T> = {},
): T {
  const isOnlyName = exactName(given) !== null;
  const reference = exactName(given) ?? given;
  if (reference === "") throw invalidArgument(`invalid ${what} name or ID: value is empty`);
  const exact = isOnlyName ? findByName(reference) : (objects.get(reference) ?? findByName(reference));
  if (exact !== undefined) return exact;
  const found = isOnlyName ? [] : matchesOf(reference);
  const isUnique = (one: T): boolean => found.every((other) => other === one || shown(other) !== shown(one));
  const fullNames = found.map((one) => (isUnique(one) ? shown(one) : one.name));
  const isShortName = found.length > 0 && !reference.includes("/") && !found.some((one) => shown(one) === reference);
  if (use === "remove" && isShortName)
    throw notFound(`${what} ${reference} not found; if you mean ${fullNames.toSorted().join(" or ")}, give that full name`);
  if (found.length === 1) return found[0]!;
  if (found.length > 1) throw ambiguous(`${what} ${reference}`, fullNames);
  const other = elsewhere(reference);
  if (other !== null) throw notFound(`${what} ${reference} not found: ${other}`);
  const mayBeId = !isOnlyName && /^[0-9a-f]{1,63}$/.test(reference);
  const byId = mayBeId ? [...objects.values()].filter(({ id }) => id.startsWith(reference)) : [];
  if (!isShortId(reference, use)) {
    if (byId.length === 1) return byId[0]!;
    if (byId.length > 1)
      throw invalidArgument(`${what} ${reference} is ambiguous (${byId.length} matches found based on ID prefix); use more digits`);
  }
  if (byId.length > 0) throw shortIdError(what, reference);
  const names = [...objects.values()].flatMap((one) => (isOnlyName ? [one.name] : [shown(one), one.name]));
  const similar = nearest(reference, names, Math.floor(reference.length / 3));
  throw notFound(
    `${what} ${given} not found; ${similar === null ? advice : `did you mean ${similar}?`}`,
    similar === null ? { missing: "object" } : {},
  );
}
