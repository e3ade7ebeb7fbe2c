// Keeps the labels of containers from opening the front door in the moment in which the owner of its ports restarts.
//
// A refused label is tried again every few seconds. If a proxy had port 80, it would lose the port in `docker compose down` and `up`, or
// after a reboot if Weft is faster. So the networks whose labels met a port in use are stored, and wait until the ports have been free for
// a while. A new network doesn't wait, so its user has a way to hand the ports over. apply/left-ports.ts does the same for an open door.

import { isDeepStrictEqual } from "node:util";
import { z } from "zod";
import { addressInUse } from "../../../base/errors.ts";
import { say } from "../../../base/phrase.ts";
import { recreateCommand } from "../../../diagnostics/recreate.ts";
import type { DoorBinding } from "../../../records/doors.ts";
import { shownNetworkName } from "../../../records/projects.ts";
import type { NetworkRecord } from "../../../records/records.ts";
import { DOOR_WAIT_KEY } from "../../../store/keys.ts";
import { LEFT_MS, LEFT_REASON } from "../../apply/left-ports.ts";
import type { Context } from "../../state/context.ts";
import { featureState } from "../../state/features.ts";
import { doorService } from "../../views/doors.ts";
import { placeText, refusalsFor, tcpPorts } from "./door.ts";

/** Since when the ports are free, in milliseconds since 1970. Null: they weren't at the last look. */
const freeOf = featureState((): { sinceMs: number | null } => ({ sinceMs: null }));

/** `place`: the ports that were in use. Others in the settings have had no such owner. */
const stored = z.object({ place: z.string(), networks: z.array(z.string()) });

/** Throws if the door's ports are free on this host, but a container on these networks still has to leave them to their former owner. */
export async function refuseLeftPorts(context: Context, networks: readonly NetworkRecord[], place: DoorBinding): Promise<void> {
  const isShared = networks.every(({ cluster }) => cluster);
  if (doorService(context, isShared) !== null || doorService(context, false) !== null) return;
  const { store, state, clock } = context;
  const [here] = await refusalsFor(context, tcpPorts(place), false);
  const [free, nowMs] = [freeOf(context), Date.parse(clock.nowIso())];
  free.sinceMs = Object.keys(here!.reasons).length > 0 ? null : Math.min(free.sinceMs ?? nowMs, nowMs);
  const known = stored.safeParse((await store.get(DOOR_WAIT_KEY))?.value).data;
  const before = known?.place === placeText(place) ? known.networks : [];
  const ids = networks.map(({ id }) => id);
  const kept = before.filter((id) => state.networks.has(id));
  const waiting = free.sinceMs === null ? [...new Set([...kept, ...ids])] : nowMs - free.sinceMs < LEFT_MS ? kept : [];
  if (!isDeepStrictEqual(before, waiting))
    await store.commit({ puts: [{ key: DOOR_WAIT_KEY, value: { place: placeText(place), networks: waiting } }] });
  const names = networks.filter(({ id }) => waiting.includes(id)).map(shownNetworkName);
  if (free.sinceMs === null || names.length === 0) return;
  throw addressInUse(
    say`domains need ports ${place.httpPort} and ${place.httpsPort}: ${LEFT_REASON}. To take them now, run ${recreateCommand(names)}`,
  );
}
