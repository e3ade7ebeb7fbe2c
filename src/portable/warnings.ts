// What a portable host can't do of what its cluster asks. It can't refuse that, because a manager elsewhere has accepted it.

import { someOf } from "../base/text.ts";
import type { Cluster } from "../cluster/cluster.ts";
import { isPortable } from "../cluster/portable-hosts.ts";
import type { Controller } from "../controller/controller.ts";
import { command, type Diagnostic, diagnostic, remedy } from "../diagnostics/diagnostic.ts";
import type { HostNat } from "../nat/types.ts";
import type { ServiceRecord } from "../records/records.ts";
import { SETTING_LABELS } from "../records/settings.ts";
import { whyNoModule } from "../tcp/module.ts";
import { hasTcp } from "./stations/sockets.ts";

/** Returns what the service asks of its members in vain. */
const unsupported = ({ health, sleep, labels, ports, cluster }: ServiceRecord): string[] => [
  ...(health && !hasTcp() ? ["get no connections, because this build has no TCP module to check their health"] : []),
  ...(cluster && ports.length > 0 && !hasTcp() ? ["aren't reached by its published ports, because this build has no TCP module"] : []),
  ...(sleep ? ["never sleep"] : []),
  ...SETTING_LABELS.flatMap((label) => (label in labels ? `ignore ${label}` : [])),
];

function serviceWarnings({ services, sandboxes }: Pick<Controller, "services" | "sandboxes">): Diagnostic[] {
  const withMembers = new Set(sandboxes.list().map(({ sandbox }) => sandbox.service?.id));
  return services.summarize().flatMap(({ service }) => {
    const lacks = withMembers.has(service.id) ? unsupported(service) : [];
    const install = hasTcp() ? "" : `${whyNoModule()}. Or else `;
    const advice = remedy`${service.health || service.ports.length > 0 ? install : ""}change the service, or move these members to a Linux host`;
    const warn = diagnostic("portable-unsupported", service.name);
    return lacks.length === 0 ? [] : warn`the members of service ${service.name} on this portable host ${lacks.join(", and ")}: ${advice}`;
  });
}

/** nat.ts says why a worker doesn't open them. */
function portNotes({ services }: Pick<Controller, "services">, nat: Pick<HostNat, "skipsClusterPorts">): Diagnostic[] {
  const all = nat.skipsClusterPorts ? services.summarize() : [];
  const names = all.flatMap(({ service }) => (service.cluster && service.ports.length > 0 ? service.name : []));
  if (names.length === 0) return [];
  const advice = remedy`connect to a Linux host or a manager, or publish a port of a sandbox on this host`;
  return [diagnostic("portable-cluster-ports")`this portable host doesn't open the published ports of service ${someOf(names)}: ${advice}`];
}

/** Managers don't promote such a host, but a backup of any cluster can be restored on it. */
function managerWarnings(cluster: Pick<Cluster, "self" | "otherNodes" | "node">): Diagnostic[] {
  if (!cluster.self?.isManager || cluster.otherNodes().every(isPortable)) return [];
  const advice = remedy`run ${command(`weft node demote ${cluster.node(cluster.self.id)?.name}`)} on a Linux manager`;
  return [diagnostic("portable-manager")`this portable host is a manager of Linux hosts, but can't get their certificates: ${advice}`];
}

export const portableWarnings = (controller: Controller, cluster: Cluster, nat: HostNat): Diagnostic[] => [
  ...serviceWarnings(controller),
  ...portNotes(controller, nat),
  ...managerWarnings(cluster),
];
