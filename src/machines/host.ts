// What virtual machines find on their service interfaces apart from DNS: their addresses, and on overlays their router.
//
//   machine ─ card ─ engine ─ eth0 ── forwarding ── eth1, the egress interface ─ host
//                              │
//                              └ MachineServices: DHCP, router advertisements
//
// On an overlay the machine's namespace is its router. The machine has the address of the egress interface there, so the host treats it
// like any sandbox.
import { readFileSync } from "node:fs";
import type { Native } from "../ports/native.ts";
import type { Id } from "../records/records.ts";
import { LeasedMachines, type LeasedMachinesOptions } from "./leased.ts";
import { innerUid } from "./owner.ts";
import type { MachineService } from "./served.ts";

/** The nftables tables in the machine's namespace. */
const TABLE = "weft_machine";

export interface ServedMachinesOptions extends LeasedMachinesOptions {
  readonly native: LeasedMachinesOptions["native"] & Pick<Native, "translateMachine" | "writeSysctls">;
}

export class ServedMachines extends LeasedMachines {
  readonly #native: ServedMachinesOptions["native"];

  constructor(options: ServedMachinesOptions) {
    super(options);
    this.#native = options.native;
  }

  userOf(uid: number): number {
    return innerUid(uid, readFileSync("/proc/self/uid_map", "utf8"));
  }

  override async serve(id: Id, namespacePath: string, service: MachineService): Promise<void> {
    const { leases, egress } = service;
    const routes = egress !== null && egress.addresses.length > 0;
    await this.#native.writeSysctls(namespacePath, {
      // The egress interface has addresses that mean something else on the machine's networks.
      "net.ipv4.conf.all.arp_ignore": "1",
      "net.ipv4.ip_forward": routes ? "1" : "0",
      "net.ipv6.conf.all.forwarding": routes ? "1" : "0",
    });
    // The machine only accepts routes and resolvers from advertisements while their sender answers as a router (RFC 4861 section 7.2.5).
    // This alone forwards nothing unless all interfaces do.
    for (const [name, { ipv6 }] of leases) {
      // An interface whose MTU is too small for IPv6 doesn't have this setting.
      if (ipv6 !== null) await this.#native.writeSysctls(namespacePath, { [`net/ipv6/conf/${name}/forwarding`]: "1" }).catch(() => {});
    }
    const addresses = routes ? [...egress.addresses] : [];
    await this.#native.translateMachine({ namespace: namespacePath, table: TABLE, interfaceName: egress?.interfaceName ?? "", addresses });
    await super.serve(id, namespacePath, service);
  }
}
