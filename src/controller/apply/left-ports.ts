// Keeps the front door from taking a port in the moment in which its owner restarts.
//
// A service's port opens as soon as it is free, because its user has asked for that port on all hosts. The door's ports are published
// although some hosts have a web server of their own. That server would lose port 80 in a restart, or after a reboot if Weft is faster.

import { isDeepStrictEqual } from "node:util";
import { z } from "zod";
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

const stored = z.object({ service: z.string(), ports: z.array(z.string()) });

/** Returns the ports that are free, but still left to their former owner. `taken`: those that aren't free. */
export async function leftPorts(
  context: Pick<ApplyContext, "store" | "clock" | "features" | "log">,
  { id, ports }: ServiceRecord,
  taken: readonly PublishedPort[],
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
  const left = freed.filter((port) => nowMs - freeSince.get(textOf(port))! < LEFT_MS);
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
