// Connects the setting notify.url to the history's notices, and to the urgent problems of this host.
import { chmodSync, statSync, writeFileSync } from "node:fs";
import { rm } from "node:fs/promises";
import { orNull } from "../base/errors.ts";
import { ignore, job } from "../base/jobs.ts";
import { readText } from "../base/read-text.ts";
import { printableInLine } from "../base/text-output.ts";
import type { Config } from "../config/load.ts";
import { type AcceptedWarnings, acceptCommand } from "../diagnostics/accepted.ts";
import { command, type Diagnostic, diagnostic, remedy } from "../diagnostics/diagnostic.ts";
import type { Monitor } from "../diagnostics/monitor.ts";
import type { Trouble } from "../history/error-notices.ts";
import type { History } from "../history/history.ts";
import type { Store } from "../store/store.ts";
import type { Common } from "./startup.ts";

/** Notices within this time share a message. */
const CHECK_MS = 5000;
const OTHERS_READ = 0o004;
/** The first has ended by the time that it could be posted. The history posts the second as a new connection. */
const UNPOSTED = ["notify-failed", "database-exposed"];

interface Sources {
  /** Null: it is switched off. */
  readonly history: History | null;
  readonly store: Store;
  readonly monitor: Pick<Monitor, "last">;
  readonly accepted: Pick<AcceptedWarnings, "has">;
  /** Absent: the daemon serves no domains. */
  readonly doors?: { knownRoots(): string[] };
}

/** Null: the problems are unknown. */
export function troublesOf({ monitor, accepted }: Pick<Sources, "monitor" | "accepted">): Trouble[] | null {
  if (monitor.last === null) return null;
  const urgent = monitor.last.filter(({ urgent, code }) => urgent && !UNPOSTED.includes(code));
  return urgent.map((one): Trouble => {
    const { code, object, text } = one;
    const isError = one.severity === "error";
    const message = isError ? one.message : `${one.message}. To accept this warning: ${printableInLine(acceptCommand(one))}`;
    return { code, object, isError, isAccepted: accepted.has(one), text, message };
  });
}

/** Makes the settings unreadable for other users, because notify.url is a secret. Returns a warning if that fails. */
function hideFromOthers(file: string): Diagnostic[] {
  const mode = statSync(file, { throwIfNoEntry: false })?.mode ?? 0;
  if ((mode & OTHERS_READ) === 0 || orNull(() => chmodSync(file, mode & ~OTHERS_READ)) !== null) return [];
  const warn = diagnostic("notify-url-readable");
  const chmod = remedy`run ${command(`sudo chmod 600 ${file}`)}, or do that for the source if the file is mounted`;
  return [warn`all users of this host can read the secret setting notify.url in ${file}, and Weft can't change its mode: ${chmod}`];
}

/** Returns a function that lists what is wrong with the setting. */
export async function startNotices({ config, teardown }: Common, sources: Sources): Promise<() => Diagnostic[]> {
  const { notify, file } = config;
  if (notify.url === null) return () => [];
  if (file !== null) hideFromOthers(file);
  const [{ Notifier }, { post }, { ErrorNotices }] = await Promise.all([
    import("../history/notifier.ts"),
    import("../history/post.ts"),
    import("../history/error-notices.ts"),
  ]);
  const [url, over] = [new URL(notify.url), new AbortController()];
  const notifier = new Notifier({
    url,
    history: sources.history,
    errors: await ErrorNotices.open(sources.store, () => troublesOf(sources)),
    nodeName: () => config.nodeName,
    nowMs: Date.now,
    send: (message) => post(url, message, over.signal, sources.doors?.knownRoots()),
  });
  const posts = job("notices", () => notifier.postIfDue(), { everyMs: CHECK_MS });
  teardown.push("notices", () => {
    over.abort();
    return posts.end();
  });
  return () => [...(file === null ? [] : hideFromOthers(file)), ...notifier.warnings()];
}

/** A start may fail for a while at boot, as when an address is still missing. */
const FAILING_MS = 60_000;
/** It exists while starts fail, and has the reason once that was posted. */
const failingPath = (handoverPath: string): string => `${handoverPath}.failing`;

async function postOne({ notify, nodeName }: Config, hasEnded: boolean, text: string): Promise<void> {
  const { errorMessage } = await import("../history/notifier.ts");
  const { post } = await import("../history/post.ts");
  if (notify.url !== null)
    await post(new URL(notify.url), errorMessage(nodeName, { errors: 1, warnings: 0, hasEnded, text }), new AbortController().signal);
}

/** Call this after each start that has failed, unless another daemon still runs. It posts once, and never rejects. */
export async function postFailure(config: Config, handoverPath: string, { message }: Error): Promise<void> {
  const path = failingPath(handoverPath);
  const text = `the daemon can't start: ${printableInLine(message)}`;
  try {
    const before = statSync(path, { throwIfNoEntry: false });
    if (before === undefined) writeFileSync(path, "", { mode: 0o600 });
    if (before?.size !== 0 || Date.now() - before.mtimeMs < FAILING_MS) return;
    await postOne(config, false, text);
    writeFileSync(path, text);
  } catch {
    // The next start tries again.
  }
}

/** Call this when the daemon works. Never rejects. */
export async function postRecovery(config: Config, handoverPath: string): Promise<void> {
  const text = readText(failingPath(handoverPath));
  if (text !== null) await rm(failingPath(handoverPath)).catch(ignore);
  if (text) await postOne(config, true, `ended: ${text}`).catch(ignore);
}
