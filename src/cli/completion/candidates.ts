// What can follow at the cursor of a command line. Commands and options come from the definitions that also produce the help. A value's
// meaning follows from its name in these definitions: `<network>` is the name of a network, `<file>` is left to the shell.
import type { Command, Option } from "commander";
import { socketPath } from "../../config/defaults.ts";
import { chosenHost } from "../../remote/host.ts";
import { PROGRAM_COMMANDS, SHORTCUTS, withFullName } from "../arguments.ts";
import type { CliRun } from "../session.ts";
import { filterKeys, filterValues } from "./filters.ts";
import {
  type Candidate,
  certificates,
  domainNames,
  domains,
  type Find,
  faults,
  machines,
  networks,
  nodes,
  peers,
  policies,
  projects,
  removableNetworks,
  routes,
  sandboxes,
  services,
  tokens,
} from "./objects.ts";

/** Exit codes: the candidates are printed, or the shell completes the name of a file or of a program. */
const PRINTED = 0;
const FILE_NAME = 1;
const PROGRAM_NAME = 2;

/** How long the daemon may take, including the login at another host. The user has pressed a key and is waiting. */
const ANSWER_MS = 2000;

/** Objects that the daemon knows, by the name of the argument or of the option's value. */
const OBJECTS: Readonly<Record<string, readonly Find[]>> = {
  network: [networks],
  sandbox: [sandboxes],
  "sandbox[:alias]": [sandboxes],
  service: [services],
  peer: [peers],
  node: [nodes],
  token: [tokens],
  object: [sandboxes, networks, services],
  target: [sandboxes, networks],
  destination: [sandboxes],
  policy: [policies],
  project: [projects],
  fault: [faults],
  vm: [machines],
  // The two sides of policies and faults.
  ...Object.fromEntries(["from", "to", "word", "sandboxes", "others"].map((name) => [name, [sandboxes, services]])),
};

/** Where the name doesn't tell: for a command's argument, or for one of its options. */
const SOME_OBJECTS: Readonly<Record<string, readonly Find[]>> = {
  "network rm": [removableNetworks],
  "vm update": [machines],
  "route rm": [routes],
  "domain renew": [domainNames],
  "domain cert --rm": [certificates],
  "service update --domain-rm": [domains],
};

/** The options of networks that users write by hand. Docker's long names are left out. */
export const NETWORK_OPTIONS = [
  ...["parent", "macvlan_mode", "ipvlan_mode", "encrypted", "weft.dhcp", "weft.probe", "weft.discover", "weft.egress", "weft.ingress"],
  ...["weft.encapsulate", "weft.fdb.age", "weft.fdb.limit", "weft.multicast.snooping", "weft.ports.masquerade"],
];

/** The keys of options that take `key=value`. */
const KEYS: Readonly<Record<string, () => Promise<Candidate[]>>> = {
  "network create --opt": async () => NETWORK_OPTIONS.map((key) => ({ text: `${key}=` })),
  "daemon --set": async () => (await import("../../config/schema.ts")).SETTINGS.map(({ path }) => ({ text: `${path}=` })),
};

/**
 * Values of arguments and options that are always the same. The help of each option lists them too. "node --availability" is this option of
 * `weft node` commands.
 */
export const VALUES: Readonly<Record<string, readonly string[]>> = {
  shell: ["bash", "zsh", "fish"],
  speaker: ["bird", "frr"],
  target: ["underlay"],
  "--type": ["sandbox", "network", "service"],
  "--format": ["table", "json"],
  "--driver": ["bridge", "overlay", "routed", "macvlan", "ipvlan"],
  "--scope": ["local", "global"],
  "--ipam-driver": ["default", "null"],
  "--endpoint-mode": ["vip", "dnsrr"],
  "--affinity": ["client", "none"],
  "--prefer": ["near", "none"],
  "--availability": ["active", "drain"],
  "node --availability": ["active", "pause", "drain"],
  "--role": ["worker", "manager"],
  "--wake-by": ["all", "none"],
  "--esp-transport": ["udp", "raw"],
  "--log-level": ["trace", "debug", "info", "warn", "error", "fatal", "silent"],
  "--log-format": ["json", "text"],
};

/** Names of values that the shell completes. */
const FILES = ["file", "path", "folder"];

/** Where the cursor is, according to the words before it. */
interface Cursor {
  readonly command: Command;
  /** How many arguments the command already has. */
  readonly count: number;
  /** Whether Weft reads no more options: after `--`, and in the command line of a program. */
  readonly optionsOver: boolean;
  /** The option whose value comes next. */
  readonly option: Option | undefined;
  /** The values of -H and --socket. */
  readonly host: string | undefined;
  readonly socket: string | undefined;
}

const findOption = (command: Command, name: string): Option | undefined =>
  command.options.find(({ long, short }) => name === long || name === short);

/** Returns the option whose value is the next word, for `--name` and for the last letter of `-abc`. */
function optionBefore(command: Command, word: string): Option | undefined {
  if (word.includes("=")) return undefined;
  if (word.startsWith("--")) return findOption(command, word);
  const options = [...word.slice(1)].map((letter) => findOption(command, `-${letter}`));
  // In -p80, the value is in the word.
  return options.slice(0, -1).some((option) => option?.required) ? undefined : options.at(-1);
}

function placeOf(program: Command, words: readonly string[]): Cursor {
  let command = program;
  let count = 0;
  let optionsOver = false;
  let option: Option | undefined;
  let host: string | undefined;
  let socket: string | undefined;
  for (const word of words) {
    if (option !== undefined) {
      if (option.long === "--host") host = word;
      if (option.long === "--socket") socket = word;
      option = undefined;
    } else if (word === "--") {
      optionsOver = true;
    } else if (/^-./.test(word) && !optionsOver) {
      const before = optionBefore(command, word);
      if (before?.required) option = before;
      host = /^(?:--host=|-H=?)(.+)/.exec(word)?.[1] ?? host;
      if (word.startsWith("--socket=")) socket = word.slice("--socket=".length);
    } else {
      const next = command.commands.find((one) => one.name() === word || one.aliases().includes(word));
      if (next === undefined) count += 1;
      else command = next;
      optionsOver ||= count > 0 && PROGRAM_COMMANDS.includes(command.name());
    }
  }
  return { command, count, optionsOver, option, host, socket };
}

/** "network rm" */
export const nameOf = (command: Command): string =>
  command.parent === null || command.parent.parent === null ? command.name() : `${command.parent.name()} ${command.name()}`;

function commandsOf(command: Command): Candidate[] {
  const commands = command.createHelp().visibleCommands(command);
  const shortcuts = command.parent === null ? Object.entries(SHORTCUTS) : [];
  return [
    ...commands.map((one) => ({ text: one.name(), about: one.description() })),
    ...shortcuts.map(([name, full]) => ({ text: name, about: `same as weft ${full.join(" ")}` })),
  ];
}

const optionsOf = (command: Command): Candidate[] =>
  command
    .createHelp()
    .visibleOptions(command)
    .map(({ long, short, description }) => ({ text: long ?? short!, about: description }));

/** Asks the daemon. If it is down, there are no candidates, because an error would disturb the user's typing. */
async function objects(finds: readonly Find[], { host: given, socket }: Cursor, env: CliRun["env"]): Promise<Candidate[]> {
  const { ApiClient } = await import("../../api/client.ts");
  let client: InstanceType<typeof ApiClient> | undefined;
  let late: NodeJS.Timeout | undefined;
  try {
    const host = chosenHost(given, env);
    // ssh must ask for no password. The variables also reach the ssh for a jump host, which the setting doesn't.
    const ssh = { settings: ["BatchMode=yes"], env: { ...env, SSH_ASKPASS_REQUIRE: "force", SSH_ASKPASS: "false" } };
    const asked = new ApiClient(host === null ? socketPath(socket, env) : { host, socketPath: socket, ssh });
    client = asked;
    // A call that has reached the daemon would keep the process alive.
    const giveUp = (): void => {
      asked.close();
      process.exit(PRINTED);
    };
    late = setTimeout(giveUp, ANSWER_MS).unref();
    return (await Promise.all(finds.map((find) => find(asked)))).flat();
  } catch {
    return [];
  } finally {
    clearTimeout(late);
    client?.close();
  }
}

/**
 * Prints the candidates for the last of `words`, and returns the exit code. `programFor` returns the definition of the command in a line.
 */
export async function complete(
  words: readonly string[],
  run: CliRun,
  programFor: (line: readonly string[]) => Promise<Command>,
): Promise<number> {
  const line = withFullName(words.slice(words[0] === "help" ? 1 : 0, -1));
  const place = placeOf(await programFor(line), line);
  const { command, count, optionsOver } = place;
  const current = words.at(-1) ?? "";
  const ask = (finds: readonly Find[]): Promise<Candidate[]> => objects(finds, place, run.env);
  const print = (candidates: readonly Candidate[], prefix = ""): number => {
    for (const { text, about = "" } of candidates) {
      if (`${prefix}${text}`.startsWith(current)) run.stdout.write(`${prefix}${text}${about && `\t${about}`}\n`);
    }
    return PRINTED;
  };

  const [, name] = (place.option === undefined && !optionsOver && /^(--[\w-]+)=/.exec(current)) || [];
  const option = place.option ?? (name === undefined ? undefined : findOption(command, name));
  if (option === undefined && current.startsWith("-") && !optionsOver) return print(optionsOf(command));
  if (option === undefined && command.commands.length > 0) return print(count === 0 ? commandsOf(command) : []);

  const argument = command.registeredArguments[count] ?? command.registeredArguments.findLast(({ variadic }) => variadic);
  const value = option === undefined ? argument?.name() : /<(.*)>/.exec(option.flags)?.[1];
  if (value === undefined) return print([]);
  if (value === "command") return argument === command.registeredArguments[count] ? PROGRAM_NAME : FILE_NAME;
  if (FILES.includes(value)) return FILE_NAME;
  const before = name === undefined ? "" : `${name}=`;
  const path = nameOf(command);
  if (option?.long === "--filter") {
    const [, key] = /^([^=]+)=/.exec(current.slice(before.length)) ?? [];
    if (key === undefined) return print(filterKeys(path), before);
    const values = filterValues(path, key);
    return print(typeof values === "function" ? await ask([values]) : values.map((text) => ({ text })), `${before}${key}=`);
  }
  const spot = option === undefined ? path : `${path} ${option.long}`;
  if (Object.hasOwn(KEYS, spot)) return print(await KEYS[spot]!(), before);
  const fixed =
    VALUES[`${command.parent?.name()} ${option?.long}`] ??
    VALUES[option?.long ?? value] ??
    (/^\w+(\|\w+)+$/.test(value) ? value.split("|") : []);
  const finds = SOME_OBJECTS[spot] ?? OBJECTS[value] ?? [];
  return print([...fixed.map((text) => ({ text })), ...(finds.length === 0 ? [] : await ask(finds))], before);
}
