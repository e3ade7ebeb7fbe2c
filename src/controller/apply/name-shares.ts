// The share that each sandbox has of the engine's rules, for the addresses of names. Otherwise, a name server that always answers with new
// addresses could use up the rules of all other sandboxes.
//
// A sandbox may have an eighth as many rules as are free. So some are left however many sandboxes want more, and a sandbox with few rules
// always gets them. A sandbox over its share loses the addresses that it looked up longest ago. Addresses with connections stay, and so do
// the latest ones, to which a program is about to connect. If nothing else is left, the name gets no answer.
import { WeftError } from "../../base/errors.ts";
import type { LookedUp, OpenAddress } from "../../policy/open-names.ts";
import type { Id, SandboxRecord } from "../../records/records.ts";
import type { ApplyContext } from "../state/context.ts";
import { nameOwner } from "../state/declared.ts";

/** A name gets no answer because of the sandbox's share. Users see this in `weft drops`. */
export class OverShare extends WeftError {
  /** For the column "refused by". */
  static readonly reason = "its share of open addresses";

  constructor(message: string) {
    super("RESOURCE_EXHAUSTED", message);
  }
}

type SharesContext = Pick<ApplyContext, "datapath" | "declared" | "openNames" | "state">;

/** The free rules of the engine, compared with those of one sandbox. */
const FREE_FOR_EACH = 8;
/**
 * How much of its share a sandbox keeps when it has to release some. That requires reading the engine's connections, so it mustn't happen
 * for each name.
 */
const KEPT = 7 / 8;
/** The fraction of its addresses, and of its names, that counts as the latest. */
const LATEST = 1 / 32;

const portsOf = ({ state }: SharesContext, sandbox: Id): Id[] => state.endpointsOfSandbox(sandbox).map(({ id }) => id);

/** Returns how many rules the sandbox has to release before it gets this many more. Throws if they exceed its share. */
export function excess(context: SharesContext, { id, name }: SandboxRecord, wanted: number): number {
  const free = context.datapath.freeRules();
  const share = Math.floor(free / FREE_FOR_EACH);
  const used = portsOf(context, id).reduce((sum, port) => sum + context.declared.rulesOfNames(port), 0);
  if (used + wanted <= share) return 0;
  if (share === 0) return 0; // the engine refuses what doesn't fit
  const kept = Math.floor(share * KEPT);
  if (wanted <= kept) return used + wanted - kept;
  throw new OverShare(
    `sandbox ${name} can be allowed at most ${share} addresses through DNS names, but one name resolves to ${wanted}: allow its subnet instead`,
  );
}

/**
 * Leaves out the addresses to which a program may be about to connect, but at most half. Names count too, because one answer with hundreds
 * of addresses would otherwise displace the lookups just before it. `all`: the least recently looked up first.
 */
export function withoutLatest<T extends Pick<LookedUp, "name">>(all: readonly T[]): T[] {
  const wantedNames = new Set(all.map(({ name }) => name)).size * LATEST;
  const names = new Set<string>();
  let count = 0;
  while (count < all.length * LATEST || (names.size < wantedNames && count < all.length / 2)) names.add(all[all.length - ++count]!.name);
  return all.slice(0, all.length - count);
}

/** What the sandbox can give up to free so many rules. */
export async function oldest(context: SharesContext, sandbox: Id, rules: number): Promise<{ over: OpenAddress[]; isEnough: boolean }> {
  const ports = portsOf(context, sandbox);
  const remotes = await context.datapath.dumpRemotes();
  const rulesOf = (one: LookedUp): number =>
    ports.reduce((sum, port) => sum + (context.declared.get(nameOwner(port, one))?.declaration.rules?.length ?? 0), 0);
  const over: OpenAddress[] = [];
  let freed = 0;
  const all = context.openNames.of(sandbox);
  for (const one of withoutLatest(all)) {
    if (freed >= rules) break;
    if (one.isLocal || ports.some((port) => remotes.get(port)?.has(one.address))) continue;
    over.push(one);
    freed += rulesOf(one);
  }
  // After a crash of the daemon, addresses seem to have connections that have since ended, so there may be less to release.
  return { over, isEnough: freed >= rules / 2 };
}

export const allInUse = ({ name }: SandboxRecord): WeftError =>
  new OverShare(`sandbox ${name} has reached its limit of addresses allowed through DNS names, and all are in use: allow subnets instead`);
