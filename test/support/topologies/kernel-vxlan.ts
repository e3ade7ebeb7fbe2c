// The other host as an ordinary Linux machine: the kernel's VXLAN device, a bridge, and a namespace in place of a container. The interop
// tests compare Weft with it, so it uses no code of this project.
import type { Host, Lab } from "../hosts.ts";

export interface KernelVtepOptions {
  readonly vni: number;
  readonly local: string;
  readonly remote: string;
  /** Default: 4789. */
  readonly port?: number;
  readonly mtuBytes: number;
  /** The guest's addresses with prefix length. */
  readonly guestAddresses: readonly string[];
  readonly guestMac: string;
  /** In iproute2's syntax: "udpcsum", "noudpcsum", "udp6zerocsumtx", "udp6zerocsumrx". */
  readonly checksums?: readonly string[];
}

/** The name of the VXLAN device in its host. */
const VXLAN_DEVICE = "vx0";
/** The name of the guest's interface. */
export const GUEST_DEVICE = "eth0";

function vxlanCommand(options: KernelVtepOptions): string {
  const { vni, local, remote, port = 4789, checksums = [] } = options;
  return [`link add ${VXLAN_DEVICE} type vxlan id ${vni} local ${local} remote ${remote} dstport ${port}`, ...checksums].join(" ");
}

function plug(options: KernelVtepOptions): string {
  return [`link set ${VXLAN_DEVICE} mtu ${options.mtuBytes} master br0`, `link set ${VXLAN_DEVICE} up`].join("\n");
}

/** Creates all of this in `host`, and returns the guest. */
export async function kernelVtep(lab: Lab, host: Host, guestName: string, options: KernelVtepOptions): Promise<Host> {
  const guest = await lab.host(guestName);
  await host.ip(
    [
      "link add br0 type bridge mcast_snooping 0 stp_state 0",
      `link add guest mtu ${options.mtuBytes} type veth peer name ${GUEST_DEVICE} address ${options.guestMac} mtu ${options.mtuBytes} netns ${guest.path}`,
      "link set guest master br0",
      "link set guest up",
      "link set br0 up",
      vxlanCommand(options),
      plug(options),
    ].join("\n"),
  );
  await guest.ip(
    [...options.guestAddresses.map((a) => `address add ${a} dev ${GUEST_DEVICE} nodad`), `link set ${GUEST_DEVICE} up`].join("\n"),
  );
  return guest;
}

/** Recreates the VXLAN device with other checksum settings. The bridge and the guest stay. */
export async function replaceVxlanDevice(host: Host, options: KernelVtepOptions): Promise<void> {
  await host.ip([`link del ${VXLAN_DEVICE}`, vxlanCommand(options), plug(options)].join("\n"));
}
