// Remembers the last client that a sleeping service has refused on this host, so that its owner finds out why it doesn't answer.
import { systemClock } from "../../../base/clock.ts";
import type { ServiceRecord, SleepSettings } from "../../../records/records.ts";
import type { Context } from "../../state/context.ts";

/** Scanners must not fill the log. */
const LOG_MS = 600_000;

/** An entry ends with its settings, which may have admitted the client. */
const refusals = new WeakMap<SleepSettings, { readonly client: string; readonly loggedMs: number }>();

export function noteRefusedClient({ log }: Pick<Context, "log">, { name, sleep }: ServiceRecord, client: string): void {
  const [nowMs, before] = [systemClock.monotonicMs(), refusals.get(sleep!)];
  const isQuiet = before !== undefined && nowMs - before.loggedMs < LOG_MS;
  refusals.set(sleep!, { client, loggedMs: isQuiet ? before.loggedMs : nowMs });
  if (!isQuiet) log("info", "a sleeping service has refused a client that isn't in its --wake-by", { service: name, client });
}

/** Null: none since the service was last changed. */
export const refusedClient = (_: Context, { sleep }: ServiceRecord): string | null => (sleep && refusals.get(sleep)?.client) ?? null;
