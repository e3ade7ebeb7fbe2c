// The rows of all hosts, in pages. Each new host gets all of them, and only the page with its own row has changed since the last one
// joined. The other pages are the same objects, so they aren't encoded again.
import type { Json } from "../../store/store.ts";
import type { RowChange } from "../protocol.ts";

const PAGE_ROWS = 200;

interface Page {
  readonly values: Map<string, Json>;
  /** Null: they have changed since they were last listed. */
  rows: readonly RowChange[] | null;
}

export class HostPages {
  readonly #pages = new Set<Page>();
  readonly #byKey = new Map<string, Page>();

  /** `value` null: the row was deleted. */
  set(key: string, value: Json): void {
    const page = this.#byKey.get(key) ?? this.#withRoom();
    page.rows = null;
    if (value === null) {
      page.values.delete(key);
      this.#byKey.delete(key);
    } else {
      page.values.set(key, value);
      this.#byKey.set(key, page);
    }
    if (page.values.size === 0) this.#pages.delete(page);
    else this.#pages.add(page);
  }

  #withRoom(): Page {
    for (const page of this.#pages) if (page.values.size < PAGE_ROWS) return page;
    return { values: new Map(), rows: null };
  }

  all(): (readonly RowChange[])[] {
    return Array.from(this.#pages, (page) => {
      page.rows ??= Array.from(page.values, ([key, value]) => ({ key, value }));
      return page.rows;
    });
  }
}
