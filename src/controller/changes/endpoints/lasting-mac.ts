// The MAC of a sandbox whose addresses come from the LAN. DHCP servers know a client by its MAC, and IPv6 addresses from advertisements
// contain it. So it follows from names, and is the same when a container restarts or a sandbox is created again.
import { hash } from "node:crypto";
import { pause, systemClock, systemTimers } from "../../../base/clock.ts";
import { randomMac } from "../../../net/mac.ts";
import type { NetworkRecord } from "../../../records/records.ts";
import { macsOnLans, parentOf } from "../../plan/lan.ts";
import type { Context } from "../../state/context.ts";

const AGAIN_MS = 250;

/**
 * The parent's MAC tells hosts on one LAN apart, even clones with equal names. `untilMs`: until when it waits for a parent that is missing
 * or down, on the monotonic clock. Wi-Fi cards have random MACs until they are connected.
 */
export async function lastingMac(
  context: Pick<Context, "drivers" | "namespaces" | "state">,
  network: NetworkRecord,
  sandboxName: string,
  untilMs: number,
): Promise<string> {
  const { interfaceName } = parentOf(context, network)!;
  for (; ; await pause(systemTimers, AGAIN_MS)) {
    const parent = (await context.namespaces.hostLinks()).find(({ name }) => name === interfaceName);
    if (!parent?.running && systemClock.monotonicMs() < untilMs) continue;
    const seed = `${parent?.mac ?? network.id} ${network.name} ${sandboxName}`;
    let attempt = 0;
    // A sandbox that was renamed keeps the MAC of its former name.
    return randomMac((count) => hash("sha256", `${seed} ${attempt++}`, "buffer").subarray(0, count), macsOnLans(context));
  }
}
