// Tells users why a wildcard doesn't open the private address to which a name has led, and which entries would.

import { asEnforced } from "../../policy/audit.ts";
import { allowedAs, serviceHost } from "../../policy/led-names.ts";
import { isListed } from "../../policy/listed.ts";
import { type Allowed, entryText, opensPrivate, type Ports, PRIVATE_OPTION } from "../../policy/words.ts";
import type { SandboxRecord } from "../../records/records.ts";
import { allowedAt, writtenLists } from "../plan/allowlists.ts";
import { isInside } from "../plan/dns-rebinding.ts";
import { hasOlderRules } from "../plan/older-sandboxes.ts";
import type { ViewContext } from "../state/context.ts";

type Records = Pick<ViewContext, "attached" | "cluster" | "drivers" | "grandfathering" | "openNames" | "state">;

/** A name below a wildcard that leads to a private address. */
export interface PrivateLookup {
  readonly name: string;
  readonly address: string;
  readonly wildcard: Allowed;
}

/** The entries that would allow the name's private addresses. */
export function privateAdvice({ name, wildcard }: Pick<PrivateLookup, "name" | "wildcard">): string {
  const { protocol, first, last } = wildcard;
  const exact = entryText({ kind: "name", name: serviceHost(name), below: false, protocol, first, last });
  return `allow ${exact}, or ${entryText(wildcard)}${PRIVATE_OPTION} if you trust all its subdomains`;
}

/** The list's wildcards that allow the name, but none of its private addresses. */
export const publicWildcards = (allowed: readonly Allowed[], name: string): Allowed[] =>
  allowed.filter((one) => !opensPrivate(one) && allowedAs([one], name, false).length > 0);

/** A user who allows some of a wildcard's ports at an address has chosen these. */
const overlap = (one: Ports, other: Ports): boolean =>
  (one.protocol === other.protocol || [one.protocol, other.protocol].includes("any")) && one.first <= other.last && other.first <= one.last;

/** The sandbox's lookups whose private addresses its lists lack, one for each name and wildcard. */
export function privateLookups(context: Records, sandbox: SandboxRecord): PrivateLookup[] {
  const lists = writtenLists(context, asEnforced(sandbox));
  const outside = context.openNames.of(sandbox.id).filter(({ isLocal, address }) => !isLocal && !isInside(context, address));
  const found = new Map<string, PrivateLookup>();
  for (const allowed of lists) {
    for (const looked of outside) {
      const { name, address } = looked;
      const subnets = allowed.filter(({ kind }) => kind === "prefix");
      const open = [
        ...allowedAt(context, sandbox.id, allowed, looked),
        ...subnets.filter((one) => isListed([one], { station: null, addresses: [address] }, null, [])),
      ];
      for (const wildcard of publicWildcards(allowed, name))
        if (!open.some((ports) => overlap(ports, wildcard))) found.set(`${name} ${entryText(wildcard)}`, { name, address, wildcard });
    }
  }
  return [...found.values()];
}

/** A program that is being abused could look up thousands. */
const SHOWN_MAX = 5;

/** For `weft drops`. */
export function privateAddressWarnings(context: Records, sandbox: SandboxRecord): string[] {
  const lookups = hasOlderRules(context, sandbox) ? [] : privateLookups(context, sandbox).slice(-SHOWN_MAX);
  return lookups.map((one) => `${one.name} leads to ${one.address}, and a wildcard opens no private address: ${privateAdvice(one)}`);
}
