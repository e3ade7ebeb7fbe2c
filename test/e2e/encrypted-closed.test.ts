// Encrypted overlays whose keys disappear: a daemon is killed, or a peer loses its keys. Nothing of the network may cross the underlay
// without encryption.
import { afterAll, afterEach, beforeAll, expect, test } from "vitest";
import { type Daemon, eventually } from "../support/daemon.ts";
import { ADDRESSES, type EncryptedHosts, encryptedHosts, SAFE_VNI, UNDERLAYS } from "../support/encryption/encrypted-hosts.ts";
import { Lab } from "../support/hosts.ts";
import { fieldsOf, LinkCapture } from "../support/traffic/link-capture.ts";

const lab = new Lab();
/** In the form of ping -p: "weft" in hexadecimal. */
const PATTERN = "77656674";
const TEXT = "weftweftweft";
let all: EncryptedHosts;
let a: Daemon;

beforeAll(async () => {
  all = await encryptedHosts(lab, "ipv4");
  ({ a } = all);
});
afterEach(async () => {
  await all?.a.law();
  await all?.b.law();
});
afterAll(() => lab.dispose());

/** Returns datagrams of the encrypted network that aren't in ESP. */
const inClear = (file: string): Promise<string[][]> =>
  fieldsOf(file, `vxlan.vni == ${SAFE_VNI} or frame contains "${TEXT}"`, ["frame.number"]);

/** When one of them has lost its keys, the time depends on which one sends first. */
const understand = (): Promise<boolean> =>
  eventually("the hosts understand each other", () => all.sandboxes.sa.reaches(ADDRESSES.sb[0], [], 1), 15_000);

test("a daemon that was killed has its peer's secret, and goes on with new keys, by the engine's own cipher too", async () => {
  await understand();
  const capture = await LinkCapture.start(lab, all.hostA, "up0");
  const pinging = all.sandboxes.sb.execute(["ping", "-n", "-p", PATTERN, "-i", "0.05", "-w", "6", ADDRESSES.sa[0]]);
  await a.killWeft();
  await a.start(["--set", "datapath.crypto=wasm"]);
  expect(await a.must("info")).toMatch(/crypto +wasm: self-test passed/);
  await pinging;
  await understand();
  expect(await all.sandboxes.sb.reaches(ADDRESSES.sa[1], ["-i", "0.02"], 3)).toBe(true);
  expect(await a.must("peer", "ls")).toContain("key, udp");
  expect(await inClear(await capture.stop())).toEqual([]);
  for (const daemon of [all.a, all.b])
    expect(await daemon.drops()).toMatchObject({ "esp-forged": 0, "esp-replayed": 0, "esp-plaintext": 0 });
});

test("without keys there is no traffic, and nobody comes in by mistake", async () => {
  const refused = await a.cli(["peer", "add", "--network", "safe", "10.78.0.9"]);
  expect(refused).toMatchObject({ code: 1, stderr: expect.stringMatching(/network safe is encrypted, but peer 10\.78\.0\.9 has no keys/) });
  const capture = await LinkCapture.start(lab, all.hostA, "up0");
  await a.must("peer", "rm", UNDERLAYS.ipv4[1]);
  const added = await a.cli(["peer", "add", UNDERLAYS.ipv4[1]]);
  expect(added).toMatchObject({ code: 0, stderr: expect.stringContaining("left out of encrypted networks: safe") });
  expect(await a.must("peer", "ls")).toContain("none, left out of safe");
  expect((await a.json("network", "inspect", "safe"))[0].Warnings).toEqual([expect.stringContaining("has no keys")]);
  expect(await a.must("status")).toContain("has no keys");
  expect(await a.json("sa")).toEqual([]);
  expect(await all.sandboxes.sa.reaches(ADDRESSES.sb[0], ["-w", "1", "-p", PATTERN], 1)).toBe(false);
  expect(await all.sandboxes.sb.reaches(ADDRESSES.sa[0], ["-w", "1", "-p", PATTERN], 1)).toBe(false);
  expect(await all.sandboxes.pa.reaches(ADDRESSES.pb[0], ["-i", "0.05"], 2)).toBe(true);
  const file = await capture.stop();
  expect(await inClear(file)).toEqual([]);
  await a.must("peer", "rm", UNDERLAYS.ipv4[1]);
  await a.must("peer", "add", "--key-file", all.keyFile, UNDERLAYS.ipv4[1]);
  await understand();
});
