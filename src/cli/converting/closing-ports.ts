// A network's driver and options decide which of the host's firewall rules apply to its `ports:`. The final check can't notice that,
// because it connects from this host, which firewalls admit. So the daemon is asked beforehand what other machines would meet.
import type { ClosingPorts__Output } from "../../api/generated/weft/v1/ClosingPorts.ts";
import type { PlannedNetwork } from "../../api/generated/weft/v1/PlannedNetwork.ts";
import { type Config, networksIn, type ServiceConfig, unescaped, weftSettingsOf } from "../compose/config.ts";
import { serviceOf } from "../compose/docker.ts";
import type { Project } from "../compose/project.ts";
import { keptSubnetsOf } from "./firewall.ts";
import { refusal } from "./refusal.ts";
import type { Request } from "./request.ts";
import { type NetworkChange, type Scope, spans, willRun } from "./scope.ts";

function plannedNetwork(config: Config, network: NetworkChange): PlannedNetwork {
  const { key, name, to } = network;
  const { driver_opts = {}, internal = false, enable_ipv4: ipv4 = true, enable_ipv6: ipv6 = false } = networksIn(config).get(key) ?? {};
  const options = Object.fromEntries(Object.entries(driver_opts).map(([option, value]) => [option, unescaped(String(value))]));
  return { name, driver: to.driver, options, internal, ipv4, ipv6, spansHosts: spans(to), subnets: keptSubnetsOf(network) };
}

/** Empty: no list is enforced. */
function ingressOf(service: ServiceConfig): string {
  const { "weft.ingress": list, "weft.audit": audit } = weftSettingsOf(service);
  return list === undefined || String(audit) === "true" ? "" : unescaped(list) || "none";
}

const domainOf = (service: ServiceConfig): string => unescaped(weftSettingsOf(service)["weft.domain"] ?? "");

const noteOf = ({ firewall, ports, container, admitted }: ClosingPorts__Output): string =>
  admitted === ""
    ? `Port ${ports} of ${container} closes to the machines that your rule in ${firewall} excludes.`
    : `On Weft, port ${ports} of ${container} only admits ${admitted}. To keep it open, name an address in its \`ports:\`, such as the host's on the LAN.`;

/** Throws if one of the ports has no rule of its own that closes it on purpose. */
export function refuseClosing(project: Pick<Project, "name">, closing: readonly ClosingPorts__Output[]): void {
  const unwanted = closing.filter(({ commands }) => commands.length > 0);
  if (unwanted.length === 0) return;
  const reasons = unwanted.map(
    ({ firewall, ports, container }) => `${firewall} would close port ${ports} of ${container} to other machines`,
  );
  const commands = [...new Set(unwanted.flatMap((one) => one.commands))];
  const isForgotten = commands.some((one) => /^(ip6?tables|nft)/.test(one));
  throw refusal(
    project,
    [...new Set(reasons)],
    [
      "To keep these ports open, run this as root, and then this command again:",
      ...commands.map((one) => `  ${one}`),
      ...(isForgotten ? ["Also add these rules to those that the host loads at boot."] : []),
      "If a port is only for some clients, or for none, add a rule for that port which says so instead.",
    ],
  );
}

/** Throws if other machines would lose a published port. Returns notes about the ports that are closed on purpose. */
export async function requireOpenPorts(request: Request, config: Config, scope: Scope): Promise<string[]> {
  const serving = scope.containers.filter(
    (one) => willRun(request.facts, scope, one) && Object.keys(one.HostConfig.PortBindings ?? {}).length > 0,
  );
  if (serving.length === 0) return [];
  const closing = await request.checkPorts({
    networks: scope.networks.filter(({ isKept }) => !isKept).map((one) => plannedNetwork(config, one)),
    services: serving.map(serviceOf).map((name) => ({
      name: `${request.project.name}/${name}`,
      ingress: ingressOf(config.services[name]!),
      domain: domainOf(config.services[name]!),
    })),
  });
  refuseClosing(request.project, closing);
  return [...new Set(closing.map(noteOf))];
}
