// A fake name service, which only notes which sandboxes it serves. Like the real one it ends with its daemon, but the files of sandboxes
// stay.

import { addressText } from "../../../src/dns/allowlists.ts";
import type { NameRecords, NameService, WhereTo } from "../../../src/dns/names.ts";
import { addressesOf, findHosts, networkNames } from "../../../src/dns/zone.ts";
import type { SandboxRecord } from "../../../src/records/records.ts";
import type { MemoryNamespaces } from "./memory-namespaces.ts";

export class MemoryNames implements NameService {
  /** The names of sandboxes, and the networks they are on. */
  readonly served = new Map<string, readonly string[]>();
  readonly #namespaces: MemoryNamespaces;
  records: NameRecords | undefined;
  /** How to resolve names outside. Null: no server answers. */
  outside: (question: WhereTo) => readonly string[] | null = () => null;

  searchOf: () => readonly string[] = () => [];
  engineNames: () => readonly string[] | null = () => [];
  foreignNames: (id: string) => readonly string[] = () => [];

  constructor(namespaces: MemoryNamespaces) {
    this.#namespaces = namespaces;
  }

  follow(records: NameRecords): void {
    this.records = records;
  }

  async open(sandbox: SandboxRecord): Promise<void> {
    this.#namespaces.onChange(`serve names ${sandbox.namespacePath}`);
    this.#namespaces.at(sandbox.namespacePath);
    this.#tell(sandbox);
  }

  async refresh(sandbox: SandboxRecord): Promise<void> {
    this.#namespaces.onChange(`write files ${sandbox.name}`);
    this.#tell(sandbox);
  }

  async close(sandbox: SandboxRecord, namespaceStays: boolean): Promise<void> {
    this.#namespaces.onChange(`serve no names ${sandbox.namespacePath}`);
    if (namespaceStays) this.#namespaces.at(sandbox.namespacePath);
    this.served.delete(sandbox.name);
    this.#namespaces.sandboxFiles.delete(sandbox.id);
  }

  async prune(): Promise<void> {}

  extraHosts(sandbox: SandboxRecord): SandboxRecord["extraHosts"] {
    return sandbox.extraHosts;
  }

  async whereTo(_: string, question: WhereTo): Promise<{ addresses: readonly string[]; ttlS: number } | null> {
    const addresses = this.outside(question);
    return addresses === null ? null : { addresses, ttlS: 30 };
  }

  addressesOf(id: string, name: string): string[] {
    const records = this.records!;
    const zones = records
      .attachments(id)
      .map(({ network }) => networkNames(network, records.members(network.id), records.services?.(network.id)));
    const found = findHosts(zones, name) ?? [];
    return [...addressesOf(found, "ipv4"), ...addressesOf(found, "ipv6")].map(addressText);
  }

  hasFiles(id: string): boolean {
    return this.#namespaces.sandboxFiles.has(id);
  }

  #tell(sandbox: SandboxRecord): void {
    this.#namespaces.sandboxFiles.add(sandbox.id);
    this.served.set(
      sandbox.name,
      this.records!.attachments(sandbox.id).map(({ network }) => network.name),
    );
  }
}
