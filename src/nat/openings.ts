// The commands that open a port before its network is recreated. They name neither the container's address nor a generated interface,
// because both change.
import { formatRange } from "../net/port-spec.ts";
import type { Caller } from "./callers.ts";
import { exemption, matchOf, portsOf, programOf } from "./closed-ports.ts";
import type { Survey } from "./docker-chain.ts";
import { chainIn, type Forwarded, type HostRules, type PlannedPort, publicationOf, tableNameOf, tableWith } from "./forecast.ts";
import { hasUfw } from "./iptables-rules.ts";
import { type Stop, stopOf } from "./passage.ts";
import { USER_CHAIN } from "./port-verdict.ts";
import { opening, ufwVerb } from "./shut-port.ts";
import { forwardPortCommand } from "./strict-ports.ts";
import type { BaseChain } from "./walker/rule.ts";

function inInput({ protocol, hostPort, count }: PlannedPort, caller: Caller, chain: BaseChain, { path }: Stop): Promise<string> {
  const { destination: to, interfaceName, source } = caller;
  return opening({ ...(source !== null && { from: source }), to, interfaceName, port: hostPort, count, protocol }, chain, path);
}

function withRules(survey: Survey, chain: string, rules: readonly string[]): Survey {
  return { ...survey, table: new Map(survey.table).set(chain, { policy: survey.table.get(chain)?.policy ?? "ACCEPT", rules }) };
}

/** Tries each remedy on a copy of the table, and prefers a rule in INPUT, which keeps the host's bans in force. */
async function inIptables(survey: Survey, addsChains: boolean, port: PlannedPort, way: Forwarded, caller: Caller): Promise<string[]> {
  const stopIn = (tried: Survey): Promise<Stop | null> =>
    stopOf([chainIn(tried, "FORWARD", tableWith(tried, [port], addsChains))], port, caller);
  const { variant, table } = survey;
  const publication = publicationOf(port, way);
  const stop = await stopIn(survey);
  if (stop === null) return [];
  const inUserChain = stop.path.find(({ chain }) => chain === USER_CHAIN);
  if (inUserChain !== undefined) {
    const further = await inIptables(withRules(survey, USER_CHAIN, []), addsChains, port, way, caller);
    return [exemption(publication, variant, table, inUserChain.at + 1), ...further];
  }
  if ((await stopIn(withRules(survey, "INPUT", ["-j ACCEPT"]))) === null)
    return [await inInput(port, caller, chainIn(survey, "INPUT"), stop)];
  const isByUfw = hasUfw(table) && (stop.path[0]?.rule.target ?? "ufw").startsWith("ufw");
  if (isByUfw)
    return [`ufw route ${ufwVerb(stop.path)} to ${way.subnet ?? "any"} port ${portsOf(port, port.targetPort)} proto ${port.protocol}`];
  return [`${programOf(variant)} -I FORWARD ${matchOf(publication)} -j ACCEPT`];
}

/** `stop`: where the client would be dropped. */
export async function openings({ surveys, addsChains }: HostRules, port: PlannedPort, caller: Caller, stop: Stop): Promise<string[]> {
  const { chain } = stop;
  const { way, protocol, hostPort, count } = port;
  if (way.kind === "socket") return [await inInput(port, caller, chain, stop)];
  const survey = surveys.find((one) => tableNameOf(one) === chain.table);
  if (survey !== undefined) return await inIptables(survey, addsChains, port, way, caller);
  if (chain.table === "inet firewalld") return [forwardPortCommand(publicationOf(port, way))];
  const ports = formatRange({ first: hostPort, last: hostPort + count - 1 });
  return [`nft insert rule ${chain.table} ${chain.name} ct status dnat meta l4proto ${protocol} ct original proto-dst ${ports} accept`];
}
