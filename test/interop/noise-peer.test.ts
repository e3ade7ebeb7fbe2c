// dissononce, a published Noise library, as a static peer of a daemon. The peer follows docs/handshake.md, so these tests fail if the
// daemon's messages or keys differ from that page. The daemon only answers a ping that it could open, so the answer proves both keys.
// @needs python3-dissononce python3-cryptography
import { readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { afterEach, beforeEach, expect, test } from "vitest";
import { ROOT } from "../../src/base/paths.ts";
import { Daemon } from "../support/daemon.ts";
import { SAFE_VNI } from "../support/encryption/encrypted-hosts.ts";
import { pairsOf, sendingSpi } from "../support/encryption/pair-state.ts";
import { Lab } from "../support/hosts.ts";
import { overlay } from "../support/topologies/two-hosts.ts";

const PEER = join(ROOT, "test/support/encryption/noise-peer.py");
/** The smaller one, so the peer leads if the addresses are the names. */
const PEER_ADDRESS = "10.78.0.1";
const WEFT_ADDRESS = "10.78.0.2";
const DUMMY = 59;
const PING = "5703000000000000";
/** With the ping's number, and the address and port that it came from. */
const ANSWER = ["57040000", "00000000", "00000000000000000000ffff0a4e0001", "1194"].join("");

interface Opened {
  readonly sequence: number;
  readonly nextHeader: number;
  /** Hexadecimal. */
  readonly payload: string;
}

interface Report {
  readonly ownSpi: number;
  readonly peerSpi: number;
  readonly opened: readonly Opened[];
}

interface Ids {
  readonly weft: string;
  readonly peer: string;
}

let lab: Lab;
beforeEach(() => {
  lab = new Lab();
});
afterEach(() => lab.dispose());

interface Ciphers {
  /** What the peer's messages say. */
  readonly wish: "aes" | "either" | "chacha";
  /** The daemon's setting. The engine's cipher has no fast AES. */
  readonly crypto: "native" | "wasm";
  readonly expected: string;
}

const ONLY_AES: Ciphers = { wish: "aes", crypto: "native", expected: "aes-256-gcm" };
/** The kernel's opinion of this CPU. */
const HAS_FAST_AES = /\baes\b/.test(readFileSync("/proc/cpuinfo", "latin1"));

/** Lets the peer take a role in a handshake with a new daemon, and checks that the daemon uses the keys. Returns the daemon's packets. */
async function shakeHands(role: "initiator" | "responder", ids?: Ids, ciphers = ONLY_AES): Promise<readonly Opened[]> {
  const weftHost = await lab.host("weft");
  const peerHost = await lab.host("peer");
  await lab.wire([weftHost, "up0", `${WEFT_ADDRESS}/24`], [peerHost, "up0", `${PEER_ADDRESS}/24`]);
  const daemon = await Daemon.start(lab, weftHost, { underlayAddress: WEFT_ADDRESS, args: ["--set", `datapath.crypto=${ciphers.crypto}`] });
  await daemon.must("network", "create", "--opt", "encrypted", ...overlay("safe", SAFE_VNI, 51));
  const keyFile = join(daemon.stateDir, "pair.key");
  writeFileSync(keyFile, await daemon.must("cluster", "keys", "new"), { mode: 0o600 });

  const names = ids === undefined ? [] : [ids.peer, ids.weft];
  const peer = lab.background(peerHost, ["/usr/bin/python3", PEER, role, ciphers.wish, keyFile, PEER_ADDRESS, WEFT_ADDRESS, ...names]);
  await peer.until(/listening/);
  const options = ids === undefined ? [] : ["--local-id", ids.weft, "--peer-id", ids.peer];
  await daemon.must("peer", "add", "--key-file", keyFile, ...options, PEER_ADDRESS);
  const [line] = await peer.until(/^\{.*\}\n/m);
  const report: Report = JSON.parse(line);

  expect(await pairsOf(daemon)).toMatchObject([{ Address: PEER_ADDRESS, ForwardSecrecy: true, Heard: true }]);
  expect(await sendingSpi(daemon)).toBe(report.peerSpi);
  const { associations } = await daemon.api.call("key", "Associations", {});
  expect(associations.filter(({ direction }) => direction === "in")).toMatchObject([{ spi: report.ownSpi, algorithm: ciphers.expected }]);
  return report.opened;
}

test("the daemon responds to dissononce, with addresses as names", async () => {
  const opened = await shakeHands("initiator");
  expect(opened[0]).toEqual({ sequence: 1, nextHeader: DUMMY, payload: "" });
  expect(opened.at(-1)).toMatchObject({ nextHeader: DUMMY, payload: ANSWER });
});

test("dissononce responds to the daemon, with ids as names", async () => {
  const opened = await shakeHands("responder", { weft: "a", peer: "noise-peer" });
  expect(opened[0]).toEqual({ sequence: 1, nextHeader: DUMMY, payload: PING });
  expect(opened.at(-1)).toMatchObject({ nextHeader: DUMMY, payload: ANSWER });
});

test.each<[role: "initiator" | "responder", ciphers: Ciphers]>([
  ["initiator", { wish: "chacha", crypto: "native", expected: "chacha20-poly1305" }],
  ["initiator", { wish: "either", crypto: "wasm", expected: "chacha20-poly1305" }],
  ["initiator", { wish: "either", crypto: "native", expected: HAS_FAST_AES ? "aes-256-gcm" : "chacha20-poly1305" }],
  ["initiator", { wish: "aes", crypto: "wasm", expected: "aes-256-gcm" }],
  ["responder", { wish: "either", crypto: "wasm", expected: "chacha20-poly1305" }],
  ["responder", { wish: "chacha", crypto: "native", expected: "chacha20-poly1305" }],
  ["responder", { wish: "aes", crypto: "wasm", expected: "aes-256-gcm" }],
])("dissononce as the %s agrees on the cipher: %j", async (role, ciphers) => {
  expect((await shakeHands(role, undefined, ciphers)).at(-1)).toMatchObject({ nextHeader: DUMMY, payload: ANSWER });
});
