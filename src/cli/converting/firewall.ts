// A recreated network's interface gets another name, and its containers get each other's addresses. A firewall rule for the old ones then
// denies nothing, cuts the project off, or opens the wrong container.
import { someOf } from "../../base/text.ts";
import { type Config, networksIn } from "../compose/config.ts";
import { type Container, nameOf } from "../compose/docker.ts";
import { refusal } from "./refusal.ts";
import type { Request } from "./request.ts";
import { type NetworkChange, type Scope, spans } from "./scope.ts";

export const NAME_OPTION = "com.docker.network.bridge.name";

/** Returns the containers' names by the addresses that Docker has chosen for them. A fixed address stays. */
function chosenAddresses(containers: readonly Container[], network: string): Map<string, string> {
  const names = new Map<string, string>();
  for (const container of containers) {
    const { IPAddress, GlobalIPv6Address, IPAMConfig } = container.NetworkSettings.Networks?.[network] ?? {};
    if (IPAddress && !IPAMConfig?.IPv4Address) names.set(IPAddress, nameOf(container));
    if (GlobalIPv6Address && !IPAMConfig?.IPv6Address) names.set(GlobalIPv6Address, nameOf(container));
  }
  return names;
}

function interfaceAdvice({ key, name, to }: NetworkChange, interfaceName: string): string[] {
  if (spans(to))
    return [
      "A network of the cluster can't keep that name. Remove those rules, and run this command again.",
      `Then add them again for the network's new subnet, which \`weft network inspect ${name}\` shows.`,
    ];
  return [
    `To keep that name, add this line to the network ${key} in the project's file, and run this command again:`,
    `  driver_opts: { ${NAME_OPTION}: ${interfaceName} }`,
  ];
}

const ADDRESS_ADVICE = [
  "Such a rule may then apply to another container. Remove those rules, and run this command again.",
  "Then add them again for the new addresses, which `docker inspect` shows, as with `ufw-docker allow`.",
];

/** Throws if the host's firewall names an interface or an address that the files don't keep. */
export async function requireKeptRules(request: Request, config: Config, { networks, containers }: Scope): Promise<void> {
  for (const network of networks.filter(({ id, isKept }) => id !== "" && !isKept)) {
    const { key, name, to } = network;
    const owners = chosenAddresses(containers, name);
    const answer = await request.checkFirewall(name, [...owners.keys()]);
    if (answer === null) return;
    const { interfaceName, interfaceChains, addresses } = answer;
    // A user who has changed the name in the files knows about it.
    const isNamed = Boolean(networksIn(config).get(key)?.driver_opts?.[NAME_OPTION]) && !spans(to);
    if (interfaceChains.length > 0 && !isNamed) {
      const why = `the network ${name} would lose its interface ${interfaceName}, for which this host's firewall has rules in ${someOf(interfaceChains)}`;
      throw refusal(request.project, [why], interfaceAdvice(network, interfaceName));
    }
    const reasons = addresses.map(
      ({ address, chains }) =>
        `${owners.get(address)} may lose its address ${address}, for which this host's firewall has rules in ${someOf(chains)}`,
    );
    if (reasons.length > 0) throw refusal(request.project, reasons, ADDRESS_ADVICE);
  }
}
