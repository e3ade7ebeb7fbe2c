// Warnings about networks and interfaces that are stored, but that the host has refused, for example when the daemon started.
import type { Id } from "../../records/records.ts";
import type { Context } from "../state/context.ts";
import { endpointOwner, networkOwner } from "../state/declared.ts";

/** The key of the warning about a network whose interface couldn't be configured. */
export const brokenWarning = (network: Id): string => `broken/${network}`;

export const brokenText = (what: string, { message }: Error, remedy = "Fix that, and restart the daemon"): string =>
  `${what} doesn't work on this host: ${message}. ${remedy}`;

/** Those that the data path has refused. A network's warning also stands for its sandboxes. */
export function brokenWarnings({ declared, state }: Pick<Context, "declared" | "state">): string[] {
  return [...declared.errors].flatMap(([owner, error]) => {
    if (declared.has(owner)) return []; // it keeps what it had
    const id = owner.slice(owner.indexOf("/") + 1);
    const endpoint = owner === endpointOwner(id) ? state.endpoints.get(id) : undefined;
    const network = state.networks.get(endpoint?.networkId ?? id);
    if (network === undefined) return [];
    if (owner === networkOwner(id)) return [brokenText(`network ${network.name}`, error)];
    const sandbox = state.sandboxes.get(endpoint?.sandboxId ?? "");
    if (sandbox === undefined || declared.errors.has(networkOwner(network.id))) return [];
    const remedy = endpoint?.guest === undefined ? undefined : "Restart the container";
    return [brokenText(`the interface of ${sandbox.name} on network ${network.name}`, error, remedy)];
  });
}
