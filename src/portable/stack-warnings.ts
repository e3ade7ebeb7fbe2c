// Warns when a TCP stack of the host has refused a connection because of a limit: a gateway's, a program's, or that of the interface which
// serves a sandbox with DNS and health checks. The peer only sees a reset. relay/flows.ts warns about the limits of relayed connections.
import type { Controller } from "../controller/controller.ts";
import { type Diagnostic, diagnostic, remedy } from "../diagnostics/diagnostic.ts";
import type { Connections } from "../tcp/connections.ts";
import type { Programs } from "./programs/programs.ts";
import { WARNING_MS } from "./relay/flows.ts";
import type { MemoryNamespaces } from "./stations/namespaces.ts";

/** `owner`: as in "sandbox web". */
export function refusalWarnings(owner: string, stacks: readonly (Connections | undefined)[]): Diagnostic[] {
  return stacks.flatMap((connections) => {
    const refusal = connections?.lastRefusal;
    if (refusal === undefined || connections!.clock.monotonicMs() - refusal.atMs > WARNING_MS) return [];
    const warn = diagnostic(refusal.code === "ENOMEM" ? "portable-memory-limit" : "portable-socket-limit");
    return warn`connections of ${owner} were refused: ${refusal.cause}, so ${remedy`${refusal.advice}`}`;
  });
}

export function stackWarnings(
  { sandboxes }: Pick<Controller, "sandboxes">,
  namespaces: MemoryNamespaces,
  programs: Programs,
): Diagnostic[] {
  const ofGateways = namespaces
    .interfacesIn(null)
    .flatMap(({ name, sockets }) => refusalWarnings(`gateway ${name}`, [sockets.connections]));
  const ofSandboxes = sandboxes.list().flatMap(({ sandbox }) => {
    const serving = namespaces.interfacesIn(sandbox.namespacePath).map(({ sockets }) => sockets.connections);
    return refusalWarnings(`sandbox ${sandbox.name}`, [...programs.connectionsOf(sandbox.id), ...serving]);
  });
  return [...ofGateways, ...ofSandboxes];
}
