// Adds, changes and removes this host's copies of the cluster's networks and services, as their rows change.

import { notFound, type WeftError } from "../../../base/errors.ts";
import type { ClusterView } from "../../../cluster/view.ts";
import { command, diagnostic, remedy, say } from "../../../diagnostics/diagnostic.ts";
import { isDoor } from "../../../records/doors.ts";
import { isOfProject } from "../../../records/project-networks.ts";
import type { Id } from "../../../records/records.ts";
import { retryPorts } from "../../apply/service-ports.ts";
import { moveDisplacedHost } from "../../changes/endpoints/displaced.ts";
import { keptInTheWay } from "../../changes/networks/kept-overlays.ts";
import { takeNetwork } from "../../changes/networks/take.ts";
import { vacateName } from "../../changes/projects/separate-networks.ts";
import { shareService } from "../../changes/services/change.ts";
import { renameOwnDoor } from "../../changes/services/door-names.ts";
import type { Context } from "../../state/context.ts";
import { inTheWay } from "../../views/claims.ts";
import { staysHere } from "../../views/project-data/namesakes.ts";
import type { Due } from "./due.ts";
import { dropNetwork, dropService } from "./removal.ts";
import { takeService } from "./services.ts";

const WARNING_KEY = "of the cluster: ";

const missing = (name: string): WeftError =>
  notFound(
    say`the cluster has no network ${name}, but this host does: the manager was restored from an older backup. ${remedy`Move the sandboxes to another network, and remove this one with ${command(`weft network rm ${name}`)} on this host`}`,
  );
const missingService = (name: string): WeftError =>
  notFound(
    say`the cluster has no service ${name}, but this host does: the manager was restored from an older backup. ${remedy`Remove it with ${command(`weft service rm ${name}`)} on this host, and create it again`}`,
  );

/** A network that this host lacks, or couldn't change the last time, needs the whole step. */
export async function followPolicies(context: Context, cluster: ClusterView, due: Due, id: Id): Promise<void> {
  const { state, warnings } = context;
  const network = cluster.networks()?.find((one) => one.id === id);
  if (network === undefined || !state.networks.has(id) || warnings.has(WARNING_KEY + id)) due.networks.add(id);
  else await guard(context, id, () => takeNetwork(context, network));
}

/** A service needs its networks: it is removed before them, and added after them. `added`: called for each network that is new here. */
export async function followRecords(context: Context, cluster: ClusterView, due: Due, added: (network: Id) => void): Promise<void> {
  const { state, warnings } = context;
  const [networks, services] = [cluster.networks(), cluster.services()];
  if (networks === null || services === null) return;
  // Each change is a reason to try again what has failed.
  const isDue = (id: Id): boolean => due.all || due.networks.has(id) || due.services.has(id) || warnings.has(WARNING_KEY + id);
  const wanted = new Set([...networks, ...services.map(({ service }) => service)].map(({ id }) => id));
  for (const key of warnings.keys()) {
    const id = key.slice(WARNING_KEY.length);
    if (key.startsWith(WARNING_KEY) && !wanted.has(id) && !state.networks.has(id) && !state.services.has(id)) warnings.delete(key);
  }
  for (const { id, name, cluster: isShared } of [...state.services.values()]) {
    if (!isShared || wanted.has(id)) continue;
    await guard(context, id, async () => {
      if (!cluster.isGone(id)) throw missingService(name);
      await dropService(context, id);
    });
  }
  for (const { id, name, cluster: isShared } of [...state.networks.values()]) {
    if (!isShared || wanted.has(id)) continue;
    await guard(context, id, async () => {
      if (!cluster.isGone(id)) throw missing(name);
      await dropNetwork(context, id);
    });
  }
  // A project that runs here on its own overlay gets the cluster's once its network is recreated, unless it is separate.
  const waiting = new Set<Id>();
  for (const network of networks.filter(isOfProject)) {
    const own = keptInTheWay(context, network);
    if (own?.project !== undefined && staysHere(context, own.project)) await guard(context, network.id, () => vacateName(context, own));
    if (keptInTheWay(context, network) !== undefined) waiting.add(network.id);
  }
  for (const network of networks.filter(({ id }) => (isDue(id) || !state.networks.has(id)) && !waiting.has(id))) {
    const isNew = !state.networks.has(network.id);
    due.networks.add(network.id);
    await guard(context, network.id, async () => {
      if (isDoor(network)) await renameOwnDoor(context);
      await takeNetwork(context, network);
      await moveDisplacedHost(context, network.id);
    });
    if (isNew) added(network.id);
  }
  const leaving = new Set(inTheWay(context).map(({ record }) => record.name));
  for (const row of services.filter(({ service }) => !leaving.has(service.name))) {
    if (!state.services.has(row.service.id) && row.vips.some(({ networkId }) => waiting.has(networkId))) continue;
    if (isDue(row.service.id) || row.vips.some(({ networkId }) => due.networks.has(networkId)))
      await guard(context, row.service.id, async () => {
        if (isDoor(row.service)) await renameOwnDoor(context);
        await takeService(context, row);
      });
  }
  await retryPorts(context);
  if (cluster.self === null || cluster.whyNoManager() !== null) return;
  for (const service of [...state.services.values()])
    if (!service.cluster) await guard(context, service.id, () => shareService(context, service));
}

/** If a network or service can't be added or removed, a warning remains as long as that is the case. */
async function guard({ warnings }: Context, id: Id, work: () => Promise<void>): Promise<void> {
  try {
    await work();
    warnings.delete(WARNING_KEY + id);
  } catch (error) {
    warnings.set(WARNING_KEY + id, diagnostic("cluster-record-failed")`${error as Error}`);
  }
}
