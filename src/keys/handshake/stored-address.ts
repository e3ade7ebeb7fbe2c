// Where a peer was last heard, so that the first handshake after a restart reaches one behind a NAT. It is all that handshakes store, and
// only a hint: if it is lost or damaged, the peer has to send first.
import { z } from "zod";
import type { SocketAddress } from "../../net/socket-address.ts";
import { espAddressKey } from "../../store/keys.ts";
import { isSameRemote } from "../paths/liveness.ts";
import type { PeerHost } from "../peer.ts";

const stored = z.object({
  /** Of the seed, because another host may get the peer's address. */
  fingerprint: z.string(),
  address: z.string(),
  port: z.int().min(1).max(65535),
});

export class StoredAddress {
  readonly #host: Pick<PeerHost, "get" | "put">;
  readonly #key: string;
  readonly #fingerprint: string;
  #known: SocketAddress;

  /** `home`: where the peer is if nothing is stored. */
  constructor(host: Pick<PeerHost, "get" | "put">, home: SocketAddress, fingerprint: string) {
    this.#host = host;
    this.#key = espAddressKey(home.address);
    this.#fingerprint = fingerprint;
    this.#known = home;
  }

  async read(): Promise<SocketAddress> {
    const { data } = stored.safeParse(await this.#host.get(this.#key).catch(() => null));
    if (data?.fingerprint === this.#fingerprint) this.#known = { address: data.address, port: data.port };
    return this.#known;
  }

  /** Writes only a change. Traffic needs no disk, so a failure is left to the next call. */
  async write({ address, port }: SocketAddress): Promise<void> {
    if (isSameRemote({ address, port }, this.#known)) return;
    try {
      await this.#host.put([{ key: this.#key, value: { fingerprint: this.#fingerprint, address, port } }]);
      this.#known = { address, port };
    } catch {
      // The daemon reports a full disk by itself.
    }
  }
}
