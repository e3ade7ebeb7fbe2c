// Applies the plan for the host's forwarding and address translation (plan/host-rules.ts).

import { orNull } from "../../base/errors.ts";
import type { HostNat, NatPlan } from "../../nat/types.ts";
import type { SocketAddress } from "../../net/socket-address.ts";
import { bareAddress } from "../../net/text.ts";
import type { Id, NetworkRecord } from "../../records/records.ts";
import type { EndpointView } from "../plan/endpoints.ts";
import { type HostPart, hostPart, isSamePart, natPlan } from "../plan/host-rules.ts";
import { translationOf } from "../plan/publications.ts";
import { attempt } from "../state/commit.ts";
import type { ApplyContext } from "../state/context.ts";
import { featureState } from "../state/features.ts";
import { HOST, HOST_PART } from "../state/inputs.ts";

interface Host {
  /** By the ids of sandboxes and services. */
  readonly parts: Map<Id, HostPart>;
  /** The last plan that was handed over. Null: it may not have been applied. */
  plan: NatPlan | null;
  /** Resolves when no plan is being applied. */
  idle: Promise<void>;
}
const hostOf = featureState((): Host => ({ parts: new Map(), plan: null, idle: Promise.resolve() }));

/** Applies the plan if it has changed. A failure is noted: it concerns only those who need the host's rules. */
export async function settleHost(context: ApplyContext): Promise<void> {
  const { declared, inputs, log, nat } = context;
  if (nat === undefined || !inputs.due.has(HOST) || inputs.held.has(HOST)) return;
  const host = hostOf(context);
  // The door should know of a container's ports before strangers reach them. Its next round reports a failure.
  orNull(() => context.door.host?.followAllowlists?.());
  host.idle = apply(context, nat).then(
    () => void declared.errors.delete(HOST),
    (error: Error) => {
      if (declared.errors.get(HOST)?.message !== error.message)
        log("error", "changing the host's address translation failed", { error: error.message });
      declared.errors.set(HOST, error);
    },
  );
  await host.idle;
}

/** Reports whether the host has rules for one of these sandboxes and services. */
export function needsHost(context: Pick<ApplyContext, "features">, owners: Iterable<string>): boolean {
  const { parts } = hostOf(context);
  return [...owners].some((owner) => owner.startsWith(HOST_PART) && parts.has(owner.slice(HOST_PART.length)));
}

/** Throws if the last plan couldn't be applied. */
export async function requireRules(context: ApplyContext): Promise<void> {
  await hostOf(context).idle;
  const failure = context.declared.errors.get(HOST);
  if (failure !== undefined) throw failure;
}

/** Makes the next call apply the plan in any case. That releases ports which were reserved, and aren't part of it. */
export function notePorts(context: Pick<ApplyContext, "features" | "inputs">): void {
  hostOf(context).plan = null;
  context.inputs.due.add(HOST);
}

/** Releases ports that were reserved for something that has failed. */
export async function releasePorts(context: ApplyContext): Promise<void> {
  notePorts(context);
  await settleHost(context);
}

/** Computes again what the host's rules contain for a sandbox or service. */
export function followPart(context: ApplyContext, owner: string): void {
  const { forPlan, inputs } = context;
  const { parts } = hostOf(context);
  const id = owner.slice(HOST_PART.length);
  const before = parts.get(id);
  const part = inputs.read(owner, () => hostPart(forPlan, id, before));
  if (!forPlan.state.sandboxes.has(id) && !forPlan.state.services.has(id)) inputs.forget(owner);
  if (isSamePart(part, before ?? null)) return;
  inputs.due.add(HOST);
  if (part === null) parts.delete(id);
  else parts.set(id, part);
}

async function apply(context: ApplyContext, nat: HostNat): Promise<void> {
  const { forPlan, inputs } = context;
  const host = hostOf(context);
  inputs.due.delete(HOST);
  const plan = inputs.read(HOST, () => natPlan(forPlan, [...host.parts.values()]));
  if (isSamePlan(plan, host.plan)) return;
  host.plan = plan;
  try {
    await nat.apply(plan);
  } catch (error) {
    host.plan = null;
    throw error;
  }
}

/** Rules of unchanged sandboxes are the same objects. The other parts are short. */
const isSamePlan = (a: NatPlan, b: NatPlan | null): boolean => {
  if (b === null) return false;
  const short = (plan: NatPlan): string =>
    JSON.stringify({ ...plan, networks: [], publications: [], relays: [], tunnels: [], calls: [], secondPorts: [] });
  return (
    isSamePlaces(a.tunnels, b.tunnels) &&
    isSamePlaces(a.secondPorts, b.secondPorts) &&
    isSamePlaces(a.calls, b.calls) &&
    isSameList(a.networks, b.networks) &&
    isSameList(a.publications, b.publications) &&
    isSameList(a.relays, b.relays) &&
    short(a) === short(b)
  );
};

const isSamePlaces = (a: readonly SocketAddress[] = [], b: readonly SocketAddress[] = []): boolean =>
  a.length === b.length && a.every((one, at) => one === b[at] || (one.address === b[at]!.address && one.port === b[at]!.port));

const isSameList = (a: readonly unknown[], b: readonly unknown[]): boolean => a.length === b.length && a.every((one, at) => one === b[at]);

/** Lets the host's programs reach published ports through the network's gateway, whose interface was just created. */
export async function enableHostAccess(context: Pick<ApplyContext, "drivers" | "nat">, network: NetworkRecord): Promise<void> {
  const interfaceName = translationOf(context, network)?.interfaceName;
  if (interfaceName !== undefined) await context.nat?.interfaceMade(interfaceName);
}

/** Ends the tracked connections of removed endpoints. To be called after the rules that lead to them were removed. */
export async function endConnections(context: Pick<ApplyContext, "nat" | "log">, endpoints: readonly EndpointView[]): Promise<void> {
  const addresses = endpoints
    .filter(({ network, driver }) => driver.translation?.(network) !== undefined)
    .flatMap(({ endpoint }) => [endpoint.ipv4, endpoint.ipv6].flatMap((text) => (text === null ? [] : bareAddress(text))));
  if (addresses.length > 0) await attempt(context, "ending tracked connections", async () => context.nat?.forget(addresses));
}
