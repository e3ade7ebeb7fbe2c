// What a handshake derives from a pair's seed, and how its result becomes ESP's keys. docs/handshake.md specifies both.
import { invalidArgument } from "../../base/errors.ts";
import type { EspAlgorithm } from "../../datapath/declarations.ts";
import { keyBytes, SALT_BYTES } from "../../datapath/esp-algorithms.ts";
import { type HandshakeSender, SENDER_BYTES } from "../../datapath/handshakes/envelope.ts";
import { KeyMaterial } from "../../datapath/key-material.ts";
import type { SeedSecret } from "../key-service.ts";
import { hkdf, lengthPrefixed, pairNames } from "../seeds.ts";
import { DEFAULT_ALGORITHM } from "../stored.ts";
import type { NoiseTerms } from "./noise.ts";

const LABEL = "weft handshake 1";
const SECRET_BYTES = 32;

const derive = (secret: Uint8Array, fields: readonly string[], lengthBytes: number): Uint8Array =>
  hkdf(secret, Buffer.from(LABEL), lengthPrefixed(fields), lengthBytes);

export class PairSecrets {
  /** The cipher that both hosts have. A handshake may choose another. */
  readonly algorithm: EspAlgorithm;
  /** Whether this host's handshake wins if both start one: its name comes first. */
  readonly leads: boolean;
  /** For the envelopes of each direction. */
  readonly ownSender: HandshakeSender;
  readonly peerSender: HandshakeSender;
  /** For the handshakes that this host starts, and those that it answers. */
  readonly asInitiator: NoiseTerms;
  readonly asResponder: NoiseTerms;

  /** `address` is the peer's, `ownAddresses` are this host's. Throws if the hosts lack two different names. */
  constructor(secret: SeedSecret, address: string, ownAddresses: readonly string[]) {
    const { own, peer } = pairNames(secret, address, ownAddresses);
    // Otherwise this host would accept its own messages.
    if (own === peer)
      throw invalidArgument(
        `this host and peer ${address} are both called ${own}: give them different names with --local-id and --peer-id`,
      );
    this.algorithm = secret.algorithm ?? DEFAULT_ALGORITHM;
    this.leads = Buffer.compare(Buffer.from(own), Buffer.from(peer)) < 0;
    const seed = secret.seed.copy();
    this.ownSender = senderOf(seed, own, peer);
    this.peerSender = senderOf(seed, peer, own);
    this.asInitiator = termsOf(seed, own, peer, this.algorithm);
    this.asResponder = termsOf(seed, peer, own, this.algorithm);
    seed.fill(0);
  }

  /** Returns ESP's key and salt for one of the keys from `Split()`, which it overwrites. No two ciphers get the same key. */
  espKey(noiseKey: Uint8Array, algorithm: EspAlgorithm): KeyMaterial {
    const fields = algorithm === this.algorithm ? ["esp"] : ["esp", algorithm];
    const key = derive(noiseKey, fields, keyBytes(algorithm) + SALT_BYTES);
    noiseKey.fill(0);
    return new KeyMaterial(key);
  }
}

function senderOf(seed: Uint8Array, from: string, to: string): HandshakeSender {
  const id = derive(seed, ["sender", from, to], SENDER_BYTES);
  return { id: Buffer.from(id).toString("hex"), macKey: derive(seed, ["mac", from, to], SECRET_BYTES) };
}

function termsOf(seed: Uint8Array, initiator: string, responder: string, algorithm: EspAlgorithm): NoiseTerms {
  return {
    psk: derive(seed, ["psk", initiator, responder], SECRET_BYTES),
    prologue: lengthPrefixed([LABEL, initiator, responder, algorithm]),
  };
}
