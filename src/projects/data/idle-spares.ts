// Decides whether a new spare is worth starting. A spare gets no clients, and opens no connections to its project. A database can still
// take a dump, and other containers may wait for it. But a worker would look healthy and do nothing, so its start is refused.
import { DOMAIN_LABEL, type Labels, SERVICE_LABEL } from "../labels.ts";

/** What Compose and Docker say about one of a project's services. The fields are those of PlannedService in project.proto. */
export interface ServiceOutline {
  readonly name: string;
  readonly labels: Labels;
  /** Set if it is known to neither expose nor publish a port. */
  readonly lacksPorts?: boolean;
  /** Compose's condition for each service in its `depends_on`. */
  readonly dependsOn?: Readonly<Record<string, string>>;
}

/** The condition for a job that ends before the service starts. */
const JOB = "service_completed_successfully";

/** Reports whether the service would do nothing as a spare. `project`: all that have a container on its host, or are about to get one. */
export function wouldIdle(service: ServiceOutline, project: readonly Pick<ServiceOutline, "dependsOn">[]): boolean {
  const { name, labels, lacksPorts = false, dependsOn = {} } = service;
  const isAwaited = project.some((other) => Object.hasOwn(other.dependsOn ?? {}, name));
  if (isAwaited || labels[DOMAIN_LABEL] || labels[SERVICE_LABEL]) return false;
  // A server that needs no other may be started alone, to restore a dump into it.
  return lacksPorts || Object.values(dependsOn).some((condition) => condition !== JOB);
}
