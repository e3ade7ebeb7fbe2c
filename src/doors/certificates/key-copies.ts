// The keys of a door on a worker. It gets them from a manager and keeps them in its store, so it opens after a reboot without managers.
import { X509Certificate } from "node:crypto";
import type { ClusterDoorRows } from "../../cluster/door-rows.ts";
import type { Json } from "../../store/store.ts";
import type { HostRows } from "../host-rows.ts";
import { type Held, keyRow, type Pair, readPair } from "./rows.ts";

const PREFIX = "copy/";
/** So many chains fit into one message. */
const AT_ONCE = 100;

export class KeyCopies {
  readonly #own: HostRows;
  readonly #cluster: Pick<ClusterDoorRows, "fetch">;

  constructor(own: HostRows, cluster: Pick<ClusterDoorRows, "fetch">) {
    this.#own = own;
    this.#cluster = cluster;
  }

  /** It may be an earlier certificate for the same name. */
  pairOf({ id }: Held): Pair | null {
    return readPair(this.#own.get(PREFIX + id));
  }

  /** Keeps the keys of these certificates, and no others. Rejects if some are missing and no manager gives them. */
  async follow(wanted: readonly Held[]): Promise<void> {
    const copies = new Map<string, Json>(wanted.map(({ id }) => [PREFIX + id, this.#own.get(PREFIX + id)]));
    const missing = wanted.filter((one) => !this.#isCurrent(one));
    for (let at = 0; at < missing.length; at += AT_ONCE) {
      const some = missing.slice(at, at + AT_ONCE);
      const rows = await this.#cluster.fetch(some.map(({ id }) => keyRow(id)));
      for (const [index, { id }] of some.entries()) if (readPair(rows[index]) !== null) copies.set(PREFIX + id, rows[index]!);
    }
    await this.#own.replace(PREFIX, copies);
  }

  #isCurrent(one: Held): boolean {
    const pair = this.pairOf(one);
    return pair !== null && new X509Certificate(pair.certificate).serialNumber === one.serial;
  }
}
