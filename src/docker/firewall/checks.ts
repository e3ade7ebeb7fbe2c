// Says what recreating Docker's networks would do to the host's firewall: which of its rules would stop applying, because they depend on
// an interface's name or on addresses, and which published ports it would close.

import { forbidden } from "../../base/errors.ts";
import { compareText } from "../../base/text.ts";
import { INTERFACE_KEY } from "../../controller/changes/networks/idle-bridge.ts";
import { labelRestrictions, type PortRestriction } from "../../controller/plan/port-restrictions.ts";
import type { ClosingPorts, FirewallQuestion, FirewallRules, PortsQuestion } from "../../controller/state/engines.ts";
import { admissionText } from "../../controller/views/restricted-ports.ts";
import type { FirewallInspector } from "../../nat/inspector.ts";
import { chainsWith, forAddress, forInterface } from "../../nat/users-rules.ts";
import { formatPorts } from "../../net/port-spec.ts";
import { DOMAIN_LABEL } from "../../projects/labels.ts";
import { COMPOSE_SERVICE_LABEL, PROJECT_LABEL } from "../../records/projects.ts";
import { type DockerContext, networkOf } from "../host.ts";
import { exposedPorts } from "../labels.ts";
import type { Inspected, NetworkAnswer } from "../mirror/answers.ts";
import { originOfListed } from "../successions.ts";
import { type NetworkState, plannedState, portMoves, restrictedBindings } from "./port-moves.ts";

const unanswered =
  (what: string) =>
  ({ message }: Error): never => {
    throw forbidden(`cannot ask Docker for ${what} (${message}): start Docker`);
  };

const networkCalled = ({ docker }: DockerContext, name: string): Promise<NetworkAnswer | null> =>
  docker.network(encodeURIComponent(name)).catch(unanswered(`network ${name}`));

/** Null: the network isn't a bridge. */
function interfaceOf({ host, records }: DockerContext, network: NetworkAnswer): string | null {
  if (network.Driver === "bridge") return network.Options?.[INTERFACE_KEY] || `br-${network.Id.slice(0, 12)}`;
  const own = records.networks.get(network.Id);
  const record = own?.isOwn ? networkOf(host, own.network) : undefined;
  return record?.driver === "bridge" ? String(record.driverState.interfaceName) : null;
}

export async function firewallRules(
  context: DockerContext,
  inspector: FirewallInspector,
  { network: name, addresses, subnets }: FirewallQuestion,
): Promise<FirewallRules> {
  const network = await networkCalled(context, name);
  const interfaceName = network && interfaceOf(context, network);
  const firewalls = await inspector.read();
  const ofAddresses = await Promise.all(
    addresses.map(async (address) => ({ address, chains: await chainsWith(forAddress(address), firewalls) })),
  );
  const zones = await inspector.zonesOf([...(interfaceName === null ? [] : [interfaceName]), ...subnets]).catch(({ message }: Error) => {
    throw forbidden(`cannot ask firewalld for the zone of network ${name} (${message}): run \`systemctl restart firewalld\``);
  });
  return {
    interfaceName: interfaceName ?? "",
    interfaceChains: interfaceName === null ? [] : await chainsWith(forInterface(interfaceName), firewalls),
    addresses: ofAddresses.filter(({ chains }) => chains.length > 0),
    zones,
  };
}

function stateOf(context: DockerContext, network: NetworkAnswer): NetworkState {
  const interfaceName = interfaceOf(context, network);
  const planned = plannedState({
    name: network.Name,
    driver: network.Driver,
    options: { ...network.Options },
    internal: network.Internal ?? false,
    ipv4: network.EnableIPv4 ?? true,
    ipv6: network.EnableIPv6 ?? false,
    spansHosts: interfaceName === null,
    subnets: (network.IPAM?.Config ?? []).flatMap(({ Subnet }) => Subnet ?? []),
  });
  return { ...planned, interfaceName: interfaceName ?? planned.interfaceName };
}

const isOnWeft = (networks: readonly NetworkState[]): boolean => networks.some(({ driver }) => driver === "weft");

const restrictedPorts = (container: Inspected, restrictions: readonly PortRestriction[]): ClosingPorts[] =>
  Array.from(restrictedBindings(container, restrictions), ([hostPort, own]) => ({
    container: container.Name.slice(1),
    ports: `${hostPort}/tcp`,
    firewall: "",
    commands: [],
    admitted: admissionText(own),
  }));

export async function closingPorts(context: DockerContext, inspector: FirewallInspector, question: PortsQuestion): Promise<ClosingPorts[]> {
  const dockerd = { settings: context.settings(), version: context.records.version };
  const planned = question.networks.map(plannedState);
  const { containers } = await context.docker.read().catch(unanswered("its containers"));
  const restricted: ClosingPorts[] = [];
  const moves = containers.map(async (listed) => {
    const { Id, Labels } = listed;
    const service = question.services.find(({ name }) => name === `${Labels?.[PROJECT_LABEL]}/${Labels?.[COMPOSE_SERVICE_LABEL]}`);
    const container = service && (await context.docker.inspect(Id).catch(unanswered(`a container of ${service.name}`)));
    if (!container) return [];
    const networks = await Promise.all(Object.keys(container.NetworkSettings?.Networks ?? {}).map((name) => networkCalled(context, name)));
    const before = networks.flatMap((one) => (one === null ? [] : stateOf(context, one)));
    const after = before.map((one) => planned.find(({ name }) => name === one.name) ?? one);
    const labels = { ...Labels, ...(service.domain !== "" && { [DOMAIN_LABEL]: service.domain }) };
    const isSameLabel = labels[DOMAIN_LABEL] === Labels?.[DOMAIN_LABEL];
    const isOlder = isSameLabel && context.host.grandfathering.predates("0.8.0", originOfListed(context.records, listed));
    const restrictions = isOlder ? [] : labelRestrictions({ engine: "docker", labels, exposed: exposedPorts(container), ingress: [] });
    if (isOnWeft(after) && !(isOnWeft(before) && isSameLabel)) restricted.push(...restrictedPorts(container, restrictions));
    return portMoves(container, { before, after, ingress: service.ingress, restrictions }, dockerd);
  });
  const found = await inspector.closings((await Promise.all(moves)).flat());
  return [
    ...found.map((one) => ({ container: one.container, ports: formatPorts(one), firewall: one.firewall, commands: [...one.commands] })),
    ...restricted.sort((a, b) => compareText(a.container, b.container)),
  ];
}
