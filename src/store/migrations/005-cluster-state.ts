// Completes a host's identity and the cluster's rows.
import type { Migration } from "./migration.ts";

export const clusterState: Migration = { format: 5 };
