// One link for several hosts: a bridge in a separate namespace, with a cable to `eth0` of each host.
import type { Lab } from "./lab.ts";

/**
 * Connects hosts whose namespaces exist. On the link's side, each cable has the name of its host.
 * @param link the namespace to create
 */
export async function connect(lab: Lab, link: string, hosts: readonly { name: string; address: string }[]): Promise<void> {
  await lab.addNamespace(link);
  await lab.ip(link, ["link add br0 type bridge forward_delay 0", "link set br0 up"]);
  for (const { name, address } of hosts) {
    await lab.ip(name, [
      `link add eth0 type veth peer name ${name} netns ${lab.namespaceName(link)}`,
      `address add ${address}/24 dev eth0`,
      "link set eth0 up",
    ]);
    await lab.ip(link, [`link set dev ${name} master br0 up`]);
  }
}

/** Plugs in or unplugs a host's cable. */
export async function plug(lab: Lab, link: string, name: string, isIn: boolean): Promise<void> {
  await lab.ip(link, [`link set dev ${name} ${isIn ? "up" : "down"}`]);
}
