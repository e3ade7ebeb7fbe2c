// What `weft trace SANDBOX [DESTINATION]` traces: packets that the sandbox itself sends, or an echo request to the destination.
//
// The sandbox's kernel would choose the network, and learn the next hop's MAC address with ARP. Here, the network is the one whose subnet
// contains the destination, or else one with a gateway. The MAC address comes from endpoints, the neighbour table, or on overlays from the
// IPv4 address (02:42 and its four bytes).

import { invalidArgument, notFound } from "../base/errors.ts";
import type { Controller } from "../controller/controller.ts";
import type { SandboxView } from "../controller/types.ts";
import type { DatapathService, EchoProbe, TraceOptions } from "../datapath/datapath-api.ts";
import type { KeyedPeer } from "../keys/key-service.ts";
import { type Address, canonicalAddress, formatAddress, parseAddress, tryParseAddress } from "../net/address.ts";
import { macFromAddress, parseMac } from "../net/mac.ts";
import { containsAddress, tryParseInterfaceAddress } from "../net/prefix.ts";
import { bareAddress, isIpv6 } from "../net/text.ts";
import { sharedWith } from "../records/stack.ts";
import type { TraceRequest__Output } from "./generated/weft/v1/TraceRequest.ts";

const PACKETS_MAX = 64;

type SandboxEndpoint = SandboxView["endpoints"][number];

const ownAddress = (one: SandboxEndpoint, ipv6: boolean): string | null => (ipv6 ? one.endpoint.ipv6 : one.endpoint.ipv4);

/** Reports whether the address is in the subnet of an interface address, "10.0.0.2/24". */
function isOnLink(cidr: string | null, address: Address): boolean {
  const own = cidr === null ? null : tryParseInterfaceAddress(cidr);
  return own !== null && containsAddress(own.prefix, address);
}

/** Returns the sandbox that has the interfaces: the one that `reference` names, or the one whose stack it shares. */
export function stackOf(controller: Controller, reference: string): SandboxView {
  const view = controller.sandboxes.inspect(reference);
  const owner = sharedWith(view.sandbox.stack);
  if (owner === null) return view;
  return controller.sandboxes.list().find(({ sandbox }) => sandbox.id === owner) ?? view;
}

/** Returns the sandbox's endpoints, or only that on `network`, if given. */
function endpointsOn(view: SandboxView, controller: Controller, network: string): readonly SandboxEndpoint[] {
  if (network === "") return view.endpoints;
  const { id, name } = controller.networks.inspect(network).network;
  const found = view.endpoints.filter((one) => one.network.id === id);
  if (found.length === 0) throw notFound(`sandbox ${view.sandbox.name} is not on network ${name}`);
  return found;
}

/** `destination`: an address, or a reference to a sandbox on one of the same networks. */
function resolveAddress(destination: string, client: SandboxView, from: readonly SandboxEndpoint[], controller: Controller): string {
  const given = tryParseAddress(destination);
  if (given !== null) return formatAddress(given);
  const [, server] = /^([^:]+|\[.+\]):\d+(?:\/\w+)?$/.exec(destination) ?? [];
  if (server !== undefined) {
    const remedy = `trace to ${server.replace(/^\[|\]$/g, "")}, or check the port with \`weft policy explain\``;
    throw invalidArgument(`destination ${destination} has a port, but a trace sends a ping: ${remedy}`);
  }
  // Nobody names a sandbox like this, though it is allowed. An id may start with digits only.
  const isMeantAsAddress = /^\d*\.[\d.]*$|:/.test(destination);
  if (isMeantAsAddress && !controller.sandboxes.list().some(({ sandbox }) => sandbox.name === destination)) parseAddress(destination);
  const networks = from.map(({ network }) => network.id);
  const composed = controller.names.composeAddress(client.sandbox, networks, destination);
  if (composed !== null) return composed;
  const elsewhere = controller.sandboxes.addressElsewhere(networks, destination);
  if (elsewhere !== null && !controller.sandboxes.list().some(({ sandbox }) => sandbox.name === destination)) return elsewhere;
  const target = stackOf(controller, destination);
  for (const one of target.endpoints) {
    if (!from.some(({ network }) => network.id === one.network.id)) continue;
    const address = one.endpoint.ipv4 ?? one.endpoint.ipv6;
    if (address !== null) return bareAddress(address);
  }
  throw notFound(`sandbox ${target.sandbox.name} isn't on any of the same networks: use an address instead`);
}

function route(view: SandboxView, from: readonly SandboxEndpoint[], address: string): { one: SandboxEndpoint; nextHop: string } {
  const ipv6 = isIpv6(address);
  const parsed = parseAddress(address);
  const direct = from.find((one) => isOnLink(ownAddress(one, ipv6), parsed));
  if (direct !== undefined) return { one: direct, nextHop: address };
  for (const one of from) {
    const gateway = ipv6 ? one.gatewayIpv6 : one.gatewayIpv4;
    if (gateway !== null && ownAddress(one, ipv6) !== null) return { one, nextHop: bareAddress(gateway) };
  }
  throw notFound(
    `sandbox ${view.sandbox.name} has no route to ${address}: it is in none of the sandbox's subnets, and the sandbox has no gateway`,
  );
}

async function macOf(address: string, one: SandboxEndpoint, controller: Controller, datapath: DatapathService): Promise<string> {
  const { id, driver, name } = one.network;
  const { endpoints, domains } = controller.networks.inspect(id);
  const endpoint = endpoints.find((other) =>
    [other.endpoint.ipv4, other.endpoint.ipv6].some((own) => own !== null && bareAddress(own) === address),
  );
  if (endpoint?.endpoint.mac != null) return endpoint.endpoint.mac;
  const neighbor = (await datapath.dumpNeighbors()).find((entry) => domains.includes(entry.domain) && entry.address === address);
  if (neighbor !== undefined) return neighbor.mac;
  // The MAC address of endpoints with both families is derived from the IPv4 address, which can't be determined from the IPv6 address.
  if (driver === "overlay" && !(isIpv6(address) && one.network.enableIpv4)) return macFromAddress(parseAddress(address));
  throw notFound(`the MAC of ${address} on network ${name} isn't known here: set it with --mac`);
}

async function echoRequest(
  request: TraceRequest__Output,
  controller: Controller,
  datapath: DatapathService,
): Promise<TraceOptions & { readonly probe: EchoProbe }> {
  const view = stackOf(controller, request.sandbox);
  const from = endpointsOn(view, controller, request.network).filter(({ endpoint }) => endpoint.interfaceName !== null);
  if (from.length === 0) throw invalidArgument(`sandbox ${view.sandbox.name} isn't on any network: there is nothing to trace`);
  const destination = resolveAddress(request.destination, view, from, controller);
  const { one, nextHop } = route(view, from, destination);
  const sourceMac = one.endpoint.mac;
  if (sourceMac === null) throw invalidArgument(`sandbox ${view.sandbox.name} has no interface on network ${one.network.name}`);
  const given = request.destinationMac;
  const destinationMac = given !== "" ? parseMac(given) : await macOf(nextHop, one, controller, datapath);
  return {
    port: one.endpoint.id,
    probe: {
      kind: "echo",
      sourceMac,
      destinationMac,
      source: bareAddress(ownAddress(one, isIpv6(destination))!),
      destination,
    },
  };
}

export async function traceOptions(
  request: TraceRequest__Output,
  controller: Controller,
  datapath: DatapathService,
): Promise<TraceOptions> {
  const options = request.destination === "" ? ownTraffic(request, controller) : await echoRequest(request, controller, datapath);
  return request.timeoutMs === 0 ? options : { ...options, timeoutMs: request.timeoutMs };
}

function ownTraffic(request: TraceRequest__Output, controller: Controller): TraceOptions {
  const view = stackOf(controller, request.sandbox);
  const networkId = request.network === "" ? null : controller.networks.inspect(request.network).network.id;
  const own = view.endpoints.filter(
    ({ endpoint, network }) => endpoint.interfaceName !== null && (networkId === null || network.id === networkId),
  );
  if (own.length === 0)
    throw notFound(`sandbox ${view.sandbox.name} is ${networkId === null ? "not on any network" : `not on network ${request.network}`}`);
  if (own.length > 1) {
    const choices = own.map(({ network }) => network.name).join(", ");
    throw invalidArgument(`sandbox ${view.sandbox.name} is on several networks: choose one with --network: ${choices}`);
  }
  if (request.packets > PACKETS_MAX) throw invalidArgument(`${request.packets} packets are too many to trace: use at most ${PACKETS_MAX}`);
  return {
    port: own[0]!.endpoint.id,
    packets: request.packets || 1,
    ...(request.address === "" ? {} : { address: canonicalAddress(request.address) }),
  };
}

/** Completes the text of a step that dropped the test packet because of a list or policy: " (policy web-db)". */
export function refusedBy(text: string, options: TraceOptions, controller: Controller): string {
  if (options.probe === undefined || options.probe.kind !== "echo" || !/^(?:egress|ingress)-denied\b/.test(text)) return "";
  const { source: from, destination: to } = options.probe;
  const network = controller.networks
    .list()
    .find(({ id }) => controller.networks.inspect(id).endpoints.some(({ endpoint }) => endpoint.id === options.port));
  if (network === undefined) return "";
  const { steps, bypass } = controller.policies.explain({ from, to, port: { protocol: "other", number: 0 }, network: network.id });
  const step = steps.find(({ isAllowed }) => !isAllowed);
  const elsewhere = bypass === undefined ? "" : `, but its programs reach ${to} through network ${bypass.network}`;
  return (step === undefined ? "" : ` (${step.by} of ${step.sandbox})`) + elsewhere;
}

/**
 * Returns a function that completes the text of a step that encrypted a packet: ", and db-1 passes it on". `hosts`: their names, by the
 * addresses that the key service uses for them.
 */
export function relayNames(
  peers: readonly Pick<KeyedPeer, "address" | "path">[],
  hosts: ReadonlyMap<string, string>,
): (packet: number, event: string, text: string) => string {
  const relays = new Map(peers.flatMap(({ address, path }) => (path.kind === "relayed" ? [[address, hosts.get(path.by) ?? path.by]] : [])));
  const towards = new Map<number, string>();
  return (packet, event, text) => {
    if (event === "to-vtep") towards.set(packet, /^to VTEP (\S+)/.exec(text)?.[1] ?? "");
    const relay = event === "sealed" ? relays.get(towards.get(packet) ?? "") : undefined;
    return relay === undefined ? "" : `, and ${relay} relays it`;
  };
}
