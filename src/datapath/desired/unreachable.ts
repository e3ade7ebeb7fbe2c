// Leaves VTEPs that this host can't reach out of a declaration, together with the FDB entries that point to them. The owner isn't at fault:
// a peer is stored once, and the daemon may later be started with another underlay address. A network must not be lost for that. The
// controller reports the problem to the user who adds the peer.
import { isIpv6 } from "../../net/text.ts";
import type { Declaration, VtepDeclaration } from "../declarations.ts";
import { vtepKey } from "../tables/vteps.ts";

export interface LeftOut {
  readonly vtep: VtepDeclaration;
  readonly reason: string;
}

/** `addresses`: the underlay's own. */
export function withoutUnreachable(
  declaration: Declaration,
  addresses: readonly string[],
): { readonly declaration: Declaration; readonly leftOut: readonly LeftOut[] } {
  const leftOut: LeftOut[] = [];
  for (const vtep of declaration.vteps ?? []) {
    const reason = whyUnreachable(vtep.address, addresses);
    if (reason !== null) leftOut.push({ vtep, reason });
  }
  if (leftOut.length === 0) return { declaration, leftOut };
  const keys = new Set(leftOut.map(({ vtep }) => vtepKey(vtep.domain, vtep.address)));
  return {
    declaration: {
      ...declaration,
      vteps: (declaration.vteps ?? []).filter(({ domain, address }) => !keys.has(vtepKey(domain, address))),
      fdb: (declaration.fdb ?? []).filter(({ domain, to }) => !("vtep" in to && keys.has(vtepKey(domain, to.vtep)))),
    },
    leftOut,
  };
}

/** Why the host can't send to this address; null: it can. */
function whyUnreachable(address: string, addresses: readonly string[]): string | null {
  if (addresses.includes(address)) return "it is this host's own underlay address";
  const ipv6 = isIpv6(address);
  if (addresses.some((own) => isIpv6(own) === ipv6)) return null;
  const family = ipv6 ? "IPv6" : "IPv4";
  return `it is ${family}, but the daemon has no ${family} underlay address; set one with --underlay-address`;
}
