// Turns a service's outbound connections into the entries of `weft.egress`. Only connections that worked count. What the user has
// written stays, and gets the entries that the judge (check.ts) finds missing.
//
// Containers choose the names that they look up. So a name only becomes an entry if the parser of allowlists reads it as that same name.

import { isUndirected } from "../../history/names.ts";
import { bracketed } from "../../net/text.ts";
import { allowsLookup, serviceHost } from "../../policy/led-names.ts";
import { isNeverOpened } from "../../policy/rules.ts";
import { DNS_PORT, readEgress, requestedWords } from "../../policy/words.ts";
import type { Judge } from "./check.ts";
import {
  addressesOf,
  askedNames,
  DAY_MS,
  endText,
  type Flow,
  isLookup,
  isMulticast,
  OTHER_LOOKUPS,
  type Project,
  type Service,
  shortName,
} from "./project.ts";
import { wildcardsFor } from "./wildcards.ts";

/** With more public peers on one port, a service probably has no finite list. */
const PEERS_MAX = 20;

export interface Entries {
  readonly entries: readonly string[];
  /** Those among them that the service's list lacks. */
  readonly added: readonly string[];
  readonly notes: readonly string[];
}

/** Long DNS answers need TCP too. A name with any port allows its lookup. */
function portSuffix(flow: Flow): string {
  const { protocol, port } = flow.row;
  if (port === DNS_PORT || isLookup(flow)) return `:${DNS_PORT}`;
  return port === 0 ? "" : `:${port}${["udp", "sctp"].includes(protocol) ? `/${protocol}` : ""}`;
}

function isEntry(target: string, kind: "name" | "prefix"): boolean {
  if (!/^[\w.:/-]+$/.test(target)) return false;
  try {
    const [read] = readEgress(requestedWords("egress", [target]));
    return read?.kind === kind && read.first === 0 && (read.kind !== "name" || read.name === target.toLowerCase());
  } catch {
    return false;
  }
}

/** A program may ask for the server's own name long after the record that led there has expired, so a list needs both. */
const namesOf = (flow: Flow): string[] => [...new Set([...askedNames(flow), flow.server.name].map(serviceHost))];

/** The targets that allow the server, or why there are none. */
function targetsOf(project: Project, client: Service, flow: Flow): string[] | string {
  const { server, row } = flow;
  const { kind, name, isPublic } = server;
  const usable = (targets: readonly string[], as: "name" | "prefix"): string[] => targets.filter((one) => isEntry(one, as));
  const given = (address: string): string[] =>
    usable(
      Object.keys(client.extraHosts).filter((one) => client.extraHosts[one] === address),
      "name",
    );
  const orWhy = (targets: string[], why: string): string[] | string => (targets.length > 0 ? targets : why);
  if (kind === "host" && row.calledAddresses.length > 0) {
    const targets = row.calledAddresses.flatMap((address) => {
      const names = usable(project.namesOfHost(client, address), "name");
      return names.length > 0 ? names : usable([address], "prefix");
    });
    return orWhy([...new Set(targets)], "an allowlist can't have this address");
  }
  if (kind === "host") {
    const hasIpv6 = client.addresses.some((one) => one.includes(":"));
    const addresses = usable(
      project.layout.hostAddresses.filter((one) => hasIpv6 || !one.includes(":")),
      "prefix",
    );
    return orWhy(given("host-gateway").length > 0 ? given("host-gateway") : addresses, "the host has no fixed address");
  }
  if (isMulticast(flow)) return "a container with weft.egress can't send multicast";
  if (kind === "address") {
    const isCertain = !isPublic || row.direct || row.result === "audited" || row.port === DNS_PORT;
    const why = "its lookup may be older than the history (restart the service, and ask again)";
    return orWhy(given(name).length > 0 || !isCertain ? given(name) : usable([name], "prefix"), why);
  }
  if (kind === "name") {
    // The name allows the lookup, but never opens the address of a host or of a cloud's service.
    const closed = [row.hostAddress, ...addressesOf(flow).filter((one) => project.hasOwnResolver(flow) || isNeverOpened(one))];
    const targets = isEntry(name, "name")
      ? [...usable(namesOf(flow), "name"), ...usable(isLookup(flow) ? [] : [...new Set(closed)], "prefix")]
      : [];
    return orWhy(targets, "an allowlist can't have this name");
  }
  if (kind !== "service") return "the history doesn't have their names";
  const full = project.serviceAt(server)?.name ?? name;
  // On a shared network, db would also allow the db of another project. All lists of a project use the same form.
  const isUsed = (network: string): boolean => project.services.some(({ networks }) => networks.includes(network));
  const isAlone = project.layout.networks.every((one) => !isUsed(one.name) || (one.key !== "" && !one.shared));
  const isShort = isAlone && full.startsWith(`${project.name}/`) && !full.includes(".");
  return orWhy(usable([...(isShort ? [shortName(full)] : []), full], "name").slice(0, 1), "an allowlist can't have this name");
}

/** For each port: the wildcards that could replace names, and why it needs the whole internet. Names below a wildcard count as one. */
function widenings(project: Project, flows: readonly Flow[]): Map<string, { wildcards: Map<string, string>; whyInternet: string | null }> {
  // The row without a name is for peers beyond the history's limit. But it may also be for a single invalid name.
  const isCrowded = new Set(flows.flatMap(({ server }) => (server.isPublic ? server.name : []))).size > PEERS_MAX;
  return new Map(
    Array.from(Map.groupBy(flows, portSuffix), ([suffix, same]) => {
      const wildcards = wildcardsFor(same.filter(({ server }) => server.kind === "name").flatMap(namesOf));
      const outside = same.filter((one) => project.isOnInternet(one) && !isLookup(one));
      const peers = new Set(outside.flatMap(namesOf).map((name) => wildcards.get(name) ?? name));
      const direct = outside.find((one) => project.hasOwnResolver(one))?.server.name;
      const isEndless = peers.size > PEERS_MAX || (isCrowded && peers.has(""));
      const ofResolver = `is needed for ${direct}, because only answers from 127.0.0.11 open a name, and this service uses its own DNS server`;
      return [suffix, { wildcards, whyInternet: isEndless ? `stands for more than ${PEERS_MAX} servers` : direct ? ofResolver : null }];
    }),
  );
}

const offer = (wildcard: string): string =>
  `if new subdomains keep appearing, add ${wildcard} yourself. It also allows those of the provider's other customers, such as buckets`;

/** `now` has the lists that the containers have. `words` is the list to amend, and `written` has it too. Undefined: there is none. */
export function entriesOf(project: Project, service: Service, now: Judge, written: Judge, words: readonly string[] | undefined): Entries {
  const flows = project.flows
    .filter(({ client }) => project.serviceAt(client) === service)
    .sort((a, b) => Number(isLookup(a)) - Number(isLookup(b)));
  // Its user may have removed an entry on purpose. But an audit is there to find the missing ones.
  // A sidecar has rows of its own, but the audit only knows the container whose network it uses.
  const callOf = ({ server, row }: Flow): string => `${server.name} ${row.protocol} ${row.port}`;
  const audited = new Set(service.audited ? flows.filter(({ row }) => row.result === "audited").map(callOf) : []);
  const isBanned = (flow: Flow): boolean => !audited.has(callOf(flow)) && now.refusal(flow, ["egress"]) !== null;
  const missing = flows.filter((one) => words === undefined || written.refusal(one, ["egress"]) !== null);
  const wider = widenings(
    project,
    flows.filter((one) => one.hasWorked && !isUndirected(one.row) && !isBanned(one)),
  );
  const since = new Map(project.history.services.map(({ name, firstAt }) => [name, Date.parse(firstAt)]));
  const kept = (words ?? []).filter((word) => word.toLowerCase() !== "none");
  const [entries, notes] = [new Set(kept), new Set<string>()];
  const mayAsk = (name: string): boolean => allowsLookup(readEgress([...entries]), name);
  /** The names of the servers that `internet` stands for. */
  const lookups = new Set<string>();
  for (const flow of missing) {
    const { client, server, row, hasWorked } = flow;
    if (hasWorked && isLookup(flow) && askedNames(flow).every(mayAsk)) continue;
    const suffix = project.isOnInternet(flow) && wider.get("")?.whyInternet ? "" : portSuffix(flow);
    const whyInternet = project.isOnInternet(flow) && wider.get(suffix)?.whyInternet;
    const withPort = (target: string): string => (suffix === "" ? target : `${bracketed(target)}${suffix}`);
    const targets = whyInternet ? ["internet"] : targetsOf(project, service, flow);
    const leaveOut = (why: string): unknown =>
      notes.add(`left out, because ${why}: ${isLookup(flow) ? server.name : withPort(endText(server))}`);
    if (!hasWorked) {
      if (!whyInternet) leaveOut(Number(row.refused) > 0 ? "it was refused" : "it never worked");
    } else if (isBanned(flow)) leaveOut("an allowlist now refuses it");
    else if (typeof targets === "string") leaveOut(targets);
    else {
      const all = [...new Set(targets.map(withPort))];
      const shown = all.join(", ");
      for (const one of all) entries.add(one);
      for (const wildcard of targets.flatMap((one) => wider.get(suffix)?.wildcards.get(one) ?? [])) notes.add(offer(withPort(wildcard)));
      if (whyInternet) notes.add(`${shown} ${whyInternet}`);
      else if (Date.parse(row.firstAt) > (since.get(client.name) ?? Number.POSITIVE_INFINITY) + DAY_MS)
        notes.add(`new since ${row.firstAt.slice(0, "2000-01-01".length)}, so make sure that you expect it: ${shown}`);
      if (whyInternet && server.kind === "name" && !row.direct) for (const name of askedNames(flow)) lookups.add(name);
      if (whyInternet) continue;
      if (isLookup(flow)) notes.add(`only for its lookups: ${shown}`);
      if (server.kind === "host") notes.add(`this host: ${shown}`);
      if (server.kind === "address" && server.isPublic) notes.add(`no lookup led there, so make sure that you expect it: ${shown}`);
      if (project.hasOwnResolver(flow)) notes.add(`${server.name} needs its address too, because this service uses its own DNS server`);
      if (row.hostAddress !== "") notes.add(`${server.name} leads to a host's own address, so it needs ${withPort(row.hostAddress)} too`);
      if (suffix === "") notes.add(`all ports, because ${row.protocol || "its protocol"} needs an entry without a port: ${shown}`);
    }
  }
  if (![...lookups].every(mayAsk)) {
    entries.add(`internet:${DNS_PORT}`);
    notes.add(`internet:${DNS_PORT} allows all lookups, because internet with only UDP ports allows none`);
  }
  if (words === undefined && project.hasOtherLookups(service) && !mayAsk("*")) {
    entries.add(`internet:${DNS_PORT}`);
    notes.add(`internet:${DNS_PORT} allows all lookups, because ${OTHER_LOOKUPS}. To learn these, remove the entry and set weft.audit`);
  }
  if (project.history.services.some(({ name, startRecorded }) => name === service.name && !startRecorded))
    notes.add("may lack connections that were already open and idle: restart this service, and ask again");
  const visits = project.flows.filter(
    ({ client, server, hasWorked }) => hasWorked && client.isPublic && project.serviceAt(server) === service,
  );
  const reached = [...new Set(visits.map((flow) => portSuffix(flow).slice(1) || flow.row.protocol))].sort();
  if (reached.length > 0 && !service.lists.some(({ key }) => key === "weft.ingress"))
    notes.add(`the internet has reached it on ${reached.join(", ")}: if it shouldn't, add weft.ingress`);
  const added = [...entries].filter((one) => !kept.includes(one)).sort();
  return { entries: entries.size === 0 ? ["none"] : [...kept, ...added], added, notes: [...notes].sort() };
}
