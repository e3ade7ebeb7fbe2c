// What the plugin needs from the controller, and what its parts share. A container is a sandbox in a namespace created by Docker.
import type { Logger } from "../base/log.ts";
import type { CnmController } from "../controller/controller.ts";
import type { SandboxView } from "../controller/types.ts";
import type { NetworkRecord } from "../records/records.ts";
import type { DockerMirror, Snapshot } from "./mirror/mirror.ts";
import type { DockerSettings } from "./mirror/settings.ts";
import type { DockerRecords } from "./records.ts";

export type DockerHost = Pick<
  CnmController,
  "networks" | "sandboxes" | "containers" | "engines" | "projects" | "doors" | "sleep" | "events" | "names" | "grandfathering"
>;

export interface DockerContext {
  readonly host: DockerHost;
  readonly records: DockerRecords;
  readonly log: Logger;
  readonly docker: DockerMirror;
  /** The name by which Docker knows the plugin. */
  readonly driver: string;
  settings(): DockerSettings;
  /** The name that users have for one of Docker's networks, or its id. */
  networkName(id: string): string;
}

export const networkOf = ({ networks }: Pick<DockerHost, "networks">, id: string | undefined): NetworkRecord | undefined =>
  networks.list().find((one) => one.id === id);

export const containerIn = ({ containers }: Pick<DockerHost, "containers">, path: string | null | undefined): SandboxView | undefined =>
  containers.inNamespace("docker", path ?? "");

/**
 * Docker's lists, for code that removes what they lack. Null: they are unknown or outdated, or Docker runs with other data than that of
 * Weft's records (networks/installations.ts).
 */
export const completeLists = ({ docker, records }: Pick<DockerContext, "docker" | "records">): Snapshot | null =>
  docker.isRunning && docker.isCurrent && docker.snapshot?.installation === records.installation.id ? docker.snapshot : null;
