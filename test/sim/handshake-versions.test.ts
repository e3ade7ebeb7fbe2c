// Pairs of a cluster through an upgrade and back, with the real key service of the previous release. That derives its keys from the seed,
// until a manager says that the peer makes handshakes, or the peer asks for one. It only has the classic handshake, and upgraded
// hosts learn of each upgrade late or never.
//
// @needs history
import { execFileSync } from "node:child_process";
import { join } from "node:path";
import { describe, expect, it } from "vitest";
import { makeOnce } from "../../scripts/make-once.mjs";
import { ROOT } from "../../src/base/paths.ts";
import type { PeerAbility } from "../../src/keys/key-service.ts";
import { Keys } from "../../src/keys/service.ts";
import { FIRST_FORMAT, migrateHost } from "../../src/store/migrations/index.ts";
import { LATEST_RELEASE, requireCommit } from "../support/packages/releases.ts";
import { sample } from "../support/sample.ts";
import { Cluster, idOf, KEEPS, type Member, SHIFTS } from "../support/sim/relay-cluster.ts";

const sources = await makeOnce(join(ROOT, "build", `sources-${LATEST_RELEASE}`), async (folder) => {
  requireCommit(LATEST_RELEASE);
  const extract = 'git -c safe.directory="$PWD" archive "$0" src wasm/shared | tar --extract --no-same-owner --directory "$1"';
  execFileSync("sh", ["-c", extract, LATEST_RELEASE, folder], { cwd: ROOT });
});
const released: { readonly Keys: typeof Keys } = await import(join(sources, "src/keys/service.ts"));

/** While there is a manager, it learns that its peers make handshakes. */
const previousKeys = (hasManager: () => boolean): typeof Keys =>
  class extends released.Keys {
    override async setAbilities(abilities: ReadonlyMap<string, PeerAbility>): Promise<void> {
      const handshakes = new Map(hasManager() ? Array.from(abilities.keys(), (address) => [address, true]) : []);
      await Reflect.apply(super.setAbilities, this, [abilities, handshakes]);
    }
  };

async function install(cluster: Cluster, member: Member, version: typeof Keys): Promise<void> {
  member.host.crash();
  await cluster.world.settle();
  member.host.version = version;
  await cluster.start(member);
}

async function upgrade(cluster: Cluster, member: Member): Promise<void> {
  const { host } = member;
  host.crash();
  host.copy = await host.store.list("");
  const edits = [...migrateHost(new Map(host.copy.map(({ key, value }) => [key, value])), FIRST_FORMAT)];
  await host.store.commit({
    puts: edits.flatMap(([key, value]) => (value === undefined ? [] : { key, value })),
    deletes: edits.flatMap(([key, value]) => (value === undefined ? key : [])),
  });
  await install(cluster, member, Keys);
}

/** Gives all hosts the member's current row. */
function tellVersion({ members }: Cluster, { host, number }: Member): void {
  for (const { awaited } of members.map((member) => member.host)) {
    if (host.version === Keys) awaited.delete(idOf(number));
    else awaited.add(idOf(number));
  }
}

const ORDERS = [
  [0, 1, 2],
  [0, 2, 1],
  [1, 0, 2],
  [1, 2, 0],
  [2, 0, 1],
  [2, 1, 0],
];

/** The first host relays. The number: within how many seconds all pairs work after a start. */
const LAYOUTS: readonly [string, (cluster: Cluster) => Promise<unknown>, number][] = [
  ["a server", (cluster) => cluster.server(false), 1],
  ["a host behind NAT", (cluster) => cluster.laptop(KEEPS), 4],
  ["a host that needs the relay", (cluster) => cluster.laptop(SHIFTS), 4],
];

/** A host that goes back to derived keys needs a handshake from its peer, which first has to notice the silence and search for a path. */
const DERIVING_S = 15;
const LATE_ROW_S = 20;

describe.each(LAYOUTS)("a relay, and twice %s", (_, add, withinS) => {
  describe.each(["always", "only before the upgrade", "never"] as const)("whose manager answers %s,", (manager) => {
    it.each(sample(3, ORDERS))("talk after each upgrade of the hosts %i, %i and %i, and after each goes back", async (...order) => {
      const cluster = new Cluster(1);
      const { members, world } = cluster;
      let hasManager = manager !== "never";
      const previous = previousKeys(() => hasManager);
      await cluster.server();
      await add(cluster);
      await add(cluster);
      for (const member of members) await install(cluster, member, previous);
      for (const member of members) tellVersion(cluster, member);
      await cluster.meet();
      const pairs = members.map((one, at) => [one, members[(at + 1) % members.length]!] as const);
      await cluster.pass(10, ...pairs);
      hasManager = manager === "always";
      const expectTalk = async (story: string, mostS = withinS): Promise<void> => {
        await world.exchange();
        // The last second of each pair is one in which it works.
        let seconds = 1;
        for (const pair of pairs) seconds += (await cluster.talk(...pair, 20)) - 1;
        expect(seconds, story).toBeLessThanOrEqual(mostS);
        await cluster.pass(5, ...pairs);
      };
      for (const at of order) {
        await upgrade(cluster, members[at]!);
        await expectTalk(`after the upgrade of ${at}`);
        if (hasManager) tellVersion(cluster, members[at]!);
        await expectTalk(`after the row of ${at} has changed`);
      }
      const kinds = new Set(members.flatMap(({ host }) => host.keys!.peers().map(({ handshake }) => handshake)));
      expect(kinds).toEqual(new Set([hasManager ? "hybrid" : "classic"]));
      for (const at of order) {
        const member = members[at]!;
        await member.host.restore(member.host.copy!);
        await install(cluster, member, previous);
        // Upgraded hosts refuse its handshakes until they have its row.
        const isRowLate = hasManager && at === order[1];
        if (isRowLate) await cluster.pass(LATE_ROW_S, ...pairs);
        if (hasManager) tellVersion(cluster, member);
        await expectTalk(`after ${at} went back`, manager === "never" ? DERIVING_S : withinS + (isRowLate ? 1 : 0));
      }
      expect(world.violations).toEqual([]);
    });
  });
});

it("pads no probe towards the previous release, and doesn't shrink its packets", async () => {
  const cluster = new Cluster(1);
  const upgraded = await cluster.server();
  const previous = await cluster.server(false);
  await install(
    cluster,
    previous,
    previousKeys(() => true),
  );
  upgraded.host.awaited.add(idOf(previous.number));
  await cluster.meet();
  await cluster.pass(30, [upgraded, previous]);
  expect(cluster.world.recorded.filter(({ packetBytes = 0 }) => packetBytes > 200)).toEqual([]);
  expect(upgraded.host.keys!.peers()).toMatchObject([{ heard: true, mtu: { kind: "ignored" } }]);
  expect(upgraded.host.entries().filter(({ mtuBytes }) => mtuBytes !== undefined)).toEqual([]);
});
