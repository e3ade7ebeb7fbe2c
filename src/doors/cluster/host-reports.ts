// What each host tells the front doors of the others, as a text in its row that managers only store:
//
//   lists        the sets of private names that its containers' allowlists have. Doors derive the stand-in addresses from them
//   hasOwnDoor   whether its ports lead to its own door, which must learn of an order before the authority calls
//   account      the ACME account of a worker's own door, whose challenges they answer (accounts.ts)
//   addresses    those that are reserved for front doors, by subnet. The controller reads them (src/controller/state/door-addresses.ts)
//   stolen       which stolen certificates it still uses, while some are waiting to be revoked (certificates/stolen.ts)
//
// A list grants nothing that the host lacks, because its own address counts as local.

import { isDeepStrictEqual } from "node:util";
import { z } from "zod";
import { systemClock, systemTimers, waitUntil } from "../../base/clock.ts";
import { orNull } from "../../base/errors.ts";
import type { Cluster } from "../../cluster/cluster.ts";
import { DOOR_REPORT_MAX, type NodeRow } from "../../cluster/rows.ts";
import type { CnmController } from "../../controller/controller.ts";
import type { LimitedCaller } from "../../controller/plan/site-callers.ts";
import { type ReportedAddresses, reportedAddresses } from "../../controller/state/door-addresses.ts";
import { standInAddress } from "../../net/stand-ins.ts";

/** How long a container's lookup waits until the doors of other hosts know its list. */
const SPREAD_MS = 1500;
/** Lists stay when their containers end, so that the next run of a job changes no row. */
const LISTS_KEPT = 32;

const names = z.array(z.string().regex(/^[\w*.-]+$/));
const report = z.object({
  lists: z.array(names),
  hasOwnDoor: z.boolean().optional(),
  account: z.object({ thumbprint: z.string().regex(/^[\w-]{43}$/), names, ordering: names }).optional(),
  addresses: reportedAddresses.optional(),
  stolen: z.object({ list: z.string(), used: z.array(z.string()) }).optional(),
});
export type HostReport = z.infer<typeof report>;
export type ReportedAccount = NonNullable<HostReport["account"]>;

export function reportOf({ doorReport }: Pick<NodeRow, "doorReport">): HostReport {
  const read = doorReport === undefined ? null : orNull(() => report.parse(JSON.parse(doorReport)));
  return read ?? { lists: [] };
}

const keyOf = (list: readonly string[]): string => list.join(" ");

/** Two lists may get the same address, which then opens only the names that both have. */
export function standInsOf(hosts: readonly { readonly number: number; readonly lists: readonly string[][] }[]): LimitedCaller[] {
  const all = new Map<string, readonly string[]>();
  for (const { number, lists } of hosts) {
    for (const list of lists) {
      for (const address of [standInAddress(number, list, 4), standInAddress(number, list, 6)])
        all.set(address, all.get(address)?.filter((name) => list.includes(name)) ?? list);
    }
  }
  return Array.from(all, ([address, names]) => ({ address, names }));
}

export class HostReports {
  /** For this host's row. Empty: the row keeps what it has. */
  text = "";
  readonly #doors: Pick<CnmController["doors"], "standInLists">;
  readonly #cluster: Pick<Cluster, "nodes" | "hostChanged" | "isConnected">;
  /** The hosts at the last `read`. */
  #self: NodeRow | undefined;
  #others: readonly NodeRow[] = [];
  #own: HostReport = { lists: [] };
  #standIns: readonly LimitedCaller[] | null = null;

  constructor(doors: Pick<CnmController["doors"], "standInLists">, cluster: Pick<Cluster, "nodes" | "hostChanged" | "isConnected">) {
    this.#doors = doors;
    this.#cluster = cluster;
  }

  /** Whether `read` has found this host's row. */
  get isRead(): boolean {
    return this.#self !== undefined;
  }

  /** The other hosts that have reported anything. */
  get others(): readonly NodeRow[] {
    return this.#others;
  }

  /** The stand-in addresses of all hosts, with the names that each may visit. */
  get standIns(): readonly LimitedCaller[] {
    const own = this.#self === undefined ? [] : [{ number: this.#self.number, lists: this.#own.lists }];
    this.#standIns ??= standInsOf([...own, ...this.#others.map((node) => ({ number: node.number, lists: reportOf(node).lists }))]);
    return this.#standIns;
  }

  /** Call this when the hosts' rows have changed. `nodes`: none outside a cluster. */
  read(nodes: ReturnType<Cluster["nodes"]>): void {
    const self = nodes.find(({ isSelf }) => isSelf)?.node;
    if (self?.id !== this.#self?.id) {
      this.#own = reportOf(self ?? {});
      this.text = self?.doorReport ?? "";
    }
    this.#self = self;
    this.#others = nodes.flatMap(({ isSelf, node }) => (isSelf || node.doorReport === undefined ? [] : node));
    this.#standIns = null;
  }

  /** Call this before the allowlists of containers apply. */
  followLists(): void {
    if (this.#self === undefined) return;
    const known = new Set(this.#own.lists.map(keyOf));
    const current = this.#doors.standInLists().filter((list) => list.length > 0);
    if (current.every((list) => known.has(keyOf(list)))) return;
    const used = new Set(current.map(keyOf));
    const kept = this.#own.lists.filter((list) => !used.has(keyOf(list))).slice(0, LISTS_KEPT);
    const all = { ...this.#own, lists: [...current, ...kept] };
    this.#publish(JSON.stringify(all).length > DOOR_REPORT_MAX ? { ...this.#own, lists: current } : all);
  }

  /** `account`: undefined if this host orders no certificates for the cluster's names. */
  followOwnDoor(hasOwnDoor: boolean, account: ReportedAccount | undefined): void {
    const isSame = hasOwnDoor === (this.#own.hasOwnDoor ?? false) && isDeepStrictEqual(account, this.#own.account);
    if (this.#self !== undefined && !isSame) this.#publish({ ...this.#own, hasOwnDoor, account });
  }

  /** `addresses`: those that this host knows on the cluster's networks. */
  followAddresses(addresses: ReportedAddresses): void {
    if (this.#self !== undefined && !isDeepStrictEqual(addresses, this.#own.addresses ?? {})) this.#publish({ ...this.#own, addresses });
  }

  followStolen(stolen: HostReport["stolen"]): void {
    if (this.#self !== undefined && !isDeepStrictEqual(stolen, this.#own.stolen)) this.#publish({ ...this.#own, stolen });
  }

  /** Resolves when a manager has this host's report, or won't get it soon. */
  async untilStored(): Promise<void> {
    if (this.text === "" || this.#self?.doorReport === this.text || !this.#cluster.isConnected) return;
    const isStored = (): boolean => this.#self?.doorReport === this.text;
    await waitUntil({ clock: systemClock, timers: systemTimers }, isStored, SPREAD_MS, () => new Error()).catch(() => {});
  }

  #publish(own: HostReport): void {
    this.#own = own;
    this.#standIns = null;
    this.text = JSON.stringify(own);
    this.#cluster.hostChanged();
  }
}
