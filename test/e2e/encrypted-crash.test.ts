// Keys across crashes of real daemons with their real stores. A daemon is killed at random moments while sandboxes communicate and keys
// change. After its start it accepts nothing that was recorded earlier, and communicates again. Daemons with copies of one state
// directory use no sequence number of a key twice.
//
// WEFT_KILLS sets the number of kills: 20 in `npm run nightly`.
import { copyFileSync } from "node:fs";
import { join } from "node:path";
import { setTimeout as pause } from "node:timers/promises";
import { fileURLToPath } from "node:url";
import { afterEach, beforeEach, expect, test } from "vitest";
import { senderIdOf } from "../../src/datapath/handshakes/envelope.ts";
import { STORE_FILE } from "../../src/store/lmdb.ts";
import { Daemon, eventually } from "../support/daemon.ts";
import { ADDRESSES, encryptedHosts, SAFE_VNI, UNDERLAYS } from "../support/encryption/encrypted-hosts.ts";
import { pairsOf, rotatePair } from "../support/encryption/pair-state.ts";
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

test(`${KILLS} kills under rotations`, { timeout: 60_000 + KILLS * 30_000 }, async () => {
  const all = await encryptedHosts(lab, "ipv4");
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

const PAIR = ["10.79.0.1", "10.79.0.2"] as const;

interface Pair {
  readonly daemons: readonly [Daemon, Daemon];
  readonly capture: LinkCapture;
}

/** Returns two daemons on a link of their own, which haven't started. With `origin`, they have copies of that pair's stores. */
async function pairOn(name: string, origin?: Pair): Promise<Pair> {
  const hosts = await Promise.all([lab.host(name), lab.host(`${name}x`)]);
  await lab.wire([hosts[0], "up0", `${PAIR[0]}/24`], [hosts[1], "up0", `${PAIR[1]}/24`]);
  const daemonAt = (at: 0 | 1): Daemon => {
    const daemon = new Daemon(lab, hosts[at], { underlayAddress: PAIR[at], nodeName: `${name}${at}` });
    if (origin !== undefined) copyFileSync(join(origin.daemons[at].stateDir, STORE_FILE), join(daemon.stateDir, STORE_FILE));
    return daemon;
  };
  return { daemons: [daemonAt(0), daemonAt(1)], capture: await LinkCapture.start(lab, hosts[0], "up0", "udp port 4500") };
}

async function meet({ daemons }: Pair): Promise<void> {
  for (const daemon of daemons) await eventually("the peer is heard", async () => (await pairsOf(daemon))[0]!.Heard);
}

test("daemons of copied state directories use no number of a key twice", async () => {
  const first = await pairOn("c");
  await Promise.all(first.daemons.map((daemon) => daemon.start()));
  const input = await first.daemons[0].must("cluster", "keys", "new");
  for (const [at, daemon] of first.daemons.entries()) {
    await daemon.must("network", "create", "--opt", "encrypted", ...overlay("safe", SAFE_VNI, 51));
    expect(await daemon.cli(["peer", "add", "--key-file", "-", PAIR[1 - at]!], { input })).toMatchObject({ code: 0 });
  }
  await meet(first);
  for (const daemon of first.daemons) await daemon.killWeft();
  const pairs = [first, await pairOn("d", first)];
  const daemons = pairs.flatMap((pair) => pair.daemons);
  await Promise.all(daemons.map((daemon) => daemon.start()));
  const ephemeralKeys: string[] = [];
  const sealed: string[] = [];
  for (const pair of pairs) {
    await meet(pair);
    for (let i = 0; i < 3; i++) await rotatePair(...pair.daemons);
    const rows = await fieldsOf(await pair.capture.stop(), "esp and not icmp", ["udp.payload"]);
    const datagrams = rows.map(([payload]) => Buffer.from(payload!, "hex"));
    const handshakes = datagrams.filter((datagram) => senderIdOf(datagram) !== null);
    // The offset is that of docs/handshake.md. A message that is repeated has the same key.
    ephemeralKeys.push(...new Set(handshakes.map((message) => message.toString("hex", 28, 60))));
    // Each key starts with the same dummies, so a key that is used again gives the same ciphertext.
    sealed.push(...datagrams.filter((datagram) => senderIdOf(datagram) === null).map((datagram) => datagram.toString("hex", 8)));
  }
  for (const texts of [ephemeralKeys, sealed]) {
    expect(texts.length).toBeGreaterThanOrEqual(16);
    expect(new Set(texts).size).toBe(texts.length);
  }
  for (const daemon of daemons) await daemon.law();
});
