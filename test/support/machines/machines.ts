// Virtual machines on Weft's networks, run by QEMU. Each boots Debian's kernel and asks for its addresses as any machine does.
import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import type { Daemon } from "../daemon.ts";
import type { Lab } from "../hosts.ts";
import { GUEST_BUSYBOX } from "./guest-kernel.ts";
import { KernelGuest } from "./kernel-guest.ts";

/** Called by busybox's DHCP client, which doesn't configure anything itself. */
const CLIENT_SCRIPT = `#!/bin/sh
case "$1" in
  bound|renew)
    ip address replace "$ip/$mask" dev "$interface"
    ip link set "$interface" mtu "\${mtu:-1500}"
    [ -z "$router" ] || ip route replace default via "$router"
    [ -n "$router" ] || [ -z "$staticroutes" ] || ip route replace "\${staticroutes%% *}" dev "$interface"
    echo "LEASE ip=$ip/$mask router=$router dns=$dns host=$hostname mtu=$mtu lease=$lease server=$serverid"
esac
`;

/** Called by dhclient. */
const IPV6_SCRIPT = `#!/bin/sh
[ "$reason" != BOUND6 ] || ip address add "$new_ip6_address/$new_ip6_prefixlen" dev "$interface" nodad
`;

export interface Card {
  readonly Network: string;
  readonly MacAddress: string;
  readonly Addresses: readonly string[];
  readonly MTU: number;
  readonly Datagram: string;
  readonly Stream: string;
  readonly Machine: string;
  readonly Tap: string;
}

export interface MachineDocument {
  readonly ID: string;
  readonly Name: string;
  readonly Monitor: string;
  readonly Cards: readonly Card[];
}

/** The headings in `weft vm show` for the different ways to connect QEMU's cards. */
const HEADINGS = { datagram: "QEMU 7.2 or newer", stream: "QEMU 8.0 to 9.1, over a stream socket", tap: "QEMU" } as const;

/** Starts a machine with the arguments printed by `weft vm show`. */
export async function bootMachine(
  lab: Lab,
  daemon: Pick<Daemon, "must" | "host">,
  name: string,
  by: keyof typeof HEADINGS,
): Promise<KernelGuest> {
  const shown = `\n${await daemon.must("vm", "show", name)}`;
  const under = (heading: string): string => shown.split(`\n${heading}:\n`)[1]?.split(/\n(?=\S)/)[0] ?? "";
  const printed = `${under(HEADINGS[by])} ${under("QEMU also needs this if the service has --sleep")}`;
  const words = printed.replaceAll("\\\n", " ").trim().split(/\s+/);
  // QEMU 7.2 supports streams, but can't reconnect them. No machine boots from its NIC here.
  const arguments_ = words.map((word) => word.replace("reconnect=1,", "").replace(/^virtio-net-pci.*/, "$&,romfile="));
  return await KernelGuest.boot(lab, daemon.host, arguments_);
}

function clientScript(lab: Lab, text: string): string {
  const folder = mkdtempSync(join(tmpdir(), `${lab.prefix}-`));
  lab.defer(() => rmSync(folder, { recursive: true }));
  const script = join(folder, "script");
  writeFileSync(script, text, { mode: 0o755 });
  return script;
}

/** Makes the machine request its addresses. Returns what it received: "LEASE ip=10.2.0.5/24 router=...". */
export async function askForAddresses(lab: Lab, machine: KernelGuest, interfaceName = "eth0"): Promise<string> {
  const client = `${GUEST_BUSYBOX} udhcpc -i ${interfaceName} -s ${clientScript(lab, CLIENT_SCRIPT)} -O mtu -n -q -f -t 5 -T 2`;
  const answer = await machine.run(`ip link set ${interfaceName} up; ${client}`);
  return /LEASE .*/.exec(answer)?.[0] ?? answer;
}

/** The same over DHCPv6. */
export async function askForIpv6(lab: Lab, machine: KernelGuest, interfaceName = "eth0"): Promise<void> {
  const files = "-lf /run/leases -pf /run/dhclient.pid";
  await machine.run(`touch /run/leases; dhclient -6 -1 ${files} -sf ${clientScript(lab, IPV6_SCRIPT)} ${interfaceName}`);
}
