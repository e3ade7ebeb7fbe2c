// A store in which some entries fail their checksum, although most of their text is readable. Writing an entry repairs it.
import type { CommitResult, Survey, Transaction } from "../../../src/store/store.ts";
import { MemoryStore } from "./memory-store.ts";

export class DamagedStore extends MemoryStore {
  readonly broken = new Set<string>();

  /** A copy of the entries that no controller watches. */
  async copy(): Promise<DamagedStore> {
    const copy = new DamagedStore();
    await copy.commit({ puts: (await this.list("")).map(({ key, value }) => ({ key, value })) });
    return copy;
  }

  override commit(transaction: Transaction): Promise<CommitResult> {
    const checks = (transaction.checks ?? []).filter(({ key }) => !this.broken.has(key));
    for (const { key } of transaction.puts ?? []) this.broken.delete(key);
    return super.commit({ ...transaction, checks });
  }

  override async survey(prefix: string): Promise<Survey> {
    const { entries } = await super.survey(prefix);
    const damaged = entries.filter(({ key }) => this.broken.has(key));
    return {
      entries: entries.filter(({ key }) => !this.broken.has(key)),
      damaged: damaged.map(({ key, value }) => ({ key, text: `00000000 7 ${JSON.stringify(value).slice(0, -3)}` })),
    };
  }
}
