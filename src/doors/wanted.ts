// What one of this host's doors should be: its sites, certificates and networks, from the domains, the rows and the settings.
import { networkInterfaces } from "node:os";
import { join } from "node:path";
import type { Cluster } from "../cluster/cluster.ts";
import type { Config } from "../config/load.ts";
import type { CnmController } from "../controller/controller.ts";
import { parseAddress } from "../net/address.ts";
import { commonSubnets, containsAddress, formatPrefix } from "../net/prefix.ts";
import { HTTP_PORT, HTTPS_PORT } from "../records/domains.ts";
import { LOCAL_VISITORS } from "../records/doors.ts";
import { type LocalSubnets, prefixesIn, privateVisitors } from "../records/private-visitors.ts";
import type { Id, NetworkRecord } from "../records/records.ts";
import { Certificates, type Pair } from "./certificates/rows.ts";
import type { DoorHostView } from "./cluster/hosts.ts";
import type { DomainKinds } from "./cluster/kinds.ts";
import type { WantedDoor } from "./door.ts";
import type { HostRows } from "./host-rows.ts";
import type { Caddy } from "./process/caddy.ts";
import { proxiesOf } from "./routes/clients.ts";
import { type DoorCertificate, placeholderOf } from "./routes/handshakes.ts";
import type { DoorSettings } from "./routes/settings.ts";
import { hasOnlyContainers, sitesOf, tunnelNetworks } from "./routes/sites.ts";
import { ownStandInRanges, standInRanges } from "./routes/stand-ins.ts";
import { hasLoopback } from "./routes/visitors.ts";

interface Options {
  readonly controller: Pick<CnmController, "doors">;
  readonly cluster: Pick<Cluster, "nodes" | "doorRows">;
  readonly config: Pick<Config, "door">;
  readonly own: HostRows;
  readonly outerAddresses?: () => readonly string[];
}

export interface DoorSituation {
  /** Whether it is the cluster's door, or this host's own. */
  readonly isShared: boolean;
  readonly kinds: DomainKinds;
  /** The keys that this host has of the cluster's certificates, by their ids. */
  readonly pairs: ReadonlyMap<string, Pair>;
  /** The networks that the door is on. */
  readonly joined: ReadonlySet<Id>;
  readonly self: DoorHostView;
  readonly caddy: Caddy | null;
  readonly challenges: DoorSettings["challenges"];
}

/** Null: the door's service doesn't exist. */
export async function wantedDoor(options: Options, situation: DoorSituation): Promise<WantedDoor | null> {
  const { controller, config, own } = options;
  const { isShared, kinds, joined, self, caddy } = situation;
  const [service, network] = [controller.doors.service(isShared), controller.doors.network(isShared)];
  if (service === null || network === null) return null;
  const sites = sitesOf(kinds.servedBy(isShared), joined, config.door.private);
  const { atDoor, hidesVisitors } = controller.doors.attached(isShared);
  // At the cluster's door, the host's programs get its own address, because the door may be on another host.
  const ofHost = hidesVisitors ? [] : [...atDoor, ...(isShared ? self.addresses : [])];
  const trustsHost = !hidesVisitors && hasLoopback(config.door.trust);
  const trust = [...config.door.trust, ...(trustsHost ? ofHost : [])];
  const hostPort = (port: number): number => service.ports.find((one) => one.protocol === "tcp" && one.port === port)?.hostPort ?? port;
  const networks = [...sites.networks, network];
  const hasClusters = kinds.has(true) && kinds.hasKeys;
  const ownNetworks = networks.filter(({ cluster }) => !cluster);
  const around = localSubnets(options, networks, hasClusters);
  const narrowed =
    hasClusters && !isShared && kinds.own.length > 0
      ? {
          services: kinds.own.map(({ name }) => name),
          privateClients: privateVisitors(config.door.private, localSubnets(options, ownNetworks, false)),
        }
      : null;
  const serviceNetworks = trustsHost ? tunnelNetworks(kinds.servedBy(isShared), controller.doors.allNetworks(), config.door.private) : [];
  const isMoved = hostPort(HTTP_PORT) !== HTTP_PORT || hostPort(HTTPS_PORT) !== HTTPS_PORT;
  const services = kinds.servedBy(isShared).servicesWithDomains();
  const standIns = isShared ? standInRanges(options.cluster.nodes().map(({ node }) => node)) : ownStandInRanges(atDoor);
  const trustedPrograms = standIns.flatMap(({ client, programs }) => (isAmong(client, trust) ? programs : []));
  const senders = [...trust, ...serviceNetworks.flatMap(({ subnets }) => subnets)];
  const settings: DoorSettings = {
    ...(trust.length > 0 && { placeholder: await placeholderOf(own) }),
    ports: [hostPort(HTTP_PORT), hostPort(HTTPS_PORT)],
    ...sites,
    ...certificatesOf(options, situation),
    challenges: situation.challenges,
    trust: [...senders, ...trustedPrograms],
    proxies: {
      ...proxiesOf(trust, privateVisitors([LOCAL_VISITORS], around), around.own),
      serviceNetworks,
      onHosts: containersAmong(options, senders, isShared),
      server: isMoved ? ofHost : [],
    },
    near: privateVisitors([LOCAL_VISITORS, ...config.door.private], around),
    privateWords: config.door.private,
    privateClients: privateVisitors(config.door.private, around),
    ...(narrowed && { narrowed }),
    isShared,
    standIns,
    hasHttp3: service.ports.some(({ protocol }) => protocol === "udp"),
    keepsConnections: config.door.keepConnections,
    compresses: config.door.compression,
    accessLogPath: config.door.accessLog && join(config.door.accessLog, `${service.name}.log`),
  };
  return { ...sites, service, network, hostName: self.name, caddy, services, settings };
}

const isAmong = (address: string, words: readonly string[]): boolean =>
  prefixesIn(words).some((prefix) => containsAddress(prefix, parseAddress(address)));

/** Returns the parts of these addresses and subnets from which containers of the door's hosts arrive. */
function containersAmong({ controller, cluster }: Options, words: readonly string[], isShared: boolean): string[] {
  if (words.length === 0) return [];
  const networks = controller.doors.allNetworks().filter(hasOnlyContainers);
  const hosts = isShared ? cluster.nodes().flatMap(({ node }) => node.addresses) : [];
  const subnets = networks.flatMap(({ ipam }) => ipam.map(({ subnet }) => subnet));
  const asSubnets = (texts: readonly string[]): string[] => prefixesIn(texts).map(formatPrefix);
  return commonSubnets(asSubnets(words), asSubnets([...subnets, ...hosts])).sort();
}

function certificatesOf(
  { own, cluster }: Options,
  { isShared, kinds, pairs }: DoorSituation,
): Pick<DoorSettings, "certificates" | "ready"> {
  const shown = new Map<string, DoorCertificate>();
  const sources = [...(kinds.hasKeys ? [true] : []), ...(isShared ? [] : [false])];
  const ofHost = isShared ? new Set<string>() : kinds.certified(false);
  for (const isOfCluster of sources) {
    const rows = new Certificates(isOfCluster ? cluster.doorRows : own);
    const names = isOfCluster ? [...kinds.certified(true)].filter((name) => !ofHost.has(name)) : ofHost;
    for (const name of names) {
      const held = rows.forName(name);
      const pair = held && (isOfCluster ? pairs.get(held.id) : rows.pairOf(held));
      if (held && pair)
        shown.set(held.id, { ...pair, id: held.id, names: held.names, shownFor: [...(shown.get(held.id)?.shownFor ?? []), name] });
    }
  }
  const certificates = [...shown.values()];
  return { certificates, ready: new Set(certificates.flatMap(({ shownFor }) => shownFor)) };
}

/** What counts as local. `isOfCluster`: visitors may come through any host, so the subnets of all count. */
function localSubnets({ controller, cluster }: Options, networks: readonly NetworkRecord[], isOfCluster: boolean): LocalSubnets {
  const here = controller.doors.attached(isOfCluster);
  const nodes = isOfCluster ? cluster.nodes().map(({ node }) => node) : [];
  const door = isOfCluster ? controller.doors.service(true) : null;
  const ofDoor = door === null ? [] : controller.doors.addressesOfService(door.id).map(({ network }) => network);
  const subnets = [...networks, ...ofDoor].flatMap(({ ipam }) => ipam.map(({ subnet }) => subnet));
  return {
    attached: [...here.subnets, ...nodes.flatMap(({ attached = [] }) => attached)],
    own: [...here.addresses, ...nodes.flatMap(({ addresses }) => addresses), ...subnets],
  };
}

/** The addresses that only the programs of the door's hosts have (routes/host-programs.ts). The gateway's isn't one of them. */
export function hostAddresses({ controller, cluster, outerAddresses }: Options, isShared: boolean): string[] {
  const { addresses, atDoor } = controller.doors.attached(isShared);
  // Node also lists the addresses on loopback and on Weft's networks, but none of an interface without a carrier.
  const listed = Object.values(networkInterfaces()).flatMap((all = []) => all.map(({ address }) => address));
  const others = isShared ? cluster.nodes().flatMap(({ node }) => node.addresses) : [];
  return [...new Set([...addresses, ...listed, ...others, ...(outerAddresses?.() ?? [])])].filter((one) => !atDoor.includes(one));
}
