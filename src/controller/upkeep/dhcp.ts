// Renews the addresses that endpoints have from DHCP servers (RFC 2131 section 4.4.5).
//
//   half of the lease ─> ask its server ─ seven eighths ─> ask all ─ refused, or the lease has ended ─> ask for any address
//
// A sandbox keeps its address until it gets another, even after the lease has ended. A server that is down assigns it to nobody else.
import { isDeepStrictEqual } from "node:util";
import type { Leased } from "../../dhcp/types.ts";
import { diagnostic } from "../../diagnostics/diagnostic.ts";
import { withDhcpRoutes } from "../../drivers/dhcp-routes.ts";
import { bareAddress } from "../../net/text.ts";
import type { DhcpLease, EndpointRecord, Id } from "../../records/records.ts";
import { endpointKey } from "../../store/keys.ts";
import { addRoutes, announce, configureInterface } from "../apply/sandboxes.ts";
import { followMember } from "../apply/services.ts";
import { settleRest } from "../apply/settle.ts";
import { inUseFor, leasedBy, reserveLeased, stationOf, storedLease } from "../changes/endpoints/dhcp.ts";
import { viewEndpoint, viewEndpoints } from "../plan/endpoints.ts";
import { routeChanges, sandboxInterfaces } from "../plan/interfaces.ts";
import { commit, put } from "../state/commit.ts";
import type { Context } from "../state/context.ts";
import { featureState } from "../state/features.ts";
import { exclusive, networkLock, sandboxLock, shared } from "../state/locks.ts";

/** When a DHCP server that hasn't answered is asked again, by endpoint. */
const leaseAttemptsOf = featureState(() => new Map<Id, number>());

const WARNING_KEY = "lease of ";
const AGAIN_MS_MIN = 5000;
const AGAIN_MS_MAX = 60_000;

/** Call this every few seconds. Resolves when all leases that are due have been asked for. */
export async function renewLeases(context: Context): Promise<void> {
  const { state, drivers, warnings } = context;
  const leaseAttempts = leaseAttemptsOf(context);
  for (const id of leaseAttempts.keys()) {
    if (state.endpoints.has(id)) continue;
    leaseAttempts.delete(id);
    warnings.delete(WARNING_KEY + id);
  }
  const nowMs = Date.now();
  const networks = [...state.networks.values()].filter(({ driver }) => drivers.get(driver).parentOf !== undefined);
  const due = networks
    .flatMap(({ id }) => state.endpointsOfNetwork(id))
    .filter(({ id, dhcp }) => dhcp !== undefined && nowMs >= Math.max(dhcp.renewMs, leaseAttempts.get(id) ?? 0));
  await Promise.all(due.map((endpoint) => renew(context, endpoint)));
}

async function renew(context: Context, endpoint: EndpointRecord): Promise<void> {
  const { id, name, mac } = endpoint;
  const { network } = viewEndpoint(context, endpoint);
  const [station, before] = [stationOf(context, network, mac!, name), leasedBy(endpoint)];
  const address = bareAddress(before.address);
  let isOver = Date.now() >= before.endMs;
  leaseAttemptsOf(context).set(id, Date.now() + Math.min(Math.max(Math.abs(before.endMs - Date.now()) / 4, AGAIN_MS_MIN), AGAIN_MS_MAX));
  try {
    const answer = await context.dhcp!.renew(station, before, Date.now() >= before.rebindMs);
    isOver ||= answer === "refused";
    const isRenewed = answer !== null && answer !== "refused" && bareAddress(answer.address) === address;
    if (!isRenewed && !isOver) return;
    await change(context, id, isRenewed ? answer : await context.dhcp!.acquire(station, inUseFor(context, network, station), address));
    leaseAttemptsOf(context).delete(id);
    context.warnings.delete(WARNING_KEY + id);
  } catch (error) {
    if (!isOver) return;
    const leaseExpired = diagnostic("lease-expired", name);
    const warning = leaseExpired`${name} still uses ${address} on network ${network.name}, although its lease has expired: ${error as Error}`;
    context.warnings.set(WARNING_KEY + id, warning);
  }
}

const settingsOf = ({ router, dnsServers, search, mtuBytes }: DhcpLease): unknown[] => [router, dnsServers, search, mtuBytes];

/** Stores the lease, and applies what is new in it. */
async function change(context: Context, id: Id, leased: Leased): Promise<void> {
  const { state, ipam } = context;
  const { sandboxId, networkId } = state.endpoints.get(id) ?? {};
  if (!sandboxId || networkId === undefined) return;
  await context.locks.run([exclusive(sandboxLock({ id: sandboxId })), shared(networkLock({ id: networkId }))], async () => {
    const [before, sandbox] = [state.endpoints.get(id), state.sandboxes.get(sandboxId)];
    if (before === undefined || sandbox === undefined) return;
    const view = viewEndpoint(context, before);
    const hasMoved = bareAddress(leased.address) !== bareAddress(before.ipv4!);
    if (hasMoved) await reserveLeased(context, view.network, stationOf(context, view.network, before.mac!, before.name), leased);
    const former = sandboxInterfaces(viewEndpoints(context, sandbox), sandbox);
    const driverState = withDhcpRoutes(before.driverState, leased.routes);
    await commit(context, [put(endpointKey(id), { ...before, ipv4: leased.address, dhcp: storedLease(leased), driverState })]);
    const applied = [before.ipv4, before.driverState, settingsOf(before.dhcp!)];
    if (isDeepStrictEqual([leased.address, driverState, settingsOf(leased)], applied)) return;
    if (hasMoved) await ipam.releaseAddresses(networkId, { ipv4: before.ipv4, ipv6: null });
    followMember(context, sandbox);
    await settleRest(context);
    const interfaces = sandboxInterfaces(viewEndpoints(context, sandbox), sandbox);
    const changed = interfaces.find(({ endpointId }) => endpointId === id)!;
    const { add, remove } = routeChanges(former, interfaces);
    if (remove.length > 0) await context.namespaces.deleteRoutes(sandbox.namespacePath, remove.toReversed());
    await configureInterface(context, sandbox, changed);
    await addRoutes(context, sandbox, add);
    void announce(context, sandbox, changed);
    await context.names.refresh(sandbox);
    context.log("warn", "a DHCP server has changed the address or the settings of a sandbox", {
      sandbox: sandbox.name,
      from: before.ipv4,
      to: leased.address,
    });
  });
}
