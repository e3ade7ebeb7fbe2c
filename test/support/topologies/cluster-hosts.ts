// Hosts with a daemon each, on one link: 10.79.0.1 and fd79::1 is the first one. In a world without IPv4 they only have the other address.
// The link is a kernel bridge in a separate namespace.
import { afterAll, beforeAll } from "vitest";
import { bracketed } from "../../../src/net/text.ts";
import { Daemon } from "../daemon.ts";
import { type Host, Lab } from "../hosts.ts";
import { world } from "../worlds/choice.ts";

export interface ClusterHosts {
  readonly hosts: readonly Host[];
  readonly daemons: readonly Daemon[];
  /** The namespace of the link. Host n is connected to its interface `port<n>`. */
  readonly link: Host;
}

const IPV6 = world().underlay === "ipv6";
export const addressOf = (index: number): string => `${IPV6 ? "fd79::" : "10.79.0."}${index + 1}`;
/** The same with the link's prefix length. */
export const onLink = (index: number): string => `${addressOf(index)}/${IPV6 ? 64 : 24}`;
/** The address as messages print it before a port. */
export const placeOf = (index: number): string => bracketed(addressOf(index));

/** Makes a host with an interface on the cluster's link. */
export async function hostOnLink(lab: Lab, link: Host, index: number, name: string, addresses = [onLink(index)]): Promise<Host> {
  const host = await lab.host(name);
  await lab.wire([host, "up0", ...addresses], [link, `port${index}`]);
  await link.ip(`link set port${index} master br0`);
  return host;
}

/** The hosts are named a, b, c, ... `prepare` runs before their daemons start. */
export async function clusterHosts(
  lab: Lab,
  count: number,
  args: readonly string[] | ((index: number) => readonly string[]) = [],
  env: (index: number) => Readonly<Record<string, string>> = () => ({}),
  prepare: (host: Host) => Promise<unknown> = async () => {},
): Promise<ClusterHosts> {
  const link = await lab.host("link");
  await link.ip("link add br0 type bridge forward_delay 0\nlink set br0 up");
  const names = Array.from({ length: count }, (_, index) => String.fromCharCode("a".charCodeAt(0) + index));
  const hosts: Host[] = [];
  for (const [index, name] of names.entries()) {
    const addresses = [...(IPV6 ? [] : [onLink(index)]), `fd79::${index + 1}/64`];
    hosts.push(await hostOnLink(lab, link, index, name, addresses));
  }
  for (const host of hosts) await prepare(host);
  const daemons = await Promise.all(
    hosts.map((host, index) =>
      Daemon.start(lab, host, {
        nodeName: names[index]!,
        args: typeof args === "function" ? args(index) : args,
        env: env(index),
      }),
    ),
  );
  return { hosts, daemons, link };
}

/** Makes the first host a manager, and returns a worker's token. It has to name its address, because the link has no default route. */
export const init = (first: Daemon, ...flags: readonly string[]): Promise<string> =>
  first.must("cluster", "init", "-q", "--advertise-address", addressOf(0), ...flags);

/** Makes the first host a manager and joins the others to it. `flags`: of `weft cluster init`. */
export async function join({ daemons: [first, ...others] }: ClusterHosts, ...flags: readonly string[]): Promise<void> {
  const token = await init(first!, ...flags);
  await Promise.all(others.map((daemon) => daemon.must("cluster", "join", "--token", token, addressOf(0))));
}

export async function joined(lab: Lab, count: number, args: readonly string[] = []): Promise<ClusterHosts> {
  const cluster = await clusterHosts(lab, count, args);
  await join(cluster);
  return cluster;
}

export interface FileCluster extends ClusterHosts {
  readonly lab: Lab;
}

/** A cluster for all tests in a file. Call it at the top. `prepare` runs after the hosts have joined. */
export function clusterForFile(count: number, prepare: (cluster: FileCluster) => Promise<void> | void): FileCluster {
  const cluster = {} as FileCluster;
  beforeAll(async () => {
    const lab = new Lab();
    Object.assign(cluster, { lab });
    Object.assign(cluster, await joined(lab, count));
    await prepare(cluster);
  });
  afterAll(() => cluster.lab.dispose());
  return cluster;
}

/** Makes the host drop everything from the other hosts. They still receive what it sends. */
export async function deafen(host: Host, ...others: readonly number[]): Promise<() => Promise<unknown>> {
  const rule = [
    "add table inet cut",
    "add chain inet cut input { type filter hook input priority -300; }",
    `add rule inet cut input ip saddr { ${others.map((index) => `10.79.0.${index + 1}`).join(", ")} } drop`,
    `add rule inet cut input ip6 saddr { ${others.map((index) => `fd79::${index + 1}`).join(", ")} } drop\n`,
  ].join("\n");
  await host.must(["nft", "-f", "-"], { input: rule });
  return () => host.must(["nft", "delete", "table", "inet", "cut"]);
}
