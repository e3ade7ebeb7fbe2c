// `weft connections --by-project`: the map's first screen as text.
import { notFound, unavailable } from "../../base/errors.ts";
import { printableInLine } from "../../base/text-output.ts";
import { allowlistsOf, type Party } from "../../map/parties.ts";
import { byServer, isFailing, isNew, isUnlisted, placeOf, portsText, remedyFor } from "../../map/questions.ts";
import { type Call, type Summary, summarise } from "../../map/summary.ts";
import { Traffic } from "../../map/traffic.ts";
import type { CliSession } from "../session.ts";
import { mapLines, type Shown } from "./lines.ts";

/** Readings come once a second, the first one immediately. */
const READINGS = 3;
const INDENT = " ".repeat(13);

interface Refusal {
  readonly Client: string;
  readonly Server: string;
  readonly Protocol: string;
  readonly Port: number;
  readonly Audited: boolean;
  readonly Remedy: string;
}

interface ServiceDocument {
  readonly Project: string;
  readonly Service: string;
  readonly Allowlists: readonly string[];
  readonly Audited: boolean;
  readonly Clients: readonly string[];
  readonly Calls: readonly string[];
  readonly New: readonly string[];
  readonly Failing: readonly string[];
  readonly Refused: readonly Refusal[];
}

function documentOf(service: Party, calls: readonly Call[]): ServiceDocument {
  const texts = (groups: Iterable<[string, Call[]]>): string[] => Array.from(groups, ([name, same]) => `${name} [${portsText(same)}]`);
  const [out, inbound] = [calls.filter(({ from }) => from === service), calls.filter(({ to }) => to === service)];
  const passes = ({ state }: Call): boolean => state !== "refused" && state !== "failed";
  const { lists, isAudited } = allowlistsOf(service);
  return {
    Project: service.project,
    Service: service.label,
    Allowlists: lists,
    Audited: isAudited,
    Clients: texts(Map.groupBy(inbound.filter(passes), ({ from }) => from.name)),
    Calls: texts(byServer(out.filter(passes))),
    New: texts(byServer(out.filter(isNew))),
    Failing: texts(byServer(out.filter(isFailing))),
    Refused: [...out, ...inbound.filter(({ from }) => from.project === "")].filter(isUnlisted).map((call) => ({
      Client: call.from.name,
      Server: call.to.name,
      Protocol: call.protocol,
      Port: call.port,
      Audited: call.state === "audited",
      Remedy: remedyFor(call),
    })),
  };
}

/** Continues on further lines instead of cutting names. */
function field(title: string, parts: readonly string[], columns: number): string[] {
  const lines: string[] = [];
  for (const part of parts)
    if (lines.length > 0 && `${INDENT}${lines.at(-1)} ${part}`.length <= columns) lines.push(`${lines.pop()} ${part}`);
    else lines.push(part);
  return lines.map((line, at) => (at === 0 ? `    ${title}`.padEnd(INDENT.length) : INDENT) + line);
}

function linesOf(one: ServiceDocument, columns = Number.POSITIVE_INFINITY): string[] {
  const lists = one.Allowlists.length === 0 ? "" : ` (${one.Allowlists.join(", ")}${one.Audited ? ", not enforced" : ""})`;
  return [
    `  ${one.Service}${lists}`,
    ...(["Clients", "Calls", "New", "Failing"] as const).flatMap((key) =>
      field(
        key.toLowerCase(),
        one[key].map((text, at, all) => (at < all.length - 1 ? `${text},` : text)),
        columns,
      ),
    ),
    ...one.Refused.flatMap(({ Client, Server, Audited, Remedy }) =>
      field(Audited ? "unlisted" : "refused", `${Client} -> ${Server}: ${Remedy}`.split(" "), columns),
    ),
  ];
}

async function read(session: CliSession, shown: Shown): Promise<Summary> {
  const traffic = new Traffic();
  let [calls, left]: [readonly Call[], number] = [[], shown.sinceS === undefined ? READINGS : 1];
  for await (const line of mapLines(session, shown, session.host.interrupted())) {
    if (!traffic.take(line)) continue;
    const summary = summarise(traffic, calls);
    if (--left === 0) return summary;
    calls = summary.calls;
  }
  throw unavailable("the list was interrupted: run this command again");
}

/** `names`: projects and services. None: all. */
export async function listProjects(session: CliSession, names: readonly string[], shown: Omit<Shown, "host">): Promise<void> {
  const { nodeName: host } = await session.client.call("node", "Status", {});
  const { projects, parties, traffic } = await read(session, { ...shown, host });
  const unknown = names.find((name) => !parties.get(name)?.project && !projects.some((one) => one.name === name));
  if (unknown !== undefined) throw notFound(`there is no project or service ${unknown}: leave out the name to list all`);
  for (const problem of traffic.problems)
    session.report(`problem: ${placeOf(problem)}${problem.text}${problem.remedy && `: ${problem.remedy}`}`);
  const isWanted = ({ name, project }: Party): boolean => names.length === 0 || names.includes(name) || names.includes(project);
  const all = projects.flatMap(({ services, calls }) => services.filter(isWanted).map((one) => documentOf(one, calls)));
  if (session.format !== "table" || session.quiet)
    session.printList(all, { header: [], cells: () => [], id: (one) => printableInLine(`${one.Project}/${one.Service}`) });
  else if (all.length === 0) session.print("There is no container or sandbox.\n");
  else
    for (const [project, services] of Map.groupBy(all, ({ Project }) => Project))
      session.print(`${[project, ...services.flatMap((one) => linesOf(one, session.host.columns))].map(printableInLine).join("\n")}\n`);
  for (const text of traffic.gaps()) session.report(printableInLine(text));
}
