// weft map: serves the page until ctrl-c, and passes the daemon's reports about connections on to it. The daemon doesn't serve the page
// itself, because a port that is always open would need logins. This port closes with the command, and access to the daemon's socket
// already decides who may see what.
import { readFileSync } from "node:fs";
import type { Command } from "commander";
import { MAP_PAGE_PATH } from "../base/paths.ts";
import { untilAborted } from "../base/waiting.ts";
import { browserOf } from "../map/browser.ts";
import { serveMap } from "../map/serve.ts";
import { addCommand, integer } from "./command.ts";
import { ONE_HOST, readPast, sinceSeconds } from "./connections/past.ts";
import { UsageError } from "./errors.ts";
import type { CliRun, CliSession } from "./session.ts";

const PORT = 9470;

interface Flags {
  readonly port?: number;
  readonly open: boolean;
  readonly cluster?: boolean;
  /** Seconds before now. */
  readonly since?: number;
}

/** Throws errors that the page would only show once it is open. */
async function checkManager({ client }: CliSession): Promise<void> {
  const first = new AbortController();
  for await (const _ of client.stream("diagnostics", "WatchConnections", { cluster: true }, first.signal)) first.abort();
}

export function register(program: Command, host: CliRun): void {
  addCommand<Flags>(program, host, {
    usage: "map",
    summary: "Show a live map of connections and dropped traffic in the browser",
    examples: [
      "weft map                                               # until ctrl-c",
      "weft map --since 7d                                    # what containers have talked to in the last week",
      "weft map --port 8080 --no-open",
      "weft map --cluster                                     # all hosts; works only on a manager",
      "weft map -H db-1                                       # the map of another host, in your browser",
    ],
    async run(session, _, { port = PORT, open, cluster = false, since }) {
      if (cluster && since !== undefined) throw new UsageError(ONE_HOST);
      // Without a daemon there is nothing to show, and the error says what to do.
      const { nodeName } = await session.client.call("node", "Status", {});
      if (cluster) await checkManager(session);
      if (since !== undefined) await readPast(session, [], 1);
      // Without a terminal, ssh closes the input when it ends, and sends no signal.
      const inputClosed = session.host.inputClosed();
      const over = untilAborted(session.host.interrupted(), inputClosed);
      const { mapLines } = await import("./connections/lines.ts");
      const page = readFileSync(MAP_PAGE_PATH, "utf8");
      const server = await serveMap({
        port,
        page,
        lines: (signal) => mapLines(session, { host: nodeName, cluster, sinceS: since }, signal),
      });
      session.printObject({ URL: server.url }, () => `${server.url}\n`);
      if (!session.quiet) session.report("anyone with this address can see the map until you press ctrl-c");
      const browser = open && session.host.stdoutIsTerminal ? browserOf(session.host.env) : undefined;
      const forget = browser?.open(server);
      await over;
      forget?.();
      await server.close();
      if (inputClosed.aborted) session.report("the map has stopped, because standard input is closed: with ssh, leave out -n and -f");
    },
  })
    .option(
      "--port <port>",
      `port on 127.0.0.1 and ::1 that serves the page (default: ${PORT}; 0: any free port)`,
      integer("--port", 0, 65535),
    )
    .option("--since <time>", "show the history of containers instead, since a duration (7d) or a date (2026-01-31)", sinceSeconds)
    .option("--no-open", "only print the address, without opening a browser")
    .option("--cluster", "show all hosts of the cluster; works only on managers");
}
