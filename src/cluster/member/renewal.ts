// Keeps this host's share of the cluster's secrets in line with the rows. After a promotion or demotion, the host needs another
// certificate, and gains or loses the authority's key. After the authority was replaced, it needs a certificate from the new one, and
// managers need the new key.
import { isDeepStrictEqual } from "node:util";
import type { Logger } from "../../base/log.ts";
import { fingerprint, signerOf, succeed } from "../../trust/authority.ts";
import type { Manager } from "../manager/manager.ts";
import type { ManagerLink } from "../protocol.ts";
import type { Replica, ReplicaChanges } from "../replica.ts";
import type { ClusterRow } from "../rows.ts";
import type { Membership } from "./identity.ts";
import type { OwnKeys } from "./own-keys.ts";

export interface RenewalOptions {
  readonly keys: OwnKeys;
  readonly replica: Replica;
  readonly log: Logger;
  /** The manager that serves from this host's file; null: this host follows one. */
  readonly manager: Manager | null;
  readonly call: <T>(request: (link: ManagerLink) => Promise<T>) => Promise<T>;
  /** Resolves when the rows are on the disk. What is stored here must not be newer. */
  readonly writeRows: () => Promise<void>;
  readonly roleChanged: () => void;
  /** Tells the manager which authority signed this host's certificate. */
  readonly introduce: () => void;
}

export class Renewal {
  readonly #options: RenewalOptions;
  #cluster: ClusterRow | null = null;
  #running: Promise<void> | null = null;
  #isDue = false;
  /** The authority that the managers were asked for. The one that answers may not have its key yet. */
  #asked = "";

  constructor(options: RenewalOptions) {
    this.#options = options;
  }

  /** Call this after each change of the rows. */
  changed({ nodes }: ReplicaChanges): void {
    const { cluster } = this.#options.replica;
    if (cluster === this.#cluster && !nodes.has(this.#options.keys.membership.self.id)) return;
    this.#cluster = cluster;
    void this.#follow();
  }

  /** Call this when this host starts to follow a manager, and every minute or so. */
  follow(): Promise<void> {
    this.#asked = "";
    return this.#follow();
  }

  #follow(): Promise<void> {
    this.#isDue = true;
    this.#running ??= this.#run().finally(() => {
      this.#running = null;
    });
    return this.#running;
  }

  async #run(): Promise<void> {
    while (this.#isDue) {
      this.#isDue = false;
      await this.#renew().catch((error: Error) =>
        this.#options.log.warn({ err: error }, "cannot apply this host's new role or certificate yet"),
      );
    }
  }

  async #renew(): Promise<void> {
    const { keys, replica, manager, call, roleChanged, introduce, log } = this.#options;
    const { cluster } = replica;
    const node = replica.nodes.get(keys.membership.self.id);
    if (cluster === null || node === undefined) return;
    const isNewRole = manager === null && (node.role === "manager") !== (keys.membership.secrets.authorityKey !== null);
    const newest = cluster.authorities.at(-1)!;
    const isOld = keys.signer !== newest;
    if (!isNewRole && (!isOld || this.#asked === newest)) {
      // Other hosts report it whenever they connect.
      if (manager !== null && !isOld && node.authority !== fingerprint(newest)) introduce();
      return await this.#followAuthorities(cluster);
    }
    this.#asked = newest;
    const { certificate, managerSecrets } = await call((link) => link.renew(fingerprint(keys.membership.self.certificate)));
    const isNewest = signerOf(certificate, [newest]) !== undefined;
    if (!isNewRole && !isNewest) return;
    const authorityKey = managerSecrets?.authorityKey ?? null;
    await this.#store({ certificate, authorities: [...cluster.authorities] }, manager === null ? { authorityKey } : {});
    if (isNewRole) {
      roleChanged();
      log.info({ role: node.role }, "this host has another role in the cluster");
    }
    if (isOld && isNewest) {
      introduce();
      log.info("this host has a certificate from the cluster's new authority");
    }
  }

  /** If the cluster's row can't be read, the stored value counts. */
  async #followAuthorities({ authorities }: ClusterRow): Promise<void> {
    const { keys } = this.#options;
    if (isDeepStrictEqual(authorities, keys.membership.self.authorities) || keys.signer === undefined) return;
    await this.#store({ authorities: [...authorities] });
  }

  async #store(self: Partial<Membership["self"]>, secrets: Partial<Membership["secrets"]> = {}): Promise<void> {
    const { keys, writeRows } = this.#options;
    await writeRows();
    await keys.change((before) => ({ self: { ...before.self, ...self }, secrets: { ...before.secrets, ...secrets } }));
  }

  /** Replaces the cluster's authority. Only for a manager that serves from this host's file. */
  async replaceAuthority(manager: Manager): Promise<void> {
    const { keys } = this.#options;
    const next = succeed(keys.authority());
    // A host may request its certificate before the key is stored.
    keys.next = next;
    try {
      await manager.replaceAuthority(next);
      await this.#store({ authorities: [...keys.authorities] }, { authorityKey: next.key });
    } finally {
      keys.next = null;
      await manager.checkAuthorities();
    }
    // New tokens name the new authority, and joining hosts compare it with this host's certificate.
    await this.follow();
  }
}
