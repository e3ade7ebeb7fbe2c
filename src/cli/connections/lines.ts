// Asks the daemon for all that the map shows (src/map/line.ts). A live map also has the last week, because most calls are rare.
import { isDeepStrictEqual } from "node:util";
import { pause, systemTimers } from "../../base/clock.ts";
import { WeftError } from "../../base/errors.ts";
import { withDomains } from "../../map/domains.ts";
import type { MapDomain, MapHistory, MapLine, MapProblem } from "../../map/line.ts";
import { domainText, redirectPlace } from "../../net/domain.ts";
import { DOOR, DOOR_NETWORK } from "../../records/doors.ts";
import type { CliSession } from "../session.ts";
import { span } from "../text.ts";
import { readPast } from "./past.ts";
import { Problems } from "./problems.ts";

const DAY_MS = 86_400_000;
const WEEK_MS = 7 * DAY_MS;
const HISTORY_REFRESH_MS = 30_000;

export interface Shown {
  readonly host: string;
  readonly cluster: boolean;
  /** Only the history of so many seconds. Undefined: it is live. */
  readonly sinceS: number | undefined;
}

/** Portable daemons refuse the call. If the daemon is gone, the stream of readings says so. */
async function listDomains(client: CliSession["client"]): Promise<MapDomain[]> {
  const { domains } = await client.call("domain", "List", {}).catch((error: unknown) => {
    if (error instanceof WeftError && ["UNAVAILABLE", "FORBIDDEN"].includes(error.code)) return { domains: [] };
    throw error;
  });
  return domains.map(({ domain, service, serviceDisplayName, open, problem }) => {
    const { name, path, port, redirect } = domain!;
    const shown = ![service, ""].includes(serviceDisplayName) && { shownService: serviceDisplayName };
    return { text: domainText({ name, path }), service, ...shown, port, redirect: domainText(redirectPlace(redirect)), open, problem };
  });
}

/** The history may be off. The live map works without it, and says so. */
async function readHistory(session: CliSession, { host, cluster, sinceS }: Shown): Promise<MapHistory> {
  try {
    const { answer, rows, limits } = await readPast(session, [], sinceS ?? WEEK_MS / 1000);
    const nowMs = Date.parse(answer.at);
    const learntMs = Math.min(...answer.services.map(({ firstAt }) => Date.parse(firstAt))) + DAY_MS;
    return {
      // The map draws the tunnel itself. Its peers would look like leaks, unless one has caused a notice.
      rows: rows
        .filter(({ tunnelled, noticedAt }) => !tunnelled || noticedAt !== "")
        .map((row) => ({ ...row, isNew: Date.parse(row.firstAt) > Math.max(nowMs - WEEK_MS, learntMs) })),
      limits: [...limits, ...(cluster ? [`the last week is only shown for the containers of host ${host}`] : [])],
      isYoung: learntMs > nowMs,
    };
  } catch (error) {
    if (sinceS !== undefined || !(error instanceof WeftError)) throw error;
    return { rows: [], limits: [`the last week isn't shown: ${error.message}`], isYoung: true };
  }
}

/** Watching costs the daemon CPU time. So for a past period, one reading tells what runs now, and then all starts again after a pause. */
export async function* mapLines(session: CliSession, shown: Shown, signal: AbortSignal): AsyncGenerator<MapLine> {
  const [{ client }, { host, cluster, sinceS }] = [session, shown];
  do {
    yield { host, ...(cluster && { cluster }), ...(sinceS !== undefined && { period: span(sinceS) }) };
    let [sent, historyMs]: [MapDomain[], number] = [[], 0];
    const watched = new Problems(() => client.call("node", "Status", { cluster }), cluster);
    let sentProblems: readonly MapProblem[] = [];
    for await (const reading of client.stream("diagnostics", "WatchConnections", { cluster }, signal)) {
      // Sent before the end of a reading, because the page then shows all together.
      if (!reading.more) {
        const [faults, domains] = await Promise.all([client.call("fault", "List", {}), listDomains(client)]);
        yield faults;
        if (!isDeepStrictEqual(domains, sent)) yield { door: { service: DOOR, network: DOOR_NETWORK, domains } };
        sent = domains;
        const problems = await watched.current(Date.now());
        if (!isDeepStrictEqual(problems, sentProblems)) yield { problems };
        sentProblems = problems;
        if (Math.abs(Date.now() - historyMs) >= HISTORY_REFRESH_MS) {
          historyMs = Date.now();
          yield withDomains({ history: await readHistory(session, shown) });
        }
      }
      yield withDomains({ reading: sinceS === undefined ? reading : { ...reading, connections: [], drops: [] } });
      if (sinceS !== undefined && !reading.more) break;
    }
    if (sinceS !== undefined) await pause(systemTimers, HISTORY_REFRESH_MS, signal);
  } while (sinceS !== undefined && !signal.aborted);
}
