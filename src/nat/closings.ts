// Finds the published ports that this host's firewalls would close to other machines if their clients took another way, as after a
// network was recreated with another driver or option. It compares each client's passage now and then, and changes nothing.
import { setImmediate as turn } from "node:timers/promises";
import { isPrivateAddress } from "../net/address.ts";
import type { ProtocolPorts } from "../net/port-spec.ts";
import { tryParsePrefix } from "../net/prefix.ts";
import { ANYWHERE, bareAddress } from "../net/text.ts";
import { type Caller, callersOf, type Entrance } from "./callers.ts";
import { forecast, type HostRules, type PlannedPort, type Way } from "./forecast.ts";
import { rulesIn } from "./iptables-syntax.ts";
import { openings } from "./openings.ts";
import { isDeliberate, type Stop, stopOf } from "./passage.ts";
import { USER_CHAIN } from "./port-verdict.ts";
import { chainText, targetsOf } from "./walker/firewalls.ts";
import type { BaseChain } from "./walker/rule.ts";

/** One port of the host, in one family. */
export interface PortMove extends Omit<PlannedPort, "way" | "count"> {
  readonly container: string;
  readonly before: Way;
  readonly after: Way;
  /** The prefixes in the container's new allowlists. */
  readonly named: readonly string[];
  /** Reports whether these lists admit a client. Null: one on the internet. */
  admits(source: string | null): boolean;
}

export interface Closing extends ProtocolPorts {
  readonly container: string;
  /** "ufw", "firewalld", or a chain. */
  readonly firewall: string;
  /** They open the ports to all. Empty: a rule for these very ports denies them, or limits them to certain clients. */
  readonly commands: readonly string[];
}

/** A client that loses its port. */
interface Loss {
  readonly move: PortMove;
  readonly port: PlannedPort;
  readonly caller: Caller;
  readonly stop: Stop;
  readonly isDeliberate: boolean;
}

const portOf = ({ protocol, family, hostAddress, hostPort, targetPort }: PortMove, way: Way): PlannedPort => ({
  protocol,
  family,
  hostAddress,
  hostPort,
  targetPort,
  count: 1,
  way,
});

/** DOCKER-USER may close ports to all but a few addresses. Its rules for private ones are usually meant for containers. */
function publicSources({ surveys }: HostRules): string[] {
  const sources = surveys
    .flatMap(({ table }) => rulesIn(table.get(USER_CHAIN)))
    .flatMap(({ conditions, target }) => conditions.filter(({ isNegated }) => isNegated !== ["RETURN", "ACCEPT"].includes(target)))
    .flatMap(({ option, value }) => (option === "-s" && tryParsePrefix(value) !== null ? value : []));
  return [...new Set(sources)].filter((one) => !isPrivateAddress(bareAddress(one)));
}

async function lossesOf(rules: HostRules, entrances: readonly Entrance[], moves: readonly PortMove[]): Promise<Loss[]> {
  const chainsFor = (side: "before" | "after"): ReturnType<typeof forecast> =>
    forecast(
      rules,
      moves.map((move) => portOf(move, move[side])),
    );
  const [now, then] = [chainsFor("before"), chainsFor("after")];
  const spared = publicSources(rules);
  const losses: Loss[] = [];
  for (const move of moves) {
    const [present, port] = [portOf(move, move.before), portOf(move, move.after)];
    const isAtAddress = ({ destination }: Caller): boolean => [...ANYWHERE, destination].includes(move.hostAddress);
    for (const caller of callersOf(entrances, [...spared, ...move.named])) {
      if (caller.family !== move.family || !isAtAddress(caller) || !move.admits(caller.source)) continue;
      const stop = await stopOf(then(port), port, caller);
      if (stop === null || (await stopOf(now(present), present, caller)) !== null) continue;
      losses.push({ move, port, caller, stop, isDeliberate: await isDeliberate(stop, port, caller) });
    }
    // A range may have thousands of ports.
    await turn();
  }
  return losses;
}

/** Joins the losses of neighbouring ports that have the same cause. Of several clients with the same cause, one remains. */
function joined(losses: readonly Loss[]): Loss[] {
  const causeOf = ({ move, port, stop, isDeliberate }: Loss): string => {
    const rules = isDeliberate ? null : stop.path.map(({ chain, at }) => `${chain} ${at}`);
    const { protocol, family, hostAddress, hostPort, targetPort } = port;
    return JSON.stringify([move.container, protocol, family, hostAddress, hostPort - targetPort, stop.chain.table, rules]);
  };
  return [...Map.groupBy(losses, causeOf).values()].flatMap((alike) => {
    const runs: Loss[] = [];
    for (const one of alike.toSorted((a, b) => a.port.hostPort - b.port.hostPort)) {
      const last = runs.at(-1);
      if (last === undefined || one.port.hostPort > last.port.hostPort + last.port.count) runs.push(one);
      else runs[runs.length - 1] = { ...last, port: { ...last.port, count: one.port.hostPort - last.port.hostPort + 1 } };
    }
    return runs;
  });
}

async function firewallOf(chain: BaseChain): Promise<string> {
  if (chain.table === "inet firewalld") return "firewalld";
  return (await targetsOf(chain)).some((target) => /^ufw6?-/.test(target)) ? "ufw" : chainText(chain);
}

/** The same ports may be listed for each family, and for each kind of client. */
export async function closings(rules: HostRules, entrances: readonly Entrance[], moves: readonly PortMove[]): Promise<Closing[]> {
  const losses = await lossesOf(rules, entrances, moves);
  // A user who limits a port to IPv4 sources wants no IPv6 clients either, and the reverse.
  const keyOf = ({ port }: Loss): string => `${port.protocol} ${port.hostPort}`;
  const deliberate = new Set(losses.filter((one) => one.isDeliberate).map(keyOf));
  const runs = joined(losses.map((one) => ({ ...one, isDeliberate: deliberate.has(keyOf(one)) })));
  const found: Closing[] = [];
  for (const { move, port, caller, stop, isDeliberate } of runs) {
    found.push({
      container: move.container,
      protocol: port.protocol,
      first: port.hostPort,
      last: port.hostPort + port.count - 1,
      firewall: await firewallOf(stop.chain),
      commands: isDeliberate ? [] : await openings(rules, port, caller, stop),
    });
  }
  return found.sort((a, b) => a.first - b.first);
}
