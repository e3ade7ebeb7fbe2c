// Containers of a container engine, which are sandboxes in namespaces that the engine creates. The engine asks for an interface before the
// namespace exists, finds it on the host, moves it into the container, and gives it its name, addresses and routes. The TAP's descriptor
// stays valid all the time.
//
//   attachContainer ─> interface on the host ─ the engine moves it ─> settleContainers finds it in the container        detachContainer

import { forbidden } from "../../../base/errors.ts";
import { shortId } from "../../../base/text.ts";
import { isSameAddress } from "../../../net/address.ts";
import type { EndpointRecord, Engine, Id, SandboxRecord } from "../../../records/records.ts";
import { endpointKey, sandboxKey } from "../../../store/keys.ts";
import { settle } from "../../apply/settle.ts";
import { planEndpoint } from "../../checks/modes.ts";
import { BY_HOST } from "../../plan/host-endpoints.ts";
import { attempt, commit, commitThenApply, put } from "../../state/commit.ts";
import { type Context, newId } from "../../state/context.ts";
import { exclusive, networkLock, sandboxLock, shared } from "../../state/locks.ts";
import type { AttachRequest } from "../../types.ts";
import { refuseTakenName } from "../../views/sandboxes.ts";
import { disconnect, refreshMember } from "../endpoints/connections.ts";
import { withHost } from "../endpoints/host.ts";
import { otherHostsOf } from "../endpoints/meeting.ts";
import { type ReservedEndpoint, releaseAddresses, reserveEndpoints, storeEndpoints } from "../endpoints/reserve.ts";
import { withDefaultBridge } from "../networks/idle-bridge.ts";
import { removeSandbox } from "../sandboxes/removal.ts";
import { type ContainerLists, changeContainerLists } from "./lists.ts";

export interface ContainerRequest {
  readonly engine: Engine;
  /** Where the engine will create the container's namespace. */
  readonly namespacePath: string;
  /** Of the sandbox, if this is the container's first endpoint. */
  readonly name: string;
  readonly attach: AttachRequest;
  /** Whether the engine routes the container's outgoing traffic through this host's address on the network. */
  readonly leavesByHost?: boolean;
  /** The container's own allowlists. One that is absent stays as it is. */
  readonly lists?: ContainerLists;
}

/** A container's endpoint: its engine may have two networks that lead to the same Weft network, and request an endpoint on each. */
export type ContainerAttachment = Pick<AttachRequest, "network" | "ipv4" | "ipv6">;

/** Reports whether the endpoint has the addresses that the engine names. */
const hasAddresses = (endpoint: Pick<EndpointRecord, "ipv4" | "ipv6">, { ipv4, ipv6 }: ContainerAttachment): boolean =>
  (!ipv4 || isSameAddress(endpoint.ipv4, ipv4)) && (!ipv6 || isSameAddress(endpoint.ipv6, ipv6));

/** Returns the name of the interface that the engine finds on the host. */
export async function attachContainer(context: Context, request: ContainerRequest): Promise<string> {
  const { leavesByHost = false, attach } = request;
  const byHost = (): Promise<string> => attachHeld(context, { ...request, attach: { ...attach, gwPriority: BY_HOST } });
  const networks = [planEndpoint(context, attach).network];
  const internal = networks.filter((network) => network.internal);
  // A container may get a list with a later endpoint.
  const { id } = containerIn(context, request) ?? {};
  if (id !== undefined) await changeContainerLists(context, id, (present) => ({ ...present, ...request.lists }));
  const name = await withDefaultBridge(context, networks, () =>
    leavesByHost ? withHost(context, networks, byHost, true) : withHost(context, internal, () => attachHeld(context, request)),
  );
  const sandbox = containerIn(context, request);
  if (sandbox !== undefined) await context.names.joining?.(sandbox);
  await otherHostsOf(context).meet(networks);
  return name;
}

const containerIn = ({ state }: Context, { engine, namespacePath }: Pick<ContainerRequest, "engine" | "namespacePath">) =>
  [...state.sandboxes.values()].find((one) => one.engine === engine && one.namespacePath === namespacePath);

async function attachHeld(context: Context, request: ContainerRequest): Promise<string> {
  const { engine, attach } = request;
  const known = containerIn(context, request);
  const planned = planEndpoint(context, attach);
  const sandbox = known ?? newContainer(context, request);
  const locks = [exclusive(sandboxLock(sandbox)), exclusive(`sandbox-name/${sandbox.name}`), shared(networkLock(planned.network))];
  return await context.locks.run(locks, async () => {
    const present = context.state.endpointsOfSandbox(sandbox.id).find(({ networkId }) => networkId === planned.network.id);
    if (present?.guest !== undefined && !hasAddresses(present, attach)) {
      throw forbidden(
        `container ${sandbox.name} is already on Weft network ${planned.network.name}, through another ${engine} network: connect it to only one of the two`,
      );
    }
    if (present?.guest !== undefined) {
      // The engine repeats a request whose answer was lost, perhaps because the daemon ended before it had created the interface.
      if (!present.guest.isMoved) await declareContainer(context, present);
      return present.guest.hostName;
    }
    if (known === undefined) refuseTakenName(context, sandbox.name);
    const [reserved] = await reserveEndpoints(context, sandbox, [planned], new Set());
    const guest = withHostInterface(reserved!);
    const { endpoint, network } = guest.view;
    const created = known === undefined ? [sandbox.id, endpoint.id] : [endpoint.id];
    await commitThenApply(context, {
      what: `the endpoint of ${sandbox.name} on ${network.name}`,
      ...{ pending: created, created },
      commit: () => storeEndpoints(context, [guest], known === undefined ? [put(sandboxKey(sandbox.id), sandbox)] : []),
      apply: () => declareContainer(context, endpoint),
      withdraw: () => settle(context, [endpoint.id]),
      release: () => releaseAddresses(context, [guest.view]),
      remedy: `remove sandbox ${sandbox.name} when the store can be written again`,
    });
    context.log("info", "container attached", { name: sandbox.name, id: shortId(sandbox.id), network: network.name });
    return endpoint.guest!.hostName;
  });
}

function newContainer(context: Context, { engine, namespacePath, name, lists }: ContainerRequest): SandboxRecord {
  const id = newId(context);
  return {
    ...{
      id,
      name,
      createdAt: context.clock.nowIso(),
      hostname: name,
      namespacePath,
      stack: { kind: "given" },
      labels: {},
      engine,
      isUnnamed: true,
    },
    ...{ removeOnExit: false, dns: { servers: [], search: [], options: [] }, ports: [], exposed: [], program: null, extraHosts: [] },
    ...{ sysctls: {}, domainname: "", environment: [], service: null },
    ...lists,
  };
}

/** The reserved endpoint with its interface on the host. */
function withHostInterface({ view, puts, ...rest }: ReservedEndpoint): ReservedEndpoint {
  const hostName = `wf${shortId(view.endpoint.id)}`;
  const endpoint: EndpointRecord = { ...view.endpoint, interfaceName: hostName, guest: { hostName, isMoved: false } };
  const key = endpointKey(endpoint.id);
  return { ...rest, view: { ...view, endpoint }, puts: puts.map((one) => (one.key === key ? put(key, endpoint) : one)) };
}

async function declareContainer(context: Context, { id, sandboxId }: EndpointRecord): Promise<void> {
  context.absent.delete(id);
  context.records.show([id, sandboxId!]);
  await settle(context, [id]);
}

async function storeMoved(context: Context, endpoint: EndpointRecord, interfaceName: string): Promise<EndpointRecord> {
  const moved: EndpointRecord = { ...endpoint, interfaceName, guest: { ...endpoint.guest!, isMoved: true } };
  await commit(context, [put(endpointKey(endpoint.id), moved)]);
  return moved;
}

/**
 * On start, notes what engines moved while no daemon was running. An interface that is still on the host isn't declared before it has been
 * moved: attaching to an interface that is just leaving would create another one with its name.
 */
export async function findMoved(context: Context): Promise<void> {
  for (const endpoint of [...context.state.endpoints.values()]) {
    if (endpoint.guest?.isMoved !== false) continue;
    const interfaceName = await nameInContainer(context, endpoint);
    if (interfaceName !== null) await storeMoved(context, endpoint, interfaceName);
    else context.absent.set(endpoint.id, true);
  }
}

/** Returns null until the engine has moved the interface and then renamed it. */
async function nameInContainer(
  { state, namespaces }: Pick<Context, "state" | "namespaces">,
  { sandboxId, guest, mac }: EndpointRecord,
): Promise<string | null> {
  const sandbox = state.sandboxes.get(sandboxId ?? "");
  const name = sandbox === undefined ? null : await namespaces.linkWithMac(sandbox.namespacePath, mac!);
  // Docker appends a number to this name if Weft is going to rename the interface.
  return name?.startsWith(guest!.hostName) ? null : name;
}

/** Finds interfaces that engines have moved into their containers, or into these namespaces. Returns how many are still on the host. */
export async function settleContainers(context: Context, paths?: readonly string[]): Promise<number> {
  const { endpoints, sandboxes } = context.state;
  const isWanted = ({ sandboxId }: EndpointRecord): boolean => paths?.includes(sandboxes.get(sandboxId ?? "")?.namespacePath ?? "") ?? true;
  let waiting = 0;
  for (const endpoint of [...endpoints.values()].filter(isWanted)) if (!(await settleContainer(context, endpoint))) waiting++;
  return waiting;
}

/** Reports whether the interface is in the container. */
async function settleContainer(context: Context, endpoint: EndpointRecord): Promise<boolean> {
  const { id, sandboxId, guest } = endpoint;
  if (guest?.isMoved !== false || sandboxId === null || context.pending.has(id)) return true;
  const interfaceName = await nameInContainer(context, endpoint);
  if (interfaceName === null) return false;
  await context.locks.run([exclusive(sandboxLock({ id: sandboxId }))], () => noteMoved(context, id, interfaceName));
  await refreshMember(context, sandboxId);
  return true;
}

async function noteMoved(context: Context, id: Id, interfaceName: string): Promise<void> {
  const endpoint = context.state.endpoints.get(id);
  const sandbox = context.state.sandboxes.get(endpoint?.sandboxId ?? "");
  if (endpoint?.guest === undefined || sandbox === undefined || endpoint.guest.isMoved) return;
  await declareContainer(context, await storeMoved(context, endpoint, interfaceName));
  await attempt(context, `serving names in container ${sandbox.name}`, () => context.names.open(sandbox));
}

/** Removes this endpoint of the container, and the sandbox with its last endpoint. Missing objects aren't errors. */
export async function detachContainer(
  context: Context,
  { engine, namespacePath }: Omit<ContainerRequest, "attach" | "name">,
  place: ContainerAttachment,
): Promise<void> {
  const sandbox = containerIn(context, { engine, namespacePath });
  if (sandbox === undefined) return;
  const endpoints = context.state.endpointsOfSandbox(sandbox.id);
  const left = endpoints.find((one) => one.networkId === place.network && hasAddresses(one, place));
  if (left === undefined) return;
  if (!(await settleContainer(context, left))) await withdrawUnsettled(context, left);
  if (endpoints.length === 1) await removeSandbox(context, sandbox.id, true);
  else await disconnect(context, sandbox.id, place.network, true);
  // The engine may have moved it back.
  if (left.guest !== undefined) await context.namespaces.deleteHostLink(left.guest.hostName);
}

/** An interface that still has its first name is deleted before its record, because nothing else knows about it. */
async function withdrawUnsettled(context: Context, { id, sandboxId, guest }: EndpointRecord): Promise<void> {
  const { state, namespaces } = context;
  const sandbox = state.sandboxes.get(sandboxId ?? "");
  context.absent.set(id, true);
  await settle(context, [id]);
  const { namespacePath = "" } = sandbox ?? {};
  if (namespaces.inode(namespacePath) !== null) await namespaces.deleteLink(namespacePath, guest!.hostName);
  await namespaces.deleteHostLink(guest!.hostName);
}

/** Removes a container's sandbox. Missing objects aren't errors. */
export async function endContainer(context: Context, id: Id): Promise<void> {
  const endpoints = context.state.endpointsOfSandbox(id);
  for (const endpoint of endpoints) if (endpoint.guest?.isMoved === false) await withdrawUnsettled(context, endpoint);
  if (context.state.sandboxes.has(id)) await removeSandbox(context, id, true);
  // The engine may have moved them back.
  for (const { guest } of endpoints) if (guest !== undefined) await context.namespaces.deleteHostLink(guest.hostName);
}
