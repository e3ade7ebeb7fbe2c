// Finds what would keep a service's lists from restricting all its traffic, before they are applied. For running containers, `weft status`
// says the same (controller/views/bypasses.ts and veths.ts). docs/policies.md has the cases under "Limits".
//
// The two have no rule in common: this file predicts Docker's routes from a Compose file, and the controller reads the container's.
import { someOf } from "../../base/text.ts";
import { type Allowed, DIRECTIONS } from "../../policy/words.ts";
import type { Network, Service } from "./project.ts";

export type Direction = (typeof DIRECTIONS)[number];
export type Lists = { [direction in Direction]?: readonly Allowed[] };

export const GATEWAY = "weft.gateway";

/** A service with its own lists, and its networks with theirs. */
export interface Placed {
  readonly service: Service;
  readonly lists: Lists;
  readonly networks: readonly (Network & Lists)[];
  /** It, or a sidecar in its namespace. */
  readonly hasNetAdmin: boolean;
}

export const hasList = (lists: Lists): boolean => DIRECTIONS.some((direction) => direction in lists);

const isWeft = ({ driver }: Network): boolean => driver === "weft";
const isOnLan = ({ options }: Network): boolean => ["macvlan", "ipvlan"].includes(options["weft.driver"] ?? "");
const namesOf = (networks: readonly Network[]): string => someOf(networks.map(({ name }) => name));

/** Returns the network of another driver that carries the service's traffic with the outside. */
export function foreignExit({ service, lists, networks }: Placed): Network | undefined {
  const ways = networks.filter(({ internal }) => !internal);
  const foreign = ways.filter((one) => !isWeft(one));
  if (!ways.some(isWeft)) return foreign[0];
  const hasEgress = [lists, ...ways.filter(isWeft)].some(({ egress }) => egress !== undefined);
  return foreign.find(({ driver, name }) => driver !== "bridge" || (name === service.preferredNetwork && !hasEgress));
}

/** Returns the Weft networks of which one needs `weft.gateway`, so that Docker gives a container with NET_ADMIN no veth for its ports. */
export function lackingGateway({ service, networks, hasNetAdmin }: Placed): Network[] {
  const ways = networks.filter((one) => isWeft(one) && !one.internal && !isOnLan(one));
  const hasGateway = ways.some((one) => one.options[GATEWAY] === "true" || hasList(one));
  return hasNetAdmin && service.hasPorts && !hasGateway ? ways : [];
}

function whyUnrestricted({ service, networks }: Placed): string | null {
  const { sharesWith, networkMode } = service;
  if (sharesWith !== "") return `it uses the network of ${sharesWith}: put it on that service`;
  if (networkMode === "container") return "it uses the network of another container: put it on that one";
  if (networkMode !== "") return `it has network_mode: ${networkMode}: remove that, and give it a network with \`driver: weft\``;
  if (networks.some(isWeft)) return null;
  return "it isn't on a Weft network: run `weft project convert`, or give it a network with `driver: weft`";
}

function pastNetworks(placed: Placed): string[] {
  const { service, lists, networks } = placed;
  const { name } = service;
  const own = networks.filter(isWeft);
  const ways = own.filter(({ internal }) => !internal);
  const exit = foreignExit(placed);
  const warnings: string[] = [];
  for (const network of networks.filter((one) => !isWeft(one))) {
    const start = `Docker's network ${network.name} carries`;
    const move = "remove that network from the service, or move it to Weft";
    const hasEgress = [lists, ...ways].some(({ egress }) => egress !== undefined);
    if (network !== exit) {
      const isIpv6Exit = network.ipv6 && !network.internal && !hasEgress && !ways.some(({ ipv6 }) => ipv6);
      const traffic = isIpv6Exit ? "all IPv6 traffic, and that with its neighbours there," : "the traffic with its neighbours there";
      warnings.push(`the lists of ${name} have a gap, because ${start} ${traffic} past them: ${move}`);
    } else if (ways.length === 0 && network.driver === "bridge" && lists.egress !== undefined)
      warnings.push(`${name} won't start with weft.egress, because its only way out is Docker's network ${network.name}: ${move}`);
    else warnings.push(`the lists of ${name} have a gap, because ${start} its outbound traffic and its ports past them: ${move}`);
  }
  for (const direction of DIRECTIONS) {
    const listed = own.filter((one) => direction in one);
    const open = ways.filter((one) => !(direction in one));
    if (!(direction in lists) && listed.length > 0 && open.length > 0)
      warnings.push(`weft.${direction} of ${namesOf(listed)} doesn't restrict ${name} on ${namesOf(open)}: put the list on the service`);
  }
  return warnings;
}

function pastRights(placed: Placed): string[] {
  const { service, lists, networks, hasNetAdmin } = placed;
  const bridges = networks.filter(({ driver }) => driver === "bridge");
  const lans = networks.filter((one) => isWeft(one) && one.options["weft.driver"] === "macvlan");
  const [lacking] = lackingGateway(placed);
  const isRefused = hasNetAdmin && hasList(lists) && !service.audited && (bridges.length > 0 || lacking !== undefined);
  const start = `${service.name} ${isRefused ? "won't start with" : "can bypass"} its lists, because`;
  if (service.hostAccess !== "" && !isRefused)
    return [`${start} ${service.hostAccess} makes it root on the host: remove that if it can do without`];
  if (!hasNetAdmin) return [];
  const steps = [
    ...(bridges.length > 0 ? [`take it off Docker's network ${namesOf(bridges)}`] : []),
    ...(lans.length > 0 ? [`use ipvlan instead of macvlan for ${namesOf(lans)}`] : []),
    ...(lacking === undefined ? [] : [`add \`${GATEWAY}: "true"\` to the driver_opts of network ${lacking.name}`]),
  ];
  return steps.length === 0 ? [] : [`${start} it has NET_ADMIN and a veth from Docker: ${steps.join(", and ")}`];
}

/** Returns a sentence for each way past the lists, with its remedy. */
export function bypassesOf(placed: Placed): string[] {
  const { name, networkMode, audited } = placed.service;
  // It has no traffic.
  if (networkMode === "none") return [];
  const why = whyUnrestricted(placed);
  const instead = hasList(placed.lists) && !audited ? ", so Weft would close or stop it" : "";
  if (why !== null) return [`a list can't restrict ${name}${instead}, because ${why}`];
  const audit = `the lists of ${name} aren't enforced, because it has the label weft.audit: remove it to enforce them`;
  return [...(audited && hasList(placed.lists) ? [audit] : []), ...pastNetworks(placed), ...pastRights(placed)];
}
