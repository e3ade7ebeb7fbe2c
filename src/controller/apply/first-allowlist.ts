// The engine only tracks the connections of limited sandboxes. A sandbox that gets its first limits may have open connections that the
// engine has never seen. So everything is allowed at first, and the sandbox's kernel says which connections exist, and which end opened
// them. Virtual machines have their own kernels. For them, and for datagrams whose ports don't show which end is the server, the first
// sender in this time counts as the client.
import type { LimitedConnection } from "../../datapath/datapath-api.ts";
import type { Declaration } from "../../datapath/declarations.ts";
import { PROTOCOL_NUMBERS } from "../../net/port-spec.ts";
import { bareAddress } from "../../net/text.ts";
import { everywhere } from "../../policy/rules.ts";
import type { EndpointRecord, SandboxRecord } from "../../records/records.ts";
import { attempt } from "../state/commit.ts";
import type { ApplyContext } from "../state/context.ts";
import { inParallel } from "../state/in-parallel.ts";

type Declarations = ReadonlyMap<string, Declaration | null>;

/** Those among the changes that give endpoints their first limits, which the endpoints have worked without until now. */
export const firstLimits = (
  { datapath, declared }: Pick<ApplyContext, "datapath" | "declared">,
  changes: Declarations,
): [string, Declaration][] =>
  [...changes].flatMap(([owner, declaration]): [string, Declaration][] =>
    declared.has(owner) && declaration?.limits?.some(({ port, lists }) => lists !== "" && !datapath.isLimited(port))
      ? [[owner, declaration]]
      : [],
  );

/**
 * Tells the engine about the connections of these endpoints. Nothing is forbidden to the endpoints until they are declared again. All are
 * declared in one step, and their connections reported in another: a first policy may affect hundreds of sandboxes.
 */
export async function followConnections(context: ApplyContext, limited: readonly (readonly [string, Declaration])[]): Promise<void> {
  const { datapath, declared, log, namespaces } = context;
  const open = new Map(limited.map(([owner, declaration]) => [owner, withoutRules(declaration)]));
  const failures = await datapath.declareAll(open);
  for (const [owner, declaration] of open) if (!failures.has(owner)) declared.set(owner, { declaration, done: null });
  for (const [owner, { message }] of failures) log("error", "finding the connections of a sandbox failed", { owner, error: message });
  const connections: LimitedConnection[] = [];
  await inParallel([...sandboxesOf(context, limited)], ([sandbox, endpoints]) =>
    attempt(context, `finding the connections of sandbox ${sandbox.name}`, async () => {
      if (sandbox.machine !== undefined) return;
      const ports = new Map(endpoints.flatMap((endpoint) => addressesOf(endpoint).map((address) => [address, endpoint.id])));
      for (const one of await namespaces.tcpConnections(sandbox.namespacePath)) {
        const port = ports.get(one.local);
        if (port !== undefined) connections.push({ ...one, port, protocol: PROTOCOL_NUMBERS.tcp });
      }
    }),
  );
  if (connections.length > 0) await attempt(context, "sending connections to the engine", () => datapath.adoptConnections(connections));
}

function sandboxesOf(
  { state }: Pick<ApplyContext, "state">,
  limited: readonly (readonly [string, Declaration])[],
): ReadonlyMap<SandboxRecord, EndpointRecord[]> {
  const sandboxes = new Map<SandboxRecord, EndpointRecord[]>();
  for (const { port } of limited.flatMap(([, { limits = [] }]) => limits)) {
    const endpoint = state.endpoints.get(port);
    const sandbox = state.sandboxes.get(endpoint?.sandboxId ?? "");
    if (endpoint !== undefined && sandbox !== undefined) sandboxes.getOrInsert(sandbox, []).push(endpoint);
  }
  return sandboxes;
}

const withoutRules = (declaration: Declaration): Declaration => ({
  ...declaration,
  rules: (declaration.limits ?? []).flatMap(({ port, lists }) => lists.split(" ").flatMap((list) => everywhere(port, Number(list)))),
});

const addressesOf = ({ ipv4, ipv6, requested }: EndpointRecord): string[] =>
  [ipv4, ipv6, ...requested.linkLocal].flatMap((address) => (address === null ? [] : bareAddress(address)));
