// What users ask about certificates. Each request returns the changes of the rows that it makes.
import { hash } from "node:crypto";
import { forbidden, invalidArgument, notFound } from "../../base/errors.ts";
import type { DoorRowChange } from "../../cluster/protocol.ts";
import { checkDomainName, hasEnding, isPrivateName } from "../../net/domain.ts";
import { type DnsZone, zoneOf } from "./dns-zones.ts";
import { needsChallenge } from "./issuer.ts";
import { type Certificates, describe, type Held, type Pair } from "./rows.ts";

const ID_DIGITS = 12;

/** A user's own certificate replaces those that have no other names. */
export function storeOwn(rows: Certificates, pair: Pair, nowIso: string): { stored: Held; changes: DoorRowChange[] } {
  const id = `own-${hash("sha256", pair.certificate).slice(0, ID_DIGITS)}`;
  const stored = describe(id, "own", pair.certificate, nowIso);
  const replaced = rows.held.filter(
    (one) => one.source === "own" && one.id !== id && one.names.every((name) => stored.names.includes(name)),
  );
  return { stored, changes: [...replaced.flatMap((one) => rows.remove(one)), ...rows.put(stored, pair)] };
}

/** The user's own certificates that have this name. */
export function ownWith(rows: Certificates, given: string): Held[] {
  const name = checkDomainName(given);
  return rows.held.filter(({ source, names }) => source === "own" && names.includes(name));
}

/** Removes them. */
export function removeOwn(rows: Certificates, given: string): DoorRowChange[] {
  const removed = ownWith(rows, given);
  if (removed.length === 0) throw notFound(`none of your own certificates has the name ${given}: \`weft domain cert\` lists them`);
  return removed.flatMap((one) => rows.remove(one));
}

/** `given`: null for all names that Weft gets certificates for. `used`: the names of all domains. */
export function renew(
  rows: Certificates,
  given: readonly string[] | null,
  used: ReadonlySet<string>,
  zones: readonly DnsZone[] = [],
): { names: string[]; changes: DoorRowChange[] } {
  const isOurs = (name: string): boolean =>
    needsChallenge(name, rows.forName(name)) ||
    ((isPrivateName(name) || zoneOf(zones, name) !== undefined) && rows.forName(name)?.source !== "own");
  if (given?.length === 0) throw invalidArgument("no domain specified: name at least one, or use --all");
  const names = given === null ? [...used].filter(isOurs) : [...new Set(given.map(checkDomainName))];
  for (const name of names) {
    if (!used.has(name)) throw notFound(`no service has the domain ${name}: \`weft domain ls\` lists all`);
    if (!isOurs(name))
      throw forbidden(`Weft doesn't request certificates for ${name}: store a new one with \`weft domain cert --cert FILE --key FILE\``);
  }
  // Certificates that no domain uses have keys too, and would be used again.
  const shown = new Set([...used].map((name) => rows.forName(name)));
  const unused = given === null ? rows.held.filter((one) => one.source !== "own" && !shown.has(one)) : [];
  const orders = names.flatMap((name) => rows.putOrder(name, { isWanted: true, notBefore: null }));
  return { names, changes: [...orders, ...unused.flatMap((one) => rows.remove(one))] };
}

/** Ends the waits of the names in a zone whose provider has changed. An order that is under way goes on. */
export const retryIn = (rows: Certificates, zone: string): DoorRowChange[] =>
  rows.orderedNames
    .filter((name) => hasEnding(name, [zone]) && rows.orderOf(name).challenge === null)
    .flatMap((name) => rows.putOrder(name, { problem: null, notBefore: null, failures: 0 }));
