// Gives networks, endpoints, sandboxes and services the fields that were added to them after 0.1.0.
import type { Migration } from "./migration.ts";

export const recordDefaults: Migration = { format: 2 };
