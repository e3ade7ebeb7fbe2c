// Lets a container or network from before an upgrade keep its old rules (controller/state/grandfathering.ts) if it is replaced without any
// change, and without the user meaning to deploy:
//
//   by a reboot                             the usual systemd unit runs `docker compose down` and `up -d`
//   by `weft project convert` or `apply`    which promise that the project works as before, and must be able to go back
//
// The successor then counts as created when its predecessor was. Any other replacement, such as `up --force-recreate`, gets today's rules.
import { ignore } from "../base/jobs.ts";
import type { Grandfathering } from "../controller/controller.ts";
import type { Replacement } from "../controller/state/engines.ts";
import { HOOK_LABEL, isOneOff, type Labels } from "../projects/labels.ts";
import { LIST_LABELS } from "../records/label-spelling.ts";
import { COMPOSE_SERVICE_LABEL, PROJECT_LABEL } from "../records/projects.ts";
import { createdAt, isRunning, type Listed, type NetworkAnswer, nameOf } from "./mirror/answers.ts";
import type { Snapshot } from "./mirror/mirror.ts";
import type { DockerRecords } from "./records.ts";

export type Predecessors = Pick<DockerRecords, "boot" | "predecessors" | "setPredecessor">;

/** A container or a network. */
interface Made {
  /** Docker's id. */
  readonly id: string;
  /** What it has in common with its successor: "replica/shop/web/1", "container/vpn" or "network/shop_default". */
  readonly place: string;
  /** Changes whenever its user changes a setting that the rules may depend on. */
  readonly settings: string;
  readonly createdAt: string | undefined;
}

const HASH_LABEL = "com.docker.compose.config-hash";
const NUMBER_LABEL = "com.docker.compose.container-number";

const weftEntries = (given: Labels | null | undefined): [string, string][] =>
  Object.entries(given ?? {})
    .filter(([key]) => key.startsWith("weft."))
    .sort();

/** Compose gives a new container a temporary name. */
function containerMade(id: string, name: string, labels: Labels, createdAt: string | undefined): Made {
  const hash = labels[HASH_LABEL];
  if (hash === undefined || isOneOff({ labels }) || HOOK_LABEL in labels)
    return { id, place: `container/${name.replace(/^\//, "")}`, settings: JSON.stringify(weftEntries(labels)), createdAt };
  return {
    id,
    place: `replica/${labels[PROJECT_LABEL]}/${labels[COMPOSE_SERVICE_LABEL]}/${labels[NUMBER_LABEL]}`,
    settings: hash,
    createdAt,
  };
}

const listedMade = (one: Listed): Made => containerMade(one.Id, nameOf(one), one.Labels ?? {}, createdAt(one));

function networkMade({ Id, Name, Driver, Labels, Options, Created }: NetworkAnswer): Made {
  const settings = JSON.stringify([Driver, weftEntries(Labels), weftEntries(Options)]);
  return { id: Id, place: `network/${Name}`, settings, createdAt: Created };
}

/** The first that asks after a reboot takes the predecessor's place. During a replacement, each one does. */
function originOf(records: Predecessors, { id, place, settings, createdAt }: Made): string | undefined {
  const before = records.predecessors.get(place);
  if (before?.id === id) return before.createdAt;
  if (before?.settings !== settings || (before.boot === records.boot && !before.isReplaced)) return createdAt;
  // On a full disk, it is only remembered.
  records.setPredecessor(place, { ...before, id, boot: records.boot }).catch(ignore);
  return before.createdAt;
}

/** These return the time that decides which rules apply. */
export const originOfListed = (records: Predecessors, container: Listed): string | undefined => originOf(records, listedMade(container));
export const originOfNetwork = (records: Predecessors, network: NetworkAnswer): string | undefined =>
  originOf(records, networkMade(network));
export const originOfInspected = (
  records: Predecessors,
  id: string,
  { Name, Created, Config }: { readonly Name: string; readonly Created?: string; readonly Config: { readonly Labels: Labels | null } },
): string | undefined => originOf(records, containerMade(id, Name, Config.Labels ?? {}, Created));

/** Call this with each snapshot. Records what is old and in use, and forgets what a deploy has replaced. */
export async function notePredecessors(records: Predecessors, grandfathering: Grandfathering, snapshot: Snapshot): Promise<void> {
  const hasLists = ({ Labels, Options }: NetworkAnswer): boolean => LIST_LABELS.some((key) => key in { ...Labels, ...Options });
  const ids = new Set([...snapshot.containers, ...snapshot.networks].map(({ Id }) => Id));
  const inUse = [...snapshot.containers.filter(isRunning).map(listedMade), ...snapshot.networks.filter(hasLists).map(networkMade)];
  const writes = inUse.flatMap((made) => {
    const { id, place, settings } = made;
    const createdAt = originOf(records, made);
    const before = records.predecessors.get(place);
    if (!grandfathering.predates("0.8.0", createdAt))
      // One with other settings may yet fail, and be replaced by the old ones again.
      return before?.settings === settings && !ids.has(before.id) ? records.setPredecessor(place, null) : [];
    // Compose creates the successor while its predecessor still runs.
    if (before !== undefined && (before.id === id ? before.boot === records.boot : ids.has(before.id))) return [];
    return records.setPredecessor(place, { id, settings, createdAt: createdAt!, boot: records.boot });
  });
  await Promise.all(writes);
}

export async function noteReplacement(records: Predecessors, { project, services, networks, done }: Replacement): Promise<void> {
  const isMeant = (place: string): boolean =>
    services.some((name) => place.startsWith(`replica/${project}/${name}/`)) || networks.some((name) => place === `network/${name}`);
  for (const [place, before] of records.predecessors)
    if (isMeant(place)) await records.setPredecessor(place, { ...before, isReplaced: !done });
}

/** How long a removed predecessor is kept. A shutdown takes minutes, but after a boot, units may wait until a user unlocks a disk. */
const WAIT_MS = { shutdown: 600_000, start: 86_400_000 };

/** Forgets the predecessors that nothing has replaced, so that a much later deploy doesn't get their rules. */
export class Departures {
  /** When each was first missed, by Docker's id. */
  #sinceMs = new Map<string, number>();

  /** Call this from time to time, with complete lists. */
  async review(records: Predecessors, { containers, networks }: Snapshot, nowMs: number): Promise<void> {
    const ids = new Set([...containers, ...networks].map(({ Id }) => Id));
    const gone = [...records.predecessors].filter(([, { id }]) => !ids.has(id));
    this.#sinceMs = new Map(gone.map(([, { id }]) => [id, this.#sinceMs.get(id) ?? nowMs]));
    const overdue = gone.filter(([, { id, boot, isReplaced }]) => {
      const isAwaited = boot !== records.boot || isReplaced;
      return nowMs - this.#sinceMs.get(id)! >= (isAwaited ? WAIT_MS.start : WAIT_MS.shutdown);
    });
    await Promise.all(overdue.map(([place]) => records.setPredecessor(place, null)));
  }
}
