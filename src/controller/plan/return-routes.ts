// Which of a sandbox's addresses need a return route: a rule that sends packets from that address back through this host.
//
// The host translates published ports, and has to translate their answers too. Without the rule, an answer would leave by the default
// route, which may be on a network of another driver, or by another interface on the client's network.

import { bareAddress } from "../../net/text.ts";
import type { ReturnRoute } from "../../netns/namespaces.ts";
import { isDoor } from "../../records/doors.ts";
import { ipv6Of } from "../../records/ipv6.ts";
import { type EndpointRecord, isServedByEngine, type SandboxRecord, type ServiceRecord } from "../../records/records.ts";
import { traitsOf } from "../../records/traits.ts";
import type { PlanContext } from "../state/plan-context.ts";
import { isGuarded } from "./allowlists.ts";
import { type EndpointView, viewEndpoints } from "./endpoints.ts";
import { BY_HOST } from "./host-endpoints.ts";
import { publishTargets, translationOf } from "./publications.ts";

type Records = Pick<PlanContext, "state" | "drivers">;

const serviceOf = ({ state }: Pick<PlanContext, "state">, { service }: SandboxRecord): ServiceRecord | undefined =>
  service === null ? undefined : state.services.get(service.id);

/** Reports whether it is Docker's container, and the host sends it clients: of its service's ports, or of its own when it wakes. */
export function getsHostClients(context: Pick<PlanContext, "state">, sandbox: SandboxRecord): boolean {
  const service = isServedByEngine(sandbox) ? serviceOf(context, sandbox) : undefined;
  return service !== undefined && (service.ports.length > 0 || service.sleep !== undefined);
}

/** The networks that may get a return route. If one has an allowlist, a route on another would bypass it. */
export function returnNetworks(context: Records, sandbox: SandboxRecord): EndpointView[] {
  const open = viewEndpoints(context, sandbox).filter(({ network }) => !network.internal);
  const limited = isDoor(sandbox) ? [] : open.filter(({ network }) => network.options["weft.egress"] !== undefined);
  return limited.length > 0 ? limited : open;
}

/** Reports whether Docker's container has a default route that Weft doesn't carry. */
export const leavesByDocker = ({ state }: Pick<PlanContext, "state">, sandbox: SandboxRecord): boolean =>
  isServedByEngine(sandbox) &&
  (sandbox.foreign?.some(({ defaultRoutes }) => defaultRoutes.length > 0) === true ||
    state.endpointsOfSandbox(sandbox.id).every(({ gwPriority }) => gwPriority !== BY_HOST));

/** Weft leaves the routing of virtual machines and of `--netns` to their users. */
const isRoutedByWeft = ({ stack, machine, engine }: SandboxRecord): boolean =>
  machine === undefined && (stack.kind === "own" || (stack.kind === "given" && engine !== undefined));

export function returnRoutesOf(context: Records, sandbox: SandboxRecord): ReturnRoute[] {
  const service = serviceOf(context, sandbox);
  if (!isRoutedByWeft(sandbox) || (service === undefined && sandbox.ports.length === 0)) return [];
  const isOfDocker = leavesByDocker(context, sandbox);
  if (isOfDocker ? !getsHostClients(context, sandbox) : context.state.endpointsOfSandbox(sandbox.id).length < 2) return [];
  const targets = publishTargets(context, sandbox);
  const defaults = targets.map(({ address }) => address);
  const routed = sandbox.ports.length === 0 ? [] : targets.flatMap(({ alsoRouted = [] }) => alsoRouted.map(({ address }) => address));
  const entrance = service && context.state.endpointsOfService(service.id).find((one) => one.service?.entrance);
  // Clients on networks that the host routes get the host's address, so their answers return anyway. Rules need the client's own.
  const isBypassed =
    traitsOf(sandbox).needsReturnRoutes ||
    (isServedByEngine(sandbox) && sandbox.ports.length > 0 && isGuarded(context, sandbox)) ||
    (sandbox.ports.length + (service?.ports.length ?? 0) > 0 &&
      viewEndpoints(context, sandbox).some(({ network, driver }) => !driver.hasPeers && translationOf(context, network) === undefined));
  const lendsPorts = sandbox.engine !== undefined && service?.sleep !== undefined && sandbox.ports.length > 0;
  const hasUdp = service !== undefined && (service.ports.some(({ protocol }) => protocol === "udp") || (isOfDocker && !!service.sleep));
  return returnNetworks(context, sandbox).flatMap(({ network, endpoint, driver }) => {
    const { interfaceName, guest } = endpoint;
    if (translationOf(context, network) === undefined || interfaceName === null || guest?.isMoved === false) return [];
    const { gatewayIpv4, gatewayIpv6 } = driver.join(network, endpoint);
    const families = [
      { address: endpoint.ipv4, gateway: gatewayIpv4 },
      { address: ipv6Of(sandbox, endpoint), gateway: gatewayIpv6 },
    ];
    return families.flatMap(({ address, gateway }) => {
      if (address === null || gateway === null) return [];
      const isDefault = !isOfDocker && defaults.includes(bareAddress(address));
      const isNeeded =
        isOfDocker || routed.includes(bareAddress(address)) || (isDefault ? isBypassed : network.id === entrance?.networkId || lendsPorts);
      return isNeeded ? { interfaceName, address, gateway, hidesUdpClients: hasUdp && !isDefault } : [];
    });
  });
}

/** The endpoint's addresses that have a return route. */
export function returningAddresses(context: Records, sandbox: SandboxRecord, { ipv4, ipv6 }: EndpointRecord): string[] {
  return returnRoutesOf(context, sandbox).flatMap(({ address }) => (address === ipv4 || address === ipv6 ? bareAddress(address) : []));
}
