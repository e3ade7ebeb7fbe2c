// Firewalls on the link of cluster-hosts.ts. Like a security group, they drop silently, and the host can't read their rules.
import type { ClusterHosts } from "./cluster-hosts.ts";

export type Lift = () => Promise<unknown>;

let tables = 0;

/** Returns the function that removes the rules. */
export async function dropOnLink({ link }: Pick<ClusterHosts, "link">, matches: readonly string[]): Promise<Lift> {
  const table = `bridge firewall${++tables}`;
  const chain = `add chain ${table} forward { type filter hook forward priority 0; }`;
  const rules = matches.map((match) => `add rule ${table} forward ${match} drop`);
  await link.must(["nft", "-f", "-"], { input: `${[`add table ${table}`, chain, ...rules].join("\n")}\n` });
  return () => link.must(["nft", `delete table ${table}`]);
}

/** Matches UDP from and to the host with this index. `port`: only that. */
export function udpOf(index: number, port?: number): string[] {
  const ports = port === undefined ? ["meta l4proto udp"] : [`udp sport ${port}`, `udp dport ${port}`];
  return ["iifname", "oifname"].flatMap((side) => ports.map((match) => `${side} port${index} ${match}`));
}

const SYN = "tcp flags & (syn | ack) == syn";

/** Matches all UDP of the host, and all its TCP except for connections to the first host. */
export const allButTcpToFirst = (index: number): string[] => [
  ...udpOf(index),
  `oifname port${index} ${SYN}`,
  `iifname port${index} oifname != port0 ${SYN}`,
];
