// Looks into a controller: computes its whole plan afresh, and records which owners it computes itself. No other file of the stories
// knows the controller's context.
import { withMachines } from "../../../src/controller/apply/machines.ts";
import { memberChanged } from "../../../src/controller/apply/services.ts";
import { CnmController, type ControllerOptions } from "../../../src/controller/controller.ts";
import { hostPart, natPlan } from "../../../src/controller/plan/host-rules.ts";
import { allRemoteEndpoints, remoteDeclaration, remoteOwner } from "../../../src/controller/plan/other-hosts.ts";
import { declarationOf, hostOwnersOf, nameOwnersOf, ownersOf, SINGLE_OWNERS } from "../../../src/controller/plan/owners.ts";
import { type Context, createContext } from "../../../src/controller/state/context.ts";
import { State } from "../../../src/controller/state/state.ts";
import { yieldsToOthers } from "../../../src/controller/upkeep/cluster/host-drain.ts";
import { openPools } from "../../../src/controller/upkeep/pools.ts";
import { createRangeRoutes } from "../../../src/controller/upkeep/ranges.ts";
import { endpointKey, networkKey, serviceKey } from "../../../src/store/keys.ts";
import { compared, linesOf } from "../fakes/settled.ts";
import type { ControlledHost } from "../sim/cluster-controllers.ts";

const contexts = new WeakMap<CnmController, Context>();

/** Like `openController`. The other functions of this file need such a controller. */
export async function openObserved(options: ControllerOptions): Promise<CnmController> {
  const state = await State.load(options.store, options.drivers);
  openPools(options, state);
  const names = withMachines(options.names, () => context);
  const context: Context = createContext({ ...options, names }, state, memberChanged, yieldsToOthers, createRangeRoutes);
  const controller = new CnmController(context);
  contexts.set(controller, context);
  return controller;
}

/** All owners that the records, the rows and the looked-up names allow for. */
function possibleOwners(context: Context): string[] {
  const { networks, endpoints, services } = context.state;
  const keys = [
    ...Array.from(networks.keys(), networkKey),
    ...Array.from(endpoints.keys(), endpointKey),
    ...Array.from(services.keys(), serviceKey),
  ];
  return [
    ...SINGLE_OWNERS,
    ...keys.flatMap(ownersOf).filter((owner) => !owner.startsWith("host/")),
    ...[...networks.values()].flatMap((network) => hostOwnersOf(context, network)),
    ...[...endpoints.values()].flatMap((endpoint) => nameOwnersOf(context, endpoint)),
  ];
}

/** Outside of `inputs.read`, so the controller learns nothing from it. */
function freshLines(context: Context): string[] {
  const { forPlan, state } = context;
  const parts = [...state.sandboxes.keys(), ...state.services.keys()].flatMap((id) => hostPart(forPlan, id, undefined) ?? []);
  return linesOf([
    ...possibleOwners(context).map((owner) => [owner, declarationOf(forPlan, owner) ?? {}] as const),
    ...allRemoteEndpoints(context).map((row) => [remoteOwner(row.id), remoteDeclaration(context, row) ?? {}] as const),
    ["host", natPlan(forPlan, parts)],
  ]);
}

/** Not a part of the plan (upkeep/cluster/paths.ts). The comparison with a restarted daemon has it. */
const PATHS = "paths to other hosts";

/** What the data path and the host's firewall have of the plan. */
export const appliedLines = ({ datapath, nat }: ControlledHost): string[] =>
  linesOf([...[...datapath.declared].filter(([owner]) => owner !== PATHS), ["host", nat.plan]]);

/** The lines that only `applied` has, or only a fresh computation. */
export const staleLines = ({ controller }: ControlledHost, applied: readonly string[]): string[] =>
  compared(new Set(applied), new Set(freshLines(contexts.get(controller)!)), "fresh");

/** Returns the owners that the controller computes during `work`, once for each computation. */
export async function computedDuring({ controller }: ControlledHost, work: () => Promise<unknown>): Promise<string[]> {
  const { inputs } = contexts.get(controller)!;
  const { read } = inputs;
  const owners: string[] = [];
  inputs.read = <T>(owner: string, compute: () => T): T => {
    owners.push(owner);
    return read.call(inputs, owner, compute) as T;
  };
  await work().finally(() => Object.assign(inputs, { read }));
  return owners;
}
