// Seeds as 0.7.0 and earlier have stored them.
import { expect, it } from "vitest";
import { readSecret } from "../../../../src/keys/stored.ts";
import { handshakeKeys } from "../../../../src/store/migrations/004-handshake-keys.ts";
import type { Json } from "../../../../src/store/store.ts";

type Stored = Readonly<Record<string, Json>>;

const PEER = "192.0.2.2";
const SECRET = `secret/peer/${PEER}`;
const ADDRESS = `esp/address/${PEER}`;
const OF_CLUSTER = { [`cluster/peer/${PEER}`]: "its public key" };
const REMOTE = { address: "198.51.100.7", port: 61000 };
const RING = { [`esp/pair/${PEER}`]: { fingerprint: "f", index: 9, peer: { epoch: 2, tag: 7 }, remote: REMOTE } };

const secretOf = (kind: string): Json => ({
  vxlanPort: 4789,
  secret: {
    kind,
    seed: Buffer.alloc(32, "seed").toString("base64"),
    algorithm: "aes-256-gcm",
    transport: "udp",
    localId: "a",
    peerId: "b",
  },
});

function once(stored: Stored): Stored {
  const edited = { ...stored, ...Object.fromEntries(handshakeKeys.host!(new Map(Object.entries(stored)))) };
  return Object.fromEntries(Object.entries(edited).filter(([, value]) => value !== undefined)) as Stored;
}

function migrated(stored: Stored): Stored {
  const result = once(stored);
  expect(once(result)).toEqual(result);
  return result;
}

it("gives a static peer handshakes, keeps where it was, and notes that its key file is old", () => {
  const result = migrated({ [SECRET]: secretOf("seed"), "esp/epoch": 4, ...RING });
  expect(result).toEqual({ [SECRET]: secretOf("handshake"), [ADDRESS]: { fingerprint: "f", ...REMOTE }, [`esp/old-file/${PEER}`]: true });
  expect(readSecret({ key: SECRET, value: result[SECRET]!, revision: 1 }).secret).toMatchObject({ kind: "seed", localId: "a" });
});

it("doesn't let a host of the cluster wait, nor go back to an address from before its handshakes", () => {
  const choice = { [`esp/choice/${PEER}`]: { fingerprint: "f", choice: { keys: "handshake" } } };
  const result = migrated({ [SECRET]: secretOf("seed"), ...OF_CLUSTER, ...RING, ...choice });
  expect(result).toEqual({ [SECRET]: secretOf("handshake"), ...OF_CLUSTER });
});

it("prefers the address that handshakes have stored", () => {
  const newer = { fingerprint: "f", address: "198.51.100.8", port: 62000 };
  expect(migrated({ [SECRET]: secretOf("seed"), [ADDRESS]: newer, ...RING })[ADDRESS]).toEqual(newer);
});

it("leaves new key files, manual keys and damaged secrets alone, and deletes the counters of removed peers", () => {
  const kept = {
    [SECRET]: secretOf("handshake"),
    "secret/peer/192.0.2.3": { vxlanPort: 4789, secret: { kind: "hand" } },
    "secret/peer/192.0.2.4": "damaged",
    "esp/hand/f-4097": { number: 4194304 },
    "esp/time": 1000,
  };
  expect(migrated({ ...kept, "esp/pair/192.0.2.5": "damaged", "esp/epoch": 4 })).toEqual(kept);
});
