// Says which firewall rules depend on the name of a Docker network's interface, which a recreated network doesn't keep.
import { forbidden } from "../../base/errors.ts";
import { INTERFACE_KEY } from "../../controller/changes/networks/idle-bridge.ts";
import type { InterfaceRules } from "../../controller/state/engines.ts";
import { chainsNaming, hostFirewalls } from "../../nat/named-interfaces.ts";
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
export async function interfaceRules(context: DockerContext, network: string): Promise<InterfaceRules> {
  const interfaceName = await interfaceOf(context, network);
  if (interfaceName === null) return { interfaceName: "", chains: [] };
  return { interfaceName, chains: await chainsNaming(interfaceName, await hostFirewalls()) };
}
