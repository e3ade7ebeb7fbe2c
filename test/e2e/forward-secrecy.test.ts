// Someone has recorded a pair's traffic, and gets the state directories of both hosts. With a handshake, these open none of it. Manual keys
// are the control for the search for stored keys, and test/nightly/encrypted-versions.test.ts has the one for the search by seed.
import { randomBytes } from "node:crypto";
import { afterEach, beforeEach, expect, test } from "vitest";
import { type Daemon, eventually } from "../support/daemon.ts";
import { ADDRESSES, encryptedHosts, UNDERLAYS } from "../support/encryption/encrypted-hosts.ts";
import { openedBySeed, openedByStoredKey, sealedIn } from "../support/encryption/key-search.ts";
import { keyDiagnostics, rotatePair, secrecyOf } from "../support/encryption/pair-state.ts";
import { type Host, Lab } from "../support/hosts.ts";
import { joined } from "../support/topologies/cluster-hosts.ts";
import { inhabit, NETWORK } from "../support/topologies/roaming-pairs.ts";
import { LinkCapture } from "../support/traffic/link-capture.ts";

let lab: Lab;
beforeEach(() => {
  lab = new Lab();
});
afterEach(() => lab.dispose());

/** Captures pings before and after a rotation, and returns a datagram for each of the keys. */
async function record(a: Daemon, b: Daemon, sandbox: Host, address: string): Promise<Buffer[]> {
  expect(await sandbox.reaches(address)).toBe(true);
  const capture = await LinkCapture.start(lab, a.host, "up0", "udp port 4500");
  expect(await sandbox.reaches(address)).toBe(true);
  await rotatePair(a, b);
  expect(await sandbox.reaches(address)).toBe(true);
  const datagrams = await sealedIn(await capture.stop());
  expect(datagrams.length).toBeGreaterThanOrEqual(4);
  return datagrams;
}

/** Adds the static peers of `encryptedHosts` again, each with its own input for the flag. */
async function addAgain(daemons: readonly [Daemon, Daemon], flag: string, inputs: readonly [string, string]): Promise<void> {
  for (const [at, daemon] of daemons.entries()) {
    const peer = UNDERLAYS.ipv4[1 - at]!;
    await daemon.must("peer", "rm", peer);
    expect(await daemon.cli(["peer", "add", flag, "-", peer], { input: inputs[at]! })).toMatchObject({ code: 0 });
  }
}

test("the state directories of static peers give none of the keys of an old key file, but all manual ones", async () => {
  const { a, b, seed, sandboxes } = await encryptedHosts(lab, "ipv4");
  await addAgain([a, b], "--key-file", [seed, seed]);
  const datagrams = await record(a, b, sandboxes.sa, ADDRESSES.sb[0]);
  expect(await secrecyOf(a)).toEqual({ [UNDERLAYS.ipv4[1]]: true });
  expect(openedBySeed(datagrams, a.stateDir, b.stateDir)).toEqual([]);

  const hex = (bytes: number): string => randomBytes(bytes).toString("hex");
  const [there, back] = [0x1001, 0x2002].map((spi) => ({ spi, algorithm: "aes-256-gcm", key: hex(32), salt: hex(4), esn: true }));
  const stopAndSearch = async (sealed: readonly Buffer[]): Promise<Buffer[]> => {
    // A clean stop stores the most.
    for (const daemon of [a, b]) await daemon.sigterm();
    return openedByStoredKey(sealed, [a.stateDir, b.stateDir]);
  };
  expect(await stopAndSearch(datagrams)).toEqual([]);

  await Promise.all([a.start(), b.start()]);
  await addAgain([a, b], "--sa-file", [JSON.stringify({ out: there, in: back }), JSON.stringify({ out: back, in: there })]);
  const capture = await LinkCapture.start(lab, a.host, "up0", "udp port 4500");
  expect(await sandboxes.sa.reaches(ADDRESSES.sb[0])).toBe(true);
  expect(await stopAndSearch(await sealedIn(await capture.stop()))).toHaveLength(2);
});

test("the state directories of two hosts of a cluster give none of their keys", async () => {
  const { daemons } = await joined(lab, 2);
  const [a, b] = daemons as [Daemon, Daemon];
  await a.must("network", "create", "-d", "overlay", "--opt", "encrypted", NETWORK);
  await eventually("the network is on b", async () => (await b.must("network", "ls")).includes(NETWORK));
  const { sandbox } = await inhabit(a, "a");
  const { address } = await inhabit(b, "b");
  for (const daemon of daemons) expect(await keyDiagnostics(daemon)).toEqual([]);
  const datagrams = await record(a, b, sandbox, address);
  expect(await secrecyOf(a)).toEqual({ b: true });
  expect(await secrecyOf(b)).toEqual({ a: true });
  expect(openedBySeed(datagrams, a.stateDir, b.stateDir)).toEqual([]);
  expect(openedByStoredKey(datagrams, [a.stateDir, b.stateDir])).toEqual([]);
});
