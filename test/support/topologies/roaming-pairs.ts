// Laptops of a cluster behind routers of different kinds, each with a sandbox on one encrypted network, and how these reach each other.

import { Daemon, eventually } from "../daemon.ts";
import type { Background, Host, Lab } from "../hosts.ts";
import { sequence } from "../traffic/traffic.ts";
import { addressOf, type ClusterHosts } from "./cluster-hosts.ts";
import { Laptop } from "./laptops.ts";
import type { NatKindName } from "./nat-kinds.ts";

export const NETWORK = "safe";
/** The position of the next laptop's router on the cluster's link, as in addressOf. */
let nextOutside = 20;

export interface Member {
  /** Of the host; its sandbox is `in-<name>`. */
  readonly name: string;
  readonly daemon: Daemon;
  readonly sandbox: Host;
  readonly address: string;
}

export interface RoamingMember extends Member {
  readonly laptop: Laptop;
  /** The router's address on the cluster's link. */
  readonly outside: string;
}

export const sandboxOf = (name: string): string => `in-${name}`;

/** Creates a sandbox on the network. */
export async function inhabit(daemon: Daemon, name: string): Promise<Member> {
  await daemon.must("sandbox", "create", "--network", NETWORK, sandboxOf(name));
  const address = await daemon.must("inspect", "--format", `{{.NetworkSettings.Networks.${NETWORK}.IPAddress}}`, sandboxOf(name));
  return { name, daemon, sandbox: await daemon.enter(sandboxOf(name)), address };
}

/** Joins a host to the cluster. The first host becomes a manager and creates the network. `flags`: of `weft cluster join`. */
export async function memberOn(lab: Lab, cluster: ClusterHosts, host: Host, name: string, flags: readonly string[] = []): Promise<Member> {
  const daemon = await Daemon.start(lab, host, { nodeName: name });
  const token = (await cluster.daemons[0]!.must("cluster", "token", "worker", "-q")).trim();
  await daemon.must("cluster", "join", ...flags, "--token", token, addressOf(0));
  return await inhabit(daemon, name);
}

/** Joins laptops, named by the keys. */
export async function roamingMembers<Name extends string>(
  lab: Lab,
  cluster: ClusterHosts,
  kinds: Readonly<Record<Name, NatKindName>>,
): Promise<Record<Name, RoamingMember>> {
  const members = await Promise.all(
    (Object.entries(kinds) as [Name, NatKindName][]).map(async ([name, kind]) => {
      const outside = addressOf(nextOutside++);
      const laptop = await Laptop.on(lab, cluster, name, outside, kind);
      // A host detects a NAT automatically, but can't know that a firewall is intentional.
      const flags = kind === "firewall" ? ["--roaming"] : [];
      return [name, { ...(await memberOn(lab, cluster, laptop.host, name, flags)), laptop, outside }] as const;
    }),
  );
  return Object.fromEntries(members) as Record<Name, RoamingMember>;
}

const PING = ["ping", "-n", "-c", "1", "-W", "1"];

/** Returns how many milliseconds pass until a ping is answered. */
export async function answeredAfter({ name, sandbox }: Member, to: Member): Promise<number> {
  const started = performance.now();
  await eventually(`${to.name} answers ${name}`, async () => (await sandbox.execute([...PING, to.address])).code === 0);
  return performance.now() - started;
}

/** By name. */
export const reaches = (from: Member, to: Member): Promise<unknown> =>
  eventually(
    `${from.name} reaches ${to.name}`,
    async () => (await from.daemon.cli(["exec", sandboxOf(from.name), ...PING, sandboxOf(to.name)])).code === 0,
  );

/** The path to another host as shown by a host. */
export const pathTo = async (from: Member, to: Pick<Member, "name">): Promise<string> =>
  await from.daemon.must("node", "ls", "--filter", `name=${to.name}`, "--format", "{{.Way}}");

/** Numbered datagrams from one sandbox to another and back, to measure outages. The other sandbox runs `servers` from traffic.ts. */
export class Flow {
  readonly #program: Background;
  readonly #intervalMs: number;
  #judged = 0;

  constructor(lab: Lab, from: Member, to: Member, intervalMs = 20) {
    this.#program = sequence(lab, from.sandbox, to.address, intervalMs);
    this.#intervalMs = intervalMs;
  }

  /** The numbers that have come back so far. */
  get #answered(): number[] {
    return this.#program.stdout.split("\n").slice(0, -1).map(Number);
  }

  /** Waits for more answers. Returns the longest silence in milliseconds since the last call or the first answer. */
  async silenceMs(): Promise<number> {
    const before = this.#answered.length;
    await eventually("datagrams come back", () => this.#answered.length >= before + 10, 60_000);
    const numbers = this.#answered.slice(Math.max(0, this.#judged - 1)).sort((a, b) => a - b);
    this.#judged = this.#answered.length;
    return Math.max(...numbers.slice(1).map((number, index) => number - numbers[index]!)) * this.#intervalMs;
  }

  async end(): Promise<void> {
    await this.#program.end();
  }
}
