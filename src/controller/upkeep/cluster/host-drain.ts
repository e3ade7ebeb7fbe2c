// Drains this host: `weft node update --availability drain`. Its members of services get no new connections, and have the time that their
// service allows to finish the open ones.
//
// A member stops serving only if members on other hosts serve everywhere that it does. This is computed from the cluster's rows each time,
// so a member whose successors end serves again. Members on other hosts that drain don't count, so two such hosts never leave a service to
// each other.
//
// The host writes its progress into its row, where all hosts read it.

import { isDeepStrictEqual } from "node:util";
import type { NodeDrain, NodeRow } from "../../../cluster/rows.ts";
import type { EndpointRecord, Id, SandboxRecord } from "../../../records/records.ts";
import { followLeaving } from "../../apply/drain.ts";
import { awayOn } from "../../plan/host-paths.ts";
import type { Context } from "../../state/context.ts";
import type { Leaving } from "../../state/last-connections.ts";
import type { PlanContext } from "../../state/plan-context.ts";
import type { PlanHost, PlanRows } from "../../state/tracked-rows.ts";

const DRAIN = "drain";
/** How often the row gets new figures, and how soon a report is repeated that no manager accepted. */
const REPORT_MS = 1000;

/** Reports whether the host exists and should drain. */
export const isDraining = <Host extends Pick<NodeRow, "availability">>(node: Host | null | undefined): node is Host =>
  node?.availability === DRAIN;

/** This host's row, if it should drain. */
function drainingSelf<Host extends PlanHost>({
  cluster,
}: {
  cluster?: Pick<PlanRows, "self"> & { node(id: string): Host | undefined };
}): Host | null {
  const node = cluster?.self ? cluster.node(cluster.self.id) : undefined;
  return isDraining(node) ? node : null;
}

/** Where a member can be reached: the networks, each with its families. */
const placesOf = ({ networkId, ipv4, ipv6 }: Pick<EndpointRecord, "networkId" | "ipv4" | "ipv6">): string[] => [
  ...(ipv4 === null ? [] : [`${networkId} IPv4`]),
  ...(ipv6 === null ? [] : [`${networkId} IPv6`]),
];

/** Reports whether this host is draining and members on other hosts serve wherever this one does. */
export function yieldsToOthers(context: PlanContext, { id, service: membership }: Pick<SandboxRecord, "id" | "service">): boolean {
  const { state, cluster } = context;
  if (membership === null || cluster === undefined || drainingSelf(context) === null) return false;
  const isAway = awayOn(context);
  const others = cluster
    .membersOf(membership.id)
    .filter(({ member }) => member?.state === "serving" && member.weight > 0)
    .filter(({ node, networkId }) => !isDraining(cluster.node(node)) && !isAway(node, networkId));
  const served = new Set(others.flatMap(placesOf));
  const networks = new Set(
    state.endpointsOfService(membership.id).flatMap(({ networkId, service }) => (service?.entrance ? [] : networkId)),
  );
  const own = state.endpointsOfSandbox(id).filter(({ networkId }) => networks.has(networkId));
  return own.flatMap(placesOf).every((place) => served.has(place));
}

export class HostDrain {
  readonly #context: Context;
  readonly #leaving = new Map<Id, Leaving>();
  #timer: NodeJS.Timeout | undefined;
  #isReporting = false;

  constructor(context: Context) {
    this.#context = context;
  }

  /** Call this when hosts or members of services may have changed. `isDue`: whether new figures are a reason to report. */
  follow(isDue = false): void {
    const node = drainingSelf(this.#context);
    if (node === null) {
      for (const id of [...this.#leaving.keys()]) this.#forget(id);
      return;
    }
    const drain = this.#look();
    if (isDeepStrictEqual(node.drain, drain) && drain.state !== "draining") return;
    const isNews = node.drain?.state !== drain.state || !isDeepStrictEqual(node.drain.services, drain.services);
    if (isNews || isDue) void this.#report(drain);
    this.#timer ??= setTimeout(() => {
      this.#timer = undefined;
      this.follow(true);
    }, REPORT_MS).unref();
  }

  end(): void {
    clearTimeout(this.#timer);
  }

  /** Checks the members that are leaving, and returns their progress. */
  #look(): NodeDrain {
    const { state, members } = this.#context;
    const services = new Set<string>();
    const left = new Set(this.#leaving.keys());
    for (const sandbox of state.sandboxes.values()) {
      const service = state.services.get(sandbox.service?.id ?? "");
      const now = service === undefined ? null : members.state(sandbox, service.health);
      if (now === "serving" && sandbox.service!.weight > 0) services.add(service!.name);
      if (now !== "draining") continue;
      left.delete(sandbox.id);
      if (this.#leaving.has(sandbox.id)) continue;
      const leaving = followLeaving(this.#context, service!, sandbox);
      this.#leaving.set(sandbox.id, leaving);
      void leaving.over.then(() => this.#leaving.get(sandbox.id) === leaving && this.follow());
    }
    for (const id of left) this.#forget(id);
    const all = [...this.#leaving.values()];
    const waiting = all.filter(({ isOver }) => !isOver).length;
    return {
      state: waiting > 0 ? "draining" : services.size > 0 ? "needed" : "drained",
      members: waiting,
      open: all.reduce((sum, { open }) => sum + open, 0),
      services: [...services].sort(),
    };
  }

  #forget(id: Id): void {
    const leaving = this.#leaving.get(id);
    this.#leaving.delete(id);
    leaving?.end();
  }

  /** If the report fails, the next call of `follow` repeats it. */
  async #report(drain: NodeDrain): Promise<void> {
    if (this.#isReporting) return;
    this.#isReporting = true;
    const { cluster, log } = this.#context;
    await cluster!
      .reportDrain(drain)
      .catch((error: Error) => log("debug", "cannot report this host's drain progress to a manager", { error: error.message }));
    this.#isReporting = false;
  }
}
