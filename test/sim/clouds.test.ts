// Hosts behind 1:1 NATs in two clouds with the same private addresses, and a laptop. Whatever fails, hosts of different clouds never count
// as neighbours. When everything works again, each host knows where all others are.
import { writeFileSync } from "node:fs";
import { describe, expect, it } from "vitest";
import { isSameSite } from "../../src/cluster/sites.ts";
import { Story } from "../support/sim/cluster-steps.ts";
import { SimClouds, type SimVm } from "../support/sim/sim-clouds.ts";

/** As in cluster.test.ts. */
const FIRST = Number(process.env.WEFT_FUZZ_SEED ?? 1);
const SEEDS = Array.from({ length: Number(process.env.WEFT_SIMULATIONS ?? 1) }, (_, n) => FIRST + n);
const LOG = process.env.WEFT_SIMULATION_LOG;

const NAME = "manager.example";
/** The first is the leader, and the second a manager that stands by. */
const PLACES = [
  ["aws", "172.31.0.5"],
  ["gcp", "172.31.0.5"],
  ["aws", "172.31.0.6"],
  ["gcp", "172.31.0.6"],
  ["cafe", "172.31.0.6"],
] as const;

class CloudStory {
  readonly clouds = new SimClouds();
  readonly neighbours = new Set<string>();
  story!: Story;
  #addresses = 0;

  /** `hasName`: hosts join by a DNS name that follows the leader. */
  static async begin(seed: number, hasName: boolean, managers = 1): Promise<CloudStory> {
    const self = new CloudStory();
    const { clouds } = self;
    self.story = await Story.begin(seed, managers, (story) => {
      Object.assign(story.world.network, { clouds, hasProbes: true });
      for (const [index, [site, address]] of PLACES.entries())
        clouds.place({ host: story.hosts[index]!, site, private: address, public: self.#newAddress(), isOpen: site !== "cafe" });
      const leader = clouds.vms[0]!;
      if (hasName) clouds.names.set(NAME, leader.public);
      story.managerFor = ({ address }) => (clouds.vmOf(address).site === leader.site ? leader.private : hasName ? NAME : leader.public);
    });
    await self.story.world.time.pass(15_000);
    return self;
  }

  #newAddress(): string {
    return `198.51.100.${++this.#addresses}`;
  }

  renumber(vm: SimVm, address = this.#newAddress()): void {
    vm.public = address;
    this.story.world.log(vm.host.name, `has the public address ${address}`);
    if (vm === this.clouds.vms[0] && this.clouds.names.has(NAME)) this.clouds.names.set(NAME, address);
  }

  /** Cuts a site off from the internet. */
  partition(site: string, forMs: number): void {
    for (const one of this.clouds.vms)
      for (const other of this.clouds.vms)
        if ((one.site === site) !== (other.site === site)) this.story.world.network.cut(one.host.address, other.host.address, forMs);
  }

  /** Each host's rows of each pair of hosts that it knows. */
  #pairs() {
    const { vms } = this.clouds;
    return vms.flatMap(({ host }) => {
      const known = vms.flatMap((vm) => [host.cluster?.node(vm.host.nodeId) ?? []].flat().map((row) => ({ vm, row })));
      return known.flatMap((one) => known.flatMap((other) => (one === other ? [] : { host, one, other })));
    });
  }

  /** Such hosts would send each other's unencrypted traffic to whichever machine has that address. */
  checkNeighbours(): void {
    for (const { host, one, other } of this.#pairs())
      if (one.vm.site !== other.vm.site && isSameSite(one.row, other.row))
        this.neighbours.add(`${host.name} has ${one.row.name} beside ${other.row.name}`);
  }

  /** Returns everything that isn't as it should be when everything works. */
  async differences(): Promise<string[]> {
    this.checkNeighbours();
    const found = new Set([...(await this.story.differences()), ...this.neighbours]);
    for (const { host, one, other } of this.#pairs()) {
      const { vm, row } = one;
      if (row.public?.address !== (vm.isOpen ? vm.public : undefined))
        found.add(`${host.name} has ${row.name} at ${row.public?.address}, not at ${vm.public}`);
      if (vm.site === other.vm.site && !isSameSite(row, other.row)) found.add(`${host.name} has ${row.name} apart from ${other.row.name}`);
    }
    for (const { host } of this.clouds.vms)
      for (const { node, state } of host.cluster!.nodes()) if (state !== "ready") found.add(`${host.name} sees ${node.name} as ${state}`);
    if (found.size > 0 && LOG !== undefined) writeFileSync(LOG, this.story.world.logged.join("\n"));
    return [...found];
  }
}

async function step(cloudy: CloudStory): Promise<void> {
  const { story, clouds } = cloudy;
  const { random: dice, time } = story.world;
  const vm = dice.pick(clouds.vms);
  const what = dice.below(100);
  if (what < 8) story.createNetwork();
  else if (what < 45) story.connect();
  else if (what < 60) story.disconnect();
  else if (what < 65) story.cut();
  else if (what < 69) cloudy.partition(vm.site, dice.pick([3000, 20_000, 70_000]));
  else if (what < 74) story.restart();
  else if (what < 77) story.doom();
  else if (what < 82) cloudy.renumber(vm);
  else if (what < 85) {
    cloudy.renumber(vm);
    story.restart(vm.host);
  } else if (what < 87) story.slow();
  else if (what < 88) story.remove();
  else if (what < 91) story.tryRejoin();
  await time.pass(dice.pick([0, 5, 300, 3000, 6000]));
  for (const host of story.hosts) if (!host.process.isAlive && dice.chance(0.2)) story.start(host);
  story.checkAddresses();
  cloudy.checkNeighbours();
}

describe("hosts in two clouds", () => {
  it.each(SEEDS)("survive crashes, partitions and new public addresses (seed %i)", { timeout: 120_000 }, async (seed) => {
    const cloudy = await CloudStory.begin(seed, true, 2);
    for (let round = 0; round < 2; round++) {
      for (let i = 0; i < 100; i++) await step(cloudy);
      await cloudy.story.heal();
      expect(await cloudy.differences()).toEqual([]);
    }
    expect(cloudy.story.counts.connect).toBeGreaterThan(0);
  });

  it.each([
    ["while it runs", false],
    ["by a stop and a start", true],
  ])("are whole a minute after one has got another address %s, without DNS", async (_, isStopped) => {
    const cloudy = await CloudStory.begin(FIRST, false);
    const { world } = cloudy.story;
    expect(await cloudy.differences()).toEqual([]);
    for (const vm of cloudy.clouds.vms) {
      cloudy.renumber(vm);
      if (isStopped) await world.finish("the start", vm.host.start());
      await world.time.pass(60_000);
      expect(await cloudy.differences(), vm.host.name).toEqual([]);
    }
  });

  it("are whole a minute after all have started with each other's addresses", async () => {
    const cloudy = await CloudStory.begin(FIRST, true);
    const { vms } = cloudy.clouds;
    const addresses = vms.map((vm) => vm.public);
    for (const [index, vm] of vms.entries()) {
      vm.host.crash();
      cloudy.renumber(vm, addresses.at(index - 1)!);
    }
    for (const { host } of vms) cloudy.story.start(host);
    await cloudy.story.world.time.pass(60_000);
    expect(await cloudy.differences()).toEqual([]);
  });
});
