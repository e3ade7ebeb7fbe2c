// The names that Compose gives to things. Weft's own names stay as they were released, so these stand beside them.
import type { NetworkRecord, SandboxRecord, ServiceRecord } from "./records.ts";

export const PROJECT_LABEL = "com.docker.compose.project";
export const COMPOSE_SERVICE_LABEL = "com.docker.compose.service";

/** Where an object stands in a Compose file. */
export interface ComposeNames {
  /** "shop" */
  readonly project: string;
  /** Of a service or its containers: "web". Of a network: Docker's name for it, "shop_default". */
  readonly composeName: string;
}

/** Null: it isn't a container of a Compose project. Labels that may come from its image don't count. */
export function composeNamesOf({ engine, labels }: Pick<SandboxRecord, "engine" | "labels">): ComposeNames | null {
  const [project, composeName] = [labels[PROJECT_LABEL], labels[COMPOSE_SERVICE_LABEL]];
  return engine !== undefined && project && composeName ? { project, composeName } : null;
}

/** The name that users know: "shop_default". */
export const shownNetworkName = ({ name, composeName }: Pick<NetworkRecord, "name" | "composeName">): string => composeName ?? name;

/** The name that users know: "shop/web". */
export const shownServiceName = ({ name, project, composeName }: Pick<ServiceRecord, "name" | "project" | "composeName">): string =>
  project === undefined || composeName === undefined ? name : `${project}/${composeName}`;

/** The condition for each service in `depends_on`. Compose writes that as "db:service_started:false,cache:service_healthy:true". */
export function dependsOnOf({ labels }: Pick<SandboxRecord, "labels">): Record<string, string> {
  const entries = (labels["com.docker.compose.depends_on"] ?? "").split(",").map((one) => one.split(":"));
  return Object.fromEntries(entries.flatMap(([name, condition = ""]) => (name ? [[name, condition]] : [])));
}

export const dependenciesOf = (container: Pick<SandboxRecord, "labels">): string[] => Object.keys(dependsOnOf(container));
