// Turns the seeds of peers into secrets for handshakes.
import type { Migration } from "./migration.ts";

export const handshakeKeys: Migration = { format: 4 };
