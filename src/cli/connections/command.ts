// weft connections: who talks to whom on this host or in its cluster, and what doesn't get through. The daemon records connections
// only while a client watches them, so a list takes two readings, which also give the rates.
import type { Command } from "commander";
import type { MissingHost__Output } from "../../api/generated/weft/v1/MissingHost.ts";
import { unavailable } from "../../base/errors.ts";
import { someOf } from "../../base/text.ts";
import { printableInLine } from "../../base/text-output.ts";
import { addCommand } from "../command.ts";
import { UsageError } from "../errors.ts";
import type { CliRun, CliSession } from "../session.ts";
import { Listing, type Row } from "./listing.ts";
import { overview, portText } from "./overview.ts";
import { listPast, ONE_HOST, sinceSeconds } from "./past.ts";

/** Readings come once a second, the first one immediately. */
const READINGS = 3;
const HOME = "\x1b[H";
const CLEAR_TO_LINE_END = "\x1b[K";
const CLEAR_BELOW = "\x1b[J";

const idOf = (row: Row): string => printableInLine(`${row.Client} ${row.Server} ${portText(row)}`);

interface Request {
  readonly names: string[];
  readonly cluster: boolean;
}
type Hosts = readonly MissingHost__Output[];
type Shown = (listing: Listing, missingHosts: Hosts, unseen: readonly string[]) => boolean;

/** Reads the data, and calls `shown` after each reading until it returns true. */
async function watch(session: CliSession, request: Request, shown: Shown): Promise<void> {
  const listing = new Listing();
  const interrupted = session.host.interrupted();
  const missing = { connections: 0, drops: 0 };
  for await (const news of session.client.stream("diagnostics", "WatchConnections", request, interrupted)) {
    listing.take(news);
    missing.connections += Number(news.unlistedConnections);
    missing.drops += Number(news.unlistedDrops);
    if (!news.more && shown(listing, news.missingHosts, news.unseen)) return reportMissing(session, missing);
  }
  if (!interrupted.aborted) throw unavailable("the daemon stopped: run this command again when it is back");
  reportMissing(session, missing);
}

function reportMissing(session: CliSession, { connections, drops }: { readonly connections: number; readonly drops: number }): void {
  if (connections > 0) session.report(`${connections} connections aren't listed, because there were too many or the engine stalled`);
  if (drops > 0) session.report(`${drops} dropped packets aren't listed, because there were too many`);
}

const reportHosts = (session: CliSession, hosts: Hosts): void => {
  for (const { name, reason } of hosts) session.report(`host ${name} is missing: ${reason}`);
};

async function list(session: CliSession, request: Request): Promise<void> {
  let readings = 0;
  await watch(session, request, (listing, missingHosts, unseen) => {
    if (++readings < READINGS) return false;
    for (const text of unseen) session.report(text);
    reportHosts(session, missingHosts);
    const rows = listing.rows();
    if (session.format === "table" && !session.quiet) session.print(overview(rows, listing.at, session.host.columns));
    else session.printList(rows, { header: [], cells: () => [], id: idOf });
    return true;
  });
}

async function follow(session: CliSession, request: Request): Promise<void> {
  const redraws = session.host.stdoutIsTerminal && session.format === "table" && !session.quiet;
  let known: Hosts = [];
  let knownUnseen: readonly string[] = [];
  await watch(session, request, (listing, missingHosts, unseen) => {
    const without = (all: Hosts, others: Hosts): Hosts => all.filter(({ name }) => !others.some((other) => other.name === name));
    if (!redraws) {
      for (const text of unseen) if (!knownUnseen.includes(text)) session.report(text);
      reportHosts(session, without(missingHosts, known));
      for (const { name } of without(known, missingHosts)) session.report(`host ${name} is back`);
    }
    [known, knownUnseen] = [missingHosts, unseen];
    if (session.quiet) for (const row of listing.news()) session.print(`${idOf(row)}\n`);
    else if (session.format !== "table") for (const row of listing.news()) session.printObject(row, () => "");
    else if (!redraws) session.print(overview(listing.rows(), listing.at));
    else {
      const size = session.host.size();
      // A report on stderr would be overwritten.
      const missing = known.length === 0 ? [] : [`missing: ${someOf(known.map(({ name }) => name))}`];
      const notes = [...missing, ...unseen.slice(0, 1)].map((note) => `${printableInLine(note).slice(0, size?.columns)}\n`);
      const rows = size === null ? undefined : size.rows - notes.length;
      draw(session, `${overview(listing.rows(), listing.at, size?.columns, rows)}${notes.join("")}`);
    }
    return false;
  });
  if (!redraws) return;
  for (const text of knownUnseen) session.report(text);
  reportHosts(session, known);
}

/** Overwrites what the terminal shows. Clearing it first would flicker. */
function draw(session: CliSession, text: string): void {
  session.host.stdout.write(`${HOME}${text.replaceAll("\n", `${CLEAR_TO_LINE_END}\n`)}${CLEAR_BELOW}`);
}

export function register(program: Command, host: CliRun): void {
  addCommand<{ follow?: boolean; cluster?: boolean; since?: number; new?: boolean; byProject?: boolean }>(program, host, {
    usage: "connections [object...]",
    summary: "Show connections and dropped traffic",
    examples: [
      "weft connections                        # open connections, and any that start within two seconds",
      "weft connections --by-project           # a summary of each service, with the last week",
      "weft connections -f web db              # for two sandboxes, until ctrl-c",
      "weft connections shop                   # for a Compose project, a network or a service",
      "weft connections --since 7d shop        # what a Compose project has talked to",
      "weft connections --since 90d evil.example  # has any container reached it, or a subdomain?",
      "weft connections --since 1d --new       # the last day's notices",
      "weft connections --cluster              # on all hosts; works only on a manager",
      "weft connections --format json | jq '.[] | select(.Verdict != \"allowed\")'",
      "weft connections -f --format '{{.At}} {{.Client}} -> {{.Server}}:{{.Port}} {{.Verdict}}'",
    ],
    async run(session, names, { follow: goesOn = false, cluster = false, since, new: isNew = false, byProject }) {
      if (byProject && (goesOn || isNew))
        throw new UsageError("--by-project prints one summary, which has what is new: leave out --follow and --new");
      if (cluster && since !== undefined) throw new UsageError(ONE_HOST);
      if (byProject) return (await import("./projects.ts")).listProjects(session, names, { cluster, sinceS: since });
      if (isNew && since === undefined) throw new UsageError("--new selects from the history, so it needs a period: add --since 1d");
      if (since === undefined) return (goesOn ? follow : list)(session, { names: [...names], cluster });
      if (goesOn)
        throw new UsageError("--since and --follow can't be combined: `weft events --filter type=connection` follows what is new");
      return listPast(session, names, since, isNew);
    },
  })
    .option(
      "-f, --follow",
      "keep updating until ctrl-c. With --format, print each connection that starts, changes or ends, one object per line",
    )
    .option("--since <time>", "show the history of containers instead, since a duration (7d) or a date (2026-01-31)", sinceSeconds)
    .option("--by-project", "sum up what each service of each project talks to, as the map does")
    .option("--new", "with --since, show only what has caused a notice in that time")
    .option("--cluster", "show connections of all hosts of the cluster; works only on managers");
}
