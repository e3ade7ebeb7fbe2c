// A tunnel that only copies, as the least that one in user space can cost (bench/sender/src/relay.rs). What Weft loses against the kernel's
// VXLAN and this one loses as well is the price of user space.
import { SENDER, serve } from "./child.ts";
import type { Subject } from "./topology.ts";

/** Frames of this size fit into a single message to the kernel. */
const GSO_MAX = 61_000;

/** What this file needs from topology.ts. */
type Ground = Pick<typeof import("./topology.ts"), "lab" | "namespace" | "twoHosts" | "ip">;

export async function relaySubject({ lab, namespace, twoHosts, ip }: Ground): Promise<Subject> {
  await twoHosts("r", "10.221.0");
  for (const [side, own, other] of [
    ["a", 1, 2],
    ["b", 2, 1],
  ]) {
    const host = `r${side}`;
    await namespace(`${host}1`);
    const ends = [own, other].map((last) => `10.221.0.${last}:4790`);
    const argv = [SENDER, "relay", lab.namespacePath(`${host}1`), "eth0", ...ends];
    await serve(lab.namespacePath(host), argv, /^ready\n/, { detached: true });
    await ip(`${host}1`, [`link set eth0 mtu 1450 gso_max_size ${GSO_MAX} up`, `address add 10.222.0.${own}/24 dev eth0`]);
  }
  const path = (side: string) => lab.namespacePath(`r${side}1`);
  return { key: "bare-relay", title: "a relay that only copies", client: path("a"), server: path("b"), address: "10.222.0.2", daemons: [] };
}
