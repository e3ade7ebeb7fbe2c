// A virtual machine's card and its service interface, made of two namespaces and a veth pair between them. The clients that run in `guest` are
// those of the machine.
import type { MachineLease } from "../../../src/machines/lease.ts";
import { MachineServices } from "../../../src/machines/machines.ts";
import { SERVICE_IPV4, SERVICE_IPV6, SERVICE_MAC, SERVICE_RESOLVER_IPV6 } from "../../../src/net/service-addresses.ts";
import { native } from "../../../src/ports/native.ts";
import type { Host, Lab } from "../hosts.ts";
import { GUEST_MAC, LEASE } from "./machine-frames.ts";

/** Addresses reached through the default routes. */
export const BEYOND = ["192.0.2.1", "2001:db8::1"] as const;

/** Clients get their own files, because they change resolv.conf and leave leases, and perhaps a hostname. */
const OWN_FILES = `
mount --make-rprivate /
mount -t tmpfs tmpfs /mnt
mkdir /mnt/upper /mnt/work
mount -t overlay overlay -o lowerdir=/etc,upperdir=/mnt/upper,workdir=/mnt/work /etc
mount -t tmpfs tmpfs /run
mount -t tmpfs tmpfs /var/lib
mount -t sysfs -o ro sysfs /sys
mkdir /var/lib/dhcp /var/lib/dhcpcd
: > /etc/resolv.conf
hostname localhost
`;

export class MachineLink {
  readonly guest: Host;
  readonly service: Host;
  readonly services: MachineServices;
  /** What would be logged, except at the lowest level. */
  readonly warnings: string[] = [];

  private constructor(guest: Host, service: Host) {
    this.guest = guest;
    this.service = service;
    this.services = new MachineServices({
      native: native(),
      log: (level, message) => {
        if (level !== "debug") this.warnings.push(message);
      },
    });
  }

  /** The service interface is the router, as on overlay networks. */
  static async create(lab: Lab): Promise<MachineLink> {
    const [guest, service] = [await lab.host("guest"), await lab.host("service")];
    await lab.wire([service, "eth0"], [guest, "eth0"]);
    await guest.ip(`link set eth0 down\nlink set eth0 address ${GUEST_MAC}`);
    await service.ip(`link set eth0 down
link set eth0 address ${SERVICE_MAC} addrgenmode none up
address add ${SERVICE_IPV4}/32 dev eth0
address add ${SERVICE_IPV6}/64 dev eth0 nodad
address add ${SERVICE_RESOLVER_IPV6}/128 dev eth0 nodad
address add ${LEASE.routerIpv4}/24 dev eth0
route add fd00:2::/64 dev eth0
address add ${BEYOND[0]}/32 dev lo
address add ${BEYOND[1]}/128 dev lo`);
    const link = new MachineLink(guest, service);
    lab.defer(() => link.services.close("db"));
    return link;
  }

  open(lease: Partial<MachineLease> = {}): Promise<void> {
    return this.services.open("db", this.service.path, "eth0", { ...LEASE, ...lease });
  }

  /** Runs a shell script in the machine, and returns its output. Anything that it starts ends with it. */
  run(script: string): Promise<string> {
    const own = ["unshare", "--mount", "--uts", "--pid", "--fork", "--kill-child", "--mount-proc"];
    return this.guest.must([...own, "sh", "-ec", OWN_FILES + script]);
  }
}
