// Which network carries a sandbox's traffic with an address. Lists and policies only see what their own network carries.
import { parseAddress } from "../../net/address.ts";
import { containsAddress, parseInterfaceAddress } from "../../net/prefix.ts";
import { bareAddress } from "../../net/text.ts";
import type { ForeignNetwork, NetworkRecord, SandboxRecord } from "../../records/records.ts";
import { viewEndpoints } from "../plan/endpoints.ts";
import { confiningRules, type Exit, exitOf } from "../plan/exits.ts";
import { sandboxInterfaces } from "../plan/interfaces.ts";
import type { ViewContext } from "../state/context.ts";

type Records = Pick<ViewContext, "drivers" | "state">;

/** Docker's bridge for containers without a gateway. They don't reach each other there. */
export const GATEWAY_BRIDGE = "docker_gwbridge";

/** `isDefault`: no subnet or route of the sandbox has the address. Null: it can't send there. */
export function pathTo(context: Records, sandbox: SandboxRecord, text: string): (Exit & { readonly isDefault: boolean }) | null {
  const address = parseAddress(text);
  const views = viewEndpoints(context, sandbox);
  const own = sandboxInterfaces(views).flatMap(({ endpointId, addresses, routes }) => {
    const exit = { own: views.find(({ endpoint }) => endpoint.id === endpointId)! };
    return [...addresses, ...routes.map(({ destination }) => destination)].map((prefix) => ({ exit, prefix }));
  });
  const others = (sandbox.foreign ?? []).flatMap((foreign) => foreign.addresses.map((prefix) => ({ exit: { foreign }, prefix })));
  const [found] = [...own, ...others]
    .map(({ exit, prefix }) => ({ exit, prefix: parseInterfaceAddress(prefix).prefix }))
    .filter(({ prefix }) => prefix.length > 0 && containsAddress(prefix, address))
    .sort((a, b) => b.prefix.length - a.prefix.length);
  const exit = found?.exit ?? exitOf(context, sandbox, address.family);
  return exit && { ...exit, isDefault: found === undefined };
}

/** A network of another driver on which both containers are. */
export const sharedForeign = (one: SandboxRecord | undefined, other: SandboxRecord | undefined): ForeignNetwork | undefined =>
  one?.foreign?.find(({ name }) => name !== GATEWAY_BRIDGE && other?.foreign?.some((second) => second.name === name));

/** The rules for which the kernel keeps the container from reaching more than its neighbours there. */
export const guardedBy = (context: Records & Pick<ViewContext, "nat">, sandbox: SandboxRecord, foreign: ForeignNetwork): string[] =>
  foreign.hostEnd === undefined || context.nat?.isUnconfined ? [] : confiningRules(context, sandbox, foreign);

/** Reports whether this host has the address, outside of Weft's networks or on this one. */
export const isHostAddress = (context: Records & Pick<ViewContext, "attached">, network: NetworkRecord, address: string): boolean =>
  context.attached.addresses.includes(address) ||
  context.drivers
    .get(network.driver)
    .hostInterfaces(network)
    .some(({ addresses = [] }) => addresses.some((text) => bareAddress(text) === address));
