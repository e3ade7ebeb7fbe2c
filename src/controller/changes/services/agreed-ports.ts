// Finds ports that all hosts of the cluster can open for a service. This is checked before the ports are stored (ask-hosts.ts):
//
//   a port that the user has chosen   the request is refused if any host can't open it, and the error names all such hosts
//   any other port                    the daemon chooses one that is free on all hosts, even with mode=host: members may be anywhere
//
// Another host may ask for the same port at the same time. The manager then refuses the later service, and a port chosen here is replaced
// by another one.

import { addressInUse, exhausted, WeftError } from "../../../base/errors.ts";
import type { PortAnswer } from "../../../cluster/protocol.ts";
import { type PortSpec, rangeSize } from "../../../net/port-spec.ts";
import { NO_PORT, textOf } from "../../../records/published-ports.ts";
import type { Id, PublishedPort, ServiceRecord } from "../../../records/records.ts";
import { traitsOf } from "../../../records/traits.ts";
import { isElsewhere, refusedPorts } from "../../apply/service-ports.ts";
import { portsInRow } from "../../plan/in-use.ts";
import { type Context, newId } from "../../state/context.ts";
import { PortBook } from "../../state/port-book.ts";
import { unaskedHostsOf } from "../../state/unasked-hosts.ts";
import { askHosts, type Question } from "../ask-hosts.ts";
import { portsOf } from "../ports.ts";

/** How often hosts are queried for other ports after one of them refused some. */
const ROUNDS_MAX = 16;

type Publisher = Pick<ServiceRecord, "id" | "cluster" | "labels">;
type Answer = PortAnswer & { readonly host: string };

/** A port or range to be published. */
interface Wish {
  readonly id: string;
  readonly spec: PortSpec;
  /** The ports of the host that are possible. Null: the user specified one port. */
  readonly choices: Iterator<number> | null;
  port: PublishedPort;
}

/** Runs `change` with the result of `agreePorts`, and again with other ports if other hosts were faster. */
export async function withAgreedPorts(
  context: Context,
  service: Publisher,
  publish: readonly PortSpec[] = [],
  change: (publish: PortSpec[]) => Promise<void>,
): Promise<void> {
  for (let round = 1; ; round++) {
    const unknown = new Set<string>();
    const agreed = await agreePorts(context, service, publish, unknown);
    try {
      await change(agreed);
      if (unknown.size > 0) unaskedHostsOf(context).set(service.id, { hosts: [...unknown].sort(), at: context.clock.nowIso() });
      else if (publish.length > 0) unaskedHostsOf(context).delete(service.id);
      return;
    } catch (error) {
      const isChosen = agreed.some((spec) => !publish.includes(spec));
      const isTaken = error instanceof WeftError && error.code === "ADDRESS_IN_USE" && isChosen;
      if (!isTaken || round === ROUNDS_MAX) throw error;
    }
  }
}

/**
 * Returns the requests with a host port in each. Throws ADDRESS_IN_USE if a host can't open a port that the user chose. `unknown` receives
 * the names of hosts about which nothing is known, which show a warning later. To be called without locks.
 */
async function agreePorts(context: Context, service: Publisher, publish: readonly PortSpec[], unknown: Set<string>): Promise<PortSpec[]> {
  const { cluster } = context;
  if (!service.cluster || traitsOf(service).yieldsPorts || cluster === undefined || publish.length === 0) return [...publish];
  const wishes = publish.flatMap((spec, at) => wishesOf(context, spec, at));
  const book = new PortBook();
  // This host may not have the newest services yet.
  for (const { service: other } of cluster.services() ?? []) for (const port of other.ports) book.add(other.id, port);
  for (const { id, choices, port } of wishes) if (choices === null) book.add(id, port);
  for (const wish of wishes) if (wish.choices !== null) choose(context, book, wish);
  // Where no member runs, another program may have a chosen port with mode=host.
  let open = wishes.filter(({ spec, choices }) => choices !== null || !spec.hostMode);
  for (let round = 1; open.length > 0; round++) {
    const ports = open.map(({ port }) => port);
    const answers = await ask(context, service.id, ports, unknown);
    refuseNobodys(open, answers);
    open = open.filter(({ port }) => reasons(port, answers).size > 0);
    refuseTaken(open, answers);
    open = open.filter(({ choices }) => choices !== null);
    if (round === ROUNDS_MAX && open.length > 0) throw noneLeft(open[0]!);
    for (const wish of open) choose(context, book, wish);
  }
  return wishes.map(({ spec, choices, port }) => (choices === null ? spec : { ...spec, ...rangesOf(port) }));
}

function wishesOf({ nat }: Context, spec: PortSpec, at: number): Wish[] {
  const { protocol, hostAddress, hostPorts, ports } = spec;
  const port = { protocol, hostAddress, hostPort: NO_PORT, port: ports.first, count: 1 };
  if (hostPorts !== null && rangeSize(hostPorts) === rangeSize(ports)) {
    return [{ id: `${at}`, spec, choices: null, port: { ...port, hostPort: hostPorts.first, count: rangeSize(ports) } }];
  }
  const choices = (): Iterator<number> => (hostPorts === null ? (nat?.ephemeralPorts() ?? []) : portsOf(hostPorts))[Symbol.iterator]();
  const inside = hostPorts === null ? portsOf(ports) : [ports.first];
  return inside.map((number) => ({ id: `${at} ${number}`, spec, choices: choices(), port: { ...port, port: number } }));
}

/** Gives the wish the next port that is neither in the book nor used by anything stored here. */
function choose({ state }: Pick<Context, "state">, book: PortBook, wish: Wish): void {
  book.remove(wish.id, [wish.port]);
  for (let choice = wish.choices!.next(); !choice.done; choice = wish.choices!.next()) {
    const port = { ...wish.port, hostPort: choice.value };
    if (book.findConflict(port) !== undefined || state.ports.findConflict(port) !== undefined) continue;
    wish.port = port;
    book.add(wish.id, port);
    return;
  }
  throw noneLeft(wish);
}

const noneLeft = ({ port: { port, protocol } }: Wish): Error =>
  exhausted(`no port is free on all hosts of the cluster for ${port}/${protocol}: choose one yourself, as in -p 8000:${port}`);

const rangesOf = ({ hostPort, port }: PublishedPort): Pick<PortSpec, "hostPorts" | "ports"> => ({
  hostPorts: { first: hostPort, last: hostPort },
  ports: { first: port, last: port },
});

/** Returns why hosts can't open the ports for a new service: this one, and with `isShared` all others that answer. */
export const refusalsByHost = (context: Context, ports: readonly PublishedPort[], isShared: boolean): Promise<Answer[]> =>
  ask(context, newId(context), ports, isShared ? new Set() : null);

/** Returns which of the ports hosts can't open, this one's answer first. `unknown`: as for `askHosts`; null: only this host counts. */
async function ask(context: Context, service: Id, ports: readonly PublishedPort[], unknown: Set<string> | null): Promise<Answer[]> {
  const { cluster } = context;
  const self = cluster?.node(cluster.self?.id ?? "")?.name ?? "this one";
  const question: Question<PortAnswer> = {
    ofRow: (row) => portsInRow(row, ports),
    objects: (answer) => Object.keys(answer.reasons).length > 0,
    ask: (link) => link.refusedPorts(service, ports),
    isForGood: false,
  };
  const answers = unknown === null ? [] : askHosts(context, question, unknown);
  const own = { host: self, ...(await refusedPorts(context, ports, service)) };
  return [own, ...(await answers).map(({ host, answer }) => ({ host, ...answer }))];
}

/** Why hosts can't open the port: the hosts' names, by reason. */
function reasons(port: PublishedPort, answers: readonly Answer[]): Map<string, string[]> {
  const hosts = new Map<string, string[]>();
  for (const { host, reasons: ofHost } of answers) {
    const reason = ofHost[textOf(port)];
    if (reason !== undefined) hosts.getOrInsert(reason, []).push(host);
  }
  return hosts;
}

function refuseNobodys(wishes: readonly Wish[], answers: readonly Answer[]): void {
  const nobodys = wishes.find(
    ({ port }) => isElsewhere(port) && !answers.some(({ addresses }) => addresses.includes(port.hostAddress!)),
  )?.port;
  if (nobodys === undefined) return;
  throw addressInUse(
    `failed to bind host port ${textOf(nobodys)}: no reachable host has this address: use a host's address, or omit it to publish on all hosts. Behind a NAT, as in a cloud, use the private address`,
  );
}

function refuseTaken(wishes: readonly Wish[], answers: readonly Answer[]): void {
  const refused = wishes.filter(({ choices }) => choices === null).map(({ port }) => ({ port, hosts: reasons(port, answers) }));
  // Ports that only this host can't open are refused in Docker's words, when the ports are reserved.
  const isElsewhereToo = refused.some(({ hosts }) => [...hosts.values()].flat().some((name) => name !== answers[0]!.host));
  if (!isElsewhereToo) return;
  const texts = refused.map(({ port, hosts }) => {
    const where = Array.from(hosts, ([reason, names]) => `${names.length === 1 ? "host" : "hosts"} ${names.sort().join(", ")}: ${reason}`);
    return `port ${textOf(port)} can't be published on all hosts of the cluster: ${where.join("; ")}`;
  });
  throw addressInUse(`${texts.join(". And ")}. Choose another port, or free it on the hosts above`);
}
