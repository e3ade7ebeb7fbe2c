// How commands are defined. All of them accept the global options, before and after the command's name.

import { Command } from "commander";
import { listWords } from "../base/text.ts";
import { IS_CLIENT_PACKAGE } from "../config/defaults.ts";
import { IS_LINUX } from "../system/name.ts";
import { UsageError } from "./errors.ts";
import type { RootNeed } from "./needs-root.ts";
import { type RemoteUse, remoteOf, runElsewhere } from "./remote.ts";
import { type CliRun, CliSession, type GlobalOptions } from "./session.ts";

const GLOBAL_NAMES = ["host", "overSsh", "socket", "format", "quiet"] as const;

/** Help texts are wrapped if at least this much width is left for them. */
const HELP_WIDTH_MIN = 24;

/** Adds what all commands share: the global options, and that errors are thrown. */
export function prepared(command: Command): Command {
  return command
    .option("-H, --host <host>", "use the daemon of this host, over ssh: [USER@]HOST or ssh://USER@HOST:PORT (default: $WEFT_HOST)")
    .option(
      "--socket <path>",
      `the daemon's socket (default: $WEFT_SOCKET, else ${IS_LINUX ? "/run/weft/weft.sock" : "that of your portable daemon"})`,
    )
    .option("--format <format>", "output format: table, json or a Go template such as '{{.Name}}'")
    .option("-q, --quiet", "print only ids")
    .exitOverride()
    .enablePositionalOptions()
    .configureHelp({ sortSubcommands: false, showGlobalOptions: false, minWidthToWrap: HELP_WIDTH_MIN });
}

/** Adds a command that has subcommands. */
export function addGroup(parent: Command, name: string, summary: string): Command {
  const command = prepared(new Command(name)).description(summary).copyInheritedSettings(parent);
  parent.addCommand(command);
  return command;
}

export interface CommandDefinition<O> {
  /** The name and the arguments in commander's form: "create <name>", "rm <network...>". */
  readonly usage: string;
  readonly summary: string;
  readonly examples: readonly string[];
  /** Whether the command never connects to the daemon. It then starts twice as fast, because it doesn't load the API's client. */
  readonly isLocal?: boolean;
  /** What the command does with -H. Default: "api", for which test/unit/cli/remote.test.ts has to list it. */
  readonly remote?: RemoteUse;
  /** Why access to the socket isn't enough for a command that runs "there". */
  readonly needsRoot?: RootNeed;
  run(session: CliSession, args: readonly string[], options: O): Promise<void>;
}

const DEFINITIONS = new WeakMap<Command, Pick<CommandDefinition<never>, "examples" | "remote">>();

/** Returns the lines of a command's examples, for its man page. */
export const examplesOf = (command: Command): readonly string[] => DEFINITIONS.get(command)?.examples ?? [];

/** Returns what a command has declared about -H. */
export const remoteUseOf = (command: Command): RemoteUse | undefined => DEFINITIONS.get(command)?.remote;

/** "cluster store move" */
export const fullName = (command: Command): string =>
  command.parent?.parent ? `${fullName(command.parent)} ${command.name()}` : command.name();

/** Adds a command and returns it, so the caller can add its options. */
export function addCommand<O extends object>(parent: Command, host: CliRun, definition: CommandDefinition<O>): Command {
  const [name, ...parameters] = definition.usage.split(" ");
  const command = prepared(new Command(name)).description(definition.summary).copyInheritedSettings(parent);
  for (const parameter of parameters) command.argument(parameter);
  DEFINITIONS.set(command, definition);
  const examples = definition.examples.map((line) => (line === "" ? "" : `  ${line}`));
  command.addHelpText("after", `\nExamples:\n${examples.join("\n")}\n`);
  command.action(async () => {
    const { remote: use = "api" } = definition;
    const options = globalOptions(command);
    const remote = remoteOf(fullName(command), use, options, host.env);
    const isClient = !definition.isLocal && (use !== "there" || remote === null);
    const { ApiClient } = isClient ? await import("../api/client.ts") : { ApiClient: undefined };
    const session = new CliSession(
      host,
      options,
      remote,
      (daemon) => new ApiClient!(daemon, undefined, IS_CLIENT_PACKAGE ? "-H" : undefined),
    );
    try {
      const { needsRoot } = definition;
      const root = needsRoot && { need: needsRoot, command: fullName(command) };
      const code = use === "there" ? await runElsewhere(session, command.opts(), host.words, root) : null;
      if (code === null) await definition.run(session, command.args, command.opts() as O);
      else host.exitCode = code;
    } finally {
      session.close();
    }
  });
  parent.addCommand(command);
  return command;
}

function globalOptions(command: Command): GlobalOptions {
  const found: Record<string, unknown> = {};
  for (let at: Command | null = command; at !== null; at = at.parent) {
    const options = at.opts() as Record<string, unknown>;
    for (const name of GLOBAL_NAMES) if (options[name] !== undefined && found[name] === undefined) found[name] = options[name];
  }
  // `inspect -f` is Docker's short form of --format. Other commands use -f for a filter or --force.
  const { f } = command.opts() as { f?: string };
  return f === undefined ? found : { ...found, format: f };
}

/** Parses an option that may be repeated. */
export const collect = (value: string, before: readonly string[] | undefined): string[] => [...(before ?? []), value];

/** The words of "a,b". PowerShell turns that into "a b". A label's value may have spaces, so "team=my shop" stays one word. */
export function argumentWords(text: string): string[] {
  const pieces = text.trim().split(" ");
  const isLabelValue = (piece: string, at: number): boolean =>
    /^=|=$/.test(piece) || (!piece.includes("=") && pieces[at - 1]?.includes("=") === true);
  return /[,#\r\n]/.test(text) || pieces.some(isLabelValue) ? listWords(text) : listWords(text.trim().replace(/ +/g, ","));
}

/** Parses an option that may be repeated and may have several values: "a,b". */
export const collectList = (value: string, before: readonly string[] | undefined): string[] => [...(before ?? []), ...argumentWords(value)];

/**
 * Prints a note on stderr if an option that takes one value is given several times. The last one counts, as in Docker: scripts put defaults
 * before the user's options.
 */
export function noteRepeated(command: Command, { stderr }: Pick<CliRun, "stderr">): void {
  for (const option of command.options) {
    if (option.isBoolean() || option.parseArg === collect || option.parseArg === collectList) continue;
    let before: string | undefined;
    command.on(`option:${option.name()}`, (value: string) => {
      if (before !== undefined && before !== value) stderr.write(`weft: ${option.long} takes one value: only the last one is used\n`);
      before = value;
    });
  }
  for (const one of command.commands) noteRepeated(one, { stderr });
}

/** Returns a parser for whole numbers. `what` names the option in errors. */
export function integer(what: string, min: number, max: number): (value: string) => number {
  return (value) => {
    const number = Number(value);
    if (!/^\d+$/.test(value) || number < min || number > max)
      throw new UsageError(`${what} must be a whole number from ${min} to ${max}, not "${value}"`);
    return number;
  };
}
