// Rewrites the command line as Docker users type it to what commander reads:
//
//   weft ps, weft rm a               commands for sandboxes without the word `sandbox`
//   weft help rm                     the same as `weft rm --help`
//   --ipv6=false, -d=1               switches with a value, as Go programs accept them
//   -p=80, -dp=80                    a "=" between a short option and its value
//   gvproxy -mtu 1500                long options with one dash
//
// The arguments of a program started by `run` or `exec` stay as they are.
import type { Command } from "commander";
import { UsageError } from "./errors.ts";

const GLOBAL_OPTIONS_WITH_VALUE = ["-H", "--host", "--socket", "--format"];

/** Docker's short commands, with their full names here. */
export const SHORTCUTS: Readonly<Record<string, readonly string[]>> = {
  ...Object.fromEntries(["create", "exec", "ls", "rename", "rm", "stop", "update"].map((name) => [name, ["sandbox", name]])),
  ps: ["sandbox", "ls"],
  connect: ["network", "connect"],
  disconnect: ["network", "disconnect"],
  swarm: ["cluster"],
};

/** Returns the position of the command's name; -1: none. */
export function commandIndex(argv: readonly string[]): number {
  for (let at = 0; at < argv.length; at += 1) {
    const word = argv[at]!;
    if (word === "help") continue;
    if (!word.startsWith("-")) return at;
    if (GLOBAL_OPTIONS_WITH_VALUE.includes(word)) at += 1;
  }
  return -1;
}

/** Explains the shortcuts, for `weft --help`. */
export function shortcutsText(): string {
  const lines = ["sandbox", "network"].map((group) => {
    const names = Object.keys(SHORTCUTS).filter((name) => SHORTCUTS[name]![0] === group);
    return `  ${names.join(", ")}: the commands of \`weft ${group}\`\n`;
  });
  return `Short forms, as in Docker:\n${lines.join("")}  swarm: \`weft cluster\`\n`;
}

/** Replaces a shortcut with the full name of the command, and `help` before a command with --help. */
export function withFullName(argv: readonly string[]): readonly string[] {
  if (argv[0] === "help" && argv.length > 1) return [...withFullName(argv.slice(1)), "--help"];
  const at = commandIndex(argv);
  const word = argv[at] ?? "";
  if (word === "gvproxy") return [...argv.slice(0, at + 1), ...argv.slice(at + 1).map((one) => one.replace(/^-(?=[a-zA-Z][\w-])/, "--"))];
  return Object.hasOwn(SHORTCUTS, word) ? [...argv.slice(0, at), ...SHORTCUTS[word]!, ...argv.slice(at + 1)] : argv;
}

const TRUE = /^(1|t|T|true|TRUE|True)$/;
const FALSE = /^(0|f|F|false|FALSE|False)$/;
/** Commands whose first argument is followed by those of a program. */
export const PROGRAM_COMMANDS = ["run", "exec"];

/** Rewrites options with "=". `program` knows the options of the command that argv names. Throws UsageError for an invalid value. */
export function withPlainOptions(argv: readonly string[], program: Command): string[] {
  let command = program;
  const words: string[] = [];
  for (let at = 0; at < argv.length; at += 1) {
    const word = argv[at]!;
    const short = shortOptions(command, word);
    if (short !== null) {
      words.push(...short);
      continue;
    }
    const [, name, value] = /^(-\w|--[\w-]+)(?:=(.*))?$/s.exec(word) ?? [];
    if (name === undefined) {
      const next = command.commands.find((one) => one.name() === word || one.aliases().includes(word));
      if (word === "--" || (next === undefined && PROGRAM_COMMANDS.includes(command.name()))) return [...words, ...argv.slice(at)];
      command = next ?? command;
      words.push(word);
      continue;
    }
    const option = command.options.find(({ long, short }) => name === long || name === short);
    if (option?.isBoolean() && value !== undefined && name === option.long) words.push(...longSwitch(command, name, value));
    else words.push(word);
    // The next word is the option's value, even if it looks like an option.
    if (option?.required && value === undefined && at + 1 < argv.length) words.push(argv[++at]!);
  }
  return words;
}

/** Rewrites `-abc=value`, where the value belongs to c and the others are switches; null: the word doesn't have this form. */
function shortOptions(command: Command, word: string): string[] | null {
  const [, letters, value = ""] = /^-(\w+)=(.*)$/s.exec(word) ?? [];
  if (letters === undefined) return null;
  const options = [...letters].map((letter) => command.options.find(({ short }) => short === `-${letter}`));
  const last = options.pop();
  if (last === undefined || !options.every((option) => option?.isBoolean())) return null;
  const before = letters.length > 1 ? [`-${letters.slice(0, -1)}`] : [];
  if (last.isBoolean() && last.long !== undefined) return [...before, ...longSwitch(command, last.long, value)];
  return last.required ? [...before, last.short!, value] : null;
}

/** Rewrites `--name=value` to `--name`, `--no-name` or nothing. */
function longSwitch(command: Command, name: string, value: string): string[] {
  if (TRUE.test(value)) return [name];
  if (!FALSE.test(value)) throw new UsageError(`invalid argument "${value}" for "${name}": give true or false`);
  const negated = name.replace(/^--/, "--no-");
  return command.options.some(({ long }) => long === negated) ? [negated] : [];
}
