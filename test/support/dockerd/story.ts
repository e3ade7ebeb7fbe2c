// Random things that users and failures do to a simulated host, and what must hold whatever they are.
import { expect } from "vitest";
import { sentences } from "../diagnostics.ts";
import { isOfWeft, namespaceOf, type SimContainer } from "./disk.ts";
import { DOCKERS, newDisk } from "./engine.ts";
import { SimHost } from "./host.ts";
import { NETWORKS } from "./recorded-steps.ts";
import { Traffic } from "./traffic.ts";

export const VERSIONS = [20, 26, 28, 29];
/** A network with `weft.gateway`, whose ports Weft binds. Docker prefers it to all others for the default route. */
const GATEWAY = "a-gate";
const STEPS = 6;
const LIST = "203.0.113.7:443";
/** Two of Weft's searches, and a start. */
const QUIET_MS = 140_000;
/** Until then, a removed container may be one that a reboot replaces (src/docker/successions.ts). */
const SHUTDOWN_MS = 600_000;
const ignore = (): void => {};

/** "routes": the few containers mostly have NET_ADMIN, and users keep changing their networks. */
type Focus = "starts" | "routes";

/** Runs the story of this seed, which also chooses Docker's version. A failure lists its steps. */
export async function tell(seed: number, focus: Focus): Promise<void> {
  const host = new SimHost(VERSIONS[seed % VERSIONS.length]!, seed);
  const story = new Story(host);
  await host
    .during(() => story.run(focus))
    .catch((error: Error) => {
      error.message += `\nDocker ${host.version}: ${story.steps.join(" | ")}`;
      throw error;
    });
}

class Story {
  /** For the message of a failure. */
  readonly steps: string[] = [];
  readonly #host: SimHost;
  readonly #traffic: Traffic;
  /** Until when a start may fail. */
  #troubledMs = -1;
  #count = 0;
  /** Whether a start may be left to the user, because Weft has crashed in the middle of it, or had no address. */
  #hasCrashed = false;
  /** Weft's ids of the networks. Null: they may have been rebuilt. */
  #networks: string[] | null = null;
  /** Since when containers have had a sidecar with NET_ADMIN, as the sandboxes that they had then. */
  readonly #risky = new Map<string, string>();
  /** The containers whose last start failed at a port that a program had. That isn't Weft's doing. */
  readonly #blocked = new Set<SimContainer>();

  constructor(host: SimHost) {
    this.#host = host;
    this.#traffic = new Traffic(host, (sinceMs) => sinceMs > Math.max(this.#troubledMs, host.stalledUntilMs, host.kernel.stalledUntilMs));
    host.started = (one, sinceMs) => {
      this.#traffic.started(one, sinceMs);
      this.#blocked.delete(one);
      this.#checkConfined(one);
    };
    host.failed = (one, sinceMs) => {
      this.steps.push(`${host.time.nowMs} ${one.name} fails: ${one.error.slice(0, 70)}`);
      // The last daemon may have asked for that network.
      if (this.#hasCrashed && one.error.endsWith("docker_gwbridge already exists")) return;
      if (host.kernel.programs.has(`tcp ${one.port}`)) return void this.#blocked.add(one);
      if (sinceMs > this.#troubledMs && !one.labels?.["weft.egres"] && !one.pinnedMac)
        host.faults.push(`${one.name} didn't start: ${one.error}`);
    };
  }

  get #containers(): SimContainer[] {
    return [...this.#host.dockerd.disk.all.values()].filter(({ saved, owner }) => saved !== null && owner === undefined);
  }

  get #ownNetworks(): string[] {
    return this.#host.weft.controller.networks.list().flatMap(({ id, name }) => (name.startsWith("docker-") ? id : []));
  }

  async run(focus: Focus): Promise<void> {
    const { dice, time, dockerd, kernel } = this.#host;
    const commands = focus === "routes" ? this.#changes : { ...this.#commands, ...this.#changes };
    kernel.files.lagMs = dice.pick([0, 2, 100, 300]);
    dockerd.disk.isReadable = dice.chance(0.9);
    this.#host.lostEvents = dice.pick([0, 0, 0, 0.2]);
    this.steps.push(`news takes ${kernel.files.lagMs} ms${dockerd.disk.isReadable ? "" : ", files are unreadable"}`);
    if (focus === "routes" && dice.chance(0.3)) this.#host.stalls = 0.15;
    if (dice.chance(0.3)) kernel.stalls = 0.3;
    for (const name of NETWORKS) await dockerd.createNetwork(name, name === "claimed");
    await dockerd.createNetwork(GATEWAY, false, { "weft.gateway": "true" });
    this.#networks = this.#ownNetworks;
    for (let step = 0; step < STEPS; step++) {
      const [name, act] = dice.pick(Object.entries(step > 1 && dice.chance(0.3) ? this.#failures : commands));
      this.steps.push(`${time.nowMs} ${name}`);
      await act();
      await time.sleep(dice.pick([0, 10, 50, 150, 400, 3000]));
      for (const one of this.#containers) if (one.status === "running") this.#checkConfined(one);
    }
    await Promise.all(this.#containers.map(({ lock }) => lock));
    await time.sleep(QUIET_MS);
    this.#checkSettled();
    await this.#checkRemoval();
  }

  #add(port = this.#host.dice.chance(0.5), rights: Pick<SimContainer, "hasNetAdmin" | "isVpn"> = {}): Promise<SimContainer> {
    const { dice, dockerd } = this.#host;
    const networks = dice.pick([["front"], ["front"], ["back"], ["claimed"], ["front", "back"], [GATEWAY]]);
    const labels = dice.chance(0.07) ? { "weft.egres": LIST } : dice.chance(0.5) ? { "weft.egress": LIST } : {};
    return dockerd.create({ name: `c${++this.#count}x`, networks, labels, ...rights, ...(port && { port: 8000 + this.#count }) });
  }

  /** Doesn't wait for the work. */
  #withAny(work: (one: SimContainer) => Promise<unknown>): void {
    const all = this.#containers;
    (all.length > 0 ? work(this.#host.dice.pick(all)) : this.#add().then(this.#start)).catch(ignore);
  }

  readonly #start = (one: SimContainer): Promise<void> => this.#host.dockerd.start(one).catch(ignore);

  readonly #commands = {
    run: () => void this.#add().then(this.#start),
    up: () => {
      const count = this.#host.dice.chance(0.1) ? 6 : 2;
      for (let n = 0; n < count; n++) void this.#add(count > 2 || undefined).then(this.#start);
    },
    start: () => this.#withAny(this.#start),
    stop: () => this.#withAny((one) => this.#host.dockerd.stop(one, this.#host.dice.pick(["stop", "destroy"]))),
    exit: () => this.#withAny((one) => this.#host.dockerd.stop(one).then(() => this.#start(one))),
    recreate: () =>
      this.#withAny(async (one) => {
        const pinnedMac = one.endpoints[0]?.mac || undefined;
        const networks = [...one.networks, ...one.lost];
        await this.#host.dockerd.stop(one, "destroy");
        await this.#start(await this.#host.dockerd.create({ name: `c${++this.#count}x`, networks, pinnedMac }));
      }),
    sidecar: async () => {
      const owner = await this.#add(false);
      await this.#host.dockerd.create({ name: `side${this.#count}`, networks: [], owner: owner.id });
      this.#risky.set(owner.id, owner.sandbox);
      void this.#start(owner);
    },
  };

  readonly #changes = {
    "run and connect": async () => {
      const { dice, time } = this.#host;
      const rights = dice.pick([{}, { hasNetAdmin: true }, { hasNetAdmin: true }, { hasNetAdmin: true, isVpn: true }]);
      const one = await this.#add(dice.chance(0.8), rights);
      this.steps.push(`${one.name} ${JSON.stringify([rights, one.networks, one.port])}`);
      await this.#start(one);
      if (dice.chance(0.3)) return;
      // As a script does, or a panel that connects its proxy.
      await time.sleep(dice.pick([20, 50]));
      void this.#change("connect", one, DOCKERS);
    },
    connect: () => this.#withAny((one) => this.#change("connect", one, this.#host.dice.pick([DOCKERS, DOCKERS, GATEWAY, ...NETWORKS]))),
    disconnect: () => this.#withAny((one) => this.#change("disconnect", one, this.#host.dice.pick(one.networks))),
  };

  /** What Docker's bridge would allow must succeed. */
  async #change(verb: "connect" | "disconnect", one: SimContainer, network: string): Promise<void> {
    const { dockerd, time, kernel, version, faults } = this.#host;
    const sinceMs = time.nowMs;
    this.steps.push(`${sinceMs} ${verb} ${one.name} ${network}`);
    // It will start with a veth of Docker's, so one of Weft's adds no risk.
    if (network === DOCKERS) this.#risky.delete(one.id);
    await dockerd[verb](one, network).catch(({ message }: Error) => {
      this.steps.push(`${time.nowMs} that fails: ${message.slice(0, 70)}`);
      if (sinceMs <= this.#troubledMs || dockerd.state !== "running" || one.labels?.["weft.egres"]) return;
      // Docker 29 sets the route before it writes the hosts file, so nothing makes it wait for a busy daemon.
      const isTooLate = version >= 29 && kernel.files.lagMs > 10;
      // Docker's bridge has the same limit. Weft only lifts it for containers whose routes it has set.
      const hasDockersRoute = this.#traffic.hasTunnel(one) && !this.#traffic.beganWithStub(one);
      if (!((isTooLate || hasDockersRoute) && message.endsWith("file exists"))) faults.push(`${verb} failed for ${one.name}: ${message}`);
    });
  }

  async #troubled(work: () => Promise<unknown>): Promise<void> {
    this.#troubledMs = Number.POSITIVE_INFINITY;
    await work();
    this.#troubledMs = this.#host.time.nowMs;
  }

  async #restartDocker(disk = this.#host.dockerd.disk): Promise<void> {
    const host = this.#host;
    if (host.dice.chance(0.5)) host.dockerd.crash();
    else await host.dockerd.shutDown();
    await host.time.sleep(host.dice.pick([100, 3000]));
    host.startDocker(disk);
    await host.dockerd.restored;
  }

  readonly #failures = {
    "Weft crashes": () =>
      this.#troubled(async () => {
        const { process, time, dice } = this.#host;
        this.#hasCrashed = true;
        process.kill();
        this.#commands.exit();
        await time.sleep(dice.pick([100, 3000, 80_000]));
        await this.#host.startWeft();
      }),
    "Docker restarts": () => this.#restartDocker(),
    "the disk is full": () =>
      this.#troubled(async () => {
        this.#host.isFull = true;
        this.#commands.exit();
        await this.#host.time.sleep(this.#host.dice.pick([500, 10_000]));
        this.#host.isFull = false;
      }),
    "Docker has other data": async () => {
      const host = this.#host;
      const { disk } = host.dockerd;
      await this.#restartDocker(newDisk());
      await host.time.sleep(host.dice.pick([3000, QUIET_MS]));
      if (host.dice.chance(0.6)) return await this.#restartDocker(disk);
      this.steps.push("and uses Weft");
      this.#networks = null;
      await host.dockerd.createNetwork("front");
      await this.#troubled(() => this.#restartDocker(disk).then(() => host.time.sleep(20_000)));
    },
    "a port is busy": async () => {
      const { kernel, dice } = this.#host;
      const one = await this.#add(true);
      kernel.programs.add(`tcp ${one.port}`);
      await this.#start(one);
      kernel.programs.delete(`tcp ${one.port}`);
      if (dice.chance(0.7)) void this.#start(one);
    },
    "ports are slow": async () => {
      this.#host.dockerd.portsMs = this.#host.dice.chance(0.1) ? 130_000 : 1000;
      await this.#start(await this.#add(true));
      this.#host.dockerd.portsMs = 0;
    },
  };

  /** No traffic passes a container's list, and no program with NET_ADMIN gets a veth from Weft. */
  #checkConfined(one: SimContainer): void {
    const { weft, faults } = this.#host;
    const ports = weft.datapath.taps.filter((port) => one.endpoints.some(({ link }) => link === (port.movedFrom ?? port.interfaceName)));
    const isRisky = (this.#risky.get(one.id) ?? one.sandbox) !== one.sandbox;
    if (isRisky && ports.some(({ veth }) => veth)) faults.push(`the sidecar of ${one.name} has a veth`);
    this.#traffic.checkConfined(one);
  }

  /** Each container works, or is named with a reason that holds. Nothing that Docker has was deleted. */
  #checkSettled(): void {
    const { weft, kernel, faults, dockerd } = this.#host;
    expect(faults).toEqual([]);
    expect(kernel.files.broken, "files for which Docker waited in vain").toEqual([]);
    const errors = sentences(weft.controller.warnings().filter(({ severity }) => severity === "error")).join("\n");
    for (const one of this.#containers) {
      // Weft puts a dropped network back, or names the container. It may miss one without Docker's files, or if it crashed before Join.
      const isSeen = this.#host.dockerd.disk.isReadable && !this.#hasCrashed;
      if (one.lost.length > 0 && isSeen) expect(errors).toContain(one.name);
      if (one.lost.length > 0 || this.#blocked.has(one)) continue;
      // Without Docker's files, Weft can't confine a container on Docker's bridge. It keeps the container closed, or warns.
      if (
        !dockerd.disk.isReadable &&
        one.status === "running" &&
        one.networks.includes(DOCKERS) &&
        Object.keys(one.labels ?? {}).length > 0
      ) {
        expect(sentences(weft.controller.warnings()).join("\n")).toContain(one.name);
        continue;
      }
      const isHopeless = Boolean(one.labels?.["weft.egres"] || (one.pinnedMac && one.error));
      const isIdle = !one.endpoints.some(isOfWeft) && Object.keys(one.labels ?? {}).length > 0;
      if (one.error !== "" || ((isHopeless || isIdle) && one.status === "running")) expect(errors).toContain(one.name);
      else expect(errors).not.toContain(one.name);
      if (one.isWanted && !isHopeless && !this.#hasCrashed) expect(one.status, `${one.name}: ${one.error}`).toBe("running");
      if (one.status !== "running" || isHopeless) continue;
      expect(this.#traffic.problems(one), one.name).toEqual([]);
      const own = one.endpoints.filter(isOfWeft);
      if (own.length === 0) continue;
      const { sandbox, endpoints } = weft.controller.sandboxes.inspect(one.name);
      const named = endpoints.filter(({ endpoint }) => endpoint.guest?.isMoved && endpoint.aliases.includes(`${one.name}-alias`));
      expect([sandbox.namespacePath, named.length, sandbox.egress?.join()], one.name).toEqual([
        namespaceOf(one),
        own.length,
        one.labels?.["weft.egress"],
      ]);
    }
    if (this.#networks !== null) expect(this.#ownNetworks).toEqual(this.#networks);
  }

  async #checkRemoval(): Promise<void> {
    const { dockerd, time, weft, kernel } = this.#host;
    await Promise.all(Array.from(dockerd.disk.all.values(), (one) => dockerd.stop(one, "destroy")));
    for (const name of [...NETWORKS, GATEWAY]) await dockerd.removeNetwork(name);
    // Allowlists and the kind of a project's network stay on purpose. So do the records of containers that the other installation may have.
    const kept = this.#networks === null ? "engine|kind|lists|given|failed|connections" : "engine|kind|lists";
    const pattern = new RegExp(`^(docker/(?!${kept}|predecessor)|sandbox|endpoint|network|ipam)`);
    const left = async (): Promise<string[]> => (await weft.store.list("")).flatMap(({ key }) => (pattern.test(key) ? key : []));
    const isClean = async (): Promise<boolean> =>
      (await left()).length + weft.controller.warnings().length + kernel.files.opened.length === 0;
    for (const endMs = time.nowMs + QUIET_MS; time.nowMs < endMs && !(await isClean());) await time.sleep(20_000);
    expect(await left()).toEqual([]);
    expect([...kernel.namespaces.at(null).links.keys()]).toEqual(["lo", "eth0"]);
    expect(sentences(weft.controller.warnings())).toEqual([]);
    expect(kernel.files.opened).toEqual([]);
    await time.sleep(SHUTDOWN_MS + QUIET_MS);
    expect(await weft.store.list("docker/predecessor/")).toEqual([]);
  }
}
