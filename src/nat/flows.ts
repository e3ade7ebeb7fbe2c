// Ends tracked connections whose translation is outdated. The kernel translates all packets of a flow like the first, so a UDP client that
// sends continuously would never notice that a port now leads to another sandbox.
//
//   a port is no longer published                      flows through it to its sandbox end
//   a port is published for the first time             older UDP flows end that lead to the host or to another sandbox
//   the rules were missing for a moment                the same for all ports
//   a sandbox gives up an address                      all flows from and to the address end
//   on start, when the previous plan is unknown        all flows end that were translated into our subnets and belong to no published port
//
// When a sandbox moves to another network, its published ports follow. Existing connections continue at their old address, as long as the
// sandbox still has it. So a flow is valid if it leads to any address of the sandbox. UDP flows have to follow the port, because a server
// that listens on all addresses answers from the address of its default route.
//
// The computation is pure, from plans to filters; native/src/netlink/flows.rs searches the kernel's table. If ports stay as they are, their
// flows continue, even if a publication is split or joined.
import { command, type Diagnostic, diagnostic, remedy } from "../diagnostics/diagnostic.ts";
import { PROTOCOL_NUMBERS } from "../net/port-spec.ts";
import { ANYWHERE, isIpv6 } from "../net/text.ts";
import type { FlowFilter, Native } from "../ports/native.ts";
import { difference } from "./change-set.ts";
import { translates } from "./rules.ts";
import type { NatPlan, Publication, SandboxAddress } from "./types.ts";

/** Addresses of the host that no interface lists. */
const LOOPBACK = { 4: "127.0.0.0/8", 6: "::1/128" } as const;

const one = (address: string): string => `${address}/${isIpv6(address) ? 128 : 32}`;

/** Filters for flows of changed or new ports. `local` are the host's addresses. */
export function staleFlows(before: NatPlan | null, now: NatPlan, local: readonly string[]): FlowFilter[] {
  const { gone, come } = difference(before?.publications ?? [], now.publications);
  const ended = without(gone.filter(({ isLent }) => !isLent).flatMap(byAddress), come.flatMap(byAddress)).map(published);
  const fresh = without(come, gone).filter(takesOver);
  return [...ended, ...fresh.map((publication) => misled(publication, local)), ...(before === null ? unaccounted(now) : [])];
}

/** Reports whether a new publication has to end older flows of UDP clients. */
export const takesOver = (publication: Publication): boolean => publication.protocol === "udp" && translates(publication);

/** A filter for all flows of a sandbox's address. */
export function flowsOf(address: string): FlowFilter {
  return { family: isIpv6(address) ? 6 : 4, party: address };
}

/** Flows through a published port. In routed mode, clients send to the sandbox's own address and port. */
function published({ family, protocol, hostAddress, hostPort, count, target, targetPort, mode }: Publication): FlowFilter {
  const first = translates({ mode }) ? hostPort : targetPort;
  const destinations = !translates({ mode }) ? [one(target)] : ANYWHERE.includes(hostAddress) ? null : [one(hostAddress)];
  return {
    ...{ family, protocol: PROTOCOL_NUMBERS[protocol], firstPort: first, lastPort: first + count - 1, answeredBy: one(target) },
    ...(destinations === null ? {} : { destinations }),
  };
}

/** Flows to a published port that lead elsewhere. */
function misled({ family, protocol, hostAddress, hostPort, count, target }: Publication, local: readonly string[]): FlowFilter {
  const ours = local.filter((address) => isIpv6(address) === (family === 6)).map(one);
  return {
    ...{ family, protocol: PROTOCOL_NUMBERS[protocol], firstPort: hostPort, lastPort: hostPort + count - 1 },
    destinations: ANYWHERE.includes(hostAddress) ? [LOOPBACK[family], ...ours] : [one(hostAddress)],
    except: [{ answeredBy: one(target) }],
  };
}

/** Flows into our subnets that belong to no published port. */
function unaccounted(plan: NatPlan): FlowFilter[] {
  const { networks, publications } = plan;
  const proxied = ofDockerProxy(plan);
  const translated = without(publications.filter(translates).flatMap(byAddress), []);
  const byNetwork = Map.groupBy(translated, ({ interfaceName, family }) => `${interfaceName} ${family}`);
  return networks.flatMap(({ interfaceName, ipv4, ipv6 }) =>
    ([4, 6] as const).flatMap((family): FlowFilter[] => {
      const subnet = (family === 4 ? ipv4 : ipv6)?.subnet;
      if (subnet === undefined) return [];
      const except = (byNetwork.get(`${interfaceName} ${family}`) ?? []).map(({ protocol, hostPort, count, target }) => ({
        ...{ answeredBy: one(target), protocol: PROTOCOL_NUMBERS[protocol], firstPort: hostPort, lastPort: hostPort + count - 1 },
      }));
      return [{ family, answeredBy: subnet, translated: true, except: family === 4 ? [...except, ...proxied] : except }];
    }),
  );
}

/** docker-proxy connects to a stub's address, at the container's port. For TCP, it may relay ports that have no publication. */
function ofDockerProxy({ stubs = [], publications }: NatPlan): NonNullable<FlowFilter["except"]> {
  const targets = new Set(stubs.map(({ target }) => target));
  const ofUdp = publications.filter(({ protocol, target }) => protocol === "udp" && targets.has(target));
  return [
    ...Array.from(targets, (target) => ({ answeredBy: one(target), protocol: PROTOCOL_NUMBERS.tcp })),
    ...ofUdp.map(({ target, targetPort, count }) => ({
      ...{ answeredBy: one(target), protocol: PROTOCOL_NUMBERS.udp, firstPort: targetPort, lastPort: targetPort + count - 1 },
    })),
  ];
}

const addressesOf = ({ protocol, addresses, interfaceName, target }: Publication): readonly SandboxAddress[] =>
  protocol === "udp" || addresses === undefined ? [{ interfaceName, address: target }] : addresses;

/** One publication for each address of the sandbox. */
const byAddress = (publication: Publication): Publication[] =>
  addressesOf(publication).map(({ interfaceName, address }) => ({ ...publication, interfaceName, target: address }));

/** Equal for publications whose ports can be joined. The mode doesn't count, because a sandbox may move to a network with another mode. */
const leadOf = ({ protocol, hostAddress, hostPort, target, targetPort }: Publication): string =>
  `${protocol} ${hostAddress} ${target} ${targetPort - hostPort}`;

/** The ports in `all` that aren't in `others`. Neighbouring ports with the same destination are joined. */
function without(all: readonly Publication[], others: readonly Publication[]): Publication[] {
  const taken = Map.groupBy(others, leadOf);
  return [...Map.groupBy(all, leadOf)].flatMap(([lead, publications]) => cut(joined(publications), joined(taken.get(lead) ?? [])));
}

const endOf = ({ hostPort, count }: Publication): number => hostPort + count;

/** The ports of a publication from `first` up to, but not including, `end`. */
const part = (publication: Publication, first: number, end: number): Publication => ({
  ...publication,
  ...{ hostPort: first, targetPort: publication.targetPort + first - publication.hostPort, count: end - first },
});

/** Sorts publications with the same destination, and joins adjacent ones. */
function joined(publications: readonly Publication[]): Publication[] {
  const runs: Publication[] = [];
  for (const next of publications.length > 1 ? [...publications].sort((a, b) => a.hostPort - b.hostPort) : publications) {
    const last = runs.at(-1);
    if (last === undefined || endOf(last) < next.hostPort) runs.push(next);
    else if (endOf(last) < endOf(next)) runs[runs.length - 1] = part(last, last.hostPort, endOf(next));
  }
  return runs;
}

/** Removes the ports of `others` from `runs`. Both are sorted and have the same destination. */
function cut(runs: readonly Publication[], others: readonly Publication[]): Publication[] {
  const rest: Publication[] = [];
  let next = 0;
  for (const run of runs) {
    let first = run.hostPort;
    while (next < others.length && endOf(others[next]!) <= first) next++;
    for (let at = next; at < others.length && others[at]!.hostPort < endOf(run); at++) {
      if (first < others[at]!.hostPort) rest.push(part(run, first, others[at]!.hostPort));
      first = endOf(others[at]!);
    }
    if (first < endOf(run)) rest.push(part(run, first, endOf(run)));
  }
  return rest;
}

/** Ends stale flows after each change of the plan. */
export class FlowCutter {
  /** Why flows can't be ended; null if the last search succeeded. */
  warning: Diagnostic | null = null;
  readonly #native: Pick<Native, "addresses" | "forgetFlows">;
  /** The plan of the last search; null at the start. */
  #plan: NatPlan | null = null;
  /** The next search, while the current one runs. */
  #next: { readonly filters: FlowFilter[]; done: Promise<void> } | null = null;
  #last: Promise<void> = Promise.resolve();

  constructor(native: Pick<Native, "addresses" | "forgetFlows">) {
    this.#native = native;
  }

  async #local(): Promise<string[]> {
    return (await this.#native.addresses(null)).map(({ address }) => address);
  }

  /** Call this when the rules are back after another program has removed them. UDP flows that began meanwhile lead to the host. */
  async restored({ publications }: NatPlan): Promise<void> {
    const concerned = without(publications.filter(takesOver), []);
    const local = concerned.length > 0 ? await this.#local() : [];
    await this.end(concerned.map((publication) => misled(publication, local)));
  }

  async follow(plan: NatPlan): Promise<void> {
    const needsLocal = difference(this.#plan?.publications ?? [], plan.publications).come.some(takesOver);
    const local = needsLocal ? await this.#local() : [];
    const filters = staleFlows(this.#plan, plan, local);
    this.#plan = plan;
    await this.end(filters);
  }

  /** Ends the flows that match. Filters that arrive during a search share the next one. */
  end(filters: readonly FlowFilter[]): Promise<void> {
    if (filters.length === 0) return this.#last;
    if (this.#next !== null) {
      this.#next.filters.push(...filters);
      return this.#next.done;
    }
    const next = { filters: [...filters], done: Promise.resolve() };
    this.#next = next;
    next.done = this.#last.then(async () => {
      this.#next = null;
      try {
        await this.#native.forgetFlows(null, next.filters);
        this.warning = null;
      } catch (error) {
        // The kernel has no ctnetlink or doesn't track connections, or the daemon has too few file descriptors, which may change by the
        // next search.
        const advice = remedy`Check the daemon's limit of open files, or run ${command("modprobe nf_conntrack_netlink")}. Weft tries again at the next change`;
        this.warning = diagnostic(
          "conntrack-failed",
        )`cannot delete conntrack entries: ${error as Error}. Connections to ports that are no longer published continue until they are idle. ${advice}`;
      }
    });
    this.#last = next.done;
    return next.done;
  }
}
