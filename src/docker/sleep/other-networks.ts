// Weft sees no traffic on Docker's own networks. So clients there neither wake a container nor keep it awake.
import { someOf } from "../../base/text.ts";
import { type Diagnostic, diagnostic, remedy } from "../../diagnostics/diagnostic.ts";
import { SLEEP } from "../../projects/labels.ts";
import { isRunning, type Listed, nameOf, userNetworksOf } from "../mirror/answers.ts";
import type { Snapshot } from "../mirror/mirror.ts";

/** Warns of each container that may sleep, and has neighbours that share no Weft network with it. `driver`: Weft's name in Docker. */
export function otherNetworkWarnings(snapshot: Snapshot | null, driver: string, isAsleep: (id: string) => boolean): Diagnostic[] {
  const { containers = [], networks = [] } = snapshot ?? {};
  const ofWeft = networks.filter(({ Driver }) => Driver === driver).map(({ Name }) => Name);
  const isWeft = (name: string): boolean => ofWeft.includes(name);
  const sleepy = containers.filter((one) => one.Labels?.[SLEEP] && (isRunning(one) || isAsleep(one.Id)));
  return sleepy.flatMap((container) => {
    const own = userNetworksOf(container);
    if (!own.some(isWeft)) return [];
    const sharedWith = (other: Listed): string[] => userNetworksOf(other).filter((name) => own.includes(name));
    const clients = containers.filter((other) => isRunning(other) && sharedWith(other).length > 0 && !sharedWith(other).some(isWeft));
    if (clients.length === 0) return [];
    const name = nameOf(container);
    const shared = someOf([...new Set(clients.flatMap(sharedWith))].sort());
    const advice = remedy`if they call it, remove its label ${SLEEP}, or move that network to Weft`;
    const warn = diagnostic("sleep-other-network", name);
    return warn`container ${name} sleeps when it is idle, but ${someOf(clients.map(nameOf).sort())} on Docker's network ${shared} can't wake it or keep it awake: ${advice}`;
  });
}
