// Turns a service's outbound connections into the entries of `weft.egress`. Only connections that worked count, by exact name and port.
//
// Containers choose the names that they look up. So a name only becomes an entry if the parser of allowlists reads it as that same name.
import { isUndirected } from "../../history/names.ts";
import { bracketed } from "../../net/text.ts";
import { allowlistWords, readEgress, requestedWords } from "../../policy/words.ts";
import type { Judge } from "./check.ts";
import { DAY_MS, endText, type Flow, type Project, type Service, shortName } from "./project.ts";

/** With more public peers on one port, a service probably has no finite list. */
const PEERS_MAX = 20;

export interface Entries {
  readonly entries: readonly string[];
  readonly notes: readonly string[];
}

function portSuffix({ row: { protocol, port } }: Flow): string {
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

/** The targets that allow the server, or why there are none. */
function targetsOf(project: Project, client: Service, { server, row }: Flow): string[] | string {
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
  if (kind === "address") return orWhy(given(name).length > 0 || isPublic ? given(name) : usable([name], "prefix"), "no lookup led there");
  if (kind === "name") {
    // The name allows the lookup, but never opens a host's address.
    const targets = isEntry(name, "name") ? [name, ...usable([row.hostAddress], "prefix")] : [];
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

/** `judge`: has the lists that the project has now. */
export function entriesOf(project: Project, service: Service, judge: Judge): Entries {
  const flows = project.flows.filter(({ client }) => project.serviceAt(client) === service);
  const publicPeers = new Map<string, Set<string>>();
  for (const flow of flows.filter(({ server, hasWorked, row }) => server.isPublic && hasWorked && !isUndirected(row)))
    publicPeers.set(portSuffix(flow), (publicPeers.get(portSuffix(flow)) ?? new Set()).add(flow.server.name));
  // The row without a name is for peers beyond the history's limit. But it may also be for a single invalid name.
  const isCrowded = new Set([...publicPeers.values()].flatMap((peers) => [...peers])).size > PEERS_MAX;
  const isEndless = (suffix: string, peers = publicPeers.get(suffix)): boolean =>
    peers !== undefined && (peers.size > PEERS_MAX || (isCrowded && peers.has("")));
  const since = new Map(project.history.services.map(({ name, firstAt }) => [name, Date.parse(firstAt)]));
  const [entries, notes] = [new Set<string>(), new Set<string>()];
  for (const flow of flows) {
    const { client, server, row, hasWorked } = flow;
    const isOpenEnded = server.isPublic && (isEndless("") || isEndless(portSuffix(flow)));
    const suffix = isOpenEnded && isEndless("") ? "" : portSuffix(flow);
    const withPort = (target: string): string => (suffix === "" ? target : `${bracketed(target)}${suffix}`);
    const targets = isOpenEnded ? ["internet"] : targetsOf(project, service, flow);
    const leaveOut = (why: string): unknown => notes.add(`left out, because ${why}: ${withPort(endText(server))}`);
    if (!hasWorked) {
      if (!isOpenEnded) leaveOut(Number(row.refused) > 0 ? "it was refused" : "it never worked");
    } else if (judge.refusal(flow) !== null) leaveOut("an allowlist now refuses it");
    else if (typeof targets === "string") leaveOut(targets);
    else {
      const shown = targets.map(withPort).join(", ");
      for (const target of targets) entries.add(withPort(target));
      if (isOpenEnded) notes.add(`${shown} stands for more than ${PEERS_MAX} servers`);
      else if (Date.parse(row.firstAt) > (since.get(client.name) ?? Number.POSITIVE_INFINITY) + DAY_MS)
        notes.add(`new since ${row.firstAt.slice(0, "2000-01-01".length)}, so make sure that you expect it: ${shown}`);
      if (server.kind === "host") notes.add(`this host: ${shown}`);
      if (row.hostAddress !== "") notes.add(`${server.name} leads to a host's own address, so it needs ${withPort(row.hostAddress)} too`);
      if (suffix === "" && !isOpenEnded)
        notes.add(`all ports, because ${row.protocol || "its protocol"} needs an entry without a port: ${shown}`);
    }
  }
  if (project.history.services.some(({ name, startRecorded }) => name === service.name && !startRecorded))
    notes.add("may lack connections that were already open and idle: restart this service, and ask again");
  const visits = project.flows.filter(
    ({ client, server, hasWorked }) => hasWorked && client.isPublic && project.serviceAt(server) === service,
  );
  const reached = [...new Set(visits.map((flow) => portSuffix(flow).slice(1) || flow.row.protocol))].sort();
  if (reached.length > 0 && !service.lists.some(({ key }) => key === "weft.ingress"))
    notes.add(`the internet has reached it on ${reached.join(", ")}: if it shouldn't, add weft.ingress`);
  const before = allowlistWords(service.lists.find(({ key }) => key === "weft.egress")?.text ?? "none");
  const dropped = before.filter((word) => word !== "none" && !entries.has(word));
  if (dropped.length > 0) notes.add(`its current list also has: ${dropped.join(", ")}`);
  return { entries: entries.size === 0 ? ["none"] : [...entries].sort(), notes: [...notes].sort() };
}
