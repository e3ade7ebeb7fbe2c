// A host's nftables rules, in a form that can be compared. The kernel lists tables in the order of their creation, which has no effect.
// nft also names a program that has an owned table's socket. Which of the anchor's two holders it finds depends on their pids.
import { ordered } from "../../../src/nat/nft.ts";
import type { Host } from "../hosts.ts";

export async function rulesetOf(host: Host): Promise<string> {
  const listing = ordered(await host.must(["nft", "-s", "list", "ruleset"]));
  return listing
    .replaceAll(/ # progname .*/g, "")
    .split(/^(?=table )/m)
    .sort()
    .join("");
}
