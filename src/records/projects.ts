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

/** Compose writes `depends_on` as "db:service_started:false,cache:service_healthy:true". */
export const dependenciesOf = ({ labels }: Pick<SandboxRecord, "labels">): string[] =>
  (labels["com.docker.compose.depends_on"] ?? "").split(",").flatMap((one) => one.split(":")[0] || []);
