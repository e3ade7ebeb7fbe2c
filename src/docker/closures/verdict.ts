// Decides what becomes of a container that has an allowlist, but no Weft network that could apply it.
//
//   only on Docker's bridges              closed: `weft.egress` closes the host and the internet, and `weft.ingress` outside clients
//   on the host's network, on macvlan,    stopped. No interface of the host carries only its traffic, so rules would either miss it, or hit
//   or in another container's namespace   other programs. Docker doesn't ask Weft before it starts such a container
//
// A misspelt or empty list counts too, as on Weft's networks, where it fails the start. These don't count: a list that is older than this
// rule, one with `weft.audit`, one from the image, and those of a project that `weft project convert` has taken back to the bridge.

import { orNull } from "../../base/errors.ts";
import { AUDIT_LABEL, isAudit } from "../../policy/audit.ts";
import type { Labels } from "../../projects/labels.ts";
import { LIST_LABELS, misspeltLists } from "../../records/label-spelling.ts";
import { PROJECT_LABEL } from "../../records/projects.ts";
import type { DockerContext } from "../host.ts";
import { type Listed, type NetworkAnswer, ownerAmong, ownerOf } from "../mirror/answers.ts";
import type { Snapshot } from "../mirror/mirror.ts";
import type { Closure } from "../records.ts";
import { originOfListed, originOfNetwork } from "../successions.ts";

type Context = Pick<DockerContext, "host" | "records" | "docker" | "driver">;
type List = Closure["lists"][number];

/** What Docker's list of containers doesn't tell. */
export interface Written {
  /** The container's labels, without those of its image. */
  readonly labels: Labels;
  /** The lists in its `driver_opts`. */
  readonly options: readonly List[];
}

/** The allowlists among labels or options. */
export function listsAmong(given: Labels | null | undefined): List[] {
  const keys = [...LIST_LABELS.filter((key) => key in (given ?? {})), ...misspeltLists(given ?? {}).map(({ meant }) => meant)];
  return keys.map((key) => ({ direction: key === "weft.egress" ? "egress" : "ingress" }));
}

function networksOf({ docker }: Context, snapshot: Snapshot, container: Listed): NetworkAnswer[] {
  const ids = docker.networksOf(container);
  return snapshot.networks.filter(({ Id }) => ids.includes(Id));
}

/** Reports whether Weft applies the container's lists. It then also confines it on its bridges (nat/bridge-guard.ts). */
export const isOnWeft = (context: Context, snapshot: Snapshot, container: Listed): boolean =>
  networksOf(context, snapshot, container).some(({ Id, Driver }) => Driver === context.driver || context.records.networks.has(Id));

function ownLists({ host, records }: Context, snapshot: Snapshot, container: Listed, { labels, options }: Written): List[] {
  if (host.grandfathering.predates("0.8.0", originOfListed(records, container)) || orNull(() => isAudit(labels[AUDIT_LABEL]))) return [];
  // Compose files often give all services the same labels. The list of the namespace's owner then applies to its sidecars, too.
  const ofOwner = ownerAmong(snapshot.containers, container)?.Labels ?? {};
  return [...listsAmong(Object.fromEntries(Object.entries(labels).filter(([key, text]) => ofOwner[key] !== text))), ...options];
}

function networkLists({ host, records }: Context, network: NetworkAnswer): List[] {
  const { Name, Labels, Options } = network;
  if (host.grandfathering.predates("0.8.0", originOfNetwork(records, network))) return [];
  return listsAmong({ ...Labels, ...Options }).map((list) => ({ ...list, network: Name }));
}

/** For a container that isn't on a Weft network. Null: it stays as it is. */
export function verdictOn(context: Context, snapshot: Snapshot, container: Listed, written: Written): Closure | null {
  const returnedOf = (labels: Labels | null | undefined): readonly string[] =>
    context.records.returned.get(labels?.[PROJECT_LABEL] ?? "")?.networks ?? [];
  const networks = networksOf(context, snapshot, container);
  if (networks.some(({ Name, Labels }) => returnedOf(Labels).includes(Name))) return null;
  const all = [...ownLists(context, snapshot, container, written), ...networks.flatMap((one) => networkLists(context, one))];
  const lists = [...new Map(all.map((list) => [JSON.stringify(list), list])).values()];
  if (lists.length === 0) return null;
  const leadsPastHost = ({ Driver, Internal }: NetworkAnswer): boolean => !["bridge", "null"].includes(Driver) && !Internal;
  if (ownerOf(container) === undefined && !networks.some(leadsPastHost))
    return networks.some(({ Driver }) => Driver === "bridge") ? { action: "close", lists } : null;
  // A swarm would replace the container at once.
  const isSpared = container.Labels?.["com.docker.swarm.task.id"] !== undefined || returnedOf(container.Labels).length > 0;
  return isSpared ? null : { action: "stop", lists };
}
