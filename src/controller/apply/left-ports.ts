// Keeps the front door from taking a port in the moment in which its owner restarts.
//
// A service's port opens as soon as it is free, because its user has asked for that port on all hosts. The door's ports are published
// although some hosts have a web server of their own. That server would lose port 80 in a restart, or after a reboot if Weft is faster.
//
// A host that runs a front door needs the ports, so it takes them after some minutes. A host that only forwards visitors waits for its
// user's decision, because the owner may be down for a backup.

import { isDeepStrictEqual } from "node:util";
import { z } from "zod";
import { command, type Phrase, remedy } from "../../diagnostics/diagnostic.ts";
import { DOOR_PORTS_LABEL, mayBeDoor } from "../../records/doors.ts";
import { textOf } from "../../records/published-ports.ts";
import type { PublishedPort, ServiceRecord } from "../../records/records.ts";
import { LEFT_PORTS_KEY } from "../../store/keys.ts";
import type { ApplyContext } from "../state/context.ts";
import { featureState } from "../state/features.ts";

/** Since when ports of the front door that other programs had are free, in milliseconds since 1970. */
const freeSinceOf = featureState(() => new Map<string, number>());

const MINUTES = 5;
export const LEFT_MS = MINUTES * 60_000;
export const LEFT_REASON = `another program was using it, and Weft waits until it has been free for ${MINUTES} minutes`;

/** How this host treats the ports of the cluster's door. */
export interface Handover {
  readonly isOff: boolean;
  readonly waitMs: number;
  /** Why a free port isn't open. */
  readonly reason: string;
  readonly advice: Phrase;
}

export function handoverOf({ cluster }: Pick<ApplyContext, "cluster">): Handover {
  const node = cluster?.node(cluster.self?.id ?? "");
  const choice = node?.labels[DOOR_PORTS_LABEL];
  const needsPorts = node !== undefined && mayBeDoor(node);
  const keep = command(`weft node update --label-add weft.door.ports=off ${node?.name ?? "HOST"}`);
  return {
    isOff: choice === "off",
    waitMs: choice === "on" ? 0 : needsPorts ? LEFT_MS : Number.POSITIVE_INFINITY,
    reason: needsPorts ? LEFT_REASON : "another program was using it",
    advice: remedy`To keep your own proxy here, run ${keep} on a manager. To hand its ports over, stop it, and set that label to on`,
  };
}

const stored = z.object({ service: z.string(), ports: z.array(z.string()) });

/** Returns the ports that haven't been free for `waitMs`, and are left to their former owner. `taken`: those that aren't free. */
export async function leftPorts(
  context: Pick<ApplyContext, "store" | "clock" | "features" | "log">,
  { id, ports }: ServiceRecord,
  taken: readonly PublishedPort[],
  waitMs = LEFT_MS,
): Promise<PublishedPort[]> {
  const { store, clock, log } = context;
  const freeSince = freeSinceOf(context);
  const known = stored.safeParse((await store.get(LEFT_PORTS_KEY))?.value).data;
  const before = known?.service === id ? known.ports : [];
  const nowMs = Date.parse(clock.nowIso());
  const freed = ports.filter((port) => !taken.includes(port) && before.includes(textOf(port)));
  for (const port of ports) {
    if (freed.includes(port)) freeSince.set(textOf(port), Math.min(freeSince.get(textOf(port)) ?? nowMs, nowMs));
    else freeSince.delete(textOf(port));
  }
  const left = freed.filter((port) => nowMs - freeSince.get(textOf(port))! < waitMs);
  const after = ports.filter((port) => taken.includes(port) || left.includes(port)).map(textOf);
  if (!isDeepStrictEqual(before, after)) {
    await store
      .commit({ puts: [{ key: LEFT_PORTS_KEY, value: { service: id, ports: after } }] })
      .catch((error: Error) =>
        log("warn", "cannot store which of the front door's ports are in use by other programs", { error: error.message }),
      );
  }
  return left;
}
