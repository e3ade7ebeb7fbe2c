// Keys across crashes of real daemons with their real stores. A daemon is killed at random moments while sandboxes communicate and keys
// change. After its start it accepts nothing that was recorded earlier, and communicates again. Two daemons with copies of one state
// directory use no sequence number of a key twice.
//
// WEFT_KILLS sets the number of kills: 20 in `npm run nightly`.
import { copyFileSync } from "node:fs";
import { join } from "node:path";
import { setTimeout as pause } from "node:timers/promises";
import { fileURLToPath } from "node:url";
import { afterEach, beforeEach, expect, test } from "vitest";
import { decodeSpi } from "../../src/keys/seeded/derived-keys.ts";
import { STORE_FILE } from "../../src/store/lmdb.ts";
import { Daemon, eventually } from "../support/daemon.ts";
import { ADDRESSES, encryptedHosts, SAFE_VNI, UNDERLAYS } from "../support/encryption/encrypted-hosts.ts";
import { type Host, Lab, must } from "../support/hosts.ts";
import { overlay } from "../support/topologies/two-hosts.ts";
import { fieldsOf, LinkCapture } from "../support/traffic/link-capture.ts";

const KILLS = Number(process.env.WEFT_KILLS ?? 4);
const RESUME_MS = 15_000;
const REPLAY = ["/usr/bin/python3", fileURLToPath(new URL("../support/encryption/replay.py", import.meta.url))];
/** The reasons under which replayed datagrams may be dropped. */
const REFUSALS = ["esp-unknown-spi", "esp-replayed", "esp-late", "esp-forged", "esp-handshake"];

let lab: Lab;
beforeEach(() => {
  lab = new Lab();
});
afterEach(() => lab.dispose());

/** Returns how many ICMP messages the network stack of a host has received. */
async function heard(host: Host): Promise<number> {
  return Number(await host.must(["awk", "/^Icmp: [0-9]/ { print $2 }", "/proc/net/snmp"]));
}

const refused = async (daemon: Daemon): Promise<number> => {
  const drops = await daemon.drops();
  return REFUSALS.reduce((sum, name) => sum + drops[name]!, 0);
};

test.for([
  { keys: "seeded keys", handshake: false },
  { keys: "handshakes", handshake: true },
])(`${KILLS} kills under rotations, with $keys`, { timeout: 60_000 + KILLS * 30_000 }, async ({ handshake }) => {
  const all = await encryptedHosts(lab, "ipv4", [], { handshake });
  const { sa, sb } = all.sandboxes;
  const sides = [
    { daemon: all.a, sandbox: sa, address: UNDERLAYS.ipv4[0], from: all.b.host },
    { daemon: all.b, sandbox: sb, address: UNDERLAYS.ipv4[1], from: all.hostA },
  ] as const;
  const capture = await LinkCapture.start(lab, all.hostA, "up0", "udp port 4500");
  const reach = (): Promise<boolean> => sa.reaches(ADDRESSES.sb[0], [], 1);
  await eventually("they talk", reach, RESUME_MS);
  const account = { rotations: 0, played: 0, refused: 0, resumedMs: [] as number[] };
  for (let kill = 0; kill < KILLS; kill++) {
    const { daemon, sandbox, address, from } = sides[kill % 2]!;
    const talk = [sa, sb].map((one, i) => lab.background(one, ["ping", "-n", "-q", "-i", "0.005", ADDRESSES[i === 0 ? "sb" : "sa"][0]]));
    let over = false;
    const rotating = (async () => {
      for (let turn = 0; !over; turn++) {
        await sides[turn % 2]!.daemon.api.call("key", "Rotate", {}).then(
          () => account.rotations++,
          () => {}, // it has just been killed
        );
        await pause(20);
      }
    })();
    await pause(200 + Math.random() * 500);
    await daemon.killWeft();
    await Promise.all(talk.map((one) => one.end("SIGINT")));
    over = true;
    await rotating;
    await daemon.start();
    const began = Date.now();

    // The most critical moment: the replay windows are lost, and the peer hasn't been heard yet.
    const before = { heard: await heard(sandbox), refused: await refused(daemon) };
    const played = Number(/played (\d+)/.exec(await must(from.argv([...REPLAY, "up0", capture.file, address])))![1]);
    await eventually("all of it is refused", async () => (await refused(daemon)) - before.refused >= played, 10_000);
    expect(await heard(sandbox)).toBe(before.heard);
    account.played += played;
    account.refused += (await refused(daemon)) - before.refused;

    await eventually("they talk again", reach, RESUME_MS);
    account.resumedMs.push(Date.now() - began);
    await daemon.law();
  }
  if (KILLS > 10) console.log(JSON.stringify(account));
  await capture.stop();
  expect(account.played).toBeGreaterThan(20 * KILLS);
  expect(account.rotations).toBeGreaterThan(2 * KILLS);
});

/** Starts a daemon with a peer that never answers, and returns the ESP that it sends. */
async function lonely(name: string, origin?: Daemon): Promise<{ daemon: Daemon; capture: LinkCapture }> {
  const [host, other] = await Promise.all([lab.host(name), lab.host(`${name}x`)]);
  await lab.wire([host, "up0", "10.79.0.1/24"], [other, "up0", "10.79.0.2/24"]);
  const capture = await LinkCapture.start(lab, host, "up0", "udp port 4500");
  const daemon = new Daemon(lab, host, { underlayAddress: "10.79.0.1", nodeName: name });
  if (origin !== undefined) copyFileSync(join(origin.stateDir, STORE_FILE), join(daemon.stateDir, STORE_FILE));
  return { daemon, capture };
}

test("daemons of one copied state directory use no number of a key twice", async () => {
  const first = await lonely("c");
  await first.daemon.start();
  await first.daemon.must("network", "create", "--opt", "encrypted", ...overlay("safe", SAFE_VNI, 51));
  const seed = await first.daemon.must("cluster", "keys", "new");
  const added = await first.daemon.cli(["peer", "add", "--key-file", "-", "10.79.0.2"], { input: seed });
  expect(added).toMatchObject({ code: 0 });
  await first.daemon.killWeft();
  const second = await lonely("d", first.daemon);
  const all = [first, second];
  await Promise.all(all.map(({ daemon }) => daemon.start()));
  // It sends a second after its start, by its first key. If its keys are rotated before, it never uses that one.
  const originated = async (daemon: Daemon): Promise<number> => Number((await daemon.figures()).counters.originated);
  await Promise.all(all.map(({ daemon }) => eventually("it spoke by its first key", async () => (await originated(daemon)) > 0)));
  for (const { daemon } of all) for (let i = 0; i < 3; i++) await daemon.must("cluster", "keys", "rotate");
  for (const { daemon } of all) expect(await originated(daemon)).toBeGreaterThan(3);
  const numbers = await Promise.all(
    all.map(async ({ capture }) => {
      const rows = await fieldsOf(await capture.stop(), "esp and ip.src == 10.79.0.1", ["esp.spi", "esp.sequence"]);
      return rows.map(([spi, sequence]) => ({ spi: Number(spi), text: `${spi} ${sequence}` }));
    }),
  );
  // Both use the same epoch and indexes, so only the authentication tells them apart.
  const last = numbers.map((sent) => new Set(sent.map(({ spi }) => decodeSpi(spi)!).map(({ epoch, index }) => `${epoch} ${index}`)));
  expect([...last[1]!].every((one) => last[0]!.has(one))).toBe(true);
  const texts = numbers.flatMap((sent) => sent.map(({ text }) => text));
  expect(texts.length).toBeGreaterThan(6);
  expect(new Set(texts).size).toBe(texts.length);
  for (const { daemon } of all) await daemon.law();
});
