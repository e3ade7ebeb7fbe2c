// Completes what front doors have stored.
import type { Migration } from "./migration.ts";

export const doors: Migration = { format: 6 };
