// Removes objects whose stored records are set aside, when users remove them like any other object (`weft network rm`).
//
// Each `discard` function returns null if the reference doesn't name such an object, or else what is known about the removed object.

import { join } from "node:path";
import { exactName, isShortId } from "../../base/references.ts";
import { shortId } from "../../base/text.ts";
import { DEFAULT_IPAM } from "../../ipam/ipam.ts";
import { canonicalAddress } from "../../net/address.ts";
import type { NetworkRecord, PeerRecord, SandboxRecord, ServiceRecord } from "../../records/records.ts";
import { POLICIES, roleOf } from "../../records/roles.ts";
import { endpointKey, peerKey } from "../../store/keys.ts";
import { forgetKeys } from "../apply/peer-keys.ts";
import { settleRest } from "../apply/settle.ts";
import { releaseAddresses } from "../changes/endpoints/reserve.ts";
import { ensurePredefined } from "../changes/networks/predefined.ts";
import { viewEndpoint, viewEndpoints } from "../plan/endpoints.ts";
import { attempt, commit } from "../state/commit.ts";
import type { Context } from "../state/context.ts";
import { exclusive, NETWORKS_LOCK, networkLock, sandboxLock, serviceLock } from "../state/locks.ts";
import type { SetAsideRecord } from "../state/set-aside.ts";
import { namespaceFolder } from "../views/sandboxes.ts";

export function discardNetwork(context: Context, reference: string): Promise<NetworkRecord> | null {
  const { state } = context;
  const name = exactName(reference) ?? reference;
  const found = state.networkByName(name) === undefined ? state.setAside.find("network", reference) : undefined;
  return found === undefined ? null : deleteNetwork(context, found);
}

async function deleteNetwork(context: Context, found: SetAsideRecord): Promise<NetworkRecord> {
  const { state, locks } = context;
  const { id, key, name } = found;
  await locks.run([exclusive(NETWORKS_LOCK), exclusive(networkLock({ id }))], async () => {
    const peers = [...state.peers.keys(), ...state.setAside.of("peer").map((peer) => peer.key)];
    await attempt(context, `deleting the interfaces of network ${name}`, () => deleteInterfaces(context, found));
    await commit(context, [], [key, ...peers.filter((peer) => peer.startsWith(peerKey(id, "")))]);
    await settleRest(context);
    await attempt(context, "removing secrets of the network's peers", () => forgetKeys(context));
    context.log("info", "network with a damaged record removed", { name, id: shortId(id) });
  });
  const role = roleOf({ name, ingress: false });
  if (POLICIES[role].isPredefined) await ensurePredefined(context);
  const settings = {
    cluster: false,
    enableIpv4: false,
    enableIpv6: false,
    internal: false,
    attachable: false,
    ingress: false,
    configOnly: false,
  };
  const empty = { ipamOptions: {}, ipam: [], options: {}, labels: {}, driverState: {} };
  return { id, name, createdAt: "", role, driver: "", scope: "local", ...settings, configFrom: null, ipamDriver: DEFAULT_IPAM, ...empty };
}

/** Only deletes TAPs that have the network's MAC or a name derived from its id, because the names in a damaged record may be wrong. */
async function deleteInterfaces({ namespaces, state }: Pick<Context, "namespaces" | "state">, network: SetAsideRecord): Promise<void> {
  const { id, recovered } = network;
  for (const { name, mac, kind } of await namespaces.hostLinks()) {
    const isGateway = name === `br-${shortId(id)}` || (name === recovered.interfaceName && mac === recovered.gatewayMac);
    if (kind === "tun" && isGateway) await namespaces.deleteHostLink(name);
  }
  // Endpoints without a reason were only set aside because of their network, so their own fields are right.
  for (const { reason, recovered: endpoint } of state.setAside.endpointsOf(id)) {
    const sandbox = state.sandboxes.get(endpoint.sandboxId ?? "");
    if (reason !== null || sandbox === undefined || endpoint.interfaceName === null) continue;
    if (namespaces.inode(sandbox.namespacePath) !== null) await namespaces.deleteLink(sandbox.namespacePath, endpoint.interfaceName);
  }
}

export function discardSandbox(context: Context, reference: string): Promise<SandboxRecord> | null {
  const { state } = context;
  const name = exactName(reference) ?? reference;
  const found = state.sandboxByName(name) === undefined ? state.setAside.find("sandbox", reference) : undefined;
  return found === undefined ? null : deleteSandbox(context, found);
}

async function deleteSandbox(context: Context, { id, key, name, recovered }: SetAsideRecord): Promise<SandboxRecord> {
  const { namespaces } = context;
  const namespacePath = join(namespaceFolder(context), shortId(id));
  await context.locks.run([exclusive(sandboxLock({ id }))], async () => {
    const endpoints = viewEndpoints(context, { id });
    if (namespaces.inode(namespacePath) !== null) await namespaces.delete(namespacePath);
    await commit(context, [], [key, ...endpoints.map(({ endpoint }) => endpointKey(endpoint.id))]);
    await releaseAddresses(context, endpoints);
    await attempt(context, `removing the files of sandbox ${name}`, () => context.names.prune(storedSandboxIds(context)));
    context.log("info", "sandbox with a damaged record removed", { name, id: shortId(id) });
  });
  const settings = { hostname: "", stack: { kind: "own" } as const, labels: {}, removeOnExit: false, program: null, service: null };
  const lists = { ports: [], exposed: [], extraHosts: [], environment: [], dns: { servers: [], search: [], options: [] } };
  const path = recovered.namespacePath ?? namespacePath;
  return { id, name, createdAt: "", namespacePath: path, ...settings, ...lists, sysctls: {}, domainname: "" };
}

/** The ids of all stored sandboxes, including those that are set aside. */
export const storedSandboxIds = ({ state }: Pick<Context, "state">): ReadonlySet<string> =>
  new Set([...state.sandboxes.keys(), ...state.setAside.of("sandbox").map(({ id }) => id)]);

export function discardService(context: Context, reference: string): Promise<ServiceRecord> | null {
  const { state } = context;
  const name = exactName(reference) ?? reference;
  const found = state.serviceByName(name) === undefined ? state.setAside.find("service", reference) : undefined;
  return found === undefined ? null : deleteService(context, found);
}

async function deleteService(context: Context, { id, key, name }: SetAsideRecord): Promise<ServiceRecord> {
  await context.locks.run([exclusive(serviceLock({ id }))], async () => {
    const vips = context.state.endpointsOfService(id).map((endpoint) => viewEndpoint(context, endpoint));
    await commit(context, [], [key, ...vips.map(({ endpoint }) => endpointKey(endpoint.id))]);
    await settleRest(context);
    await releaseAddresses(context, vips);
    context.log("info", "service with a damaged record removed", { name, id: shortId(id) });
  });
  return {
    id,
    name,
    createdAt: "",
    cluster: false,
    labels: {},
    mode: "vip",
    affinity: false,
    prefersNear: false,
    aliases: [],
    health: null,
    drainMs: 0,
    ports: [],
  };
}

export function discardPeer(context: Context, address: string, network: string | undefined): Promise<PeerRecord> | null {
  const { setAside } = context.state;
  if (setAside.of("peer").length === 0) return null;
  const canonical = canonicalAddress(address, "peer address");
  const found = setAside.of("peer").find(({ id, name }) => {
    const networkId = id.slice(0, id.indexOf("/"));
    if (name !== canonical) return false;
    if (!network) return networkId === "all";
    if (networkId.startsWith(network) && !isShortId(network, "change")) return true;
    return context.state.networkByName(exactName(network) ?? network)?.id === networkId;
  });
  return found === undefined ? null : deletePeer(context, found);
}

async function deletePeer(context: Context, { key, name: address }: SetAsideRecord): Promise<PeerRecord> {
  await context.locks.run([exclusive(NETWORKS_LOCK)], async () => {
    await commit(context, [], [key]);
    await attempt(context, "removing the peer's secret", () => forgetKeys(context, [address]));
    context.log("info", "peer with a damaged record removed", { address });
  });
  return { address, port: context.underlay.vxlanPort, networkId: null, createdAt: "" };
}
