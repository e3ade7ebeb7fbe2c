// Lets members of services finish their connections before they stop.

import type { NodeRow } from "../../cluster/rows.ts";
import type { Id, SandboxRecord, ServiceRecord } from "../../records/records.ts";
import { callPlace } from "../plan/other-hosts.ts";
import { isRunning } from "../plan/programs.ts";
import type { ApplyContext } from "../state/context.ts";
import { featureState } from "../state/features.ts";
import type { Engine, Leaving } from "../state/last-connections.ts";
import { LastConnections } from "../state/last-connections.ts";
import { usesOfOwn } from "../views/traffic.ts";
import { settleRest } from "./settle.ts";

const lastConnectionsOf = featureState(
  ({ log }: Pick<ApplyContext, "log">) =>
    new LastConnections((host, { message }) =>
      log("warn", "stopping service members without checking a host for open connections to them", { host, error: message }),
    ),
);

/**
 * Gives the sandbox no new connections, and resolves when its open connections have ended on all hosts, or when the service's time for that
 * is up. Does nothing for sandboxes without a service. The sandbox serves again only if its program is restarted, or after `members.stay`.
 */
export async function drain(context: ApplyContext, sandbox: SandboxRecord): Promise<void> {
  const service = context.state.services.get(sandbox.service?.id ?? "");
  if (service === undefined) return;
  const state = context.members.state(sandbox, service.health);
  context.members.leave(sandbox.id);
  await settleRest(context);
  if (state === "starting" || state === "ended") return;
  if (service.mode !== "vip" && !isRunning(context, sandbox)) return;
  const leaving = followLeaving(context, service, sandbox);
  await leaving.over;
  const { open, unaware } = leaving;
  const names = { service: service.name, sandbox: sandbox.name };
  if (open > 0) context.log("info", "a member of a service stops with open connections", { ...names, open });
  if (unaware.length > 0) {
    const message = "a member of a service stops, but hosts that have no other member still send it connections";
    context.log("warn", message, { ...names, hosts: unaware });
  }
}

/** Watches a member that gets no new connections until it has none left, but no longer than the service allows. */
export function followLeaving(context: ApplyContext, service: ServiceRecord, sandbox: SandboxRecord): Leaving {
  // Without a VIP, engines can't tell which connections belong to the service.
  const engines = service.mode === "vip" ? [ownEngine(context), ...otherEngines(context, service, sandbox)] : [];
  return lastConnectionsOf(context).follow(sandbox.id, engines, service.drainMs);
}

const ownEngine = (context: ApplyContext): Engine => ({
  name: "",
  connect: async () => ({ ask: (members) => usesOfOwn(context, members), close: () => {} }),
});

/**
 * The engines of live hosts that may have clients: sandboxes on the member's networks, or clients of published ports, which may connect
 * through any host.
 */
function otherEngines(context: ApplyContext, service: ServiceRecord, sandbox: SandboxRecord): Engine[] {
  const { cluster } = context;
  if (!service.cluster || cluster === undefined) return [];
  const distances = cluster.distances();
  const networks = context.state.endpointsOfSandbox(sandbox.id).map(({ networkId }) => networkId);
  return (service.ports.length > 0 ? cluster.otherNodes() : cluster.nodesOn(networks))
    .filter(({ id }) => distances.get(id) !== Number.POSITIVE_INFINITY)
    .flatMap((node) => engineOf(context, node) ?? []);
}

function engineOf(context: ApplyContext, node: NodeRow): Engine | null {
  const { state, cluster } = context;
  const place = callPlace(context, node);
  if (place === null) return null;
  return {
    name: node.name,
    async connect() {
      const link = await cluster!.askUses(place);
      return {
        async ask(members) {
          const endpoints = members.map((id) =>
            state.endpointsOfSandbox(id).filter(({ networkId }) => state.networks.get(networkId)?.cluster),
          );
          const named = endpoints.flat().map(({ networkId, id, sandboxId }) => ({ networkId, id, since: sinceOf(context, sandboxId) }));
          const uses = [...(await link.uses(named))];
          return endpoints.map((own) =>
            uses
              .splice(0, own.length)
              .reduce((sum, one) => ({ takesNew: sum.takesNew || one.takesNew, open: sum.open + one.open }), { takesNew: false, open: 0 }),
          );
        },
        close: () => link.close(),
      };
    },
  };
}

function sinceOf({ state, members }: ApplyContext, id: Id | null): number {
  const sandbox = state.sandboxes.get(id ?? "");
  return sandbox === undefined ? 0 : members.since(sandbox, state.services.get(sandbox.service?.id ?? "")?.health ?? null);
}
