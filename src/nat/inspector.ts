// Answers what `weft project convert` and `apply` ask about the host's firewalls. Each answer is from rules that were read for it.
import { hostEntrances } from "./callers.ts";
import { type Closing, closings, type PortMove } from "./closings.ts";
import { DockerChain } from "./docker-chain.ts";
import { type ZoneMember, zonesOf } from "./firewalld.ts";
import type { Iptables } from "./iptables.ts";
import type { Nft } from "./nft.ts";
import { type Firewalls, firewallsOf, readLegacyTables, readOnce } from "./walker/firewalls.ts";

export interface FirewallInspector {
  read(): Promise<Firewalls>;
  /** Those of these interfaces and subnets that a user has put into a zone of firewalld. */
  zonesOf(members: readonly string[]): Promise<ZoneMember[]>;
  closings(moves: readonly PortMove[]): Promise<Closing[]>;
}

/** `addsChains`: whether Weft may add its chains to iptables. */
export function hostInspector(nft: Pick<Nft, "list">, iptables: Iptables, addsChains: boolean): FirewallInspector {
  // iptables can't read a table to which nft has added rules. Then nft's listing is used.
  const lenient: Iptables = { ...iptables, read: (variant) => iptables.read(variant).catch(() => new Map()) };
  return {
    read: async () => firewallsOf((what) => nft.list(what), await readLegacyTables(iptables)),
    zonesOf: (members) => zonesOf(members, nft, iptables),
    async closings(moves) {
      const firewalls = firewallsOf(readOnce((what) => nft.list(what)));
      const chains = { input: await firewalls("input"), forward: await firewalls("forward") };
      const surveys = await new DockerChain({ iptables: lenient, nft, isWanted: addsChains }).survey();
      return await closings({ surveys, chains, addsChains }, await hostEntrances(), moves);
    },
  };
}
