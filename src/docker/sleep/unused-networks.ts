// Docker counts a network without a running container as unused, so `docker network prune` removes it. The containers that sleep there
// could then never start again. So one container on each network stays awake. A paused container keeps its networks.
import { command, type Diagnostic, diagnostic, remedy } from "../../diagnostics/diagnostic.ts";
import { isOneOff } from "../../projects/labels.ts";
import { PROJECT_LABEL } from "../../records/projects.ts";
import { isRunning, type Listed, nameOf, userNetworksOf } from "../mirror/answers.ts";
import type { Snapshot } from "../mirror/mirror.ts";

/** Returns the name of a network of the container that only it keeps in use. `isLeaving` tells the neighbours that are falling asleep. */
export function networkKeptBy(container: Listed, all: readonly Listed[], isLeaving: (other: Listed) => boolean): string | undefined {
  const stays = (other: Listed): boolean => isRunning(other) && !isOneOff({ labels: other.Labels ?? {} }) && !isLeaving(other);
  const isShared = (name: string): boolean =>
    all.some((other) => other !== container && userNetworksOf(other).includes(name) && stays(other));
  return userNetworksOf(container).find((name) => !isShared(name));
}

/** Returns the name of one of the container's networks that Docker no longer has. Another one with that name doesn't replace it. */
export function lostNetworkOf({ NetworkSettings }: Listed, { networks }: Snapshot): string | undefined {
  const own = Object.entries(NetworkSettings?.Networks ?? {});
  return own.find(([, { NetworkID }]) => NetworkID && !networks.some(({ Id }) => Id === NetworkID))?.[0];
}

/** Returns one of the `sleeping` containers for each network on which nothing runs any more. */
export function keepersAmong(sleeping: readonly Listed[], all: readonly Listed[]): Listed[] {
  const inUse = new Set(all.filter(isRunning).flatMap(userNetworksOf));
  const keepers: Listed[] = [];
  for (const container of sleeping) {
    const own = userNetworksOf(container);
    if (own.every((name) => inUse.has(name))) continue;
    keepers.push(container);
    for (const name of own) inUse.add(name);
  }
  return keepers;
}

/** Warns of each of the `sleeping` containers that has lost a network. */
export function lostNetworkWarnings(sleeping: readonly Listed[], snapshot: Snapshot): Diagnostic[] {
  return sleeping.flatMap((container) => {
    const [name, network] = [nameOf(container), lostNetworkOf(container, snapshot)];
    if (network === undefined) return [];
    const advice =
      container.Labels?.[PROJECT_LABEL] === undefined
        ? remedy`create the network and the container again`
        : remedy`run ${command("docker compose up -d --force-recreate")} in its project's folder`;
    return diagnostic("container-not-wakeable", name)`container ${name} can't wake, because its network ${network} was removed: ${advice}`;
  });
}
