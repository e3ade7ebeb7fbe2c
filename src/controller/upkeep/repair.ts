// Repairs interfaces that other programs on the host have changed. Tools that manage the host's network may remove addresses from gateways,
// take them down or rename them, and sandboxes would have no egress until the next start.
//
// Each audit checks the gateways and logs what it repairs. The data path recreates deleted interfaces (datapath/repair), and
// `configureAgain` then configures them. Other changes inside sandboxes are left alone, because they belong to the sandbox's programs.

import { addressBits } from "../../net/address.ts";
import { containsPrefix, formatPrefix, type Prefix, parseInterfaceAddress, parsePrefix } from "../../net/prefix.ts";
import type { NetworkRecord } from "../../records/records.ts";
import { configureHostInterfaces, configureOrWarn } from "../apply/networks.ts";
import { configureInterface } from "../apply/sandboxes.ts";
import { appliedRoutesOf, openReturnPaths } from "../changes/services/return-paths.ts";
import { viewEndpoints } from "../plan/endpoints.ts";
import { hidesSubnet } from "../plan/host-conflicts.ts";
import { sandboxInterfaces } from "../plan/interfaces.ts";
import { networkDeclaration } from "../plan/networks.ts";
import { attempt } from "../state/commit.ts";
import type { Context } from "../state/context.ts";
import { exclusive, networkLock, sandboxLock, shared } from "../state/locks.ts";

/** Restores the names and addresses of gateways, and brings them up. */
export async function auditHost(context: Context): Promise<void> {
  await attempt(context, "deleting interfaces that were renamed", () => deleteRenamed(context));
  for (const changed of await changedNetworks(context, [...context.state.networks.values()])) {
    await context.locks.run([shared(networkLock(changed))], async () => {
      // Checked again with the lock held, because the network may have been in the middle of a create or a removal.
      const network = context.state.networks.get(changed.id);
      if (network === undefined || (await changedNetworks(context, [network])).length === 0) return;
      if (network.cluster && (await hidesSubnet(context, network))) return;
      context.log("warn", "another program changed the interface of a network: configuring it again", { network: network.name });
      await attempt(context, `configuring the interface of network ${network.name} again`, () => configureOrWarn(context, network));
    });
  }
  await attempt(context, "adding the routes to networks again", () => restoreRoutes(context));
}

/**
 * Gives gateways the routes to their subnets again. VPN clients replace a route that conflicts with theirs (`ip route replace`), and delete
 * theirs when they end. Until then, ours comes after it.
 */
async function restoreRoutes({ drivers, locks, log, namespaces, state }: Context): Promise<void> {
  const [links, addresses, { attachedRoutes }] = await Promise.all([
    namespaces.hostLinks(),
    namespaces.addresses(null),
    namespaces.hostRouting(),
  ]);
  const indexes = new Map(links.flatMap(({ name, index, up }) => (up ? [[name, index]] : [])));
  const present = new Set(attachedRoutes.map(({ destination, interfaceIndex }) => `${destination} ${interfaceIndex}`));
  for (const network of [...state.networks.values()]) {
    for (const { name } of drivers.get(network.driver).hostInterfaces(network)) {
      const subnets = addresses.filter((one) => one.interfaceName === name).map(({ address }) => parseInterfaceAddress(address).prefix);
      const missing = subnets.filter(isSubnet).map(formatPrefix);
      const routes = missing.filter((subnet) => !present.has(`${subnet} ${indexes.get(name)}`)).map((destination) => ({ destination }));
      if (routes.length === 0 || !indexes.has(name)) continue;
      await locks.run([shared(networkLock(network))], async () => {
        if (!state.networks.has(network.id)) return;
        log("warn", "another program removed the host's route to a network: adding it again", { network: network.name });
        await namespaces.configure(null, { name, routes });
      });
    }
  }
}

/** Link-local subnets have no routes in `hostRouting`. */
const isSubnet = (prefix: Prefix): boolean => prefix.length < addressBits(prefix.family) && !containsPrefix(LINK_LOCAL_IPV6, prefix);
const LINK_LOCAL_IPV6 = parsePrefix("fe80::/10");

/**
 * Deletes renamed gateways, so the data path can recreate them with their own name. They are recognised by their MAC. On start, this
 * happens before anything is declared, because two interfaces with the same address would both fail.
 */
export async function deleteRenamed(context: Context): Promise<void> {
  const gateways = gatewayInterfaces(context);
  if (gateways.length === 0) return;
  const [names, byMac] = [new Set(gateways.map(({ name }) => name)), new Map(gateways.map((one) => [one.mac, one]))];
  for (const { name, mac, kind } of await context.namespaces.hostLinks()) {
    const gateway = byMac.get(mac);
    if (kind !== "tun" || gateway === undefined || names.has(name)) continue;
    const fields = { network: gateway.network.name, interface: name, own: gateway.name };
    context.log("warn", "another program renamed the interface of a network: creating it again under its own name", fields);
    await context.namespaces.deleteHostLink(name);
  }
}

/** The TAPs that networks have in the host's namespace. */
function gatewayInterfaces(context: Context): { readonly network: NetworkRecord; readonly name: string; readonly mac: string }[] {
  return [...context.state.networks.values()].flatMap((network) =>
    (networkDeclaration(context, network).ports ?? []).flatMap((port) =>
      port.kind === "tap" && port.namespacePath === null ? [{ network, name: port.interfaceName, mac: port.mac }] : [],
    ),
  );
}

/** The networks whose interface exists, but is down or lacks one of its addresses. */
async function changedNetworks(
  { drivers, namespaces }: Pick<Context, "drivers" | "namespaces">,
  networks: readonly NetworkRecord[],
): Promise<NetworkRecord[]> {
  const [interfaces, addresses] = await Promise.all([namespaces.hostLinks(), namespaces.addresses(null)]);
  const isUp = new Map(interfaces.map(({ name, up }) => [name, up]));
  const existing = new Set(addresses.map(({ interfaceName, address }) => `${interfaceName} ${address}`));
  return networks.filter((network) =>
    drivers
      .get(network.driver)
      .hostInterfaces(network)
      .some(
        ({ name, addresses: own = [] }) =>
          isUp.has(name) && !(isUp.get(name) && own.every((address) => existing.has(`${name} ${address}`))),
      ),
  );
}

/**
 * Configures a deleted interface that the data path has recreated. `port`: the declared port, which is an endpoint's id, `<endpoint
 * id>/service` for the service interface of a virtual machine, or `<network id>/<name>` for an interface of the host.
 */
export async function configureAgain(context: Context, port: string): Promise<void> {
  const owner = port.split("/")[0]!;
  const endpoint = context.state.endpoints.get(owner);
  if (endpoint !== undefined && endpoint.sandboxId !== null) {
    await configureEndpoint(context, endpoint.sandboxId, endpoint.id);
    if (appliedRoutesOf(context).has(endpoint.sandboxId)) appliedRoutesOf(context).set(endpoint.sandboxId, "");
    await openReturnPaths(context, endpoint.sandboxId);
  }
  if (context.state.networks.has(owner)) {
    await context.locks.run([shared(networkLock({ id: owner }))], async () => {
      const network = context.state.networks.get(owner);
      if (network !== undefined) await configureHostInterfaces(context, network);
    });
  }
}

/** Does nothing if the endpoint was removed while this call was waiting for the lock. */
async function configureEndpoint(context: Context, sandboxId: string, endpointId: string): Promise<void> {
  await context.locks.run([exclusive(sandboxLock({ id: sandboxId }))], async () => {
    const sandbox = context.state.sandboxes.get(sandboxId);
    if (sandbox === undefined) return;
    const created = sandboxInterfaces(viewEndpoints(context, sandbox), sandbox).find((one) => one.endpointId === endpointId);
    if (created !== undefined) await configureInterface(context, sandbox, created);
    if (sandbox.machine !== undefined) await context.names.refresh(sandbox);
  });
}
