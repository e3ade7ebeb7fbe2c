// `weft policy allow --from anna --to db:5432` reads as if it restricted the teammate anna, but it restricts db. Weft stores no grants, so
// any name that a laptop has, or that nothing has, may be a teammate's.

import type { Policy } from "../api/generated/weft/v1/Policy.ts";
import { shellWord } from "../base/shell-word.ts";
import { isUserName } from "../forward/grant.ts";
import { isTaken, namesOn } from "../forward/host/sandbox.ts";
import { holderOf } from "../forward/targets.ts";
import { DOOR } from "../records/doors.ts";
import { LAPTOP_LABEL } from "../records/laptops.ts";
import type { CliSession } from "./session.ts";

/** Returns a warning for each client of the policy that may be a teammate. `to`: the word of --to. */
export async function teammateWarnings({ client }: CliSession, network: string, { ingress }: Policy, to: string): Promise<string[]> {
  const selectors = (ingress?.rules ?? []).flatMap(({ peers = [] }) => peers.flatMap(({ sandboxes }) => sandboxes ?? []));
  if (selectors.length === 0) return [];
  // Applying the policy reports a failure.
  const names = await namesOn(client, network).catch(() => []);
  const target = to.includes("=") ? "NAME:PORT" : to;
  return selectors.flatMap(({ name = "", labels = {} }) => {
    const user = labels[LAPTOP_LABEL] ?? name;
    if (names.length === 0 || !isUserName(user) || user === DOOR || isTaken(user, names)) return [];
    const isLaptop = LAPTOP_LABEL in labels || holderOf(names, user) !== undefined;
    const start = isLaptop ? "this policy" : `nothing on network ${network} is called ${user} now. If that is a teammate, this policy`;
    const grant = `\`weft grant ${user} --network ${shellWord(network)} --to ${target} --key FILE\``;
    return `${start} doesn't restrict ${user}, but who may reach ${to.replace(/:.*/, "")}. To restrict ${user}, replace their grant: ${grant}`;
  });
}
