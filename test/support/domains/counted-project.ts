// Compose services that run counted-site.mjs. There is no registry, so their containers get Node from the host.
import { existsSync, mkdirSync } from "node:fs";
import { join } from "node:path";
import { fileURLToPath } from "node:url";
import { BUSYBOX } from "../docker/compose-project.ts";
import type { DockerHost } from "../docker/docker-hosts.ts";

const SITE = fileURLToPath(new URL("counted-site.mjs", import.meta.url));

/** The file in which all members on this host write down their requests. */
export const requestLog = (host: DockerHost): string => join(host.disk, "counted/requests");

/** Returns the service, for a Compose file in JSON. `shown`: more folders of the host. */
export function countedService(host: DockerHost, startMs: number, ...shown: readonly string[]): Record<string, unknown> {
  const folder = join(host.disk, "counted");
  mkdirSync(folder, { recursive: true });
  const paths = ["/usr", "/lib", "/lib64", process.execPath, SITE, ...shown].filter((path) => existsSync(path));
  return {
    image: BUSYBOX,
    volumes: [...paths.map((path) => `${path}:${path}:ro`), `${folder}:${folder}`],
    command: [process.execPath, SITE, requestLog(host), String(startMs)],
  };
}
