// Makes the man pages in build/man from what the CLI knows of itself: the definitions behind --help, and the daemon's settings. There
// is a page for Weft and one for each of its commands, as Docker and Podman have them.
import { mkdirSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import type { Command } from "commander";
import { shortcutsText } from "../src/cli/arguments.ts";
import { examplesOf } from "../src/cli/command.ts";
import { type CliRun, programFor } from "../src/cli/index.ts";
import { VERSION } from "../src/config/defaults.ts";
import { SETTINGS } from "../src/config/schema.ts";
import { ROOT } from "./steps.mjs";

/** `date`: that of the version, so that equal sources make equal pages */
export interface Source {
  programFor: (line: readonly string[]) => Promise<Command>;
  examplesOf: (command: Command) => readonly string[];
  shortForms: string;
  settings: readonly { path: string; defaultText: string; doc: string }[];
  version: string;
  date: string;
}

// ── roff ──

const SPECIAL: Readonly<Record<string, string>> = { "\\": "\\e", "-": "\\-", "'": "\\(aq", "`": "\\(ga", "^": "\\(ha", "~": "\\(ti" };

/** Literal text, which can be copied from the page. */
const literal = (text: string) => text.replace(/[\\\-'`^~]/g, (sign) => SPECIAL[sign] ?? sign).replace(/^\./gm, "\\&.");

/** A sentence. Text in backquotes becomes bold. roff wants short lines that don't start with a dot. */
const prose = (text: string) =>
  text
    .split("`")
    .map((part, n) => (n % 2 === 0 ? literal(part) : bold(part)))
    .join("")
    .replace(/(.{40,78}) (?=[^.])/g, "$1\n");

const bold = (text: string) => `\\fB${literal(text)}\\fP`;

/** "weft rm [options] <name...>": text to be typed literally is bold. */
const syntax = (text: string) =>
  text
    .split(/ (?=[[<])/)
    .map((part, n) => (n === 0 ? bold(part) : part.startsWith("<") ? `\\fI${literal(part)}\\fP` : literal(part)))
    .join(" ");

const item = (term: string, text: string) => [".TP", term, prose(text)];

const section = (name: string, lines: readonly string[]) => (lines.length === 0 ? [] : [`.SH ${name}`, ...lines]);

/** Moves comments closer to their commands, because pages are narrower than --help. */
const verbatim = (lines: readonly string[]) => [
  ".RS 4",
  ".nf",
  ...lines.map((line) => literal(line.replace(/ {3,}#/, "  #")) || "\\&"),
  ".fi",
  ".RE",
];

/** @param macro what separates them */
const paragraphs = (texts: readonly string[], macro: string) => texts.flatMap((text, n) => (n === 0 ? [text] : [macro, text]));

// ── pages ──

function page(name: string, summary: string, { version, date }: Source, lines: readonly string[]) {
  const head = [
    `.TH ${literal(name.toUpperCase())} 1 "${date}" "Weft ${version}" "Weft"`,
    ".nh",
    ".ad l",
    ".SH NAME",
    `${literal(name)} \\- ${literal(summary.replaceAll("`", ""))}`,
  ];
  return `${[...head, ...lines].join("\n")}\n`;
}

const subsection = (name: string) => [`.SS ${literal(name.replace(/:$/, ""))}`];

/** A heading inside a subsection, for which man has no macro. */
const subheading = (name: string) => [".PP", prose(name)];

/**
 * The options in the groups of --help, if it has any.
 * @param without long names
 */
const options = (command: Command, without: readonly string[] = [], heading: (name: string) => string[] = subsection) =>
  command
    .createHelp()
    .visibleOptions(command)
    .filter(({ long }) => !without.includes(long ?? ""))
    .flatMap(({ flags, description, helpGroupHeading: group }, n, all) => [
      ...(group === undefined || group === all[n - 1]?.helpGroupHeading ? [] : heading(group)),
      ...item(syntax(flags), description),
    ]);

/** Options of every command. weft(1) describes them. */
const COMMON = ["--host", "--socket", "--format", "--quiet", "--help"];

/** The commands that do something: the command itself, or its subcommands. */
const leaves = (command: Command): readonly Command[] => (command.commands.length === 0 ? [command] : command.commands.flatMap(leaves));

/** The groups under a command: `weft cluster token`. */
const groupsBelow = (command: Command): readonly Command[] =>
  command.commands.filter((one) => one.commands.length > 0).flatMap((one) => [one, ...groupsBelow(one)]);

const usage = (command: Command) => syntax(command.createHelp().commandUsage(command));

const settings = (source: Source) => [
  prose("Set these with --set, or with --config as nested JSON. Defaults are in parentheses:"),
  ...source.settings.flatMap(({ path, defaultText, doc }) => item(`${bold(path)} (${literal(defaultText)})`, doc)),
];

function commandPage(command: Command, summary: string, source: Source) {
  const commands = leaves(command);
  const single = commands[0] === command;
  return page(`weft-${command.name()}`, summary, source, [
    ...section("SYNOPSIS", paragraphs(commands.map(usage), ".br")),
    ...section("DESCRIPTION", [
      prose(`${command.description()}.`),
      ...groupsBelow(command).flatMap((one) => item(bold(`weft ${command.name()} ${one.name()}`), `${one.description()}.`)),
    ]),
    ...section("OPTIONS", single ? options(command, COMMON) : []),
    ...section("EXAMPLES", single ? verbatim(source.examplesOf(command)) : []),
    ...section("COMMANDS", single ? [] : commands.flatMap((one) => subcommand(one, source))),
    ...section("SETTINGS", command.name() === "daemon" ? settings(source) : []),
    ...section("SEE ALSO", ["\\fBweft\\fP(1), for the options that all commands have"]),
  ]);
}

function subcommand(command: Command, source: Source) {
  const name = command
    .createHelp()
    .commandUsage(command)
    .replace(/ \[options\].*/, "");
  return [
    `.SS ${literal(name)}`,
    prose(`${command.description()}.`),
    ...options(command, COMMON, subheading),
    ".PP",
    "Examples:",
    ...verbatim(source.examplesOf(command)),
  ];
}

function mainPage(program: Command, source: Source) {
  const groups = [...new Set(program.commands.map((one) => one.helpGroup()))];
  return page("weft", program.description(), source, [
    ...section("SYNOPSIS", [syntax("weft [options] <command> [arguments]")]),
    ...section("OPTIONS", options(program)),
    ...section(
      "COMMANDS",
      groups.flatMap((group) => [
        ...subsection(group),
        ...program.commands
          .filter((one) => one.helpGroup() === group)
          .flatMap((one) => item(`\\fBweft\\-${literal(one.name())}\\fP(1)`, one.description())),
      ]),
    ),
    ...section("SHORT FORMS", paragraphs(source.shortForms.trimEnd().split(/\n */).map(prose), ".PP")),
    ...section("EXIT STATUS", [
      ...item("0", "The command succeeded."),
      ...item("1", "The command failed, or the daemon refused it; the reason is on standard error."),
      ...item("2", "The command line is wrong."),
      ...item("78", "The daemon's settings are wrong, or the CPU lacks SSE4.1."),
      ".PP",
      prose("`weft run` and `weft exec` exit with the status of their program. `weft run` exits with 125 if it fails itself."),
    ]),
    ...section("ENVIRONMENT", item(bold("WEFT_SOCKET"), "The daemon's socket, unless --socket is given.")),
    ...section("FILES", [
      ...item(bold("/etc/weft/weft.json"), "The daemon's settings, see `weft-daemon`(1)."),
      ...item(bold("/var/lib/weft"), "Persistent state. `docs/operations.md` lists the files."),
      ...item(bold("/run/weft/weft.sock"), "The daemon's socket."),
      ...item(bold("/usr/share/doc/weft/docs"), "The documentation that messages refer to, such as `docs/operations.md`."),
    ]),
  ]);
}

/** Returns the text of each page by file name. */
export async function manPages(source: Source): Promise<Record<string, string>> {
  const program = await source.programFor([]);
  const pages: Record<string, string> = { "weft.1": mainPage(program, source) };
  for (const one of program.commands) {
    const name = one.name();
    // A command's module may define others too.
    const command = (await source.programFor([name])).commands.find((other) => other.name() === name);
    if (command !== undefined) pages[`weft-${name}.1`] = commandPage(command, one.description(), source);
  }
  return pages;
}

if (import.meta.main) {
  const [, date = ""] = /^## \[\d.*\] - (\S+)$/m.exec(readFileSync(join(ROOT, "CHANGELOG.md"), "utf8")) ?? [];
  // No command runs, so none needs a terminal or a daemon.
  const definitions = (line: readonly string[]): Promise<Command> => programFor(line, {} as CliRun);
  const shortForms = shortcutsText();
  const pages = await manPages({ programFor: definitions, examplesOf, shortForms, settings: SETTINGS, version: VERSION, date });
  const folder = join(ROOT, "build/man");
  rmSync(folder, { recursive: true, force: true });
  mkdirSync(folder, { recursive: true });
  for (const [name, text] of Object.entries(pages)) writeFileSync(join(folder, name), text);
}
