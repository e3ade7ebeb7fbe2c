// Creates this host's part of a cluster, which talks to other hosts over gRPC. It is loaded when the host enters a cluster, so other hosts
// don't pay for it.

import { randomBytes } from "node:crypto";
import { readFileSync } from "node:fs";
import { ESP_UDP_PORT } from "../../wasm/shared/protocol.ts";
import type { OverlayProbing } from "../api/hosts/overlay-probe.ts";
import type { ListenOptions } from "../api/hosts/server.ts";
import { connectStream } from "../api/hosts/stream-tls.ts";
import { systemClock, systemTimers, within } from "../base/clock.ts";
import { invalidArgument, unavailable } from "../base/errors.ts";
import { whyUnreadable } from "../base/file-errors.ts";
import type { Logger } from "../base/log.ts";
import type { Machine } from "../base/machine.ts";
import { parted } from "../base/phrase.ts";
import { Cluster } from "../cluster/cluster.ts";
import { LINUX_TRAITS } from "../cluster/host-traits.ts";
import { EtcdReconciler } from "../cluster/managed-etcd/reconciler.ts";
import { managerAt, textOf } from "../cluster/manager-place.ts";
import type { SharedStore } from "../cluster/rows.ts";
import type { ClusterWire, ProxyWire } from "../cluster/wire.ts";
import { VERSION } from "../config/defaults.ts";
import type { Config } from "../config/load.ts";
import type { WeftDatapath } from "../datapath/datapath.ts";
import { whereIs } from "../host/addresses.ts";
import { Nft } from "../nat/nft.ts";
import { addressesBeside, isOwnAddress } from "../net/own-addresses.ts";
import { resolveName } from "../net/resolve-name.ts";
import { native } from "../ports/native.ts";
import type { EtcdAccess } from "../store/etcd/client.ts";
import { EtcdServer } from "../store/etcd-server/server.ts";
import type { Store } from "../store/store.ts";
import { hostDialer } from "../trust/dialer.ts";
import { httpProxy, proxyTowards, TUNNEL_MS } from "../trust/http-proxy.ts";
import { isAnswered } from "../trust/is-answered.ts";
import { shutPortFinder } from "./cluster-ports.ts";
import { probeWire } from "./probe-wire.ts";
import type { HostUnderlay } from "./underlay.ts";

const OF_KUBERNETES =
  "this host is a Kubernetes node, so it can't be in a Weft cluster too: remove the setting kubernetes.config first, which disconnects its pods";

/** Where the settings say managers are: "192.0.2.1:7946". */
export const managerPlaces = ({ cluster: { managers, port } }: Pick<Config, "cluster">): string[] =>
  managers.map((text) => textOf(managerAt(text, port)));

/** What differs between the Linux daemon and a portable one. */
export interface ClusterIo extends Pick<OverlayProbing, "probeUdpPorts">, Pick<ListenOptions, "limitSegments"> {
  readonly machine: Machine;
  /** See src/cluster/host-traits.ts. */
  readonly traits: readonly string[];
  isOwnAddress(address: string): boolean;
  whereIs(address: string): ReturnType<typeof whereIs>;
  /** Returns the addresses that others could use instead of the chosen ones. */
  otherAddresses(chosen: readonly string[]): readonly string[];
  /** Returns the wire, given the part that only needs Node. */
  completeWire(common: ClusterWire): ClusterWire;
}

export const kernelClusterIo = (config: Config, machine: Machine): ClusterIo => ({
  machine,
  traits: LINUX_TRAITS,
  probeUdpPorts: (options) => native().probeUdpPorts(options),
  limitSegments: (fd, bytes) => native().limitSegments(fd, bytes),
  isOwnAddress,
  whereIs,
  otherAddresses: addressesBeside,
  completeWire: (common) => ({ ...common, findShutHere: shutPortFinder(new Nft(native()), config.cluster.port, config.vxlanPort) }),
});

/** `served`: what managers learn about this host, and ask of it. */
export function createCluster(
  config: Config,
  log: Logger,
  store: Store,
  underlay: HostUnderlay,
  datapath: WeftDatapath,
  io: ClusterIo,
  { caddy, doorReport, ...served }: Pick<ListenOptions, "faults" | "watch" | "diagnostics"> & Record<"caddy" | "doorReport", () => string>,
): Cluster {
  const common = { log, clock: systemClock, timers: systemTimers, randomBytes: (count: number) => randomBytes(count) };
  const server = new EtcdServer({ ...common, stateDir: config.stateDir });
  const { etcdPeerPort: peer, etcdClientPort: client } = config.cluster;
  const etcd = new EtcdReconciler({ ...common, server, ports: { peer, client }, view: () => cluster.etcdView() });
  const probing: OverlayProbing = {
    probeUdpPorts: io.probeUdpPorts,
    vxlanPort: config.vxlanPort,
    espPort: ESP_UDP_PORT,
  };
  const cluster: Cluster = new Cluster({
    ...common,
    store,
    machine: io.machine,
    traits: io.traits,
    random: Math.random,
    wire: io.completeWire(wireTo(log, probing, { ...served, limitSegments: io.limitSegments })),
    get nodeName() {
      return config.nodeName;
    },
    ...{ underlayAddresses: underlay.addresses, vxlanPort: config.vxlanPort },
    isOwnAddress: io.isOwnAddress,
    whereIs: io.whereIs,
    otherAddresses: config.underlayAddresses.length > 0 ? () => [] : io.otherAddresses,
    chooseUnderlay: (advertised, towards) => underlay.choose(datapath, advertised, towards),
    ...{ clusterPort: config.cluster.port, version: VERSION, relayMbit: config.relay.mbit, caddy },
    doorReport,
    espStreams: datapath.streams,
    ...(config.kubernetes.config === null ? {} : { whyUnavailable: OF_KUBERNETES }),
    managers: managerPlaces(config),
    etcd,
    openSharedStore: async (shared, owner) => {
      const { openEtcdStore } = await import("../store/etcd/etcd.ts");
      const { prefix, managed } = shared;
      if (managed === undefined) return await openEtcdStore({ ...accessTo(shared), prefix, owner });
      await etcd.ready(shared);
      return await openEtcdStore({ endpoints: () => etcd.endpoints(shared), tls: server.tls, isManaged: true, prefix, owner });
    },
    askSharedStore: async (shared) => {
      const { askMembers } = await import("../store/etcd/members.ts");
      if (shared.managed === undefined) return await askMembers(accessTo(shared));
      return await askMembers({ endpoints: etcd.memberUrls(shared), tls: server.tls, isManaged: true });
    },
  });
  datapath.streams.onRecords = (member, records) => cluster.espStreams?.send(member, records);
  return cluster;
}

const accessTo = ({ endpoints, authorityFile, certificateFile, keyFile }: SharedStore): EtcdAccess => ({
  endpoints,
  tls: () => ({ authority: readPem(authorityFile), certificate: readPem(certificateFile), key: readPem(keyFile) }),
});

function readPem(path: string): Buffer {
  try {
    return readFileSync(path);
  } catch (error) {
    const [reason] = parted(whyUnreadable(error));
    throw invalidArgument(
      `cannot read a file for etcd (${path}: ${reason}): put it on this host, and make it readable for the daemon's user`,
    );
  }
}

/** How long a manager may take to say which cluster it belongs to. */
const GREETING_MS = 5000;
/** Long enough for the other host to call back in vain. */
const LOCATE_MS = 5000;

const proxyWire: ProxyWire = {
  proxyTo: (place) => (hostDialer.isProxied(managerAt(place, 0)) ? httpProxy()?.shown : undefined),
  watch: (stored, changed) => hostDialer.watch(stored, changed),
};

function wireTo(
  log: Logger,
  probing: OverlayProbing,
  served: Pick<ListenOptions, "faults" | "watch" | "diagnostics" | "limitSegments">,
): ClusterWire {
  const client = () => import("../api/hosts/client.ts");
  return {
    ...(httpProxy() && { proxy: proxyWire }),
    probes: probeWire,
    connectStream,
    standings: {
      ask: async (place, identity, onlyManager) => {
        const peer = (await client()).connectPeer(place, identity, onlyManager ? "manager" : "node");
        return await peer.standing().finally(() => peer.close());
      },
      takeOver: async (place, identity, last) => {
        const peer = (await client()).connectPeer(place, identity, "manager");
        await peer.takeOver(last).finally(() => peer.close());
      },
      announce: async (place, identity, places) => {
        const peer = (await client()).connectPeer(place, identity);
        await peer.announce(places).finally(() => peer.close());
      },
    },
    locating: {
      resolve: resolveName,
      answers: (place, identity, peer) => {
        const { authority, certificate } = identity();
        return isAnswered({ ...managerAt(place, 0), authority, own: certificate, peer });
      },
      locate: async (place, identity, node, request) => {
        // The other host would take a proxy's address for this host's.
        const peer = (await client()).connectPeer(place, identity, node === "manager" ? node : { node }, { mayUseProxy: false });
        const answer = await within(systemTimers, LOCATE_MS, peer.locate(request)).finally(() => peer.close());
        if (answer === null) throw unavailable(`host ${place} hasn't answered for ${LOCATE_MS / 1000} s`);
        return answer;
      },
    },
    askUses: async (place, identity) => (await client()).connectPeer(place, identity),
    async listen(options) {
      const { listenBetween } = await import("../api/hosts/server.ts");
      return await listenBetween({ ...options, probing, ...served }, log);
    },
    async connect(manager, identity, session) {
      return (await client()).connectManager(manager, identity, session);
    },
    async greet(manager, authority) {
      const { fetchAuthority } = await import("../trust/fetch-authority.ts");
      const limitMs = GREETING_MS + (proxyTowards(manager.host) === null ? 0 : TUNNEL_MS);
      return await fetchAuthority({ ...manager, authority, signal: AbortSignal.timeout(limitMs) });
    },
    async findReach(request) {
      return await (await import("../api/hosts/reach.ts")).findReach(request, probing);
    },
    async findShut(request) {
      return await (await client()).findShut(request, probing);
    },
    async findLengths(request) {
      return await (await import("../api/hosts/length-probe.ts")).findLengths(request, probing);
    },
    async enrol(manager, authority, request) {
      return await (await client()).enrol(manager, authority, request);
    },
  };
}
