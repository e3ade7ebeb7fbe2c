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
  /** The conditions with which other services have it there. */
  readonly awaitedAs?: readonly string[];
}

/** What is known of a container that is about to run for the first time. */
export interface FirstStart {
  readonly lacksPorts: boolean;
  /** Reads `dependsOn` of each service in the project's files. Empty: they aren't on this host. */
  readonly dependencies?: () => Promise<ReadonlyMap<string, Readonly<Record<string, string>>>>;
}

/** The condition for a job that ends before the service starts. */
const JOB = "service_completed_successfully";

/** `all`: `dependsOn` of each of the project's services. */
export const awaitedAs = (name: string, all: readonly Readonly<Record<string, string>>[]): string[] =>
  all.flatMap((dependsOn) => (Object.hasOwn(dependsOn, name) ? dependsOn[name]! : []));

/** Reports whether the service would do nothing as a spare. */
export function wouldIdle({ labels, lacksPorts = false, dependsOn = {}, awaitedAs: conditions = [] }: ServiceOutline): boolean {
  if (labels[DOMAIN_LABEL] || labels[SERVICE_LABEL]) return false;
  const needsOthers = Object.values(dependsOn).some((condition) => condition !== JOB);
  // What needs no other service can do its part: a database takes a dump, and a job prepares a volume.
  if (!needsOthers) return lacksPorts && conditions.length === 0;
  // A server's clients wait for it, and then use the owner's copy. But a migration or a worker would only fail.
  return lacksPorts || conditions.every((condition) => condition === JOB);
}
