// A peer that is keyed by hand: one association in each direction, exactly as the administrator configured them. Their keys stay the same
// across restarts, so their sequence numbers have to continue:
//
//   out   Numbers are reserved in the store, a block at a time, before they are used. The engine stops at the end of the block; the next
//         one is reserved when half of it is used. A new session continues after the reserved block
//   in    The newest number is stored every second and on stopping, and the replay window of the next session starts after it. So the
//         peer's next datagram is accepted, and only replays from the last second before a crash could be accepted again
//
// These numbers are stored by the key's fingerprint and the SPI, and remain when the peer is removed: if the same key is added again, they
// continue. They continue with another SPI as well, because the SPI isn't part of the nonce.
//
// A clone or a restored snapshot does repeat sequence numbers. Its nonces still differ, because each engine masks its IVs with 64 random
// bits. RFC 4106 and RFC 7634 only require that IVs are unique.

import { exhausted } from "../base/errors.ts";
import type { AssociationDeclaration } from "../datapath/declarations.ts";
import { KeyMaterial } from "../datapath/key-material.ts";
import { parseAddress } from "../net/address.ts";
import { espHandKey } from "../store/keys.ts";
import type { ManualAssociation, ManualSecret } from "./key-service.ts";
import { BuiltAssociations, ownerOf, type Peer, type PeerEvent, type PeerHost } from "./peer.ts";
import { fingerprint } from "./seeds.ts";
import { readStoredNumber } from "./stored.ts";

/** Numbers reserved at a time: enough for a few seconds of the fastest sender. A new session skips at most this many. */
export const BLOCK = 2 ** 22;
/** The last number of a key: RFC 4303's without ESN; with ESN, the largest integer that JavaScript represents exactly. */
const LAST = { esn: Number.MAX_SAFE_INTEGER, plain: 2 ** 32 - 1 };

export class ManualPeer implements Peer {
  readonly address: string;
  readonly claims: readonly string[];
  isStale = true;
  readonly #vxlanPort: number;
  readonly #secret: ManualSecret;
  /** The last number of the key that this host sends with. */
  readonly #last: number;
  readonly #host: PeerHost;
  readonly #built: BuiltAssociations;
  /** Where the numbers are stored. */
  readonly #storeKeys: { readonly out: string; readonly in: string };
  #session = 0;
  #first = { out: 0, in: 0 };
  #reserved = 0;
  #newest = 0;
  #udpPort: number | null;
  readonly roams = false;
  #isHeard = false;
  #since: string | null = null;

  constructor(host: PeerHost, address: string, vxlanPort: number, secret: ManualSecret) {
    this.address = address;
    this.#host = host;
    this.#vxlanPort = vxlanPort;
    this.#secret = secret;
    this.#last = secret.out.esn ? LAST.esn : LAST.plain;
    this.#built = new BuiltAssociations(host.clock);
    this.claims = [fingerprint(secret.out.key), fingerprint(secret.in.key)];
    this.#storeKeys = { out: storeKeyOf(secret.out), in: storeKeyOf(secret.in) };
    this.#udpPort = secret.out.transport === "udp" ? secret.out.port : null;
  }

  readonly seeker = null;
  readonly directPlace = null;

  get view(): Peer["view"] {
    const { transport } = this.#secret.out;
    return {
      address: this.address,
      kind: "hand",
      transport,
      vxlanPort: this.#vxlanPort,
      index: null,
      since: this.#since,
      heard: this.#isHeard,
      remote: this.#udpPort === null ? null : { address: this.address, port: this.#udpPort },
      path: { kind: "direct", roundTripMs: null },
      mtu: { kind: "ignored" }, // it may be a kernel, which counts each dummy as an error
    };
  }

  sinceMs(association: string): number | null {
    return this.#built.sinceMs(association);
  }

  async renew(): Promise<void> {
    const used = await this.#host.list(espHandKey(`${fingerprint(this.#secret.out.key)}-`));
    const out = Math.max(this.#reserved, ...used.map(readStoredNumber));
    const newest = Math.max(readStoredNumber(await this.#host.get(this.#storeKeys.in)), this.#newest);
    const { losses } = this.#built;
    await this.#reserve(out);
    this.#first = { out, in: newest };
    this.#newest = newest;
    this.#session++;
    this.#isHeard = false;
    this.#since = this.#host.clock.nowIso();
    await this.#declare(losses);
  }

  /** Reserves the block after `number`. */
  async #reserve(number: number): Promise<void> {
    if (number >= this.#last) throw exhausted(`the key for peer ${this.address} is used up: agree on a new key with its administrator`);
    const end = Math.min(number + BLOCK, this.#last);
    await this.#host.put([{ key: this.#storeKeys.out, value: { number: end } }]);
    this.#reserved = end;
  }

  /** Does nothing if the worker has died since `losses` was read: the keys may have been used further than the caller knows. */
  async #declare(losses: number): Promise<void> {
    if (losses !== this.#built.losses) return;
    const associations = [
      { ...this.#association("out", this.#secret.out), packetLimit: this.#reserved, udpPort: this.#udpPort },
      this.#association("in", this.#secret.in),
    ];
    this.isStale = true;
    await this.#host.datapath.declare(ownerOf(this.address), { associations });
    if (losses !== this.#built.losses) return;
    this.isStale = false;
    this.#built.keepOnly(associations);
  }

  #association(direction: "in" | "out", given: ManualAssociation): AssociationDeclaration {
    const id = `${this.address}/${direction}/hand/${this.#session}`;
    return this.#built.ensure(id, () => ({
      id,
      direction,
      peer: this.address,
      vxlanPort: this.#vxlanPort,
      spi: given.spi,
      algorithm: given.algorithm,
      icvBytes: given.icvBytes,
      esn: given.esn,
      udpPort: given.transport === "udp" ? given.port : null,
      innerChecksum: parseAddress(this.address).family === 6,
      marksChecksums: false,
      masksIv: direction === "out",
      packetLimit: given.esn ? LAST.esn : LAST.plain,
      byteLimit: Number.MAX_SAFE_INTEGER,
      firstSequence: this.#first[direction],
      notify: direction === "in",
      current: direction === "out",
      key: new KeyMaterial(given.key.copy()),
    }));
  }

  /** Follows the peer to another port, but not to another address, because the administrator configured the address. */
  async event(event: PeerEvent): Promise<void> {
    if (event.kind === "first-use") this.#isHeard = true;
    if (event.kind !== "moved" || this.isStale || event.sender !== this.address) return;
    const { senderPort } = event;
    if (this.#udpPort === null || this.#udpPort === senderPort || senderPort === 0) return; // nothing can be sent to port 0
    this.#udpPort = senderPort;
    await this.#declare(this.#built.losses);
  }

  async tick(): Promise<void> {
    if (this.isStale) return;
    const { losses } = this.#built;
    const { out, newest } = await this.#figures();
    if (losses !== this.#built.losses) return;
    if (newest > this.#newest) {
      await this.#host.put([{ key: this.#storeKeys.in, value: { number: newest } }]);
      this.#newest = newest;
    }
    // The last block is used up completely.
    const isDue = this.#reserved < this.#last ? out > this.#reserved - BLOCK / 2 : out >= this.#last;
    if (isDue) {
      await this.#reserve(this.#reserved);
      await this.#declare(losses);
    }
  }

  async #figures(): Promise<{ readonly out: number; readonly newest: number }> {
    const own = (await this.#host.datapath.dumpAssociations()).filter(({ peer }) => peer === this.address);
    const number = (direction: "in" | "out"): number => Number(own.find((one) => one.direction === direction)?.sequence ?? 0n);
    return { out: number("out"), newest: number("in") };
  }

  async rotate(): Promise<void> {}

  lose(): void {
    this.isStale = true;
    this.#built.lose();
  }

  async stop(): Promise<void> {
    if (this.isStale) return;
    const figures = await this.#figures();
    const newest = Math.max(this.#newest, figures.newest);
    await this.#host.put([{ key: this.#storeKeys.in, value: { number: newest } }]);
  }

  destroy(): void {
    this.#built.keepOnly([]);
    this.#secret.out.key.destroy();
    this.#secret.in.key.destroy();
  }
}

const storeKeyOf = ({ key, spi }: ManualAssociation): string => espHandKey(`${fingerprint(key)}-${spi}`);
