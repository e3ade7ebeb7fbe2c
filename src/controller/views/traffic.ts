// What the engine counts for the members of services.
import type { EndpointReference, EndpointUse } from "../../cluster/protocol.ts";
import type { BackendEntry } from "../../datapath/datapath-api.ts";
import { peersAt } from "../../nat/listeners.ts";
import { bareAddress } from "../../net/text.ts";
import { HTTPS_PORT } from "../../records/domains.ts";
import { isDoor } from "../../records/doors.ts";
import type { EndpointRecord, Id, SandboxRecord } from "../../records/records.ts";
import type { Context, ViewContext } from "../state/context.ts";
import type { MemberTraffic } from "../types.ts";

type Records = Pick<ViewContext, "state" | "drivers">;
type Users = Records & Pick<ViewContext, "datapath"> & Partial<Pick<Context, "door">>;

const NOTHING: MemberTraffic = { open: 0, connections: 0n, toPackets: 0n, toBytes: 0n, fromPackets: 0n, fromBytes: 0n };

type Endpoint = Pick<EndpointRecord, "networkId" | "ipv4" | "ipv6">;

/** The engine's figures by the member's place, because thousands of members may be looked up. */
export type Figures = ReadonlyMap<string, readonly BackendEntry[]>;

const placeKey = (domain: string, address: string): string => `${domain} ${address}`;

export async function readFigures({ datapath }: Pick<ViewContext, "datapath">): Promise<Figures> {
  // Connections through a cluster's published ports arrive at the member's default route, in a different domain from their VIP.
  return Map.groupBy(await datapath.dumpBackends(), (entry) => placeKey(entry.memberDomain ?? entry.domain, entry.address));
}

/** For a sandbox on this host. */
export const trafficOf = (context: Records, figures: Figures, { id }: Pick<SandboxRecord, "id">): MemberTraffic =>
  trafficAt(context, figures, context.state.endpointsOfSandbox(id));

/** How the engine and the front door use the members among this host's sandboxes. */
export async function usesOfOwn(context: Users, members: readonly Id[]): Promise<EndpointUse[]> {
  const figures = await readFigures(context);
  return await Promise.all(members.map((id) => useAt(context, figures, context.state.endpointsOfSandbox(id))));
}

/** The same for endpoints of other hosts. An endpoint that this host doesn't know yet may get connections as soon as it does. */
export async function usesOfOthers(
  context: Users & Pick<ViewContext, "cluster">,
  endpoints: readonly EndpointReference[],
): Promise<EndpointUse[]> {
  const networks = new Set(endpoints.map(({ networkId }) => networkId));
  const rows = new Map([...networks].flatMap((id) => context.cluster?.endpointsOf(id) ?? []).map((row) => [row.id, row]));
  const figures = await readFigures(context);
  return await Promise.all(
    endpoints.map(({ id }) => {
      const row = rows.get(id);
      return row === undefined ? { takesNew: true, open: 0 } : useAt(context, figures, [row]);
    }),
  );
}

async function useAt(context: Users, figures: Figures, endpoints: readonly Endpoint[]): Promise<EndpointUse> {
  const own = [...figuresAt(context, figures, endpoints), await useByDoors(context, endpoints)];
  return { takesNew: own.some(({ takesNew }) => takesNew), open: own.reduce((sum, one) => sum + one.open, 0) };
}

/** For a service with affinity, doors connect to members without the VIP. The engine doesn't count that, but their kernels know. */
async function useByDoors({ state, door }: Users, endpoints: readonly Endpoint[]): Promise<EndpointUse> {
  const addresses = endpoints.flatMap(({ ipv4, ipv6 }) => [ipv4, ipv6].flatMap((text) => (text === null ? [] : bareAddress(text))));
  const dialled = addresses.flatMap((address) => door?.host?.dialled?.(address) ?? []);
  const doors = dialled.length === 0 ? [] : [...state.sandboxes.values()].filter(isDoor);
  const peers = (await Promise.all(doors.flatMap(({ program }) => program?.process?.pid ?? []).map(peersAt))).flat();
  // A member may be a visitor, too.
  const open = peers.filter(({ address, ownPort }) => addresses.includes(address) && ownPort > HTTPS_PORT).length;
  return { takesNew: dialled.some(({ takesNew }) => takesNew), open };
}

/** The sum over all VIPs of the member's service and both families. `endpoints`: the member's, on this host or another. */
export const trafficAt = (context: Records, figures: Figures, endpoints: readonly Endpoint[]): MemberTraffic =>
  figuresAt(context, figures, endpoints).reduce(
    (sum, one) => ({
      open: sum.open + one.open,
      connections: sum.connections + one.flows,
      toPackets: sum.toPackets + one.toPackets,
      toBytes: sum.toBytes + one.toBytes,
      fromPackets: sum.fromPackets + one.fromPackets,
      fromBytes: sum.fromBytes + one.fromBytes,
    }),
    NOTHING,
  );

function figuresAt({ state, drivers }: Records, figures: Figures, endpoints: readonly Endpoint[]): BackendEntry[] {
  const places = new Set(
    endpoints.flatMap((endpoint) => {
      const network = state.networks.get(endpoint.networkId);
      const domain = network && drivers.get(network.driver).domain?.(network, endpoint);
      return domain === undefined
        ? []
        : [endpoint.ipv4, endpoint.ipv6].flatMap((text) => (text === null ? [] : placeKey(domain, bareAddress(text))));
    }),
  );
  return [...places].flatMap((place) => figures.get(place) ?? []);
}
