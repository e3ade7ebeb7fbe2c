// `weft project convert` and `apply` refuse a change that would close a published port. Where users apply a suggestion with Compose or in
// a panel instead, nothing would check that later, so `weft policy suggest` asks the same question before it writes or prints anything.
import { refuseClosing } from "../converting/closing-ports.ts";
import { checkPorts } from "../converting/record.ts";
import type { CliSession } from "../session.ts";
import { type Changed, movedNetworks, recreatingCommand } from "./apply.ts";
import { GATEWAY } from "./bypasses.ts";
import type { Project } from "./project.ts";

/** `isForPanel`: the user pastes the suggestion into a panel. */
export async function requireOpenPorts(session: CliSession, project: Project, suggestion: Changed, isForPanel: boolean): Promise<void> {
  const moved = suggestion.networks.filter(({ name }) => movedNetworks(suggestion).includes(name));
  if (moved.length === 0 || (recreatingCommand(suggestion) !== null && !isForPanel)) return;
  const networks = moved.map((network) => {
    const { name, options, internal, ipv6, ipamDriver, pools } = network;
    return {
      name,
      driver: "weft",
      options: suggestion.gateways.includes(network) ? { ...options, [GATEWAY]: "true" } : options,
      internal,
      ipv4: true,
      ipv6,
      spansHosts: ipamDriver === "weft",
      subnets: pools.map(({ subnet }) => subnet),
    };
  });
  // Only a running container has addresses.
  const serving = project.services.filter(({ hasPorts, addresses }) => hasPorts && addresses.length > 0);
  const services = serving.map(({ name, lists, audited }) => ({
    name,
    ingress: audited ? "" : (lists.find(({ key }) => key === "weft.ingress")?.text ?? ""),
  }));
  if (services.length > 0) refuseClosing(project, await checkPorts(session, { networks, services }));
}
