// What users ask of the calls in a summary: what the internet has reached, what is new, and what was refused and would allow it.

import { shellWord } from "../base/shell-word.ts";
import { someOf } from "../base/text.ts";
import { INNER_PORTS } from "../net/inner-ports.ts";
import type { MapProblem } from "./line.ts";
import { allowlistsOf, FRONT_DOOR, membersOf, networkOf, type Party } from "./parties.ts";
import { byName, type Call } from "./summary.ts";

export const isReached = ({ from, hasWorked }: Call): boolean => from.kind === "internet" && hasWorked;
export const isExposed = (call: Call): boolean =>
  isReached(call) && call.port in INNER_PORTS && call.state !== "refused" && !call.row?.unpublished;
export const isRefused = ({ state }: Call): boolean => state === "refused";
const isAudited = ({ state }: Call): boolean => state === "audited";
export const isUnlisted = (call: Call): boolean => isRefused(call) || isAudited(call);
export const isFailing = ({ state }: Call): boolean => state === "failed";
/** A refusal has its own list. */
export const isNew = ({ row, state }: Call): boolean => row?.isNew === true && state !== "refused";

/** "on db-2: shop/web: ", or as much of that as the problem's text doesn't say. */
export const placeOf = ({ subject, text, hosts }: MapProblem): string =>
  `${hosts.length === 0 ? "" : `on ${someOf(hosts)}: `}${text.includes(subject) ? "" : `${subject}: `}`;

/** "443", "53/udp", "icmp" */
export const portText = ({ protocol, port }: Call): string =>
  port === 0 ? protocol : protocol === "tcp" ? String(port) : `${port}/${protocol}`;

export function portsText(calls: readonly Call[]): string {
  const ports = [...new Set(calls.map(portText))].sort(byName);
  return ports.length > 3 ? `${ports.length} ports` : ports.join(", ");
}

/** A server's domain, or the name of any other party. */
export const groupOf = ({ kind, label, name }: Party): string => (kind === "server" ? label : name);

/** The calls by their servers' names. Many names of one domain, as at a CDN, share an entry. */
export function byServer(calls: readonly Call[]): [text: string, calls: Call[]][] {
  const domains = [...Map.groupBy(calls, ({ to }) => groupOf(to))].sort(([a], [b]) => byName(a, b));
  return domains.flatMap(([domain, own]) => {
    const names = Map.groupBy(own, ({ to }) => to.name);
    return names.size > 3 ? [[`${domain} (${names.size} names)`, own] as [string, Call[]]] : [...names];
  });
}

/** How an allowlist names the other end. Null: the map lacks its address. */
function entryFor(party: Party): string | null {
  const { name, kind, label, ends } = party;
  if (name === FRONT_DOOR) return label;
  if (ends[0]?.composeService === "") return ends[0].services[0] ?? ends[0].name;
  // Containers choose the names that they look up, and users paste this into files.
  if (kind === "host" || !/^[\w.:/-]+$/.test(name) || (kind === "server" && /^(internet|none)$/i.test(name))) return null;
  return name.includes(":") ? `[${name}]` : name;
}

/** Names the party by one of its containers if its own name can't be pasted. Without either, the command shows the whole host. */
function dropsCommand(party: Party): string {
  const name = entryFor(party) ?? membersOf(party)[0]?.name;
  return name ? `weft drops ${shellWord(name)}` : "weft drops";
}

/** Says what would allow a refused call. The line itself stands in backticks. */
export function remedyFor(call: Call): string {
  const { from, to, port, drops, flows, row } = call;
  const rule =
    drops.find((one) => one.rule !== "")?.rule ??
    flows.find(({ connection }) => connection.rule.includes("would refuse"))?.connection.rule ??
    "";
  const isInbound = rule === "" ? row?.direction === "in" : /^(weft\.|--)ingress( of|$)|ingress would/.test(rule);
  const [owner, key] = isInbound ? [to, "weft.ingress"] : [from, "weft.egress"];
  // In an audit, a lookup that led to a connection has been replaced by it.
  const withoutPort = isAudited(call) && call.protocol === "lookup" ? ":53" : "";
  const [client, server, suffix] = [entryFor(from), entryFor(to), port === 0 ? withoutPort : `:${portText(call)}`];
  const entry = isInbound ? client : server;
  const [end] = [...membersOf(to), ...membersOf(from)];
  const isPolicy = rule === "" ? owner.ends.length > 0 && !allowlistsOf(owner).lists.includes(key) : rule.startsWith("policy ");
  if (rule.startsWith("policy ") && from.project !== "" && to.project !== "" && end !== undefined && client !== null && server !== null)
    return `run \`weft policy allow --network ${shellWord(networkOf(end))} --from ${client} --to ${server}${suffix}\``;
  if (isPolicy || entry === null) return `see \`${dropsCommand(owner.project === "" ? to : owner)}\``;
  return `add \`${entry}${suffix}\` to ${rule.includes(" of network ") ? rule : `${rule.startsWith("--") ? rule : key} of ${owner.name}`}`;
}
