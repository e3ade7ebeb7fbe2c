// Warns of a Docker container's traffic that its lists, policies and faults don't see, because another network carries it.
import { someOf } from "../../base/text.ts";
import { tryParseAddress } from "../../net/address.ts";
import type { Direction } from "../../policy/policies.ts";
import { HOST } from "../../policy/stations.ts";
import type { ForeignNetwork, SandboxRecord } from "../../records/records.ts";
import { isEgress } from "../../records/roles.ts";
import { type EndpointView, viewEndpoints } from "../plan/endpoints.ts";
import { confiningRules, exitOf, restrictionsAt } from "../plan/exits.ts";
import { translationOf } from "../plan/publications.ts";
import type { ControllerOptions, ViewContext } from "../state/context.ts";
import type { FaultEnds } from "../state/plan-context.ts";
import { GATEWAY_BRIDGE, pathTo, sharedForeign } from "./paths.ts";

type Records = Pick<ViewContext, "drivers" | "state">;

const distinct = (texts: readonly string[]): string[] => [...new Set(texts)];

/**
 * `views`: its endpoints, with the policies that count. `isComplete`: also names docker_gwbridge where docker/warnings.ts does, which
 * has the reason.
 */
export function ruleBypasses(context: Records, sandbox: SandboxRecord, views: readonly EndpointView[], isComplete: boolean): string[] {
  const { name, engine, isUnnamed, foreign = [] } = sandbox;
  if (engine !== "docker" || isUnnamed || (foreign.length === 0 && views.length < 2)) return [];
  const rulesAt = (view: EndpointView, direction: Direction): string[] => restrictionsAt(context, sandbox, view, direction);
  const [outbound, inbound] = (["egress", "ingress"] as const).map((direction) =>
    distinct(views.flatMap((view) => rulesAt(view, direction))),
  ) as [string[], string[]];
  const rules = distinct([...outbound, ...inbound]);
  if (rules.length === 0) return [];

  const isNamedElsewhere = foreign.length === 1 && views.every(({ driver }) => driver.parentOf === undefined);
  const ofForeign = foreign.flatMap((one) => {
    if (one.name === GATEWAY_BRIDGE && isNamedElsewhere && !isComplete) return [];
    const isLost = one.hostEnd === undefined && confiningRules(context, sandbox, one).length > 0;
    return isLost
      ? `container ${name} can leave through Docker's network ${one.name}, past ${someOf(outbound)}, because Weft can't find its veth: run \`docker restart ${name}\``
      : foreignWarning(context, sandbox, one, rules);
  });

  const exits = ([4, 6] as const).map((family) => exitOf(context, sandbox, family)?.own?.endpoint.id);
  const ofOwn = views.flatMap((view) => {
    const { network, endpoint, driver } = view;
    const leadsOut = translationOf(context, network)?.internal === false || (driver.parentOf !== undefined && !network.internal);
    if (isEgress(network) || !leadsOut) return [];
    const isExit = exits.includes(endpoint.id);
    const remedy = "restrict it on that network, too";
    return [
      ...(outbound.length > 0 && rulesAt(view, "egress").length === 0
        ? [
            `container ${name} ${isExit ? "sends its outbound traffic" : "can leave"} through network ${network.name}, past ${someOf(outbound)}: ${remedy}`,
          ]
        : []),
      ...(isExit && sandbox.ports.length > 0 && inbound.length > 0 && rulesAt(view, "ingress").length === 0
        ? [`clients reach the ports of container ${name} through network ${network.name}, past ${someOf(inbound)}: ${remedy}`]
        : []),
    ];
  });
  return [...ofForeign, ...ofOwn];
}

function foreignWarning(context: Records, sandbox: SandboxRecord, foreign: ForeignNetwork, rules: readonly string[]): string {
  const { name } = sandbox;
  const past = `of container ${name}, past ${someOf(rules)}`;
  const start = `Docker's network ${foreign.name} carries the`;
  if (foreign.name === GATEWAY_BRIDGE)
    return `${start} outbound traffic and the ports ${past}: connect it only to Weft's bridge and overlay networks, and restart it`;
  const leave = `run \`docker network disconnect ${foreign.name} ${name}\``;
  if (foreign.defaultRoutes.length === 0)
    return `container ${name} and its neighbours on Docker's network ${foreign.name} reach each other past ${someOf(rules)}: connect those that it needs to a Weft network, and ${leave}`;
  return exitOf(context, sandbox, 4)?.own === undefined
    ? `${start} outbound traffic and the ports ${past}: give a Weft network that isn't internal the highest gw_priority and restart the container, or ${leave}`
    : `${start} IPv6 traffic ${past}: set \`enable_ipv6: true\` on its Weft network, or ${leave}`;
}

/** Says where the two sides of a fault reach each other without it. `only`: the one container to look at. */
export function faultBypasses(context: Records, { id, from, to }: FaultEnds, only?: SandboxRecord): string[] {
  const { state } = context;
  const carrying = (sandbox: SandboxRecord, other: string): ForeignNetwork | undefined => {
    if (tryParseAddress(other) !== null) return pathTo(context, sandbox, other)?.foreign;
    const second = state.sandboxByName(other);
    if (second !== undefined) return second === sandbox ? undefined : sharedForeign(sandbox, second);
    return HOST.names.includes(other) ? sandbox.foreign?.find(({ defaultRoutes }) => defaultRoutes.length > 0) : undefined;
  };
  const ofSide = (names: readonly string[], others: readonly string[]): string[] =>
    names.flatMap((name) => {
      const sandbox = only === undefined || only.name === name ? state.sandboxByName(name) : undefined;
      return (sandbox?.foreign ?? []).flatMap((foreign) => {
        // Two containers are only named once.
        const reached = others.filter((other) => carrying(sandbox!, other) === foreign && (names === from || !state.sandboxByName(other)));
        if (reached.length === 0) return [];
        const remedy =
          foreign.name === GATEWAY_BRIDGE
            ? "connect it only to Weft's bridge and overlay networks, and restart it"
            : `run \`docker network disconnect ${foreign.name} ${name}\``;
        return `container ${name} reaches ${someOf(reached)} through Docker's network ${foreign.name}, past ${id === "" ? "the fault" : `fault ${id}`}: ${remedy}`;
      });
    });
  return distinct([...ofSide(from, to), ...ofSide(to, from)]);
}

export const bypassWarnings = (context: ViewContext & Pick<ControllerOptions, "faults">, sandbox: SandboxRecord): string[] => [
  ...(sandbox.engine === "docker" ? ruleBypasses(context, sandbox, viewEndpoints(context, sandbox), false) : []),
  ...((sandbox.foreign && context.faults?.ends?.()) ?? []).flatMap((fault) => faultBypasses(context, fault, sandbox)),
];
