// AEAD operations: the engine's requests to encrypt ("seal") and decrypt ("open") datagrams. native/src/aead or wasm/crypto runs them.
//
// A datagram is processed in place and in one piece. An operation names its bytes and has everything else that the algorithm needs. Keys
// are not part of it: it names a slot, whose content never enters this memory unless the engine's own ciphers are used.
//
//   0      1     2     4        8        12       16            28    29   32      40      48
//   ┌──────┬─────┬─────┬────────┬────────┬────────┬─────────────┬─────┬────┬───────┬───────┐
//   │ kind │ icv │ key │ offset │ length │ status │ AAD         │ aad │    │ IV    │ own   │
//   └──────┴─────┴─────┴────────┴────────┴────────┴─────────────┴─────┴────┴───────┴───────┘
//
// icv: length of the integrity check value, 8, 12 or 16. The value lies directly behind the `length` bytes at `offset`.
// aad: length of the AAD, 8, or 12 with an extended sequence number; less is accepted too. IV: the eight bytes that are sent. The nonce is
// the slot's salt (4 bytes) followed by the IV, for AES-GCM (RFC 4106) and ChaCha20-Poly1305 (RFC 7634).
// status: AEAD_PENDING until the operation has run. own: eight bytes for the engine's use, when opening.
//
// A sealing operation uses these eight bytes to name a payload, which the cipher copies into the datagram before it encrypts. The payload
// is then still in the L1 cache, which wouldn't be so if the engine had copied the whole batch first.
export const AEAD_OP_LENGTH = 48;
export const AEAD_KIND = 0; // u8
export const AEAD_ICV_BYTES = 1; // u8
export const AEAD_KEY = 2; // u16
export const AEAD_OFFSET = 4; // u32
export const AEAD_BYTES = 8; // u32
export const AEAD_STATUS = 12; // u32
export const AEAD_AAD = 16; // 12 B
export const AEAD_AAD_BYTES = 28; // u8
export const AEAD_IV = 32; // 8 B, in wire order
export const AEAD_OWN = 40; // 8 B
export const AEAD_COPY_FROM = 40; // u32
export const AEAD_COPY_TO = 44; // u16, relative to `offset`
export const AEAD_COPY_BYTES = 46; // u16; 0: no copy

/** Skipped; its status stays. */
export const AEAD_NONE = 0;
export const AEAD_SEAL = 1;
export const AEAD_OPEN = 2;

export const AEAD_PENDING = 0;
export const AEAD_DONE = 1;
/** The ICV is wrong; the bytes at `offset` are unspecified. */
export const AEAD_FORGED = 2;
/** The slot has no key, an offset is outside the memory, or a length is impossible. Nothing was read or written. */
export const AEAD_REFUSED = 3;

export const AEAD_ALGORITHM_AES_128_GCM = 1;
export const AEAD_ALGORITHM_AES_256_GCM = 2;
export const AEAD_ALGORITHM_CHACHA20_POLY1305 = 3;

/** Key slots; slot 0 is never used. */
export const AEAD_KEYS = 8192;
/** Operations that fit one ring. */
export const AEAD_OPS = 16384;
/** Length of the key by algorithm. The salt follows the key. */
export const AEAD_KEY_BYTES = [0, 16, 32, 32];
export const AEAD_ALGORITHM_NAMES = ["", "aes-128-gcm", "aes-256-gcm", "chacha20-poly1305"];
export const AEAD_SALT_BYTES = 4;
export const AEAD_AAD_MAX = 12;
export const AEAD_BYTES_MAX = 65535;
