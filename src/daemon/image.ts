// What Weft's container does so that its host needs no service. It installs the host's files (docker/image/host-files.ts), and stops last.
//
// Docker stops all containers at once, and then asks their drivers to remove their endpoints. It waits 15 s for each request that nobody
// answers, and repeats the rest at its next start. So while Docker shuts down, the daemon keeps serving until Docker's files show no
// running container on Weft's networks. Docker stores that after its last request for the container. Its API is closed by then.
import { pause, systemClock, systemTimers } from "../base/clock.ts";
import type { Logger } from "../base/log.ts";
import { DOCKER_PLUGIN } from "../config/defaults.ts";
import type { Config } from "../config/load.ts";
import { HostFiles } from "../docker/image/host-files.ts";
import { DataRoot, findRoot } from "../docker/mirror/files/data-root.ts";
import { listStored } from "../docker/mirror/files/identity.ts";
import type { DockerMirror } from "../docker/mirror/mirror.ts";
import { stoppingDockerd } from "../netns/dockerd.ts";

/** With the daemon's own stop (teardown.ts), this is the stop_grace_period of packaging/compose.yaml. */
const WAIT_MS = 90_000;
const LOOK_MS = 100;

/** Returns what to log if the host didn't get the command, or null. */
export function installCommand({ docker }: Config): string | null {
  try {
    new HostFiles().installCommand(docker.api);
    return null;
  } catch (error) {
    return `the command weft isn't installed on the host: ${(error as Error).message}. \`docker exec weft weft status\` works without it`;
  }
}

/** Keeps the spec file for as long as Docker has a network with Weft's IPAM driver. Docker doesn't wait for Weft's other networks. */
export function followIpamNetworks(mirror: DockerMirror, { docker }: Config, log: Logger): void {
  if (docker.plugin !== DOCKER_PLUGIN) return;
  let wasWanted: boolean | null = null;
  mirror.listen({
    changed() {
      const isWanted = mirror.snapshot?.networks.some(({ IPAM }) => IPAM?.Driver === "weft");
      if (isWanted === undefined || isWanted === wasWanted) return;
      wasWanted = isWanted;
      try {
        new HostFiles().setSpec(isWanted);
      } catch (error) {
        log.warn(`cannot update the file that keeps a starting Docker from waiting for Weft: ${(error as Error).message}`);
      }
    },
  });
}

/** Resolves when Docker needs Weft no longer. If only this container is being stopped, that is at once. */
export async function outlastContainers({ docker }: Config, servesNetwork: (id: string) => boolean, log: Logger): Promise<void> {
  const files = new DataRoot(() => findRoot(stoppingDockerd(docker.api)));
  const running = (): string[] =>
    (listStored(files) ?? []).filter(({ isRunning, networks }) => isRunning && networks.some(servesNetwork)).map(({ name }) => name);
  let containers = running();
  if (containers.length > 0) log.info({ containers }, "Docker is stopping: serving it until these containers have stopped");
  const endMs = systemClock.monotonicMs() + WAIT_MS;
  while (containers.length > 0 && systemClock.monotonicMs() < endMs) {
    await pause(systemTimers, LOOK_MS);
    containers = running();
  }
  if (containers.length > 0) log.warn({ containers }, `these containers haven't stopped within ${WAIT_MS / 1000} s`);
}
