// Everything that can happen to the keys of two daemons while their sandboxes communicate, with a test for each event. The last test looks
// at a capture of the underlay from the whole time. There is a test file for each family of the underlay, which calls this function.
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { afterAll, beforeAll, describe, expect, test } from "vitest";
import { PEER_SECRET_PREFIX } from "../../../src/store/keys.ts";
import { openLmdbStore, STORE_FILE } from "../../../src/store/lmdb.ts";
import type { Json } from "../../../src/store/store.ts";
import { type Daemon, eventually, TRAPS } from "../daemon.ts";
import { Lab } from "../hosts.ts";
import { ADDRESSES, type EncryptedHosts, encryptedHosts, UNDERLAYS } from "./encrypted-hosts.ts";
import { type Sight, UnderlayWatch } from "./underlay-watch.ts";

/** `isBrief`: tests each event only once. */
export function closedScenario(family: keyof typeof UNDERLAYS, { isBrief = false } = {}): void {
  const lab = new Lab();
  let all: EncryptedHosts;
  let watch: UnderlayWatch;

  beforeAll(async () => {
    all = await encryptedHosts(lab, family, TRAPS);
    await understand();
    watch = await UnderlayWatch.start(lab, all);
  });
  afterAll(() => lab.dispose());

  const hosts = () => [all.a, all.b] as const;
  const peerOf = (daemon: Daemon): string => UNDERLAYS[family][daemon === all.a ? 1 : 0];
  const reaches = (): Promise<boolean> => all.sandboxes.sa.reaches(ADDRESSES.sb[0], [], 1);
  const understand = (): Promise<boolean> => eventually("the hosts understand each other", reaches, 30_000);
  const indexOf = async (daemon: Daemon): Promise<number> => Number((await daemon.api.call("key", "List", {})).peers[0]!.index);

  /** Sends packets in both directions. None may arrive, while the plain network must keep working. */
  async function expectSilence(): Promise<void> {
    const { sa, sb, pa } = all.sandboxes;
    const tries = [sa.reaches(ADDRESSES.sb[0], ["-w", "1"]), sb.reaches(ADDRESSES.sa[1], ["-w", "1"])];
    expect(await Promise.all(tries)).toEqual([false, false]);
    expect(await pa.reaches(ADDRESSES.pb[0], ["-w", "5"])).toBe(true);
  }

  async function addAgain(daemon: Daemon, keyFile = all.keyFile): Promise<void> {
    await daemon.must("peer", "rm", peerOf(daemon));
    await daemon.must("peer", "add", "--key-file", keyFile, peerOf(daemon));
  }

  /** Changes the secret in the store of a killed daemon. */
  async function meddle(daemon: Daemon, value: Json | undefined): Promise<void> {
    const store = await openLmdbStore(join(daemon.stateDir, STORE_FILE));
    const keys = (await store.list(PEER_SECRET_PREFIX)).map(({ key }) => key);
    expect(keys).toHaveLength(1);
    await store.commit(value === undefined ? { deletes: keys } : { puts: keys.map((key) => ({ key, value })) });
    await store.close();
  }

  test("rotations by hand, by either", async () => {
    for (const daemon of [all.a, all.b, all.a]) {
      const [ofA, ofB] = [await indexOf(all.a), await indexOf(all.b)];
      await daemon.must("cluster", "keys", "rotate");
      await eventually("both have new keys", async () => (await indexOf(all.a)) > ofA && (await indexOf(all.b)) > ofB);
      expect(await reaches()).toBe(true);
    }
  });

  test("an engine that traps", async () => {
    await all.a.trap();
    await eventually("the engine was rebuilt", async () => (await all.a.figures()).rebuilds === 1);
    await understand();
    await all.a.law(1);
  });

  test("kill -9, and a stop in good order", async () => {
    for (const dying of isBrief ? [hosts()] : [[all.a], [all.b], hosts()]) {
      await Promise.all(dying.map((daemon) => daemon.killWeft()));
      await Promise.all(dying.map((daemon) => daemon.start()));
      await understand();
    }
    expect(await all.b.sigterm()).toBe(0);
    await all.b.start();
    await understand();
    for (const daemon of hosts()) await daemon.law();
  });

  const damages: [string, Json | undefined][] = [
    ["is damaged", { vxlanPort: 4789 }],
    ["is gone", undefined],
  ];
  describe.each(damages.slice(isBrief ? 1 : 0))("a host whose secret %s", (_, value) => {
    test("leaves its peer out, and starts", async () => {
      await all.b.killWeft();
      await meddle(all.b, value);
      await all.b.start();
      expect(await all.b.must("status")).toContain("has no keys");
      await expectSilence();
      await addAgain(all.b);
      await understand();
    });
  });

  test("another secret on one side", async () => {
    const other = join(all.b.stateDir, "other.key");
    writeFileSync(other, await all.b.must("cluster", "keys", "new"), { mode: 0o600 });
    await addAgain(all.b, other);
    await expectSilence();
    await addAgain(all.b);
    await understand();
  });

  test("a peer that is removed on one side, then on both", async () => {
    await all.a.must("peer", "rm", peerOf(all.a));
    await all.a.must("peer", "add", peerOf(all.a)); // a peer of all networks doesn't belong to encrypted ones without keys
    await expectSilence();
    await all.b.must("peer", "rm", peerOf(all.b));
    await all.b.must("peer", "add", peerOf(all.b));
    await expectSilence();
    for (const daemon of hosts()) await addAgain(daemon);
    await understand();
  });

  test("nothing of all this was seen in clear, though it would have been", async () => {
    const sight: Sight = await watch.end();
    expect(sight.safe).toEqual({});
    expect(sight.esp).toBeGreaterThan(300);
    for (const times of ["words", "headers", "addresses", "dissected"].map((what) => sight.plain[what] ?? 0))
      expect(times).toBeGreaterThan(300);
    for (const daemon of hosts()) {
      expect(await daemon.drops()).toMatchObject({ "esp-forged": 0, "esp-plaintext": 0 });
      await daemon.law();
    }
  });
}
