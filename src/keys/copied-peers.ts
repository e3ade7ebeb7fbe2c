// Keeps a clone from sending to the static peers of its original. No manager can tell the two apart for them, so their keys aren't used on
// another machine until an administrator adds them again. That only concerns peers that would accept the clone's datagrams: those keyed by
// hand, and those that know this host by a name. Otherwise the keys depend on this host's address.
import { z } from "zod";
import { changeOf, type Machine, storedMachine, updated } from "../base/machine.ts";
import { command, type Diagnostic, diagnostic, remedy } from "../diagnostics/diagnostic.ts";
import { ESP_MACHINE_KEY } from "../store/keys.ts";
import type { Json, Put, Store } from "../store/store.ts";

const stored = z.object({
  machine: storedMachine,
  /** Its underlay addresses. */
  addresses: z.array(z.string()),
  /** The peers whose keys are from another machine. */
  copied: z.array(z.string()),
});

export class CopiedPeers {
  readonly #addresses: readonly string[];
  #machine: Machine | undefined;
  #copied = new Set<string>();

  /** Without a machine, no peer counts as copied. */
  constructor(machine: Machine | undefined, addresses: readonly string[]) {
    this.#machine = machine;
    this.#addresses = addresses;
  }

  /** `peers`: the stored ones that it concerns. Returns what to store. A host with only a new NIC, or only a new address, is the same. */
  async read(store: Store, peers: readonly string[]): Promise<Put[]> {
    if (this.#machine === undefined || peers.length === 0) return [];
    const entry = await store.get(ESP_MACHINE_KEY).catch(() => undefined);
    const before = stored.safeParse(entry?.value).data;
    // An entry that can't be read may name another machine. Two hosts with one key would use its sequence numbers twice.
    const isUnknown = entry !== null && before === undefined;
    const change = changeOf(before?.machine, this.#machine);
    const isOther = change === "ids" || (change === "macs" && !this.#addresses.some((address) => before!.addresses.includes(address)));
    this.#copied = new Set(peers.filter((peer) => isUnknown || isOther || before?.copied.includes(peer)));
    this.#machine = updated(before?.machine, this.#machine);
    return this.puts;
  }

  /** To be stored with the secret of each peer that it concerns. */
  get puts(): Put[] {
    if (this.#machine === undefined) return [];
    return [{ key: ESP_MACHINE_KEY, value: { machine: this.#machine, addresses: this.#addresses, copied: [...this.#copied] } as Json }];
  }

  has(peer: string): boolean {
    return this.#copied.has(peer);
  }

  forget(peer: string): void {
    this.#copied.delete(peer);
  }

  get warnings(): Diagnostic[] {
    return Array.from(
      this.#copied,
      (peer) =>
        diagnostic(
          "machine-changed",
        )`the keys of peer ${peer} may have been stored on another machine, so this host may be a clone, and doesn't use them: ${remedy`run ${command(`weft peer rm ${peer}`)}. If no other machine uses them, add the peer again`}`,
    );
  }
}
