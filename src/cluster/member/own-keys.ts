// What proves this host's identity: its certificate with the key, and on managers the key of the cluster's authority.
import { unavailable, WeftError } from "../../base/errors.ts";
import { SerialQueue } from "../../base/serial-queue.ts";
import type { Store } from "../../store/store.ts";
import { type Authority, certificateFor, type Successor, signerOf } from "../../trust/authority.ts";
import type { Identity } from "../../trust/credentials.ts";
import type { ClusterRow } from "../rows.ts";
import { type Membership, writeMembership } from "./identity.ts";

export class OwnKeys {
  /** As stored. Changes with this host's role and with the cluster's authority. */
  membership: Membership;
  readonly #store: Store;
  readonly #changes = new SerialQueue();
  #hasEnded = false;
  /** Each change of a host's row asks for the signer, and checking a signature takes a millisecond. */
  #signer: { readonly of: string; readonly signer: string | undefined } | null = null;
  /** The cluster's row as this host knows it. */
  cluster: () => ClusterRow | null = () => null;
  /** An authority whose key isn't stored yet. It signs as soon as the cluster knows it. */
  next: Successor | null = null;

  constructor(store: Store, membership: Membership) {
    this.#store = store;
    this.membership = membership;
  }

  /** Stores a change. One at a time, because each change writes the whole membership. */
  change(edit: (before: Membership) => Membership): Promise<void> {
    return this.#changes.run(async () => {
      if (this.#hasEnded) throw unavailable("this host is renewing its membership: try again");
      const next = edit(this.membership);
      await writeMembership(this.#store, next);
      this.membership = next;
    });
  }

  /** Resolves when no write is in progress. */
  async end(): Promise<void> {
    this.#hasEnded = true;
    await this.#changes.run(() => {});
  }

  /** What the rows say about authorities is newer than what this host was told when it joined. */
  get authorities(): readonly string[] {
    return this.cluster()?.authorities ?? this.membership.self.authorities;
  }

  readonly identity = (): Identity => {
    const { self, secrets } = this.membership;
    return { authority: this.authorities.join("\n"), certificate: self.certificate, key: secrets.key };
  };

  /** The authority that this manager signs with. */
  readonly authority = (): Authority => {
    const { self, secrets } = this.membership;
    if (this.next !== null && this.authorities.includes(this.next.certificate)) return this.next;
    const key = secrets.authorityKey!;
    const certificate = certificateFor(key, [...self.authorities, ...this.authorities]);
    if (certificate !== undefined) return { certificate, key };
    throw new WeftError(
      "DATA_LOSS",
      "this manager's key doesn't belong to any of the cluster's authorities: run `weft cluster recover` on another manager",
    );
  };

  /** The authority that signed this host's certificate. Undefined: the cluster has replaced it. */
  get signer(): string | undefined {
    const { certificate } = this.membership.self;
    const of = [certificate, ...this.authorities].join();
    if (this.#signer?.of !== of) this.#signer = { of, signer: signerOf(certificate, this.authorities) };
    return this.#signer.signer;
  }
}
