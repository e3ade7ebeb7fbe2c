// Whether Docker's bridges get past the other rules of iptables' chain FORWARD, such as ufw's. Weft's networks only do where these do.
//
// The jump to DOCKER-USER says nothing about that. Docker never removes it, because the chain has the administrator's rules. When it starts
// with its nftables backend, it removes its other chains, and creates the table `docker-bridges`. With iptables, it removes that table
// (moby's daemon/libnetwork/drivers/bridge). Both stay as they are while Docker is down, so Weft's chains do too.
import type { FilterTable } from "./iptables.ts";
import type { Nft } from "./nft.ts";

/** The first of Docker's own chains, from version 28 on and before. */
export const ENTRANCES = ["DOCKER-FORWARD", "DOCKER-ISOLATION-STAGE-1"];

export const forwardOf = (table: FilterTable): readonly string[] => table.get("FORWARD")?.rules ?? [];

/** The bridges of Docker up to version 27. Later versions isolate theirs, except in gateway modes that are meant to be open. */
export const oldBridgesIn = (table: FilterTable): string[] =>
  forwardOf(table).flatMap((rule) => /^-o (\S+) -j DOCKER$/.exec(rule)?.[1] ?? []);

/** Reports whether this rule of FORWARD is one of Docker's. `bridges`: see `oldBridgesIn`. */
export const isDockers = (rule: string, bridges: readonly string[]): boolean =>
  /(^| )-j DOCKER(-[A-Z0-9-]+)?$/.test(rule) || bridges.includes(/^-i (\S+) (?:! )?-o \1 -j ACCEPT$/.exec(rule)?.[1] ?? "");

/** Reports whether FORWARD leads to the rules for Docker's bridges. */
export function hasBridgeRules(table: FilterTable): boolean {
  const jumps = forwardOf(table).filter((rule) => isDockers(rule, []));
  // A starting Docker removes its jump and inserts it again, but the chain stays.
  if (jumps.length > 0 && ENTRANCES.some((name) => table.has(name))) return true;
  return jumps.some((rule) => !/-j DOCKER-(USER|INGRESS)$/.test(rule));
}

/** Reports whether Docker uses its nftables backend. Its rules in iptables are then saved ones, which another program has loaded. */
export async function usesNftables(nft: Pick<Nft, "list">, family: 4 | 6): Promise<boolean> {
  const table = `ip${family === 4 ? "" : 6} docker-bridges`;
  return (await nft.list(`chain ${table} filter-FORWARD`)).includes(`table ${table}`);
}
