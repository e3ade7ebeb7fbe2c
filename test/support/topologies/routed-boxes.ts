// A routed network of a cluster with a sandbox on each host, and the paths on which they reach each other.
import type { Daemon } from "../daemon.ts";
import { eventually } from "../daemon.ts";
import type { Host, Lab } from "../hosts.ts";

export const SUBNETS = ["10.244.0.0/16", "fd44::/56"] as const;

export class RoutedBoxes {
  readonly daemons: readonly Daemon[];
  readonly boxes: Host[] = [];
  /** Addresses of each sandbox, IPv4 first. */
  readonly addresses: string[][] = [];

  private constructor(daemons: readonly Daemon[]) {
    this.daemons = daemons;
  }

  /** The first daemon is a manager. The sandboxes are box0, box1, ... on network pods. `flags`: of `weft network create`. */
  static async create(daemons: readonly Daemon[], ...flags: readonly string[]): Promise<RoutedBoxes> {
    const all = new RoutedBoxes(daemons);
    await daemons[0]!.must(
      "network",
      "create",
      "-d",
      "routed",
      "--ipv6",
      ...SUBNETS.flatMap((subnet) => ["--subnet", subnet]),
      ...flags,
      "pods",
    );
    await Promise.all(daemons.map((_, n) => all.#join(n)));
    return all;
  }

  async #join(n: number): Promise<void> {
    const daemon = this.daemons[n]!;
    await eventually("the network is there", async () => (await daemon.must("network", "ls")).includes("pods"));
    await daemon.must("sandbox", "create", "--network", "pods", `box${n}`);
    this.boxes[n] = await daemon.enter(`box${n}`);
    const { IPAddress, GlobalIPv6Address } = (await daemon.json("sandbox", "inspect", `box${n}`))[0].NetworkSettings.Networks.pods;
    this.addresses[n] = [IPAddress, GlobalIPv6Address];
  }

  /** "up0 rt": the interfaces through which a host reaches another host's sandbox over IPv4 and IPv6. */
  async routes(from: number, to: number): Promise<string> {
    const { host } = this.daemons[from]!;
    const shown = await Promise.all(this.addresses[to]!.map((address) => host.must(["ip", "route", "get", address])));
    return shown.map((text) => / dev (rt|\S+)/.exec(text)![1]).join(" ");
  }

  /** Waits until one sandbox reaches another in both families. */
  async reaches(from: number, to: number): Promise<void> {
    for (const address of this.addresses[to]!)
      await eventually(`box${from} reaches ${address}`, () => this.boxes[from]!.reaches(address, [], 1));
  }
}

/** Watches the host's routes, and returns the lines about Weft's. Resolves when no later change can be missed. */
export async function watchRoutes(lab: Lab, host: Host): Promise<() => Promise<string[]>> {
  const monitor = lab.background(host, ["ip", "monitor", "route"]);
  const mark = async (subnet: string): Promise<void> => {
    // The kernel doesn't report a route that replaces an identical one, so each attempt uses a new route.
    await eventually("the monitor hears of a change", async () => {
      await host.ip(`route add ${subnet} dev lo\nroute del ${subnet} dev lo`);
      return monitor.stdout.includes(subnet);
    });
  };
  await mark("10.98.0.0/24");
  let marks = 0;
  return async () => {
    marks += 1;
    await mark(`10.99.${marks}.0/24`);
    return monitor.stdout.split("\n").filter((line) => line.includes(" proto 87 "));
  };
}
