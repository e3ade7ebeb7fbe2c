// A report as text for people: a heading, the daemon's explanation, a table with a line for each mount, and notes.
import { shellWord } from "../../base/shell-word.ts";
import { table } from "../text.ts";
import type { DataMount, DataReport, ServiceReport } from "./report.ts";

const COLUMNS_MAX = 100;
const HEADER = ["SERVICE", "DATA", "OWNER", "AFTER UP -D"];

/** Breaks prose into lines. A command between backquotes stays on one, so that it can be copied. */
function wrapped(text: string, columns: number): string {
  const lines: string[] = [];
  for (const word of text.match(/(?:`[^`]*`|\S)+/g) ?? []) {
    const longer = `${lines.at(-1)} ${word}`;
    if (lines.length > 0 && longer.length <= columns) lines[lines.length - 1] = longer;
    else lines.push(word);
  }
  return lines.map((line) => `${line}\n`).join("");
}

function outcomeOf({ Role, Owner, Data, Unknown, SharesWith }: ServiceReport, { Host: host, Membership }: DataReport): string {
  if (Membership === "waiting") return "waits for your choice";
  if (SharesWith !== "") return `uses the network of ${SharesWith}`;
  switch (Role) {
    case "owner":
      return Owner === host ? "stays the owner" : "becomes the owner";
    case "spare":
      return Owner === "" ? "spare: gets no clients" : `spare: clients use ${Owner}'s`;
    case "idle":
      return "is refused: it would idle";
    case "copy":
      return Owner === "" ? "answers beside other copies" : `answers beside ${Owner}'s`;
    case "own":
      return "only answers on this host";
    case "stateless":
      if (Data.length > 0) return "answers";
      return Unknown.length > 0 ? "answers, unless it has data" : "answers; has no data";
    case "remote":
      if (Owner === host) return "is left as it is";
      return Owner === "" ? "isn't started; has no host" : `isn't started; clients use ${Owner}'s`;
    default:
      return Role;
  }
}

/** A mount that is wider than `room` takes two lines, because a shortened path could be any mount. */
function mountLines({ Type, Source, Target, ReadOnly }: DataMount, room: number): string[] {
  if (Type === "") return [Target];
  const source = `${Source || "(anonymous)"}:`;
  const target = ReadOnly ? `${Target}:ro` : Target;
  return source.length + target.length <= room ? [source + target] : [source, `  ${target}`];
}

function dataLines({ Starts, Data, Unknown }: ServiceReport, room: number): string[] {
  const lines = Data.flatMap((one) => mountLines(one, room));
  if (Unknown.length > 0) lines.push(Data.length > 0 ? "(maybe more)" : "(unknown)");
  if (lines.length > 0) return lines;
  return [Starts ? "-" : "(not examined)"];
}

function tableOf(report: DataReport, columns: number): string {
  const { Services } = report;
  const withoutData = Services.map((one) => [
    one.Service,
    "",
    one.Owner || (one.OwnerLeft ? "a former host" : "-"),
    outcomeOf(one, report),
  ]);
  const lines = table(HEADER, withoutData).split("\n");
  const room = columns - Math.max(...lines.map(({ length }) => length)) + "DATA".length;
  const rows = Services.flatMap((service, at) =>
    dataLines(service, room).map((data, line) => (line === 0 ? withoutData[at]!.with(1, data) : ["", data])),
  );
  return table(HEADER, rows);
}

function moveNote({ Service, Role, OwnerLeft }: ServiceReport, { Project, Host }: DataReport): string[] {
  if (Role !== "spare" || !OwnerLeft) return [];
  const move = `weft project move ${shellWord(`${Project}/${Service}`)} ${shellWord(Host)}`;
  return [`The owner of ${Service} has left the cluster. Load its data into this copy, and only then run \`${move}\` on a manager.`];
}

/** Volumes are left out, because they rarely hold configuration. */
function readOnlyHint({ Services }: DataReport): string[] {
  const mayBeReadOnly = ({ Type, ReadOnly }: DataMount): boolean => Type === "bind" && !ReadOnly;
  if (!Services.some(({ Role, Data }) => Role === "spare" && Data.some(mayBeReadOnly))) return [];
  return ["A mount that is only read, such as a configuration file, isn't data if you add `:ro` on all hosts."];
}

/** `terminalColumns`: undefined if the output doesn't go to a terminal. */
export function reportText(report: DataReport, terminalColumns: number | undefined): string {
  const { Project, Id, Host, Command, Explanation, Services } = report;
  const columns = Math.min(terminalColumns ?? COLUMNS_MAX, COLUMNS_MAX);
  const paragraphs = (texts: readonly string[]): string => texts.map((text) => wrapped(text, columns)).join("");
  const heading = `Project ${Project}${Id === "" ? "" : ` (id ${Id})`} on host ${Host}, if you run \`${Command}\`:`;
  const notes = [...Services.flatMap((one) => moveNote(one, report)), ...readOnlyHint(report)];
  const body = Services.length > 0 ? tableOf(report, columns) : "No service would start.\n";
  return [paragraphs([heading, Explanation]), body, paragraphs(notes)].filter((part) => part !== "").join("\n");
}
