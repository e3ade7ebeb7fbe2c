// weft policy suggest and check: allowlists from a Compose project's history.
import type { Command } from "commander";
import { tryDurationMs } from "../../base/durations.ts";
import { notFound } from "../../base/errors.ts";
import { addCommand, collect } from "../command.ts";
import { UsageError } from "../errors.ts";
import { usesRemoteData } from "../remote-data.ts";
import type { CliRun, CliSession } from "../session.ts";
import { roughly } from "../text.ts";
import { type Changes, Judge, noChanges } from "./check.ts";
import { endText, type Flow, isLookup, OTHER_LOOKUPS, Project, shortName } from "./project.ts";

const SINCE = ["--since <duration>", "only use the connections of this period, such as 7d (default: the whole history)"] as const;

const NO_LOSS = "The lists allow every recorded connection that has worked.\n";
const NO_FURTHER_LOSS = "The lists allow every recorded connection that still works.\n";
const UNDECIDED = "Weft found no loss, but can't tell whether the lists allow everything: see the warnings.\n";

async function load({ client }: CliSession, name: string, since: string | undefined): Promise<Project> {
  if (!/^[a-z0-9][a-z0-9_-]*$/.test(name))
    throw new UsageError(`invalid project ${JSON.stringify(name)}: use the name of a Compose project, such as shop`);
  const sinceMs = since === undefined ? 0 : tryDurationMs(since);
  if (sinceMs === null || (since !== undefined && sinceMs === 0)) throw new UsageError(`invalid --since "${since}": write 7d, 12h or 30m`);
  const layout = await client.call("project", "Describe", { name });
  const isOwn = (service: string): boolean => service.startsWith(`${name}/`);
  if (!layout.services.some((one) => isOwn(one.name)))
    throw notFound(`this host has no container of the Compose project ${name}: check its name, or start it`);
  const names = [name, ...layout.services.flatMap((one) => (isOwn(one.sharesWith) ? one.name : []))];
  const sinceS = Math.min(Math.ceil(sinceMs / 1000), 2 ** 32);
  const history = await client.call("diagnostics", "ListHistory", { names, sinceS, wait: true });
  return new Project(name, layout, history, await remoteData(client, name));
}

async function remoteData(client: CliSession["client"], project: string): Promise<string[]> {
  const { projects } = await client.call("project", "List", {});
  const { nodeName } = await client.call("node", "Status", {});
  const owners = projects.find(({ name }) => name === project)?.owners ?? [];
  return owners.filter((one) => usesRemoteData(one, nodeName)).map(({ service }) => `${project}/${service}`);
}

function registerSuggest(parent: Command, host: CliRun): void {
  addCommand<{ since?: string; write?: string | true; labels?: true }>(parent, host, {
    usage: "suggest <project>",
    summary: "Write or amend a Compose project's allowlists, from what each service has connected to",
    examples: [
      "weft policy suggest shop --write     # in the project's folder",
      "weft policy suggest shop --labels    # to paste into a panel",
      "weft policy suggest --since 30d shop",
    ],
    async run(session, [name], { since, write, labels = false }) {
      // These have large libraries.
      const { overrideText, suggest } = await import("./override.ts");
      const { destinationOf } = await import("./destination.ts");
      const writing = await import("./write.ts");
      const project = await load(session, name!, since);
      const destination = write === undefined ? null : await destinationOf(project, write, session.host);
      const suggestion = suggest(project, destination?.changes ?? noChanges(), labels);
      const { suggested, skipped, warnings, steps } = suggestion;
      if (suggested.length === 0)
        throw notFound([`there is nothing to suggest for project ${name}: ${[...skipped, ...warnings].join("; ")}`, ...steps].join("\n"));
      const { requireOpenPorts } = await import("./ports.ts");
      await requireOpenPorts(session, project, suggestion, labels && destination === null);
      const Services = suggested.map(({ service, entries, added, notes }) => ({
        Name: service.name,
        Egress: entries,
        Added: added,
        Notes: notes,
      }));
      const Override = overrideText(name!, suggestion, project.layout.start, labels);
      const text = destination === null ? Override : await writing.write(project, destination, suggestion, Override, session.host.env);
      const fields = { Project: name, Services, Skipped: skipped, Warnings: warnings, Steps: steps, Override };
      session.printObject(fields, () => text);
      if (!session.host.stdoutIsTerminal || destination !== null)
        session.reportWarnings([...skipped, ...warnings, ...(destination?.warnings ?? [])]);
    },
  })
    .option(
      "-w, --write [file]",
      "add the lists to this Compose file (default: the override, or the file in which converting has set the driver)",
    )
    .option("--labels", "write new lists as labels, to paste into a panel")
    .option(...SINCE);
}

/** What `check` takes from the containers instead of the files. */
const assumptions = ({ services }: Project, files: Changes | undefined): string[] =>
  services.flatMap(({ name, lists }) => {
    const absent = lists.filter(({ key }) => files && !(key.slice("weft.".length) in (files.services.get(shortName(name)) ?? {})));
    return absent.map(({ key }) => `the files lack the ${key} that ${name} has now: it is checked, but ends unless another file has it`);
  });

const portText = (protocol: string, port: number): string => (port === 0 ? protocol || "-" : `${port}/${protocol}`);

/** One line for each list and client. */
function refusedNotes(flows: readonly Flow[], now: Judge): string[] {
  const groups = Map.groupBy(flows, (flow) => `${endText(flow.client)} is already refused by ${now.enforcedRefusal(flow)}`);
  return Array.from(groups, ([start, same]) => {
    const servers = same.map(
      (flow) => `${endText(flow.server)} (${isLookup(flow) ? "lookup" : portText(flow.row.protocol, flow.row.port)})`,
    );
    return `note: ${start}: ${[...new Set(servers)].sort().join(", ")}`;
  }).sort();
}

function registerCheck(parent: Command, host: CliRun): void {
  addCommand<{ since?: string; file?: string[] }>(parent, host, {
    usage: "check <project>",
    summary: "List the past connections that allowlists would refuse; the exit code is 1 if there are any",
    examples: [
      "weft policy check shop -f compose.override.yaml",
      "weft policy check shop                          # the lists that its containers have now",
      "docker compose config | weft policy check shop -f -",
    ],
    async run(session, [name], { since, file }) {
      let read = { changes: noChanges(), warnings: [] as string[] };
      if (file !== undefined) {
        const [{ filesAt }, { listsIn }] = await Promise.all([import("../policy-files.ts"), import("./compose-files.ts")]);
        read = await listsIn(await filesAt(file, session.host), session.host.env);
      }
      const project = await load(session, name!, since);
      const judge = new Judge(project, read.changes);
      const absent = [...read.changes.services.keys()].filter(
        (one) => !project.services.some((service) => shortName(service.name) === one),
      );
      session.reportWarnings([
        ...read.warnings,
        ...judge.networkWarnings(),
        ...absent.map((one) => `${one} isn't checked, because ${project.whereElse(one) ?? `project ${name} has no such container`}`),
      ]);
      if (judge.restricted.length === 0)
        throw notFound(
          `no container of project ${name} has an allowlist: name its Compose file with -f, or run \`weft policy suggest ${name}\``,
        );
      session.reportWarnings([...judge.warnings(), ...assumptions(project, file && read.changes), ...project.doubts(judge.restricted)]);
      for (const { name } of judge.unsureOfLookups)
        judge.undecided.add(
          `can't tell whether ${name} may look up all that it needs, because ${OTHER_LOOKUPS}: try its list with weft.audit`,
        );
      const refused = project.flows.filter((flow) => flow.hasWorked && judge.refusal(flow) !== null);
      // What the containers' lists refuse now can't be lost, and their user may have blocked it on purpose.
      const now = new Judge(project);
      const blocked = new Set(refused.filter((flow) => now.enforcedRefusal(flow) !== null));
      const losing = refused.filter((flow) => !blocked.has(flow));
      const lost = losing.map((flow) => {
        const { protocol, port, connections, workedAt, lastAt } = flow.row;
        const ends = { Client: endText(flow.client), Server: endText(flow.server) };
        return {
          ...ends,
          Protocol: isLookup(flow) ? "lookup" : protocol,
          Port: port,
          Count: Number(connections),
          LastAt: workedAt || lastAt,
          By: judge.refusal(flow)!,
        };
      });
      session.reportWarnings([...judge.undecided]);
      for (const note of refusedNotes([...blocked], now)) session.report(note);
      lost.sort((a, b) => `${a.Client} ${a.Server}`.localeCompare(`${b.Client} ${b.Server}`, "en") || a.Port - b.Port);
      const age = (time: string): string => roughly((Date.parse(project.history.at) - Date.parse(time)) / 1000);
      if (lost.length > 0) session.host.exitCode = 1;
      else if (session.format === "table" && !session.quiet)
        return session.print(judge.undecided.size > 0 ? UNDECIDED : blocked.size > 0 ? NO_FURTHER_LOSS : NO_LOSS);
      session.printList(lost, {
        header: ["CLIENT", "WOULD LOSE", "PORT", "COUNT", "LAST", "REFUSED BY"],
        cells: ({ Client, Server, Port, Protocol, Count, LastAt, By }) => [
          ...[Client, Server, portText(Protocol, Port)],
          ...[String(Count), age(LastAt), By],
        ],
        id: ({ Server }) => Server,
        ...{ right: [3], whole: [0, 1, 2] },
      });
    },
  })
    .option("-f, --file <path>", "Compose file or override with the lists; - for standard input; repeatable", collect)
    .option(...SINCE);
}

export function registerAllowlists(parent: Command, host: CliRun): void {
  registerSuggest(parent, host);
  registerCheck(parent, host);
}
