// Someone has recorded a pair's traffic, and gets the state directories of both hosts. With a handshake, these open none of it. The
// controls show that the same searches succeed where the keys are seeded or stored.
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { afterEach, beforeEach, expect, test } from "vitest";
import { type Daemon, eventually } from "../support/daemon.ts";
import { expectRemedy } from "../support/diagnostics.ts";
import { ADDRESSES, type EncryptedHosts, encryptedHosts, UNDERLAYS } from "../support/encryption/encrypted-hosts.ts";
import { keysOf } from "../support/encryption/key-forms.ts";
import { openedBySeed, openedByStoredKey, sealedIn } from "../support/encryption/key-search.ts";
import { rotatePair, secrecyDiagnostics, secrecyOf } from "../support/encryption/pair-state.ts";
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

const recordPeers = ({ a, b, sandboxes }: EncryptedHosts): Promise<Buffer[]> => record(a, b, sandboxes.sa, ADDRESSES.sb[0]);

/** Writes the current seeded keys into the state directory, in the form of a stored record. */
async function plantKeys({ a, seed }: EncryptedHosts): Promise<void> {
  const [{ Index: index }] = await a.json("cluster", "keys", "ls");
  const keys = keysOf(Buffer.from(seed, "base64"), UNDERLAYS.ipv4, index, await a.json("sa"));
  writeFileSync(join(a.stateDir, "planted.json"), JSON.stringify(keys.map(({ key }) => Buffer.from(key).toString("base64"))));
}

test("an old key file gives all keys of static peers, and none after the remedy of its note", async () => {
  const all = await encryptedHosts(lab, "ipv4");
  const { a, b } = all;
  const seeded = await recordPeers(all);
  expect(openedBySeed(seeded, a.stateDir, b.stateDir)).toEqual(seeded);
  expect(await secrecyOf(a)).toEqual({ [UNDERLAYS.ipv4[1]]: false });
  await plantKeys(all);
  expect(openedByStoredKey(seeded, [a.stateDir])).not.toEqual([]);

  await expectRemedy(
    "forward-secrecy-missing",
    () => secrecyDiagnostics(a),
    async () => {
      const input = await a.must("cluster", "keys", "new", "--handshake");
      for (const [at, daemon] of [b, a].entries()) {
        await daemon.must("peer", "rm", UNDERLAYS.ipv4[at]!);
        expect(await daemon.cli(["peer", "add", "--key-file", "-", UNDERLAYS.ipv4[at]!], { input })).toMatchObject({ code: 0 });
      }
    },
  );
  const datagrams = await recordPeers(all);
  expect(await secrecyOf(a)).toEqual({ [UNDERLAYS.ipv4[1]]: true });
  expect(await secrecyDiagnostics(b)).toEqual([]);
  expect(openedBySeed(datagrams, a.stateDir, b.stateDir)).toEqual([]);
  // A clean stop stores the most.
  for (const daemon of [a, b]) await daemon.sigterm();
  expect(openedByStoredKey(datagrams, [a.stateDir, b.stateDir])).toEqual([]);
});

test("the state directories of two hosts of a cluster give none of their keys", async () => {
  const { daemons } = await joined(lab, 2);
  const [a, b] = daemons as [Daemon, Daemon];
  await a.must("network", "create", "-d", "overlay", "--opt", "encrypted", NETWORK);
  await eventually("the network is on b", async () => (await b.must("network", "ls")).includes(NETWORK));
  const { sandbox } = await inhabit(a, "a");
  const { address } = await inhabit(b, "b");
  for (const daemon of daemons) expect(await secrecyDiagnostics(daemon)).toEqual([]);
  const datagrams = await record(a, b, sandbox, address);
  expect(await secrecyOf(a)).toEqual({ b: true });
  expect(await secrecyOf(b)).toEqual({ a: true });
  expect(openedBySeed(datagrams, a.stateDir, b.stateDir)).toEqual([]);
  expect(openedByStoredKey(datagrams, [a.stateDir, b.stateDir])).toEqual([]);
});

test("the note's commands keep a static peer's names and network", async () => {
  const { a, b, seed, sandboxes } = await encryptedHosts(lab, "ipv4");
  const network = "safe";
  const names = ["b", "a"];
  for (const [at, daemon] of [b, a].entries()) {
    const options = ["--network", network, "--local-id", names[at]!, "--peer-id", names[1 - at]!];
    await daemon.must("peer", "rm", UNDERLAYS.ipv4[at]!);
    expect(await daemon.cli(["peer", "add", "--key-file", "-", ...options, UNDERLAYS.ipv4[at]!], { input: seed })).toMatchObject({
      code: 0,
    });
  }
  const input = await a.must("cluster", "keys", "new", "--handshake");
  const follow = async (daemon: Daemon): Promise<void> => {
    const [note] = await secrecyDiagnostics(daemon);
    for (const step of note!.remedy.match(/weft peer [^`]*/g)!)
      expect(await daemon.cli(step.replace("FILE", "-").split(" ").slice(1), { input })).toMatchObject({ code: 0 });
  };
  await follow(a);
  expect(await a.json("cluster", "keys", "rotate")).toEqual({ Pairs: 0, Unanswered: [UNDERLAYS.ipv4[1]] });
  expect(await a.json("cluster", "keys", "ls")).toMatchObject([{ Since: "", Heard: false }]);
  await follow(b);
  expect(await sandboxes.sa.reaches(ADDRESSES.sb[0])).toBe(true);
  expect(await a.json("peer", "ls")).toMatchObject([{ Network: network, LocalId: "a", PeerId: "b", ForwardSecrecy: true }]);
  expect(await a.json("cluster", "keys", "rotate")).toEqual({ Pairs: 1, Unanswered: [] });
});
