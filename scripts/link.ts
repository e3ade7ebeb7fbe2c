// One link for several hosts: a bridge in a separate namespace, with a cable to `eth0` of each host.

import type { Lab } from "./lab.ts";
import { run } from "./steps.mjs";

/**
 * Runs several `ip` commands in one process, in a namespace of the lab.
 * @param short as for Lab.namespacePath
 */
const ip = (lab: Lab, short: string, lines: string[]) =>
  run(["ip", "-n", `${lab.name}-${short}`, "-batch", "-"], { input: `${lines.join("\n")}\n` });

/**
 * Connects hosts whose namespaces exist. On the link's side, each cable has the name of its host.
 * @param link the namespace to create
 */
export async function connect(lab: Lab, link: string, hosts: { name: string; address: string }[]) {
  await run(["ip", "netns", "add", `${lab.name}-${link}`]);
  await ip(lab, link, ["link add br0 type bridge forward_delay 0", "link set br0 up"]);
  for (const { name, address } of hosts) {
    await ip(lab, name, [
      "link set lo up",
      `link add eth0 type veth peer name ${name} netns ${lab.name}-${link}`,
      `address add ${address}/24 dev eth0`,
      "link set eth0 up",
    ]);
    await ip(lab, link, [`link set dev ${name} master br0 up`]);
  }
}

/** Plugs in or unplugs a host's cable. */
export const plug = (lab: Lab, link: string, name: string, isIn: boolean) =>
  ip(lab, link, [`link set dev ${name} ${isIn ? "up" : "down"}`]);
