// Sums up connections, drops and the history by project and service, for the page and for `weft connections --by-project`.
import type { Call, State } from "./call.ts";
import { allowlistsOf, isSidecar, Parties, type Party } from "./parties.ts";
import { compareWithOthers } from "./ranking.ts";
import { type End, type Fault, RECENT_MS, type Traffic } from "./traffic.ts";

/** How long a line stays after its last connection if the history lacks it. Short connections would make the picture flicker. */
const KEPT_MS = 600_000;

export type { Call };

/** Sorts "web-2" before "web-10". */
export const byName = new Intl.Collator("en", { numeric: true }).compare;

export interface Project {
  readonly name: string;
  readonly services: readonly Party[];
  /** From and to its services. */
  readonly calls: readonly Call[];
}

export interface Summary {
  readonly traffic: Traffic;
  readonly parties: ReadonlyMap<string, Party>;
  readonly projects: readonly Project[];
  readonly calls: readonly Call[];
}

/** In `weft fault`, "host" also means everything that sandboxes reach through it. */
function isHit({ from, to, hosts }: Fault, one: End, other: End): boolean {
  const isAmong = (names: readonly string[], { kind, name, address, host }: End): boolean =>
    ["gateway", "outside"].includes(kind)
      ? names.includes("host") || names.includes(address)
      : names.includes(name) && ((Object.hasOwn(hosts, name) && hosts[name]) || "") === host;
  return (isAmong(from, one) && isAmong(to, other)) || (isAmong(from, other) && isAmong(to, one));
}

/** Syslog and multicast never get an answer. */
function stateOfRow({ result, protocol }: NonNullable<Call["row"]>): State {
  if (result === "refused" || result === "audited") return result;
  return result === "ok" || protocol !== "tcp" ? "ok" : "failed";
}

/** `before`: the calls of the last summary. */
export function summarise(traffic: Traffic, before: readonly Call[] = []): Summary {
  const { atMs, ends, faults } = traffic;
  const [parties, known] = [new Parties(traffic), new Map<string, Call>()];
  const callOf = (from: Party | undefined, to: Party | undefined, protocol: string, port: number): Call | undefined => {
    if (from === undefined || to === undefined) return undefined;
    const key = `${from.name}\n${to.name}\n${protocol} ${port}`;
    if (!known.has(key))
      known.set(key, {
        from,
        to,
        protocol,
        port,
        flows: [],
        drops: [],
        state: "ok",
        hasWorked: false,
        bytesPerS: 0,
        seenMs: 0,
        isActive: false,
        alike: 1,
        isInSwarm: false,
      });
    return known.get(key);
  };
  // On Weft's networks, readings lack the names that Docker's resolver has answered. The history has them, by client and address.
  const named = new Map<string, Party>();
  const namedCallOf: typeof callOf = (from, to, protocol, port) =>
    callOf(from, named.get(`${from?.name} ${to?.kind === "host" ? `${to.name} ${port}` : to?.name}`) ?? to, protocol, port);
  const hasFault = (a: number, b: number): boolean => faults.some((fault) => isHit(fault, ends.get(a)!, ends.get(b)!));

  for (const row of traffic.history?.rows ?? []) {
    const call = callOf(...parties.ofRow(row), row.protocol || (row.peerKind === "name" ? "lookup" : "any"), row.port)!;
    Object.assign(call, { row, state: stateOfRow(row), hasWorked: row.workedAt !== "" });
    // It has passed, and the list may have changed since the audit. A refusal would have changed the row.
    const isEnforced = (party: Party): boolean => party.ends.length > 0 && !isSidecar(party) && !allowlistsOf(party).isAudited;
    if (call.state === "audited" && isEnforced(call.from) && (call.to.project === "" || isEnforced(call.to))) call.state = "ok";
    if (row.hostAddress !== "") named.set(`${call.from.name} ${parties.host().name} ${row.port}`, call.to);
    for (const address of row.calledAddresses) named.set(`${call.from.name} ${address}`, call.to);
  }
  for (const { from, to, protocol, port, seenMs, hasWorked } of before.filter((one) => atMs - one.seenMs < KEPT_MS))
    Object.assign(namedCallOf(parties.again(from), parties.again(to), protocol, port) ?? {}, { seenMs, hasWorked });
  for (const flow of traffic.flows.values()) {
    const { client, server, protocol, serverPort, verdict, rule, serverBytes, summed } = flow.connection;
    const call = namedCallOf(parties.at(client, true), parties.at(server, false), protocol, serverPort);
    if (call === undefined) continue;
    call.flows.push(flow);
    call.bytesPerS += flow.up + flow.down;
    const works = verdict === "allowed" && Number(serverBytes) + Number(summed?.connections ?? 0) > 0;
    if (works) Object.assign(call, { hasWorked: true, seenMs: atMs });
    if (hasFault(client, server)) call.state = "fault";
    else if (works && call.state !== "fault") call.state = rule.includes("would refuse") ? "audited" : "ok";
  }
  for (const drop of [...traffic.drops.values(), ...traffic.unanswered.since(atMs)].filter(({ lastMs }) => atMs - lastMs <= RECENT_MS)) {
    // A call leads to the server, even if answers are dropped.
    const [client, server] = drop.answers ? [drop.to, drop.from] : [drop.from, drop.to];
    const call = callOf(parties.at(client, true), parties.at(server, false), drop.protocol, drop.port);
    // Dropped packets explain the unanswered attempts.
    if (call === undefined || (drop.unit === "attempt" && call.drops.some(({ unit }) => unit === "packet"))) continue;
    if (drop.reason.startsWith("fault-") || (drop.unit === "attempt" && hasFault(client, server))) {
      if (faults.length > 0 && call.drops.length === 0) call.state = "fault";
      continue;
    }
    call.drops.push(drop);
    call.state = call.drops.some(({ rule }) => rule !== "") ? "refused" : "failed";
  }
  const calls = withoutOldLookups([...known.values()]);
  for (const call of calls) call.isActive = call.flows.length > 0 || atMs - call.seenMs < RECENT_MS;
  compareWithOthers(calls);
  calls.sort((a, b) => byName(a.from.name, b.from.name) || byName(a.to.name, b.to.name) || a.port - b.port);
  return { traffic, parties: parties.all, calls, projects: projectsOf(traffic, parties, calls) };
}

/** A refused lookup has its own row, which no later connection changes. */
function withoutOldLookups(calls: readonly Call[]): Call[] {
  const lastMs = ({ row, drops, seenMs }: Call): number =>
    Math.max(Date.parse(row?.lastAt ?? "") || 0, seenMs, ...drops.map((one) => one.lastMs));
  const byServer = Map.groupBy(calls, ({ to }) => to);
  const isOld = (call: Call): boolean =>
    byServer.get(call.to)!.some((one) => one !== call && one.from === call.from && lastMs(one) >= lastMs(call));
  return calls.filter((call) => call.protocol !== "lookup" || !isOld(call));
}

function projectsOf({ isCluster }: Traffic, { all }: Parties, calls: readonly Call[]): Project[] {
  const talking = new Set(calls.flatMap(({ from, to }) => [from, to]));
  // A host only knows what other hosts' sandboxes do if they talk to its own.
  const isShown = (one: Party): boolean => isCluster || talking.has(one) || one.ends.some(({ host }) => host === "");
  const services = [...all.values()].filter((one) => one.project !== "" && isShown(one));
  services.sort((a, b) => byName(a.project, b.project) || byName(a.label, b.label));
  const [byClient, byServer] = [Map.groupBy(calls, ({ from }) => from.project), Map.groupBy(calls, ({ to }) => to.project)];
  return Array.from(
    Map.groupBy(services, ({ project }) => project),
    ([name, services]) => ({
      name,
      services,
      calls: [...new Set([...(byClient.get(name) ?? []), ...(byServer.get(name) ?? [])])],
    }),
  );
}
