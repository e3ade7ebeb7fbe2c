// What a front door of 0.7.0 lacks: it doesn't tell a host's own programs from local visitors, and it doesn't report which stolen
// certificates it still shows.
import { type Diagnostic, diagnostic, remedy } from "../diagnostics/diagnostic.ts";
import { type Domain, isPrivateName } from "../net/domain.ts";
import { awaitsUpgrade, type WithFeatures } from "./hosts.ts";

interface Host extends WithFeatures {
  readonly name: string;
}

interface Service {
  readonly cluster: boolean;
  readonly domains?: readonly Domain[];
}

interface Rows<Node> {
  otherNodes(): readonly (WithFeatures & { readonly id: string })[];
  node(id: string): Node | undefined;
}

/**
 * Reports whether another host may have such a door. It would take the stand-in address of a proxy on this host for a stranger's, although
 * `door.trust` lists that proxy. Only the rows of hosts with 0.7.0 are read, so the plan doesn't depend on the others'.
 */
export function hasDoorThatIgnoresPrograms<Node>(rows: Rows<Node> | undefined, mayBeDoor: (node: Node) => boolean): boolean {
  return rows?.otherNodes().some((host) => awaitsUpgrade(host) && mayBeDoor(rows.node(host.id)!)) ?? false;
}

/** Each host configures its own door, and any door may get a visitor of the cluster's domains. `doors`: the other hosts that run one. */
export function outdatedDoors(doors: readonly Host[], services: readonly Service[]): Diagnostic[] {
  const domains = services.flatMap(({ cluster, domains = [] }) => (cluster ? domains : []));
  if (!domains.some(({ name, from }) => from !== undefined || isPrivateName(name))) return [];
  const why = "may take the visitors of a proxy or tunnel for local, and admit them to private names and domains with from=";
  return doors
    .filter(awaitsUpgrade)
    .map(({ name }) => diagnostic("door-outdated", name)`the front door of host ${name} ${why}: ${remedy`upgrade Weft there`}`);
}

/** Reports whether it is a worker with 0.7.0 that has no door. It will never report, and a revocation needn't wait for it. */
export const hasNothingToReport = (host: WithFeatures & { readonly role: string }, mayHaveDoor: boolean): boolean =>
  awaitsUpgrade(host) && host.role !== "manager" && !mayHaveDoor;

/** Why a revocation waits for this host in vain. Null: it reports which certificates it shows. */
export const whyNoReport = (host: Host): string | null =>
  awaitsUpgrade(host) ? `host ${host.name} can't tell which certificates it shows: upgrade Weft there` : null;
