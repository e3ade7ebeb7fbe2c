// What the key service stores: secrets, and how far manual keys were used. Everything is validated against a schema, and fails
// closed: a damaged count must not restart at zero, because keys and numbers would be used twice.
import { z } from "zod";
import { WeftError } from "../base/errors.ts";
import { ALGORITHMS } from "../datapath/esp-algorithms.ts";
import { KeyMaterial } from "../datapath/key-material.ts";
import { PEER_SECRET_PREFIX } from "../store/keys.ts";
import type { Entry, Json } from "../store/store.ts";
import type { ManualAssociation, PeerSecret } from "./key-service.ts";

// ── secrets: JSON with the bytes in base64, in separate store entries, apart from everything that is shown ──

/** With the CPU's instructions for AES, ChaCha20-Poly1305 was slower in every library that was tried. */
export const DEFAULT_ALGORITHM = "aes-256-gcm";

const transport = z.enum(["udp", "raw"]);
const algorithm = z.enum(ALGORITHMS);
const bytes = z.base64();

const manual = z.strictObject({
  spi: z.int(),
  algorithm,
  key: bytes,
  esn: z.boolean(),
  icvBytes: z.literal([8, 12, 16]),
  transport,
  port: z.int(),
});

const peerSecret = z.strictObject({
  vxlanPort: z.int(),
  secret: z.discriminatedUnion("kind", [
    z.strictObject({
      kind: z.literal("handshake"),
      seed: bytes,
      algorithm,
      transport,
      localId: z.string().nullable(),
      peerId: z.string().nullable(),
    }),
    z.strictObject({ kind: z.literal("hand"), out: manual, in: manual }),
  ]),
});

export interface StoredSecret {
  readonly address: string;
  readonly vxlanPort: number;
  readonly secret: PeerSecret;
}

function toBase64(key: KeyMaterial): string {
  const copy = key.copy();
  const text = Buffer.from(copy.buffer).toString("base64");
  copy.fill(0);
  return text;
}

const fromBase64 = (text: string): KeyMaterial => new KeyMaterial(new Uint8Array(Buffer.from(text, "base64")));

export function secretJson(vxlanPort: number, secret: PeerSecret): Json {
  const manualJson = ({ spi, algorithm, key, esn, icvBytes, transport, port }: ManualAssociation): Json => {
    return { spi, algorithm, key: toBase64(key), esn, icvBytes, transport, port };
  };
  if (secret.kind === "hand") return { vxlanPort, secret: { kind: "hand", out: manualJson(secret.out), in: manualJson(secret.in) } };
  const { seed, algorithm, transport, localId, peerId } = secret;
  return {
    vxlanPort,
    secret: { kind: "handshake", seed: toBase64(seed), algorithm: algorithm ?? DEFAULT_ALGORITHM, transport, localId, peerId },
  };
}

/** Throws DATA_LOSS if the entry is damaged. The message contains nothing of its value. */
export function readSecret({ key, value }: Entry): StoredSecret {
  const address = key.slice(PEER_SECRET_PREFIX.length);
  const parsed = peerSecret.safeParse(value);
  if (!parsed.success)
    throw new WeftError("DATA_LOSS", `the stored secret of peer ${address} is damaged: remove the peer and add it again`);
  const { vxlanPort, secret } = parsed.data;
  if (secret.kind === "handshake") return { address, vxlanPort, secret: { ...secret, kind: "seed", seed: fromBase64(secret.seed) } };
  const read = (one: z.output<typeof manual>): ManualAssociation => ({ ...one, key: fromBase64(one.key) });
  return { address, vxlanPort, secret: { kind: "hand", out: read(secret.out), in: read(secret.in) } };
}

// ── counts ──

const used = z.object({ number: z.int().min(0) });

/** The sequence number up to which a manual key was used. */
export function readStoredNumber(value: Json): number {
  if (value === null) return 0;
  const result = used.safeParse(value);
  if (result.success) return result.data.number;
  throw new WeftError(
    "DATA_LOSS",
    "the stored sequence number of a key is damaged: restore the store from a backup, or remove the peer and add it again with another key",
  );
}
