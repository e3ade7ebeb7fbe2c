// A recreated network's interface gets another name, and its containers get each other's addresses. A firewall rule for the old ones then
// denies nothing, cuts the project off, or opens the wrong container. So does a zone of firewalld that has the old interface or subnet.
import type { ZoneMember__Output } from "../../api/generated/weft/v1/ZoneMember.ts";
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

/** The cluster chooses the subnets of its networks. */
export const keptSubnetsOf = ({ to, keptSubnets }: NetworkChange): string[] => (to.ipam === "weft" ? [] : keptSubnets);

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

/** Most versions of Docker can't create a bridge whose name is in another zone. A zone that has the subnet works with both drivers. */
function zoneAdvice(network: NetworkChange, members: readonly ZoneMember__Output[]): string[] {
  const keptSubnets = keptSubnetsOf(network);
  const commands = members.flatMap(({ zone, member }) => {
    // A reload would drop the zone's other runtime rules, and keep its interfaces.
    const change = (option: string): string =>
      `  firewall-cmd --zone=${zone} ${option} && firewall-cmd --permanent --zone=${zone} ${option}`;
    if (member.includes("/")) return change(`--remove-source=${member}`);
    return [...keptSubnets.map((subnet) => change(`--add-source=${subnet}`)), change(`--remove-interface=${member}`)];
  });
  if (keptSubnets.length > 0 && members.every(({ member }) => !member.includes("/")))
    return ["To give the zone the network's subnet instead, run this as root, and then this command again:", ...commands];
  return [
    "Run this as root, and then this command again:",
    ...commands,
    `Then use --add-source for the network's new subnet, which \`docker network inspect ${network.name}\` shows.`,
  ];
}

/** Throws if the host's firewall names an interface, a subnet or an address that the files don't keep. */
export async function requireKeptRules(request: Request, config: Config, { networks, containers }: Scope): Promise<void> {
  for (const network of networks.filter(({ id, isKept }) => id !== "" && !isKept)) {
    const { key, name, from, to, subnets } = network;
    const owners = chosenAddresses(containers, name);
    const lost = subnets.filter((one) => !keptSubnetsOf(network).includes(one));
    const answer = await request.checkFirewall({ network: name, addresses: [...owners.keys()], subnets: lost });
    const { interfaceName, interfaceChains, addresses, zones } = answer;
    // A user who has changed the name in the files knows about it.
    const isNamed = Boolean(networksIn(config).get(key)?.driver_opts?.[NAME_OPTION]) && !spans(to);
    if (interfaceChains.length > 0 && !isNamed) {
      const why = `the network ${name} would lose its interface ${interfaceName}, for which this host's firewall has rules in ${someOf(interfaceChains)}`;
      throw refusal(request.project, [why], interfaceAdvice(network, interfaceName));
    }
    const keepsZone = isNamed && from.driver === "weft" && to.driver === "weft";
    const leaving = zones.filter(({ member }) => member !== interfaceName || !keepsZone);
    if (leaving.length > 0) {
      const whys = leaving.map(({ zone, member }) => `the network ${name} would leave firewalld's zone ${zone}, which has it as ${member}`);
      throw refusal(request.project, whys, zoneAdvice(network, leaving));
    }
    const reasons = addresses.map(
      ({ address, chains }) =>
        `${owners.get(address)} may lose its address ${address}, for which this host's firewall has rules in ${someOf(chains)}`,
    );
    if (reasons.length > 0) throw refusal(request.project, reasons, ADDRESS_ADVICE);
  }
}
