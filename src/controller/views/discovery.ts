// What src/discovery needs to know: the networks with `weft.discover`, and their sandboxes. Also warns of rules that defeat it.
import { type Diagnostic, diagnostic, remedy } from "../../diagnostics/diagnostic.ts";
import type { Id, NetworkRecord, PublishedPort, SandboxRecord } from "../../records/records.ts";
import { ADVERTISE_LABEL } from "../../records/settings.ts";
import { listSetters } from "../plan/allowlists.ts";
import { viewEndpoints } from "../plan/endpoints.ts";
import { openPortsOf } from "../plan/open-ports.ts";
import { addressesOf, closingPolicies } from "../plan/policies.ts";
import { settingOfSandbox } from "../plan/settings.ts";
import type { ViewContext } from "../state/context.ts";

export interface DiscoveringSandbox {
  readonly id: Id;
  readonly mac: string;
  readonly addresses: readonly string[];
  /** The ports at which the LAN reaches it. Null: it isn't advertised. */
  readonly advertised: readonly PublishedPort[] | null;
}

export interface DiscoveringNetwork {
  readonly name: string;
  /** The gateway's. */
  readonly interfaceName: string;
  /** "lan", or the names of the host's interfaces. */
  readonly lans: readonly string[];
  readonly sandboxes: readonly DiscoveringSandbox[];
}

export const discoversOn = ({ drivers }: Pick<ViewContext, "drivers">, network: NetworkRecord): readonly string[] | null =>
  network.configOnly ? null : (drivers.get(network.driver).discoversOn?.(network) ?? null);

/** The engine passes no multicast to a sandbox with rules about callers, and none from one with rules about destinations. */
export function discoveryWarnings(context: Pick<ViewContext, "drivers" | "state">, sandbox: SandboxRecord): Diagnostic[] {
  const { name } = sandbox;
  const views = viewEndpoints(context, sandbox).filter(({ network }) => discoversOn(context, network) !== null);
  return views.flatMap((view) =>
    (["ingress", "egress"] as const).flatMap((direction) => {
      const hasPolicy = closingPolicies(context, sandbox, view, direction).length > 0;
      const by = listSetters(context, sandbox, view, direction)[0] ?? (hasPolicy ? "a policy" : null);
      if (by === null) return [];
      const [way, searches] =
        direction === "egress" ? ["outgoing", ""] : ["incoming", ". Its own SSDP searches work if it allows the LAN's subnet"];
      const discoveryBlocked = diagnostic("discovery-blocked", name);
      return discoveryBlocked`mDNS and SSDP don't work for ${name} on network ${view.network.name}, because ${by} blocks its ${way} multicast: ${remedy`remove that, or use a network without weft.discover${searches}`}`;
    }),
  );
}

export function discoveringNetworks(context: ViewContext): DiscoveringNetwork[] {
  const { state, drivers } = context;
  return [...state.networks.values()].flatMap((network) => {
    const lans = discoversOn(context, network);
    if (lans === null) return [];
    const sandboxes = state.endpointsOfNetwork(network.id).flatMap((endpoint) => {
      const sandbox = state.sandboxes.get(endpoint.sandboxId ?? "");
      if (sandbox === undefined || endpoint.mac === null) return [];
      const service = state.services.get(sandbox.service?.id ?? "");
      const ports = [...sandbox.ports, ...(service === undefined ? [] : openPortsOf(context, service))];
      return {
        id: sandbox.id,
        mac: endpoint.mac,
        addresses: addressesOf(endpoint),
        advertised: settingOfSandbox(context, sandbox, ADVERTISE_LABEL) ? ports : null,
      };
    });
    return { name: network.name, interfaceName: drivers.get(network.driver).hostInterfaces(network)[0]!.name, lans, sandboxes };
  });
}
