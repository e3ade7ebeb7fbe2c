// A Compose project on three hosts, with random sequences of `up`, `down`, scaling, prunes, changed files, reboots, drains, a lost
// manager, `init` and `join`:
//
//   no container serves the domain without the password, or runs without the policy, that a user has given the project
//   a host that may not deploy gets no visitors of the cluster's site
//   a project that is down holds no subnet and no port
//   Docker's silence removes nothing
//
// kept-addresses.test.ts has the invariants of addresses, and deploy.test.ts the races of the permission.
import { expect, it } from "vitest";
import { WeftError } from "../../src/base/errors.ts";
import { isGuarded } from "../../src/records/domains.ts";
import type { NetworkRecord, SandboxRecord, ServiceRecord } from "../../src/records/records.ts";
import { type Random, random } from "../support/random.ts";
import { sample } from "../support/sample.ts";
import { ControlledCluster, type ControlledHost, startControlled } from "../support/sim/cluster-controllers.ts";
import { SimHost } from "../support/sim/cluster-world.ts";
import { type ComposeServices, SimCompose, SPANNING } from "../support/sim/sim-compose.ts";

/** `npm run nightly` begins elsewhere each time, and goes on for longer. */
const FIRST = Number(process.env.WEFT_FUZZ_SEED ?? 1);
const SEEDS = Array.from({ length: Number(process.env.WEFT_SIMULATIONS ?? 3) }, (_, n) => FIRST + n);
const STEPS = 60;

const DOMAIN = "shop.example.com";
const PASSWORD = { ann: `$2b$04$${"a".repeat(53)}` };
const POLICY = { name: "db", subject: { name: "db" }, ingress: [] };
const FILES: readonly ComposeServices[] = [
  { db: {}, web: { "weft.domain": DOMAIN } },
  { db: {}, web: { "weft.domain": `${DOMAIN} www.example.com`, "weft.publish": "8080:80" } },
  { web: { "weft.domain": DOMAIN } },
];

interface Server {
  on: ControlledHost;
  readonly compose: SimCompose;
  readonly mayDeploy: boolean;
  /** Whether a user has protected the project while it was this host's own. */
  isProtected: boolean;
}

class Story {
  readonly cluster = new ControlledCluster();
  readonly dice: Random;
  readonly servers: Server[] = [];
  /** What has happened, for the message of a failure. */
  readonly told: string[] = [];
  isClusterProtected = false;

  constructor(dice: Random) {
    this.dice = dice;
  }

  get manager(): Server {
    return this.servers[0]!;
  }

  get running(): Server[] {
    return this.servers.filter(({ on }) => on.host.process.isAlive);
  }

  async begin(): Promise<void> {
    for (const number of [1, 2, 3]) {
      const on = await this.#boot(new SimHost(this.cluster.world, number));
      await this.cluster.finish(on.controller.projects.choose("shop", "shared"));
      this.servers.push({ on, compose: new SimCompose(on), mayDeploy: number < 3, isProtected: false });
    }
  }

  #boot(host: SimHost): Promise<ControlledHost> {
    return this.cluster.finish(startControlled(host, this.cluster.world.random.bytes));
  }

  /** Reports whether Weft has accepted it. */
  async attempt(work: Promise<unknown>): Promise<boolean> {
    try {
      await this.cluster.finish(work);
      return true;
    } catch (error) {
      if (!(error instanceof WeftError)) throw error;
      this.told.push(`  refused: ${error.message}`);
      return false;
    }
  }

  async up({ compose }: Server, driver: string, project = "shop"): Promise<boolean> {
    this.told.push(`  ${driver}`);
    if ((compose.driverOf(project) ?? driver) !== driver && !(await this.attempt(compose.down(project)))) return false;
    return await this.attempt(compose.up(project, this.dice.pick(FILES), driver, 1 + this.dice.below(2)));
  }

  async protect(server: Server): Promise<void> {
    const [network, service] = [networkOf(server), serviceOf(server)];
    if (network === undefined || service === undefined || (network.cluster && !this.manager.on.host.process.isAlive)) return;
    const { services, policies } = (network.cluster ? this.manager : server).on.controller;
    if (!(await this.attempt(services.update(service.id, { passwordAdd: PASSWORD })))) return;
    if (!(await this.attempt(policies.apply(network.id, [POLICY], false)))) return;
    if (network.cluster) this.isClusterProtected = true;
    else server.isProtected = true;
  }

  async enter(server: Server): Promise<void> {
    const [own, first] = [server.on.host.cluster!, this.manager.on.host];
    if (own.self !== null) return;
    if (server === this.manager) return void (await this.cluster.finish(own.init({ advertiseAddress: "" })));
    if (!first.process.isAlive || first.cluster!.self === null) return;
    const { token } = await this.cluster.finish(
      first.cluster!.createToken({ role: "worker", ttlS: null, uses: 1, ...(server.mayDeploy && { deploy: true }) }),
    );
    await this.cluster.finish(own.join({ token, managers: [first.address], advertiseAddress: "" }));
  }

  /** Docker doesn't answer yet, and then starts its containers. */
  async powerOn(server: Server): Promise<void> {
    server.on = await this.#boot(server.on.host);
    server.compose.attach(server.on);
    const before = labelled(server);
    for (const project of ["shop", "copy"]) await this.cluster.finish(server.compose.stop(project));
    await this.wait(6);
    if (server.compose.has("shop")) expect(labelled(server)).toEqual(expect.arrayContaining(before));
    server.compose.list();
    await this.attempt(server.compose.start("shop"));
  }

  async wait(minutes: number): Promise<void> {
    for (const waited of [0, minutes]) {
      await this.cluster.world.time.pass(waited * 60_000);
      for (const { on, compose } of this.running) {
        await this.cluster.finish(compose.review().catch(() => {}));
        await this.cluster.finish(on.controller.containers.followDomainLabels());
      }
      await this.cluster.settle();
    }
  }

  async step(): Promise<void> {
    const server = this.dice.pick(this.servers);
    const { compose, on } = server;
    const setAvailability = async (availability: "active" | "drain"): Promise<unknown> =>
      on.host.cluster!.self !== null &&
      this.manager.on.host.process.isAlive &&
      (await this.attempt(this.manager.on.host.cluster!.updateNode(on.host.nodeId, { availability })));
    const steps: readonly (readonly [string, () => Promise<unknown>])[] = [
      ["up", () => this.up(server, compose.driverOf("shop") ?? SPANNING)],
      ["up with a changed file", () => this.up(server, this.dice.pick(["bridge", SPANNING]))],
      ["down", () => this.attempt(compose.down("shop"))],
      [
        "stop and prune",
        async () => [await this.attempt(compose.stop("shop")), await this.wait(6), await this.attempt(compose.down("shop"))],
      ],
      ["another project", async () => [await this.up(server, "bridge", "copy"), this.check(), await this.attempt(compose.down("copy"))]],
      ["protect", () => this.protect(server)],
      [
        "init or join",
        async () => [await this.enter(this.manager.on.host.process.isAlive ? this.manager : server), await this.enter(server)],
      ],
      ["drain", async () => [await setAvailability("drain"), await this.attempt(compose.start("shop")), await setAvailability("active")]],
      ["power cut", async () => on.host.crash()],
      ["six minutes", () => this.wait(6)],
    ];
    const [name, run] = on.host.process.isAlive ? this.dice.pick(steps) : (["power on", () => this.powerOn(server)] as const);
    this.told.push(`${on.host.name}: ${name}`);
    await run();
    await this.#settle();
    this.check();
  }

  /** A disk may stall for longer than the hosts otherwise need (sim-process.ts). */
  async #settle(): Promise<void> {
    const startMs = this.cluster.world.time.nowMs;
    await this.cluster.settle();
    if (this.running.some(({ on }) => on.host.store.stalledUntilMs > startMs)) await this.#settle();
  }

  check(): void {
    for (const server of this.running) {
      const { name } = server.on.host;
      const { controller } = server.on;
      for (const { sandbox, endpoints } of controller.sandboxes.list()) {
        const [network, service] = [endpoints[0]?.network, joinedBy(server, sandbox)];
        if (sandbox.engine === undefined || network === undefined) continue;
        const isProtected = server.isProtected || (network.cluster && this.isClusterProtected);
        if (isProtected && service?.domains?.some((one) => one.name === DOMAIN))
          expect(service.passwords, `the password of ${sandbox.name} on ${name}`).toEqual(PASSWORD);
        if (isProtected && network.project === "shop") expect(network.policies, `the policies on ${name}`).toMatchObject([POLICY]);
      }
    }
    const { host, controller } = this.manager.on;
    if (!host.process.isAlive) return;
    const untrusted = this.servers.find(({ mayDeploy }) => !mayDeploy)!.on.host;
    for (const { service } of controller.services.summarize())
      if (service.cluster && service.domains?.length && untrusted.cluster?.self)
        expect(host.cluster!.membersOf(service.id).map(({ node }) => node)).not.toContain(untrusted.nodeId);
  }

  /** Everything goes down, and the site returns on the cluster with what users have given it. */
  async end(): Promise<void> {
    this.told.push("the end");
    for (const server of this.servers) if (!server.on.host.process.isAlive) await this.powerOn(server);
    for (const server of this.servers) await this.enter(server);
    await this.wait(1);
    for (const { compose } of this.servers) await this.cluster.finish(compose.down("shop"));
    await this.wait(6);
    for (const { on } of this.servers)
      expect([on.controller.networks.list().filter(({ project }) => project !== undefined), on.controller.services.summarize()]).toEqual([
        [],
        [],
      ]);
    const deployers = this.servers.filter(({ mayDeploy }) => mayDeploy);
    // A host with a password doesn't join a site that another has opened without one.
    for (const { compose } of deployers.sort((a, b) => Number(b.isProtected) - Number(a.isProtected))) {
      await this.cluster.finish(compose.up("shop", FILES[0]!, SPANNING));
      await this.wait(1);
    }
    this.check();
    const { service, members } = await this.cluster.finish(this.manager.on.controller.services.inspect("shop/web"));
    const wasProtected = this.isClusterProtected || deployers.some(({ isProtected }) => isProtected);
    expect([service.domains?.map(({ name }) => name), members.length]).toEqual([[DOMAIN], 2]);
    if (wasProtected) expect(isGuarded(service)).toBe(true);
    for (const { on } of this.servers) expect(on.controller.warnings()).toEqual([]);
  }
}

const sandboxOf = ({ on }: Server) => on.controller.sandboxes.list().find(({ sandbox }) => sandbox.name === "shop-web-1");
const networkOf = (server: Server): NetworkRecord | undefined => sandboxOf(server)?.endpoints[0]?.network;
const serviceOf = (server: Server): ServiceRecord | undefined => sandboxOf(server) && joinedBy(server, sandboxOf(server)!.sandbox);

const joinedBy = ({ on }: Server, sandbox: SandboxRecord): ServiceRecord | undefined =>
  on.controller.services.summarize().find(({ service }) => service.id === sandbox.service?.id)?.service;

/** The services that labels have made on the host's own networks. */
const labelled = ({ on }: Server): string[] =>
  on.controller.services.summarize().flatMap(({ service }) => (service.project === "shop" && !service.cluster ? service.name : []));

it.each(sample(3, SEEDS))("keeps a project's settings and frees its subnets, with seed %i", { timeout: 60_000 }, async (seed) => {
  const story = new Story(random(seed));
  try {
    await story.begin();
    for (let step = 0; step < STEPS; step++) await story.step();
    await story.end();
  } catch (error) {
    throw new Error(`after these steps:\n${story.told.join("\n")}`, { cause: error });
  }
});
