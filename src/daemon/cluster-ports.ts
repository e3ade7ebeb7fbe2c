// Names the cluster's ports that a firewall on this host closes to everybody, so that the user can open them all before a join fails.
// It is only a warning: a stateful firewall takes UDP for replies while both hosts send, so a cluster may work nevertheless.
import { networkInterfaces } from "node:os";
import { ESP_UDP_PORT } from "../../wasm/shared/protocol.ts";
import type { FindShutHere } from "../cluster/wire.ts";
import { command, diagnostic, remedy } from "../diagnostics/diagnostic.ts";
import { hostIptables, type Iptables } from "../nat/iptables.ts";
import type { Nft } from "../nat/nft.ts";
import { type Datagram, shutPort } from "../nat/shut-port.ts";
import { firewallsOf, readLegacyTables, readOnce } from "../nat/walker/firewalls.ts";
import { isPrivateAddress } from "../net/address.ts";
import { formatPrefix, parseInterfaceAddress } from "../net/prefix.ts";

/** The subnet of a private address. A public one has strangers as neighbours, so the user has to name the hosts. */
function neighboursOf(address: string): string {
  const own = Object.values(networkInterfaces()).flatMap((all = []) => all.filter((one) => one.address === address))[0]?.cidr;
  const prefix = own && isPrivateAddress(address) && !/\/(32|128)$/.test(own) ? parseInterfaceAddress(own).prefix : null;
  return prefix === null ? "ADDRESS" : formatPrefix(prefix);
}

export function shutPortFinder(
  nft: Pick<Nft, "generation" | "list">,
  clusterPort: number,
  vxlanPort: number,
  iptables: Pick<Iptables, "hasLegacy" | "read"> = hostIptables,
): FindShutHere {
  let [generation, list]: [number | null, Nft["list"]] = [null, (what) => nft.list(what)];
  return async (to, plain = [neighboursOf(to)]) => {
    const now = await nft.generation();
    if (now !== generation) [generation, list] = [now, readOnce((what) => nft.list(what))];
    // Legacy tables have no generation.
    const firewalls = firewallsOf(list, await readLegacyTables(iptables));
    const packets: Datagram[] = [
      { to, port: clusterPort, protocol: "tcp" },
      { to, port: clusterPort },
      { to, port: ESP_UDP_PORT },
    ];
    const [ports, commands] = [new Set<string>(), [] as string[]];
    for (const packet of [...packets, ...plain.map((only): Datagram => ({ to, port: vxlanPort, only }))]) {
      const shut = await shutPort(packet, firewalls).catch(() => null); // without nftables there are no rules
      if (shut === null) continue;
      ports.add(`${packet.protocol?.toUpperCase() ?? "UDP"} ${packet.port}`);
      commands.push(shut.command);
    }
    const line = commands.join(" && ");
    const each = line.includes("ADDRESS") ? ", where ADDRESS is each host that shares unencrypted networks with this one" : "";
    const advice = remedy`run ${command(line)}${each}${/^(ufw|firewall-cmd) /.test(line) ? "" : ", and save the rules for the next boot"}`;
    const blocks = diagnostic("firewall-blocks-cluster");
    return line === "" ? [] : [blocks`a firewall on this host closes the cluster's ports (${[...ports].join(", ")}): ${advice}`];
  };
}
