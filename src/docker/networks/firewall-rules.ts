// Says which firewall rules depend on what a recreated network doesn't keep: its interface's name, and its containers' addresses.
import { forbidden } from "../../base/errors.ts";
import { INTERFACE_KEY } from "../../controller/changes/networks/idle-bridge.ts";
import type { FirewallRules } from "../../controller/state/engines.ts";
import { chainsWith, forAddress, forInterface } from "../../nat/users-rules.ts";
import type { Firewalls } from "../../nat/walker/firewalls.ts";
import { type DockerContext, networkOf } from "../host.ts";

/** Null: the network isn't a bridge. */
async function interfaceOf({ host, docker, records }: DockerContext, name: string): Promise<string | null> {
  const network = await docker.network(encodeURIComponent(name)).catch(({ message }: Error) => {
    throw forbidden(`cannot ask Docker for network ${name} (${message}): start Docker`);
  });
  if (network === null) return null;
  if (network.Driver === "bridge") return network.Options?.[INTERFACE_KEY] || `br-${network.Id.slice(0, 12)}`;
  const own = records.networks.get(network.Id);
  const record = own?.isOwn ? networkOf(host, own.network) : undefined;
  return record?.driver === "bridge" ? String(record.driverState.interfaceName) : null;
}

/** `network`: Docker's name. */
export async function firewallRules(
  context: DockerContext,
  firewalls: Firewalls,
  network: string,
  addresses: readonly string[],
): Promise<FirewallRules> {
  const interfaceName = await interfaceOf(context, network);
  const ofAddresses = await Promise.all(
    addresses.map(async (address) => ({ address, chains: await chainsWith(forAddress(address), firewalls) })),
  );
  return {
    interfaceName: interfaceName ?? "",
    interfaceChains: interfaceName === null ? [] : await chainsWith(forInterface(interfaceName), firewalls),
    addresses: ofAddresses.filter(({ chains }) => chains.length > 0),
  };
}
