// Posts notices to the setting notify.url, as plain text with ntfy's headers. What is still to post follows from the history and the
// present errors, so a restart or a server that is down loses nothing of the last day, and no queue can grow.
//
// The whole URL is a secret, because ntfy's topic works as a password. Messages only name its host.

import { hash } from "node:crypto";
import { backOff } from "../base/backoff.ts";
import { type Diagnostic, diagnostic, remedy } from "../diagnostics/diagnostic.ts";
import { type ErrorNotice, type ErrorNotices, TEXT_MAX_BYTES } from "./error-notices.ts";
import type { History } from "./history.ts";
import { worded } from "./names.ts";
import { MessageBudget, ServicePauses } from "./pacing.ts";
import type { Message } from "./post.ts";
import type { Row } from "./types.ts";
import { noticeText } from "./words.ts";

/** ntfy.sh accepts 250 messages a day. Problems and new connections each leave some of them for the other. */
const HOURLY_MAX = { all: 10, ofOneKind: 8 };
/** The end of a problem can wait, so it leaves this many messages for new ones. */
const LEFT_BY_ENDS = 2;
/** So that one service doesn't push the others out of a message. */
const SERVICE_LINES_MAX = 5;
const COMMANDS_MAX = 3;
const [RETRY_MIN_MS, RETRY_MAX_MS] = [10_000, 600_000];

type Kind = "problems" | "connections";

const titleOf = (nodeName: string): string => `Weft on ${nodeName.replace(/[^\w.-]/g, "_")}`;

/** "an error", "3 warnings", "2 errors and a warning" */
function counted({ errors, warnings }: Pick<ErrorNotice, "errors" | "warnings">): string {
  const ofErrors = errors === 1 ? "an error" : `${errors} errors`;
  const ofWarnings = warnings === 1 ? "a warning" : `${warnings} warnings`;
  return warnings === 0 ? ofErrors : errors === 0 ? ofWarnings : `${ofErrors} and ${ofWarnings}`;
}

export const errorMessage = (nodeName: string, notice: Omit<ErrorNotice, "posted">): Message => ({
  title: `${titleOf(nodeName)}: ${counted(notice)}${notice.hasEnded ? " ended" : ""}`,
  tag: notice.hasEnded ? "white_check_mark" : "rotating_light",
  text: notice.text,
});

/** An allowlist can't exclude one server from `internet`, but a new container ends an intruder's processes in any case. */
function adviceForUnexpected(services: ReadonlySet<string>): string {
  const commands = [...services].slice(0, COMMANDS_MAX).flatMap((service) => {
    const [, project, name] = /^([\w-]+)\/([\w.-]+)$/.exec(service) ?? [];
    return name === undefined ? [] : `\`docker compose up -d --force-recreate --no-deps ${name}\` in the folder of ${project}`;
  });
  const check = "If you don't expect a server, check what has called it";
  return commands.length === 0 ? `${check}.` : `${check}. To discard what runs in that container, run ${commands.join(", or ")}.`;
}

const ADVICE_FOR_VISITS =
  "If the internet shouldn't reach a port, remove it from `ports:`, or publish it on 127.0.0.1. If it isn't published, check the container's network, which may be the host's, a macvlan or `nat-unprotected`.";

const isOfNewServer = ({ direction, result, isAudited }: Row): boolean => direction === "out" && result !== "refused" && !isAudited;

/** What to do about each kind of notice among the rows. */
function adviceFor(rows: readonly Row[]): string[] {
  const outward = rows.filter(({ direction }) => direction === "out");
  const allowed = outward.filter(isOfNewServer);
  const refused = outward.find((row) => !allowed.includes(row));
  return [
    outward.length < rows.length && ADVICE_FOR_VISITS,
    allowed.length > 0 && adviceForUnexpected(new Set(allowed.map(({ service }) => service))),
    refused !== undefined && `If a refused server is needed, add it to the client's allowlist: see \`weft drops ${refused.service}\`.`,
  ].filter((line) => line !== false);
}

/** A service's lines are limited, so its refusals and visits come before its new servers. */
function textOf(rows: readonly Row[]): string {
  const lines: string[] = [];
  const counts = new Map<string, number>();
  const advice = adviceFor(rows);
  let bytes = advice.join("\n").length;
  for (const row of rows.toSorted((a, b) => Number(isOfNewServer(a)) - Number(isOfNewServer(b)))) {
    counts.set(row.service, (counts.get(row.service) ?? 0) + 1);
    if (counts.get(row.service)! > SERVICE_LINES_MAX) continue;
    const line = noticeText(worded(row));
    bytes += Buffer.byteLength(line) + 1;
    if (bytes > TEXT_MAX_BYTES) break;
    lines.push(line);
  }
  const more = rows.length - lines.length;
  return [...lines, ...(more === 0 ? [] : [`and ${more} more: weft connections --since 1d --new`]), "", ...advice].join("\n");
}

export interface NotifierOptions {
  readonly url: URL;
  /** Null: it is switched off. */
  readonly history: History | null;
  readonly errors: Pick<ErrorNotices, "due">;
  readonly nodeName: () => string;
  readonly nowMs: () => number;
  readonly send: (message: Message) => Promise<void>;
}

export class Notifier {
  readonly #options: NotifierOptions;
  readonly #urlHash: string;
  readonly #budget = new MessageBudget(HOURLY_MAX.all);
  readonly #budgets: Readonly<Record<Kind, MessageBudget>> = {
    problems: new MessageBudget(HOURLY_MAX.ofOneKind),
    connections: new MessageBudget(HOURLY_MAX.ofOneKind),
  };
  readonly #pauses = new ServicePauses();
  #failure: { readonly reason: string; readonly atMs: number; readonly waitMs: number } | null = null;

  constructor(options: NotifierOptions) {
    this.#options = options;
    this.#urlHash = hash("sha256", options.url.href);
  }

  /** Call it every few seconds. Never rejects. */
  async postIfDue(): Promise<void> {
    const { history, errors, nodeName } = this.#options;
    const notice = await errors.due();
    const nowMs = this.#options.nowMs();
    // A time after now is from before the clock was set back.
    if (this.#failure !== null && this.#failure.atMs <= nowMs && nowMs - this.#failure.atMs < this.#failure.waitMs) return;
    const title = titleOf(nodeName());
    if (notice !== null && this.#maySend("problems", notice.hasEnded ? LEFT_BY_ENDS : 0)) {
      if (await this.#send("problems", errorMessage(nodeName(), notice))) await notice.posted();
      return;
    }
    if (history === null || !this.#maySend("connections")) return;
    // The first notice may be weeks away, and a wrong URL should show before that.
    if (history.greeted !== this.#urlHash) {
      const text = "Notices about this host's problems, and about new connections of its containers, will arrive here.";
      if (await this.#send("connections", { title, tag: "white_check_mark", text })) history.noteGreeted(this.#urlHash);
      return;
    }
    // Another notice may still get this millisecond.
    const waiting = history.notices(({ service, noticedMs }) => noticedMs < nowMs && noticedMs >= history.postedMs(service));
    // The history stores one time for each service, so a message has all of a service's notices.
    const due = new Set(waiting.flatMap((row) => (this.#pauses.isPaused(row, nowMs) ? [] : row.service)));
    const rows = waiting.filter(({ service }) => due.has(service));
    if (rows.length === 0) return;
    const news = rows.length === 1 ? "a new connection" : `${rows.length} new connections`;
    if (!(await this.#send("connections", { title: `${title}: ${news}`, tag: "warning", text: textOf(rows.toReversed()) }))) return;
    for (const { service } of rows) history.notePosted(service, nowMs);
    this.#pauses.notePosted(rows, nowMs);
  }

  warnings(): Diagnostic[] {
    if (this.#failure === null) return [];
    const check = remedy`check that server and the setting notify.url. Weft keeps trying`;
    return [diagnostic("notify-failed")`cannot post notices to ${this.#options.url.host}: ${this.#failure.reason}; ${check}`];
  }

  /** `spare`: how many messages must remain afterwards. */
  #maySend(kind: Kind, spare = 0): boolean {
    return [this.#budget, this.#budgets[kind]].every((budget) => budget.allows(this.#options.nowMs(), spare));
  }

  /** Reports whether the server has accepted it. */
  async #send(kind: Kind, message: Message): Promise<boolean> {
    try {
      await this.#options.send(message);
      for (const budget of [this.#budget, this.#budgets[kind]]) budget.spend(this.#options.nowMs());
      this.#failure = null;
    } catch (error) {
      const waitMs = this.#failure === null ? RETRY_MIN_MS : backOff(this.#failure.waitMs, RETRY_MAX_MS);
      this.#failure = { reason: (error as Error).message, atMs: this.#options.nowMs(), waitMs };
    }
    return this.#failure === null;
  }
}
