// A cluster of dozens of hosts on one link, named h1, h2, ... The first is the manager. Daemons start and join a few at a time, because all
// at once would take longer on a small machine than each may wait.

import { Daemon } from "../daemon.ts";
import type { Host, Lab } from "../hosts.ts";
import { addressOf, type ClusterHosts, hostOnLink, init } from "./cluster-hosts.ts";

const LANES = 6;

export const nameOf = (index: number): string => `h${index + 1}`;

/** Calls `work` for a few items at a time. After a failure, it lets the others finish, so that none of them runs during the cleanup. */
export async function inLanes<T>(items: readonly T[], work: (item: T) => Promise<unknown>): Promise<void> {
  const rest = [...items];
  const lane = async (): Promise<void> => {
    try {
      while (rest.length > 0) await work(rest.shift()!);
    } finally {
      rest.length = 0;
    }
  };
  for (const outcome of await Promise.allSettled(Array.from({ length: LANES }, lane))) {
    if (outcome.status === "rejected") throw outcome.reason;
  }
}

/** Creates the hosts. Their daemons don't run yet. */
export async function manyHosts(lab: Lab, count: number): Promise<ClusterHosts> {
  const link = await lab.host("link");
  await link.ip(["br0", "br1"].map((bridge) => `link add ${bridge} type bridge forward_delay 0\nlink set ${bridge} up`).join("\n"));
  const hosts: Host[] = [];
  for (let index = 0; index < count; index++) hosts.push(await hostOnLink(lab, link, index, nameOf(index)));
  const daemons = hosts.map((host, index) => new Daemon(lab, host, { nodeName: nameOf(index) }));
  return { hosts, daemons, link };
}

/** Starts the daemons, and makes a cluster of them. */
export async function startAndJoin({ daemons }: ClusterHosts): Promise<void> {
  const [manager, ...workers] = daemons;
  await inLanes(daemons, (daemon) => daemon.start());
  const token = await init(manager!);
  await inLanes(workers, (daemon) => daemon.must("cluster", "join", "--token", token, addressOf(0)));
}

/** Moves these hosts to a link of their own, where they still reach each other. The returned function moves them back. */
export async function cutOff({ link }: ClusterHosts, indexes: readonly number[]): Promise<() => Promise<unknown>> {
  const moveTo = (bridge: string) => link.ip(indexes.map((index) => `link set port${index} master ${bridge}`).join("\n"));
  await moveTo("br1");
  return () => moveTo("br0");
}
