// Connects the setting notify.url to the history's notices, and to the errors of this host.
import { statSync } from "node:fs";
import { job } from "../base/jobs.ts";
import type { Cluster } from "../cluster/cluster.ts";
import { command, type Diagnostic, diagnostic, remedy } from "../diagnostics/diagnostic.ts";
import type { Monitor } from "../diagnostics/monitor.ts";
import type { Trouble } from "../history/error-notices.ts";
import type { History } from "../history/history.ts";
import type { Store } from "../store/store.ts";
import type { Startup } from "./startup.ts";

/** Notices within this time share a message. */
const CHECK_MS = 5000;
const OTHERS_READ = 0o004;

interface Sources {
  /** Null: it is switched off. */
  readonly history: History | null;
  readonly store: Store;
  readonly monitor: Pick<Monitor, "last">;
  readonly cluster: Pick<Cluster, "self" | "nodes">;
}

/** A host that is down can't report that itself. Null: the errors are unknown. */
export function troublesOf({ monitor, cluster }: Pick<Sources, "monitor" | "cluster">): Trouble[] | null {
  const down = (cluster.self === null ? [] : cluster.nodes()).filter(({ state }) => state === "down" || state === "unknown");
  const ofHosts = down.map(({ node: { name } }) => {
    const text = `host ${name} doesn't answer`;
    return { code: "host-down", subject: name, text, message: `${text}: start it, or run \`weft node rm --force ${name}\` if it is gone` };
  });
  return monitor.last && [...monitor.last.filter(({ severity }) => severity === "error"), ...ofHosts];
}

/** Returns a function that lists what is wrong with the setting. */
export async function startNotices({ config, teardown }: Startup, sources: Sources): Promise<() => Diagnostic[]> {
  const { notify, file } = config;
  if (notify.url === null) return () => [];
  const [{ Notifier, post }, { ErrorNotices }] = await Promise.all([
    import("../history/notifier.ts"),
    import("../history/error-notices.ts"),
  ]);
  const [url, over] = [new URL(notify.url), new AbortController()];
  const notifier = new Notifier({
    url,
    history: sources.history,
    errors: await ErrorNotices.open(sources.store, () => troublesOf(sources)),
    nodeName: () => config.nodeName,
    nowMs: Date.now,
    send: (message) => post(url, message, over.signal),
  });
  const posts = job("notices", () => notifier.postIfDue(), { everyMs: CHECK_MS });
  teardown.push("notices", () => {
    over.abort();
    return posts.end();
  });
  return () => {
    const isReadable = file !== null && ((statSync(file, { throwIfNoEntry: false })?.mode ?? 0) & OTHERS_READ) !== 0;
    if (!isReadable) return notifier.warnings();
    const chmod = remedy`run ${command(`sudo chmod 600 ${file}`)}`;
    const warn = diagnostic("notify-url-readable");
    return [warn`all users of this host can read the secret setting notify.url in ${file}: ${chmod}`, ...notifier.warnings()];
  };
}
