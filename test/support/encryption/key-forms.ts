// Keys as they might be written down by mistake, and the keys of a pair as a test computes them from the seed.

import { decodeSpi, deriveKey } from "../../../src/keys/seeded/derived-keys.ts";

/** Strings that any text or file with these bytes (16 or more) would contain. */
export function formsOf(key: Uint8Array): string[] {
  const bytes = Buffer.from(key.subarray(0, 16));
  const hex = bytes.toString("hex");
  const pairs = hex.match(/../g)!;
  return [
    bytes.toString("latin1"),
    ...[hex, hex.toUpperCase(), pairs.join(" "), pairs.join(":")],
    ...[0, 1, 2].map((skipped) => bytes.subarray(skipped).toString("base64").slice(0, 16)),
    ...[0, 1, 2].map((skipped) => bytes.subarray(skipped).toString("base64url").slice(0, 16)),
    ...[",", ", ", ":"].map((separator) => [...bytes].join(separator)),
  ];
}

export interface ShownAssociation {
  readonly Spi: string;
  readonly Direction: string;
}

/** Key and salt of each association in `weft sa`, for a pair whose ring is at `index`; AES-256-GCM. */
export function keysOf(
  seed: Uint8Array,
  [local, peer]: readonly [string, string],
  index: number,
  shown: readonly ShownAssociation[],
): { readonly spi: number; readonly key: Uint8Array }[] {
  return shown.map(({ Spi, Direction }) => {
    const spi = Number(Spi);
    const said = decodeSpi(spi)!;
    // At most four exist at a time, so their index modulo 4 identifies them.
    const own = [index - 2, index - 1, index, index + 1].find((one) => one % 4 === said.index)!;
    const [sender, receiver] = Direction === "out" ? [local, peer] : [peer, local];
    return { spi, key: deriveKey(seed, { sender, receiver, index: own, epoch: said.epoch, spi, algorithm: "aes-256-gcm" }) };
  });
}
