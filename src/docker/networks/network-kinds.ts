// Remembers which of Docker's networks were bridges, by their names. A host's default driver changes when it becomes a manager, and the
// next `docker compose down` and `up` would otherwise move a project, with its domains, into the cluster.
import type { ComposeNames } from "../../records/projects.ts";
import type { DockerRecords } from "../records.ts";

/** Test runners give each project a new name. If there are more, those that were created longest ago are forgotten. */
const KINDS_MAX = 1000;

/** Notes the driver that a network has got. Overlays need no record: a network gets one wherever the host can create it. */
export async function noteKind(records: DockerRecords, { project, composeName }: ComposeNames, driver: string): Promise<void> {
  const serial = Math.max(0, ...Array.from(records.kinds.values(), (one) => one.serial)) + 1;
  if (driver === "bridge") await records.set("kind/", composeName, { project, serial });
  else if (records.kinds.has(composeName)) await records.set("kind/", composeName, null);
  const oldestFirst = [...records.kinds].sort(([, a], [, b]) => a.serial - b.serial);
  for (const [name] of oldestFirst.slice(0, -KINDS_MAX)) await records.set("kind/", name, null);
}

/** The names of the project's networks that were bridges. */
export const bridgesOf = (records: DockerRecords, project: string): string[] =>
  [...records.kinds].flatMap(([name, one]) => (one.project === project ? name : []));

/** The project's next networks get the host's default. */
export async function forgetKinds(records: DockerRecords, project: string): Promise<void> {
  for (const name of bridgesOf(records, project)) await records.set("kind/", name, null);
}
