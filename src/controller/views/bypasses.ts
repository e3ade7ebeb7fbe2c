// Warns of a Docker container's traffic that its lists, policies and faults don't see, because another network carries it.
import { shellWord } from "../../base/shell-word.ts";
import { someOf } from "../../base/text.ts";
import { command, type Diagnostic, diagnostic, option, type Phrase, remedy, say } from "../../diagnostics/diagnostic.ts";
import { tryParseAddress } from "../../net/address.ts";
import type { Direction } from "../../policy/policies.ts";
import { HOST } from "../../policy/stations.ts";
import { composeNamesOf } from "../../records/projects.ts";
import type { ForeignNetwork, SandboxRecord } from "../../records/records.ts";
import { isEgress } from "../../records/roles.ts";
import { type EndpointView, viewEndpoints } from "../plan/endpoints.ts";
import { confiningRules, exitOf, restrictionsAt } from "../plan/exits.ts";
import { translationOf } from "../plan/publications.ts";
import { subnetForIpv6 } from "../plan/service-ports.ts";
import type { ControllerOptions, ViewContext } from "../state/context.ts";
import type { FaultEnds } from "../state/plan-context.ts";
import { GATEWAY_BRIDGE, pathTo, sharedForeign } from "./paths.ts";

type Records = Pick<ViewContext, "drivers" | "state">;

const distinct = (texts: readonly string[]): string[] => [...new Set(texts)];

const ONLY_WEFT = remedy`connect it only to Weft's bridge and overlay networks, and restart it`;
const disconnect = (foreign: ForeignNetwork, name: string): Phrase =>
  say`run ${command(`docker network disconnect ${shellWord(foreign.name)} ${name}`)}`;

/**
 * `views`: its endpoints, with the policies that count. `isComplete`: also names docker_gwbridge where docker/warnings.ts does, which
 * has the reason.
 */
export function ruleBypasses(context: Records, sandbox: SandboxRecord, views: readonly EndpointView[], isComplete: boolean): Diagnostic[] {
  const { name, engine, isUnnamed, foreign = [] } = sandbox;
  if (engine !== "docker" || isUnnamed || (foreign.length === 0 && views.length < 2)) return [];
  const rulesAt = (view: EndpointView, direction: Direction): string[] => restrictionsAt(context, sandbox, view, direction);
  const [outbound, inbound] = (["egress", "ingress"] as const).map((direction) =>
    distinct(views.flatMap((view) => rulesAt(view, direction))),
  ) as [string[], string[]];
  const rules = distinct([...outbound, ...inbound]);
  if (rules.length === 0) return [];

  const warn = diagnostic("rules-bypassed", name);
  const isNamedElsewhere = foreign.length === 1 && views.every(({ driver }) => driver.parentOf === undefined);
  const ofForeign = foreign.flatMap((one) => {
    if (one.name === GATEWAY_BRIDGE && isNamedElsewhere && !isComplete) return [];
    const isLost = one.hostEnd === undefined && confiningRules(context, sandbox, one).length > 0;
    return isLost
      ? warn`container ${name} can leave through Docker's network ${one.name}, past ${someOf(outbound)}, because Weft can't find its veth: ${remedy`run ${command(`docker restart ${name}`)}`}`
      : foreignWarning(context, sandbox, one, rules);
  });

  const exits = ([4, 6] as const).map((family) => exitOf(context, sandbox, family)?.own?.endpoint.id);
  const ofOwn = views.flatMap((view) => {
    const { network, endpoint, driver } = view;
    const leadsOut = translationOf(context, network)?.internal === false || (driver.parentOf !== undefined && !network.internal);
    if (isEgress(network) || !leadsOut) return [];
    const isExit = exits.includes(endpoint.id);
    const restrict = remedy`restrict it on that network, too`;
    const warnings: Diagnostic[] = [];
    if (outbound.length > 0 && rulesAt(view, "egress").length === 0)
      warnings.push(
        warn`container ${name} ${isExit ? "sends its outbound traffic" : "can leave"} through network ${network.name}, past ${someOf(outbound)}: ${restrict}`,
      );
    if (isExit && sandbox.ports.length > 0 && inbound.length > 0 && rulesAt(view, "ingress").length === 0)
      warnings.push(
        warn`clients reach the ports of container ${name} through network ${network.name}, past ${someOf(inbound)}: ${restrict}`,
      );
    return warnings;
  });
  return [...ofForeign, ...ofOwn];
}

function foreignWarning(context: Records, sandbox: SandboxRecord, foreign: ForeignNetwork, rules: readonly string[]): Diagnostic {
  const { name } = sandbox;
  const past = `of container ${name}, past ${someOf(rules)}`;
  const start = `Docker's network ${foreign.name} carries the`;
  const [warn, leave] = [diagnostic("rules-bypassed", name), disconnect(foreign, name)];
  if (foreign.name === GATEWAY_BRIDGE) return warn`${start} outbound traffic and the ports ${past}: ${ONLY_WEFT}`;
  // Compose would connect the container again at its next `up`.
  const project = composeNamesOf(sandbox)?.project;
  const separate =
    project === undefined || foreign.driver !== "bridge"
      ? remedy`connect those that it needs to a Weft network, and ${leave}`
      : remedy`remove that network from its service in the Compose file, or move it to Weft with the steps that ${command(`weft policy suggest ${shellWord(project)}`)} prints`;
  if (foreign.defaultRoutes.length === 0)
    return warn`container ${name} and its neighbours on Docker's network ${foreign.name} reach each other past ${someOf(rules)}: ${separate}`;
  const exit = exitOf(context, sandbox, 4)?.own;
  return exit === undefined
    ? warn`${start} outbound traffic and the ports ${past}: ${remedy`give a Weft network that isn't internal the highest gw_priority and restart the container, or ${leave}`}`
    : warn`${start} IPv6 traffic ${past}: ${remedy`recreate its Weft network with ${option("ipv6")}, or ${leave}. ${subnetForIpv6(exit.network.id)}`}`;
}

/** Says where the two sides of a fault reach each other without it. `only`: the one container to look at. */
export function faultBypasses(context: Records, { id, from, to }: FaultEnds, only?: SandboxRecord): Diagnostic[] {
  const { state } = context;
  const carrying = (sandbox: SandboxRecord, other: string): ForeignNetwork | undefined => {
    if (tryParseAddress(other) !== null) return pathTo(context, sandbox, other)?.foreign;
    const second = state.sandboxByName(other);
    if (second !== undefined) return second === sandbox ? undefined : sharedForeign(sandbox, second);
    return HOST.names.includes(other) ? sandbox.foreign?.find(({ defaultRoutes }) => defaultRoutes.length > 0) : undefined;
  };
  return distinct([...from, ...to]).flatMap((name) => {
    const sandbox = only === undefined || only.name === name ? state.sandboxByName(name) : undefined;
    // Two containers are only named once.
    const others = [...(from.includes(name) ? to : []), ...(to.includes(name) ? from.filter((one) => !state.sandboxByName(one)) : [])];
    return (sandbox?.foreign ?? []).flatMap((foreign) => {
      const reached = distinct(others).filter((other) => carrying(sandbox!, other) === foreign);
      if (reached.length === 0) return [];
      const advice = foreign.name === GATEWAY_BRIDGE ? ONLY_WEFT : remedy`${disconnect(foreign, name)}`;
      const warn = diagnostic("fault-bypassed", name);
      return warn`container ${name} reaches ${someOf(reached)} through Docker's network ${foreign.name}, past ${id === "" ? "the fault" : `fault ${id}`}: ${advice}`;
    });
  });
}

export const bypassWarnings = (context: ViewContext & Pick<ControllerOptions, "faults">, sandbox: SandboxRecord): Diagnostic[] => [
  ...(sandbox.engine === "docker" ? ruleBypasses(context, sandbox, viewEndpoints(context, sandbox), false) : []),
  ...((sandbox.foreign && context.faults?.ends?.()) ?? []).flatMap((fault) => faultBypasses(context, fault, sandbox)),
];
