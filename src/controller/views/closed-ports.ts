// Whether a sandbox's programs listen where connections arrive, according to its kernel, and what to do if they don't.

import { statSync } from "node:fs";
import { render } from "../../base/phrase.ts";
import { someOf } from "../../base/text.ts";
import { type Diagnostic, diagnostic, type Phrase, remedy, say } from "../../diagnostics/diagnostic.ts";
import { type Listening, listeningAt } from "../../nat/listeners.ts";
import type { Cause, Diagnosis } from "../../net/diagnosis.ts";
import { type Domain, domainText, leadsToMembers } from "../../net/domain.ts";
import { bareAddress, isIpv6 } from "../../net/text.ts";
import { toChangeDomain } from "../../projects/domain-advice.ts";
import { DOMAIN_LABEL, labelledDomains } from "../../projects/labels.ts";
import { portOf } from "../../records/domains.ts";
import { composeNamesOf } from "../../records/projects.ts";
import type { PublishedPort, SandboxRecord, ServiceRecord } from "../../records/records.ts";
import { isManaged } from "../../records/traits.ts";
import { asleepSince, programState } from "../plan/programs.ts";
import type { ViewContext } from "../state/context.ts";
import { enginesOf } from "../state/engines.ts";
import { kindOf } from "./sleep.ts";

export interface Arrival {
  readonly protocol: "tcp" | "udp";
  readonly port: number;
  /** The sandbox's address that the client uses. Absent: any. */
  readonly address?: string;
  /** Whether the client has called the sandbox's service. */
  readonly isByService?: boolean;
  /** A process in the sandbox, for one whose program isn't running. Null: there is none. Absent: nobody has looked. */
  readonly pid?: number | null;
}

/** Weft's and Docker's resolvers listen in sandboxes, too. */
const RESOLVER = /^127\.0\.0\.1[12]$/;
const isLoopback = ({ address }: Listening): boolean => address.startsWith("127.") || address === "::1";

/**
 * For each list, the kernel searches the sockets of all namespaces, and the main thread has to answer DNS. So one turn of the event loop
 * reads at most this many, each once. Nothing is known about further sandboxes in that turn.
 */
const READS_MAX = 200;
const readInTurn = new Map<string, readonly Listening[] | null>();

/** Null: unknown. */
function socketsOf(
  context: ViewContext,
  sandbox: SandboxRecord,
  { protocol, pid: found }: Omit<Arrival, "port">,
): readonly Listening[] | null {
  if (sandbox.machine !== undefined || !["own", "given"].includes(sandbox.stack.kind)) return null;
  const own = programState(context, sandbox).state === "running" ? sandbox.program?.process?.pid : undefined;
  const pid = own ?? context.sleepers.get(kindOf(sandbox))?.containers?.pidOf(sandbox) ?? found ?? null;
  if (pid === null) return null;
  const key = `${pid} ${protocol}`;
  if (!readInTurn.has(key) && readInTurn.size < READS_MAX) {
    if (readInTurn.size === 0) setImmediate(() => readInTurn.clear());
    const sockets = isElsewhere(pid, context.namespaces.inode(sandbox.namespacePath)) ? null : listeningAt(pid, protocol);
    readInTurn.set(key, sockets?.filter(({ address }) => !RESOLVER.test(address)) ?? null);
  }
  return readInTurn.get(key) ?? null;
}

/** Reports whether the process is known to be in another namespace. Only those who may trace a process see its namespace. */
function isElsewhere(pid: number, inode: number | null): boolean {
  try {
    return statSync(`/proc/${pid}/ns/net`).ino !== inode;
  } catch {
    return false;
  }
}

/** A socket on [::] usually accepts IPv4 as well, which the kernel's list doesn't show. */
const accepts = (socket: Listening, address: string | undefined): boolean =>
  address === undefined ? !isLoopback(socket) : [address, "::", ...(isIpv6(address) ? [] : ["0.0.0.0"])].includes(socket.address);

/** Those that clients outside the sandbox can reach, the lowest first. */
const openPorts = (sockets: readonly Listening[]): number[] =>
  [...new Set(sockets.filter((one) => !isLoopback(one)).map((one) => one.port))].sort((a, b) => a - b);

/** An FTP or media server may have hundreds. */
const PORTS_NAMED_MAX = 12;

/** "22, 25 and 3000" */
function listed(words: readonly (string | number)[], conjunction: "and" | "or"): string {
  const named = words.length > PORTS_NAMED_MAX ? [...words.slice(0, PORTS_NAMED_MAX), "others"] : words;
  return named.length === 1 ? `${named[0]}` : `${named.slice(0, -1).join(", ")} ${conjunction} ${named.at(-1)}`;
}

const portsText = (ports: readonly number[]): string => `${ports.length === 1 ? "port" : "ports"} ${listed(ports, "and")}`;

const STARTING_MS = 120_000;

const serviceOf = ({ state }: ViewContext, { service }: SandboxRecord): ServiceRecord | undefined => state.services.get(service?.id ?? "");

const domainsOf = (service: ServiceRecord | undefined): Domain[] => (service?.domains ?? []).filter(leadsToMembers);

const isAmong = (ports: readonly PublishedPort[], wanted: number): boolean =>
  ports.some(({ protocol, port, count }) => protocol === "tcp" && port <= wanted && wanted < port + count);

/** Explains a failed connection, and is a warning of the sandbox too. */
export type MissedPort = Diagnosis & Diagnostic;

/** Null: a program listens there, or nothing is known. */
export function closedPort(context: ViewContext, sandbox: SandboxRecord, arrival: Arrival): MissedPort | null {
  const { port, address, protocol, isByService = false } = arrival;
  const name = `sandbox ${sandbox.name}`;
  const missed = (cause: Cause, phrase: Phrase): MissedPort => ({
    ...diagnostic("port-not-listening", sandbox.name)`${phrase}`,
    cause,
    // Only containers get advice about a label.
    text: render(phrase, composeNamesOf(sandbox) === null ? "docker" : "compose"),
  });
  const sockets = socketsOf(context, sandbox, arrival);
  if (sockets === null) {
    const isEmpty = arrival.pid === null && programState(context, sandbox).state === "exited";
    return isEmpty ? missed("port closed", say`the program in ${name} has exited`) : null;
  }
  const there = sockets.filter((one) => one.port === port);
  if (there.some((one) => accepts(one, address))) return null;
  const open = openPorts(sockets);
  const wanted = protocol === "tcp" ? `${port}` : `${port}/${protocol}`;
  // The port may be that of a sidecar, which has its own warning.
  const lacksSidecar = (): boolean =>
    enginesOf(context).plugins.some((one) =>
      one.hostWarnings().some(({ code, subject }) => code === "sidecar-disconnected" && subject.name === sandbox.name),
    );
  if (there.length === 0 && (open.length === 0 || lacksSidecar()))
    return missed("port closed", say`no program in ${name} listens on port ${wanted}`);
  const service = serviceOf(context, sandbox);
  const isOfService =
    service !== undefined &&
    (isByService ||
      service.health?.port === port ||
      isAmong(service.ports, port) ||
      domainsOf(service).some((one) => portOf(service, one) === port));
  const cause = isOfService ? "member listens elsewhere" : "port closed";
  if (there.length === 0)
    return missed(cause, say`${name} listens on ${portsText(open)}, not on ${wanted}: ${remedyOf(sandbox, service, port, sockets)}`);
  const where = there.every(isLoopback)
    ? "on its loopback interface"
    : there.some((one) => one.address === "0.0.0.0")
      ? "over IPv4"
      : `at ${someOf(there.map((one) => one.address))}`;
  return missed(cause, say`${name} listens on port ${wanted}, but only ${where}: ${remedy`make it listen on all addresses`}`);
}

/** Names the other ports at which the web server may be. Gitea's SSH server starts before it, and Vite only listens on loopback. */
function otherCandidates({ exposed }: SandboxRecord, sockets: readonly Listening[], port: number): string {
  const known = [port, ...sockets.map((one) => one.port)];
  const idle = exposed.filter(({ protocol, ports }) => protocol === "tcp" && !known.some((one) => ports.first <= one && one <= ports.last));
  const open = openPorts(sockets);
  const hidden = [...new Set(sockets.map((one) => one.port))].filter((one) => one !== port && !open.includes(one));
  const ofHidden = hidden.length === 0 ? "" : `. It also has ${portsText(hidden)} on loopback: a web server must listen on all addresses`;
  const ofIdle = idle.length === 0 ? "" : `. It also exposes ${portsText(idle.map(({ ports }) => ports.first))}, where nothing listens`;
  return ofHidden + ofIdle;
}

/** For a sandbox with another open port than `port`. Weft sends no requests to those, so it only picks one if there is no other. */
function remedyOf(sandbox: SandboxRecord, service: ServiceRecord | undefined, port: number, sockets: readonly Listening[]): Phrase {
  const open = openPorts(sockets).filter((one) => one !== port);
  const domain = domainsOf(service).find((one) => portOf(service!, one) === port);
  if (service === undefined || domain === undefined)
    return open.length === 1 ? remedy`make the two ports match` : remedy`use one of those, or make it listen on ${port}`;
  const isByLabel = Boolean(sandbox.labels[DOMAIN_LABEL]) && labelledDomains(service).includes(domain);
  const others = otherCandidates(sandbox, sockets, port);
  if (open.length > 1) {
    const where = isByLabel ? `in the label ${DOMAIN_LABEL}` : `of service ${service.name}`;
    const options = open.map((one) => `port=${one}`);
    return remedy`give ${domainText(domain)} ${where} the option ${listed(options, "or")}, whichever serves HTTP${others}`;
  }
  const step = toChangeDomain({ service, domain, isByLabel, to: { port: open[0]!, protocol: domain.protocol } });
  return others === "" ? remedy`${step}` : remedy`if port ${open[0]!} has its web server, ${step}${others}`;
}

/** The remedy for a member that speaks another protocol than HTTP at its domain's port. */
export function toWebPort(context: ViewContext, sandbox: SandboxRecord, port: number): Phrase {
  const sockets = socketsOf(context, sandbox, { protocol: "tcp" }) ?? [];
  if (openPorts(sockets).some((one) => one !== port)) return remedyOf(sandbox, serviceOf(context, sandbox), port, sockets);
  return remedy`give its domain the port of a web server, or the option h2c if it speaks gRPC${otherCandidates(sandbox, sockets, port)}`;
}

/**
 * The ports to which Weft leads clients or health checks, but at which the sandbox's program doesn't listen. A program that listens nowhere
 * may still be starting, and images publish more ports than they use, so neither counts. A container with a domain only has two minutes.
 */
export function missedPorts(context: ViewContext, sandbox: SandboxRecord): MissedPort[] {
  const service = serviceOf(context, sandbox);
  const published = [...sandbox.ports, ...(service?.ports ?? [])].filter(({ protocol }) => protocol === "tcp");
  const isFailing = service?.health && ["starting", "unhealthy"].includes(context.members.state(sandbox, service.health));
  const needed = [...domainsOf(service).map((one) => portOf(service!, one)), ...(isFailing ? [service.health!.port] : [])];
  if (published.length + needed.length === 0 || isManaged(sandbox) || asleepSince(context, sandbox) !== null) return [];
  const sockets = socketsOf(context, sandbox, { protocol: "tcp" }) ?? [];
  const open = sockets.filter((one) => !isLoopback(one));
  const inside = sockets.filter(({ port }) => isAmong(published, port)).map(({ port }) => port);
  const ports = new Set([...needed, ...(inside.length > 0 ? inside : published.slice(0, 1).map(({ port }) => port))]);
  const isLate = sandbox.engine !== undefined && Date.parse(context.clock.nowIso()) - Date.parse(sandbox.createdAt) > STARTING_MS;
  const overdue = isLate ? domainsOf(service).map((one) => portOf(service!, one)) : [];
  return [...ports].flatMap((port) => {
    const isStarting = open.length === 0 && !sockets.some((one) => one.port === port) && !overdue.includes(port);
    return isStarting ? [] : (closedPort(context, sandbox, { protocol: "tcp", port }) ?? []);
  });
}

/** The member's address on the network, in the family of `like`. */
export function addressOn({ state }: ViewContext, { id }: SandboxRecord, network: string, like: string): string | undefined {
  const endpoint = state.endpointsOfSandbox(id).find(({ networkId }) => networkId === network);
  const text = isIpv6(like) ? endpoint?.ipv6 : endpoint?.ipv4;
  return text ? bareAddress(text) : undefined;
}
