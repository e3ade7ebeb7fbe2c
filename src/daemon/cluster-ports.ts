// Names the cluster's ports that a firewall on this host closes to everybody, so that the user can open them all before a join fails.
// It is never an error: a stateful firewall takes UDP for replies while both hosts send, so a cluster may work nevertheless. And it is
// only a note if the TCP fallback can replace all of those ports.
import { networkInterfaces } from "node:os";
import { ESP_UDP_PORT } from "../../wasm/shared/protocol.ts";
import type { FindShutHere } from "../cluster/wire.ts";
import { command, diagnostic, type Phrase, remedy } from "../diagnostics/diagnostic.ts";
import { hostIptables, type Iptables } from "../nat/iptables.ts";
import type { Nft } from "../nat/nft.ts";
import { type Datagram, RELOAD_FIREWALLD, shutPort } from "../nat/shut-port.ts";
import { firewallsOf, readLegacyTables, readOnce } from "../nat/walker/firewalls.ts";
import { isPrivateAddress } from "../net/address.ts";
import { interfaceWith } from "../net/own-addresses.ts";
import { formatPrefix, parseInterfaceAddress } from "../net/prefix.ts";
import { isIpv6 } from "../net/text.ts";

/** The subnet of a private address. A public one has strangers as neighbours, so the user has to name the hosts. */
function neighboursOf(address: string): string {
  const own = Object.values(networkInterfaces()).flatMap((all = []) => all.filter((one) => one.address === address))[0]?.cidr;
  const prefix = own && isPrivateAddress(address) && !/\/(32|128)$/.test(own) ? parseInterfaceAddress(own).prefix : null;
  return prefix === null ? "ADDRESS" : formatPrefix(prefix);
}

/** One line that runs each step once, and reloads firewalld at the end. */
function adviceOf(commands: readonly string[]): Phrase {
  const steps = new Set(commands.flatMap((one) => one.split(" && ")));
  if (steps.delete(RELOAD_FIREWALLD)) steps.add(RELOAD_FIREWALLD);
  const line = [...steps].join(" && ");
  const each = line.includes("ADDRESS") ? ", where ADDRESS is each host that shares unencrypted networks with this one" : "";
  return remedy`run ${command(line)}${each}${/^(ufw|firewall-cmd) /.test(line) ? "" : ", and save the rules for the next boot"}`;
}

export function shutPortFinder(
  nft: Pick<Nft, "generation" | "list">,
  clusterPort: number,
  vxlanPort: number,
  iptables: Pick<Iptables, "hasLegacy" | "read"> = hostIptables,
): FindShutHere {
  let [generation, list]: [number | null, Nft["list"]] = [null, (what) => nft.list(what)];
  const datagramsTo = (to: string, plain: readonly string[] | "neighbours"): Datagram[] => {
    const arrival = { to, interfaceName: interfaceWith(to) };
    const senders = plain === "neighbours" ? [neighboursOf(to)] : plain.filter((one) => isIpv6(one) === isIpv6(to));
    return [
      { ...arrival, port: clusterPort, protocol: "tcp" },
      { ...arrival, port: clusterPort },
      { ...arrival, port: ESP_UDP_PORT },
      ...senders.map((only) => ({ ...arrival, port: vxlanPort, only, ...(plain !== "neighbours" && { from: only }) })),
    ];
  };
  return async (addresses, plain) => {
    const now = await nft.generation();
    if (now !== generation) [generation, list] = [now, readOnce((what) => nft.list(what))];
    // Legacy tables have no generation.
    const firewalls = firewallsOf(list, await readLegacyTables(iptables));
    const ports = new Set<string>();
    const commands: string[] = [];
    let hasFallback = true;
    for (const datagram of addresses.flatMap((to) => datagramsTo(to, plain))) {
      const shut = await shutPort(datagram, firewalls).catch(() => null); // without nftables there are no rules
      if (shut === null) continue;
      ports.add(`${datagram.protocol?.toUpperCase() ?? "UDP"} ${datagram.port}`);
      commands.push(shut.command);
      if (datagram.protocol === "tcp" || datagram.port === vxlanPort) hasFallback = false;
    }
    if (commands.length === 0) return [];
    const closes = `a firewall on this host closes the cluster's ports (${[...ports].join(", ")})`;
    return hasFallback
      ? [diagnostic("firewall-blocks-udp")`${closes}, so other hosts may have to use TCP, which is slower: ${adviceOf(commands)}`]
      : [diagnostic("firewall-blocks-cluster")`${closes}: ${adviceOf(commands)}`];
  };
}
