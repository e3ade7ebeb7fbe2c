// The same for what Weft stores about Docker and Kubernetes.
import type { Migration } from "./migration.ts";

export const engineRecords: Migration = { format: 3 };
