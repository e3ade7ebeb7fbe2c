// Hosts of a cluster that the others can't connect to: each behind its own router (nat-kinds.ts). All have the same address, as the virtual
// machines on laptops do, except behind a router that translates none.

import type { Host, Lab } from "../hosts.ts";
import type { ClusterHosts } from "./cluster-hosts.ts";
import { forgetConnections } from "./nat-hosts.ts";
import { NAT_KINDS, type NatKind, type NatKindName, rulesOf } from "./nat-kinds.ts";

export const LAPTOP_ADDRESS = "10.0.2.15";
const NEIGHBOR_ADDRESS = "10.0.2.16";
const GATEWAY = "10.0.2.2";

/** Connects a host to a router's switch, and gives it a default route. */
async function plugIn(lab: Lab, host: Host, address: string, router: Host, port: string): Promise<void> {
  await lab.wire([host, "up0", `${address}/24`], [router, port]);
  await router.ip(`link set ${port} master in0`);
  await host.ip(`route add default via ${GATEWAY}`);
}

export class Laptop {
  readonly host: Host;
  /** Its interface out0 is connected to the link with the other hosts. */
  readonly router: Host;
  #kind: NatKindName;
  #outside: string;

  private constructor(host: Host, router: Host, kind: NatKindName, outside: string) {
    this.host = host;
    this.router = router;
    this.#kind = kind;
    this.#outside = outside;
  }

  /** `outside`: the laptop's source address as seen on the cluster's link. */
  static async on(
    lab: Lab,
    { link }: Pick<ClusterHosts, "link">,
    name: string,
    outside: string,
    kind: NatKindName = "changes",
  ): Promise<Laptop> {
    const [host, router] = [await lab.host(name), await lab.host(`${name}-r`)];
    const { masquerade }: NatKind = NAT_KINDS[kind];
    await router.must(["sh", "-c", "echo 1 > /proc/sys/net/ipv4/ip_forward"]);
    if (masquerade === undefined) {
      // The router answers ARP for the laptop outside, and for all others inside. It needs its own address to resolve others.
      const [, number] = /(\d+)$/.exec(outside)!;
      await lab.wire([host, "up0", `${outside}/24`], [router, "in0"]);
      await lab.wire([router, "out0", `169.254.0.${number}/32`], [link, name]);
      await router.must([
        "sh",
        "-c",
        "for i in in0 out0; do echo 1 > /proc/sys/net/ipv4/conf/$i/proxy_arp; echo 0 > /proc/sys/net/ipv4/neigh/$i/proxy_delay; done",
      ]);
      await router.ip(`route add ${outside} dev in0\nroute add ${outside.slice(0, -number!.length)}0/24 dev out0`);
    } else {
      await router.ip(`link add in0 type bridge forward_delay 0\naddress add ${GATEWAY}/24 dev in0\nlink set in0 up`);
      await plugIn(lab, host, LAPTOP_ADDRESS, router, "port0");
      await lab.wire([router, "out0", `${outside}/24`], [link, name]);
    }
    await link.ip(`link set ${name} master br0`);
    const laptop = new Laptop(host, router, kind, outside);
    await laptop.rebind();
    return laptop;
  }

  /** Creates another host behind the laptop's router. */
  async neighbor(lab: Lab, name: string): Promise<Host> {
    const host = await lab.host(name);
    await plugIn(lab, host, NEIGHBOR_ADDRESS, this.router, "port1");
    return host;
  }

  /**
   * Restarts the router, which then assigns other ports to connections if it changes ports. Or moves the laptop behind another router that
   * also translates addresses.
   */
  async rebind(outside: string = this.#outside, kind: NatKindName = this.#kind): Promise<void> {
    if (outside !== this.#outside) await this.router.ip(`address del ${this.#outside}/24 dev out0\naddress add ${outside}/24 dev out0`);
    this.#outside = outside;
    this.#kind = kind;
    await this.router.must(["nft", "-f", "-"], { input: rulesOf(this.#kind, LAPTOP_ADDRESS) });
    await forgetConnections(this.router);
  }
}
