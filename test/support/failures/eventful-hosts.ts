// A cluster of two hosts. Events happen to the host `here`.
//
//   neighbor ── lan0 [ here ] up0 ── link ── up0 [ there ] lan0 ── its neighbor
//
// The hosts reach each other only through up0, which could be a VPN. Their default routes lead to their neighbours on lan0. A second
// link to the neighbour, lan1, has no addresses of the host.
import { fileURLToPath } from "node:url";
import { RESET_SYSCTLS } from "../../../scripts/default-sysctls.ts";
import { Daemon, TRAPS } from "../daemon.ts";
import { type Host, type Lab, must, namespaceMounts } from "../hosts.ts";
import { world } from "../worlds/choice.ts";

const CRASHES = fileURLToPath(new URL("worker-crashes.cjs", import.meta.url));
const MTU_BYTES = 1400;
const UPLINKS = ["up0", "lan0", "lan1"];

export type Family = 4 | 6;
export const FAMILIES: readonly Family[] = [4, 6];

/** An address in the subnet with this number: 10.71.0.2, fd71::2. */
export const addressIn = (subnet: number, family: Family, last: number): string =>
  family === 4 ? `10.${subnet}.0.${last}` : `fd${subnet}::${last}`;
const onLink = (subnet: number, family: Family, last: number): string => `${addressIn(subnet, family, last)}/${family === 4 ? 24 : 64}`;
const bothOnLink = (subnet: number, last: number): string[] => FAMILIES.map((family) => onLink(subnet, family, last));

const UNDERLAY = 79;
/** The subnet of lan0 here. The neighbour has its first address, and the host the second. */
export const LAN = 70;

export class Machine {
  readonly name: string;
  readonly #lab: Lab;
  readonly #link: Host;
  readonly #lan: number;
  /** The last parts of its addresses on up0. */
  readonly #last: Record<Family, number>;
  host!: Host;
  neighbor!: Host;
  daemon!: Daemon;

  constructor(lab: Lab, link: Host, name: string, number: number) {
    [this.#lab, this.#link, this.name] = [lab, link, name];
    this.#lan = LAN + 1 - number;
    this.#last = { 4: number, 6: number };
  }

  async start(args: readonly string[]): Promise<void> {
    [this.host, this.neighbor] = await Promise.all([this.#lab.host(this.name), this.#lab.host(`${this.name}-lan`)]);
    await Promise.all([this.plugUnderlay(), this.#plugLan()]);
    const env = { NODE_OPTIONS: `${world().env?.NODE_OPTIONS ?? ""} --require=${CRASHES}` };
    this.daemon = await Daemon.start(this.#lab, this.host, { nodeName: this.name, args: [...TRAPS, ...args], env });
  }

  address(family: Family): string {
    return addressIn(UNDERLAY, family, this.#last[family]);
  }

  get #underlay(): string[] {
    return FAMILIES.map((family) => onLink(UNDERLAY, family, this.#last[family]));
  }

  async plugUnderlay(): Promise<void> {
    await this.#lab.wire([this.host, "up0", ...this.#underlay], [this.#link, this.name], MTU_BYTES);
    // With another MAC each time, the other host could send to the former one until its ARP entry expires.
    await this.host.ip(`link set up0 address 02:00:00:00:00:${this.#lan}`);
    await this.#link.ip(`link set dev ${this.name} master br0`);
  }

  async #plugLan(): Promise<void> {
    await this.#lab.wire([this.host, "lan0", ...bothOnLink(this.#lan, 2)], [this.neighbor, "lan0", ...bothOnLink(this.#lan, 1)], 1500);
    await this.#lab.wire([this.host, "lan1"], [this.neighbor, "lan1"], 1500);
    await this.configure();
  }

  async disable(): Promise<void> {
    await this.host.ip(UPLINKS.map((name) => `link set ${name} down`).join("\n"));
  }

  /** Sets up the interfaces, as a network manager does when they return. */
  async configure(): Promise<void> {
    await this.host.ip(
      [
        ...UPLINKS.map((name) => `link set ${name} up`),
        ...this.#underlay.map((address) => `address replace ${address} dev up0 nodad`),
        ...bothOnLink(this.#lan, 2).map((address) => `address replace ${address} dev lan0 nodad`),
        ...FAMILIES.map((family) => `route replace default via ${addressIn(this.#lan, family, 1)} dev lan0`),
      ].join("\n"),
    );
  }

  /** Marks the next hops of Weft's routes as neighbours that haven't answered. */
  async failNextHops(): Promise<void> {
    for (const family of FAMILIES) {
      const listed = await this.host.must(["ip", `-${family}`, "-json", "route", "show", "proto", "87"]);
      const routes = (JSON.parse(listed) as { gateway?: string; dev: string }[]).filter(({ gateway }) => gateway !== undefined);
      await this.host.ip(routes.map(({ gateway, dev }) => `neighbor replace ${gateway} dev ${dev} nud failed`).join("\n"));
    }
  }

  /** Replaces an address of up0. */
  async renumber(family: Family): Promise<void> {
    const [before, after] = [0, 10].map((step) => onLink(UNDERLAY, family, this.#last[family] + step));
    this.#last[family] += 10;
    await this.host.ip(`address del ${before} dev up0\naddress add ${after} dev up0 nodad`);
  }

  /** Leaves the host only what is on its disk: it gets a new network namespace, and the namespaces of its sandboxes end. */
  async reboot(): Promise<void> {
    const { host, daemon } = this;
    await daemon.killWeft();
    await host.ip(UPLINKS.map((name) => `link del ${name}`).join("\n"));
    for (const path of namespaceMounts(daemon.stateDir)) await this.#lab.umount(path);
    const name = host.path.split("/").at(-1)!;
    await must(["ip", "-batch", "-"], { input: `netns del ${name}\nnetns add ${name}\n` });
    await host.must(["sh", "-c", `${RESET_SYSCTLS} && ip link set lo up`]);
    await Promise.all([this.plugUnderlay(), this.#plugLan()]);
    await daemon.start();
  }
}

export interface Site {
  readonly link: Host;
  readonly here: Machine;
  readonly there: Machine;
  readonly manager: Machine;
}

/** `role`: of the host here. `args`: for both daemons. */
export async function site(lab: Lab, role: "manager" | "worker", args: readonly string[]): Promise<Site> {
  const link = await lab.host("link");
  await link.ip("link add br0 type bridge forward_delay 0\nlink set br0 up");
  const [here, there] = [new Machine(lab, link, "here", 1), new Machine(lab, link, "there", 2)];
  await Promise.all([here.start(args), there.start(args)]);
  const [manager, worker] = role === "manager" ? [here, there] : [there, here];
  await manager.daemon.must("cluster", "init", "--advertise-address", manager.address(4));
  const token = await manager.daemon.must("cluster", "token", "worker", "-q");
  await worker.daemon.must("cluster", "join", "--token", token, manager.address(4));
  return { link, here, there, manager };
}
