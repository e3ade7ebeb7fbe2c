// Makes the cable of a host slow, since not every kernel has netem. VDE's wirefilter won't do: it loses frames whenever it waits 100 ms for a
// CPU. The frames cross a second bridge in the link's namespace:
//
//   host ── port0 ── brPORT ── tap ══ delay-line.py ══ tap ── br0
import { fileURLToPath } from "node:url";
import type { Host, Lab } from "../hosts.ts";

const DELAY_LINE = fileURLToPath(new URL("delay-line.py", import.meta.url));

/** `port`: the interface on the link's bridge br0 that leads to the host. `delayMs`: in each direction. */
export async function slowDown(lab: Lab, link: Host, port: string, delayMs: number): Promise<void> {
  const [near, far] = [`near-${port}`, `far-${port}`];
  await lab.background(link, ["python3", DELAY_LINE, near, far, String(delayMs)]).until(/ready/);
  await link.ip(
    [
      `link add br-${port} type bridge forward_delay 0`,
      ...[`link set ${port} master br-${port}`, `link set ${near} master br-${port}`, `link set ${far} master br0`],
      ...[near, far, `br-${port}`].map((name) => `link set ${name} txqueuelen 10000 up`),
    ].join("\n"),
  );
}
