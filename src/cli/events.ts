// weft events: prints what changes on this host, in the form of `docker events`.
import type { Command } from "commander";
import type { Event__Output } from "../api/generated/weft/v1/Event.ts";
import { unavailable } from "../base/errors.ts";
import { addCommand, collect } from "./command.ts";
import type { CliRun } from "./session.ts";
import { openMap } from "./template/values.ts";

interface EventFlags {
  readonly filter?: string[];
  readonly since?: string;
  readonly until?: string;
}

/** Docker's JSON. It calls a sandbox "container". Templates also have the names of Docker's fields in Go, which differ. */
function eventDocument({ sequence, at, type, action, id, attributes }: Event__Output) {
  const ms = Date.parse(at);
  const [time, timeNano] = [Math.floor(ms / 1000), ms * 1_000_000];
  const document = {
    Type: type === "sandbox" ? "container" : type,
    Action: action,
    Actor: { ID: id, Attributes: openMap(attributes) },
    scope: "local",
    time,
    timeNano,
    Sequence: Number(sequence),
  };
  const fields = { Scope: "local", Time: time, TimeNano: timeNano, ID: id, Status: action };
  for (const [name, value] of Object.entries(fields)) Object.defineProperty(document, name, { value, enumerable: false });
  return document;
}

function eventText({ at, type, action, id, attributes }: Event__Output): string {
  const pairs = Object.entries(attributes)
    .map(([key, value]) => `${key}=${value}`)
    .sort();
  return `${at} ${type} ${action} ${id} (${pairs.join(", ")})\n`;
}

export function register(program: Command, host: CliRun): void {
  addCommand<EventFlags>(program, host, {
    usage: "events",
    summary: "Show events as they happen",
    examples: [
      "weft events",
      "weft events --since 10m --until 0s       # the last ten minutes",
      "weft events --filter type=network --filter event=connect",
      "weft events --filter type=policy         # policy changes",
      "weft events --filter service=web         # includes its members",
      "weft events --format '{{.Action}} {{.Actor.Attributes.name}}'",
    ],
    async run(session, _, { filter = [], since = "", until = "" }) {
      const request = { filters: filter, since, until };
      const interrupted = session.host.interrupted();
      for await (const { events } of session.client.stream("event", "Watch", request, interrupted)) {
        for (const event of events) {
          if (session.quiet) session.print(`${event.id}\n`);
          else session.printObject(eventDocument(event), () => eventText(event));
        }
      }
      if (until === "" && !interrupted.aborted) throw unavailable("the daemon stopped: run this command again when it is back");
    },
  })
    .option(
      "-f, --filter <key=value>",
      "filter by type, event, container, network, service, member, peer, node, policy or label; repeatable",
      collect,
    )
    .option("--since <time>", "start with stored events since this time: 10m, Unix seconds or 2026-01-31T12:00:00Z")
    .option("--until <time>", "stop at this time, in the same format");
}
