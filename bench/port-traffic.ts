import { lab } from "./topology.ts";

const TABLE = "inet weft-bench";

/** Returns a function that resolves to the UDP and TCP bytes since this call. */
export async function count(hosts: string[], port: number): Promise<() => Promise<{ udp: number; tcp: number }>> {
  const nft = (host: string, ...argv: string[]) => lab.run(host, ["nft", ...argv]);
  const rule = (protocol: string) => `add rule ${TABLE} out ${protocol} dport ${port} counter name by_${protocol}
    add rule ${TABLE} out ${protocol} sport ${port} ${protocol} dport != ${port} counter name by_${protocol}`;
  const rules = `add table ${TABLE}\ndelete table ${TABLE}\nadd table ${TABLE}
    add counter ${TABLE} by_udp\nadd counter ${TABLE} by_tcp
    add chain ${TABLE} out { type filter hook output priority 0; }\n${rule("udp")}\n${rule("tcp")}`;
  await Promise.all(hosts.map((host) => nft(host, rules)));
  return async () => {
    const sent = { by_udp: 0, by_tcp: 0 };
    for (const host of hosts) {
      const { nftables } = JSON.parse(await nft(host, "-j", "list", "counters", "table", TABLE));
      for (const { counter } of nftables) if (counter) sent[counter.name as keyof typeof sent] += counter.bytes;
      await nft(host, `delete table ${TABLE}`);
    }
    return { udp: sent.by_udp, tcp: sent.by_tcp };
  };
}
