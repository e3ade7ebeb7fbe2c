// One transaction on the cluster's rows, as plans make it and rules extend it (ledger.ts).
import type { Json } from "../../store/store.ts";

export interface Changes {
  /** Keys of rows, existing or not, that must not have changed. Deleted rows are checked anyway. */
  readonly checks: Iterable<string>;
  readonly puts: Iterable<readonly [key: string, value: Json]>;
  readonly deletes: Iterable<string>;
}
