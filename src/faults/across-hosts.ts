// Faults that affect sandboxes on several hosts of a cluster. Each packet is judged on its receiver's host, so all affected hosts have the
// fault. The host where it was set, its home, asks the others, and ends it everywhere.
//
//   home ─ may it start? ─> each host ─ one refuses: it starts nowhere
//        ─ begin ─────────>
//        ─ renew ─────────> every second. A host that isn't asked for 5 s ends the fault, whatever has happened to its home
//        ─ end ───────────>
//
// If a host has ended the fault by itself, or doesn't answer for 5 s, its home ends it everywhere. An open connection would take half a
// minute to report a cut link, and a failed test shouldn't leave a broken network behind. A host that has left the cluster no longer
// counts, so a test can close a host during a partition.
import { pause, systemTimers, within } from "../base/clock.ts";
import { unavailable, WeftError } from "../base/errors.ts";
import type { Selector } from "../records/policies.ts";
import { OF_HOST } from "./hits.ts";
import type { Found } from "./labels.ts";
import type { FaultRequest } from "./request.ts";

const RENEW_MS = 1000;
/** How long hosts that can't reach each other keep a fault. */
export const SILENCE_MS = 5000;
/** How long ending a fault waits for hosts that don't answer. They end it by themselves. */
const FAREWELL_MS = 1000;
/** Another host learns of a new sandbox a moment later. */
const ROWS_MS = 3000;
const RETRY_MS = 20;

/** The request to another host. */
export interface FaultOrder {
  /** Unique in the cluster: "a/1". */
  readonly id: string;
  /** The name of its home. */
  readonly home: string;
  readonly request: FaultRequest;
}

/** A connection to another host. */
export interface FaultLink {
  /** Returns the names of its sandboxes that are selected. */
  find(selectors: readonly Selector[]): Promise<Found>;
  /** `isTrial`: only checks whether the fault may start. */
  begin(order: FaultOrder, isTrial: boolean): Promise<void>;
  /**
   * Returns how many delayed packets were dropped there for lack of room since the fault started. Throws NOT_FOUND if the host no longer
   * has it.
   */
  renew(id: string): Promise<bigint>;
  end(id: string): Promise<void>;
  close(): void;
}

/** The other hosts of the cluster. */
export interface OtherHosts {
  /** This host's name. */
  readonly self: string;
  /** Why this host may not ask others; null: it may. */
  whyUnreachable(): string | null;
  /** Connects to the host with this id. Throws if it can't be reached, or doesn't support such faults. */
  connect(node: string): Promise<FaultLink>;
  /** Reports whether the host with this id is no longer a member. Absent: that is unknown. */
  hasLeft?(node: string): boolean;
}

interface Held {
  readonly node: string;
  readonly name: string;
  readonly link: FaultLink;
  heardMs: number;
  full: bigint;
  isAsked: boolean;
}

/** A host's error, naming the host. */
const ofHost = (name: string, error: unknown): WeftError => {
  const { code, message } = error instanceof WeftError ? error : unavailable((error as Error).message);
  return new WeftError(code, `the fault can't start, because host ${name} refuses it or can't be reached: ${message}`);
};

/** Asks hosts, given as names by id, which of their sandboxes are selected. */
export async function findElsewhere(
  selectors: readonly Selector[],
  hosts: ReadonlyMap<string, string>,
  others: OtherHosts,
): Promise<Map<string, Found>> {
  const find = async ([node, name]: [string, string]): Promise<[string, Found]> => {
    try {
      const link = await others.connect(node);
      return [node, await link.find(selectors).finally(() => link.close())];
    } catch (error) {
      throw ofHost(name, error);
    }
  };
  return new Map(await Promise.all([...hosts].map(find)));
}

/** Retries if the host doesn't know a new sandbox yet. */
async function onceKnown(begin: () => Promise<void>): Promise<void> {
  const untilMs = performance.now() + ROWS_MS;
  for (;;) {
    try {
      return await begin();
    } catch (error) {
      if (!(error instanceof WeftError && error.code === "NOT_FOUND") || performance.now() > untilMs) throw error;
      await pause(systemTimers, RETRY_MS);
    }
  }
}

/**
 * Waits until the host knows these sandboxes of other hosts, or their packets would pass there for a moment. A trial succeeds as soon as
 * any two sandboxes can talk, so each gets its own. The fault doesn't fail for one that stays unknown, because it may have been removed.
 */
async function awaitSandboxes({ name: host, link }: Held, order: FaultOrder, names: readonly string[]): Promise<void> {
  const trials = names.map((name) => {
    const request = { ...order.request, from: [{ name }], to: [{ name: OF_HOST + host }] };
    return onceKnown(() => link.begin({ ...order, request }, true));
  });
  await Promise.allSettled(trials);
}

/** A fault on other hosts. */
export class FaultElsewhere {
  readonly #id: string;
  #hosts: readonly Held[];
  #timer: NodeJS.Timeout | undefined;

  private constructor(id: string, hosts: readonly Held[]) {
    this.#id = id;
    this.#hosts = hosts;
  }

  /** Checks whether the fault may start on all these hosts, given as names by id. */
  static async try(order: FaultOrder, hosts: ReadonlyMap<string, string>, others: OtherHosts): Promise<void> {
    const fault = await FaultElsewhere.#connect(order, hosts, others);
    for (const { link } of fault.#hosts) link.close();
  }

  /**
   * Starts it on all of them, or on none. `partners` returns the sandboxes that a host must know first. `broken` is called with the reason
   * if it has to end.
   */
  static async begin(
    order: FaultOrder,
    hosts: ReadonlyMap<string, string>,
    others: OtherHosts,
    partners: (node: string) => readonly string[],
    broken: (reason: string) => void,
  ): Promise<FaultElsewhere> {
    const fault = await FaultElsewhere.#connect(order, hosts, others);
    await Promise.all(fault.#hosts.map((host) => awaitSandboxes(host, order, partners(host.node))));
    const begun = await Promise.allSettled(
      fault.#hosts.map(({ name, link }) => link.begin(order, false).catch((error) => Promise.reject(ofHost(name, error)))),
    );
    const failed = begun.find((one) => one.status === "rejected");
    if (failed !== undefined) {
      await fault.end();
      throw failed.reason;
    }
    fault.#timer = setInterval(() => fault.#renew(others, broken), RENEW_MS);
    return fault;
  }

  static async #connect(order: FaultOrder, hosts: ReadonlyMap<string, string>, others: OtherHosts): Promise<FaultElsewhere> {
    const held: Held[] = [];
    const tried = await Promise.allSettled(
      [...hosts].map(async ([node, name]) => {
        try {
          const link = await others.connect(node);
          held.push({ node, name, link, heardMs: performance.now(), full: 0n, isAsked: false });
          await onceKnown(() => link.begin(order, true));
        } catch (error) {
          throw ofHost(name, error);
        }
      }),
    );
    const failed = tried.find((one) => one.status === "rejected");
    if (failed === undefined) return new FaultElsewhere(order.id, held);
    for (const { link } of held) link.close();
    throw failed.reason;
  }

  #renew(others: OtherHosts, broken: (reason: string) => void): void {
    const left = this.#hosts.filter(({ node }) => others.hasLeft?.(node));
    for (const { link } of left) link.close();
    this.#hosts = this.#hosts.filter((host) => !left.includes(host));
    for (const host of this.#hosts) {
      if (performance.now() - host.heardMs > SILENCE_MS) broken(`host ${host.name} hasn't answered for ${SILENCE_MS / 1000} s`);
      else if (!host.isAsked) void this.#ask(host, broken);
    }
  }

  async #ask(host: Held, broken: (reason: string) => void): Promise<void> {
    const askedMs = performance.now();
    host.isAsked = true;
    try {
      host.full = await host.link.renew(this.#id);
      host.heardMs = askedMs;
    } catch (error) {
      // Other errors are retried until the host has been silent for too long.
      if (error instanceof WeftError && error.code === "NOT_FOUND") broken(`host ${host.name} ended it: ${error.message}`);
    } finally {
      host.isAsked = false;
    }
  }

  /** Resolves when all hosts that answer have renewed it. */
  async renewNow(withinMs = SILENCE_MS): Promise<void> {
    const asked = this.#hosts.map((host) => this.#ask(host, () => {}));
    await within(systemTimers, withinMs, Promise.all(asked));
  }

  /** How many delayed packets these hosts have dropped for lack of room. */
  async full(): Promise<bigint> {
    await this.renewNow(FAREWELL_MS);
    return this.#hosts.reduce((sum, { full }) => sum + full, 0n);
  }

  /** Resolves when all hosts that answer have ended it. */
  async end(): Promise<void> {
    clearInterval(this.#timer);
    const ended = this.#hosts.map(({ link }) => link.end(this.#id).catch(() => {}));
    await within(systemTimers, FAREWELL_MS, Promise.all(ended));
    for (const { link } of this.#hosts) link.close();
  }
}
