// Changes that forbid a connection, again and again, while its datagrams flow. Once the call has returned, none may arrive until the next
// call allows them. arrivals.py dates each datagram by the kernel's clock, so a single late one is seen.
import { setTimeout as pause } from "node:timers/promises";
import { Daemon } from "../daemon.ts";
import type { Host, Lab } from "../hosts.ts";
import { type Arrivals, NumberedFlow } from "../traffic/arrivals.ts";

/** Datagrams a second. */
const RATE = 10_000;
/** How long datagrams are allowed, and forbidden, between two calls: some have to flow by the kernel, and some have to be refused. */
const ALLOWED_MS = 4;
const FORBIDDEN_MS = 2;
const ADDRESSES = { host: "10.84.0.1", a: "10.84.0.11", b: "10.84.0.12", c: "10.84.0.13", d: "10.84.0.14" } as const;
type Name = keyof typeof ADDRESSES;
/** Sandboxes that are removed and created again, in namespaces that outlive them with the programs there. */
const MOVING = ["c", "d"] as const;
const NOWHERE = "192.0.2.1:9";

export interface Change {
  readonly name: string;
  /** From whom to whom it forbids datagrams. */
  readonly direction: readonly [from: Name, to: Name];
  readonly forbid: () => Promise<unknown>;
  readonly allow: () => Promise<unknown>;
}

/** Four sandboxes of one network. */
export class ForbiddenWorld {
  readonly addresses: Readonly<Record<Name, string>> = ADDRESSES;
  readonly daemon: Daemon;
  readonly hosts: Readonly<Record<Name, Host>>;

  private constructor(daemon: Daemon, hosts: ForbiddenWorld["hosts"]) {
    this.daemon = daemon;
    this.hosts = hosts;
  }

  static async create(lab: Lab, args: readonly string[]): Promise<ForbiddenWorld> {
    const daemon = await Daemon.start(lab, await lab.host("h"), {
      args: ["--set", "datapath.trustContainers=true", ...args],
    });
    await daemon.must("network", "create", "--subnet", "10.84.0.0/24", "lab");
    for (const name of ["a", "b"] as const) await daemon.must("sandbox", "create", "--network", `lab,ip=${ADDRESSES[name]}`, name);
    const [a, b] = (await daemon.enterAll("a", "b")) as [Host, Host];
    const world = new ForbiddenWorld(daemon, { host: daemon.host, a, b, c: await lab.host("c"), d: await lab.host("d") });
    for (const name of MOVING) await world.#create(name);
    return world;
  }

  async #create(name: (typeof MOVING)[number], ipv4: string = ADDRESSES[name]): Promise<void> {
    const namespacePath = this.hosts[name].path;
    await this.daemon.api.call("sandbox", "Create", { name, namespacePath, attachments: [{ network: "lab", ipv4 }] });
  }

  async #remove(sandbox: string): Promise<void> {
    await this.daemon.api.call("sandbox", "Remove", { sandbox, force: true });
  }

  get changes(): Change[] {
    const { daemon } = this;
    const update = (sandbox: Name, list: object) => () => daemon.api.call("sandbox", "Update", { sandbox, ...list });
    const moveTo = async (addresses: Readonly<Record<"c" | "d", string>>): Promise<void> => {
      for (const name of MOVING) await this.#remove(name);
      for (const name of MOVING) await this.#create(name, addresses[name]);
    };
    const fault = (from: Name, to: Name): Change => ({
      name: `a fault from ${from} to ${to}`,
      direction: [from, to],
      forbid: async () => {
        const request = { from: [{ name: from }], to: [{ name: to }], cut: true, durationMs: 60_000 };
        for await (const _ of daemon.api.stream("fault", "Add", request)) break;
      },
      allow: () => daemon.api.call("fault", "Remove", { all: true }),
    });
    return [
      {
        name: "a policy",
        direction: ["a", "b"],
        forbid: () => {
          const policies = [{ name: "closed", subject: { name: "b" }, ingress: { rules: [] } }];
          return daemon.api.call("policy", "Apply", { network: "lab", policies });
        },
        allow: () => daemon.api.call("policy", "Remove", { network: "lab", names: ["closed"] }),
      },
      {
        name: "a list of the sender",
        direction: ["a", "b"],
        forbid: update("a", { egress: [NOWHERE] }),
        allow: update("a", { noEgress: true }),
      },
      {
        name: "a list of the receiver",
        direction: ["a", "b"],
        forbid: update("b", { ingress: ["c"] }),
        allow: update("b", { noIngress: true }),
      },
      fault("a", "b"),
      fault("host", "b"),
      fault("a", "host"),
      {
        name: "a disconnected network",
        direction: ["a", "b"],
        forbid: () => daemon.api.call("endpoint", "Disconnect", { sandbox: "b", network: "lab" }),
        allow: () => daemon.api.call("endpoint", "Connect", { sandbox: "b", attachment: { network: "lab", ipv4: ADDRESSES.b } }),
      },
      { name: "a removed sandbox", direction: ["a", "c"], forbid: () => this.#remove("c"), allow: () => this.#create("c") },
      {
        name: "another sandbox with the address",
        direction: ["a", "c"],
        forbid: () => moveTo({ c: ADDRESSES.d, d: ADDRESSES.c }),
        allow: () => moveTo(ADDRESSES),
      },
    ];
  }

  /** Forbids and allows datagrams this many times. */
  async repeat({ direction: [from, to], forbid, allow }: Change, times: number): Promise<Arrivals> {
    const flow = await NumberedFlow.start(this.daemon, this.hosts[from], this.hosts[to], ADDRESSES[to], RATE);
    const forbidden: [bigint, bigint][] = [];
    for (let turn = 0; turn < times; turn++) {
      await pause(ALLOWED_MS);
      await forbid();
      const returned = process.hrtime.bigint();
      await pause(FORBIDDEN_MS);
      forbidden.push([returned, process.hrtime.bigint()]);
      await allow();
    }
    return await flow.end(forbidden);
  }
}
