// The command line: takes argv and returns an exit code. 0: success. 1: the daemon refused, or the command failed; the reason is on stderr.
// 2: the command line is wrong. 78: the daemon's configuration is wrong, as in sysexits.h, or its CPU is too old, so systemd doesn't start
// it again. 77: another host has refused this user. `run` returns the exit code of its program, and as in Docker 125 if it fails itself.
//
// Only the module of the command that argv names is loaded, because loading all of them takes noticeably long.
import { Command, CommanderError, Option } from "commander";
import { documentPath } from "../base/paths.ts";
import { printable } from "../base/text-output.ts";
import { ConfigError, VERSION } from "../config/defaults.ts";
import { SshError } from "../remote/errors.ts";
import { EXIT_REFUSED } from "../remote/exit-codes.ts";
import { decodedWords, OVER_SSH } from "../remote/words.ts";
import { commandIndex, shortcutsText, withFullName, withPlainOptions } from "./arguments.ts";
import { noteRepeated, prepared } from "./command.ts";
import { withRemedy } from "./docker-words.ts";
import { ReportedError, UsageError } from "./errors.ts";
import type { CliHost, CliRun } from "./session.ts";

export type { CliHost, CliRun } from "./session.ts";

const EXIT_FAILED = 1;
const EXIT_USAGE = 2;
const EXIT_CONFIG = 78;
const EXIT_RUN_FAILED = 125;

/** The scripts of `weft completion` call this command: weft __complete -- WORDS... */
const COMPLETE = "__complete";

interface CommandModule {
  register(program: Command, host: CliRun): void;
}

interface CommandEntry {
  readonly summary: string;
  readonly load: () => Promise<CommandModule>;
}

const node = (): Promise<CommandModule> => import("./node.ts");
const keys = (): Promise<CommandModule> => import("./keys.ts");
const diagnostics = (): Promise<CommandModule> => import("./diagnostics.ts");

const START = `To use Weft in a Compose file, add the driver, and labels for HTTPS or an allowlist:

  networks: { default: { driver: weft } }
  services:
    web:
      labels: { weft.domain: shop.example.com, weft.egress: "db:5432, api.github.com:443" }

If the project already runs, first convert it in its folder: weft project convert
`;

const OWN_GROUP = "Daemon and command line:";

/** The commands, by their heading in `weft --help`. */
const GROUPS: Readonly<Record<string, Readonly<Record<string, CommandEntry>>>> = {
  "With Docker Compose:": {
    status: { summary: "Show the daemon's state and warnings", load: node },
    doctor: { summary: "Check this host and the paths to its peers, and suggest fixes", load: () => import("./doctor/doctor.ts") },
    warning: { summary: "Manage warnings: ls, accept, restore", load: () => import("./warning.ts") },
    observe: { summary: "Observe all of Docker's containers, on any network: on, off", load: () => import("./observe.ts") },
    map: { summary: "Show a live map of connections and dropped traffic in the browser", load: () => import("./map.ts") },
    connections: {
      summary: "Show connections and dropped traffic",
      load: () => import("./connections/command.ts"),
    },
    policy: {
      summary: "Manage allowlists and policies: suggest, check, allow, apply, ls, inspect, rm, explain",
      load: () => import("./policy.ts"),
    },
    drops: { summary: "Show why packets were dropped", load: diagnostics },
    domain: {
      summary: "Manage domains and certificates: ls, password, cert, renew, dns, ca, addresses",
      load: () => import("./domain.ts"),
    },
    service: { summary: "Manage services: create, ls, inspect, ps, update, rm", load: () => import("./service.ts") },
    project: {
      summary: "Manage Compose projects: convert, apply, ls, data, move, share, separate, stop, rm",
      load: () => import("./project.ts"),
    },
  },
  "Clusters and other hosts:": {
    cluster: {
      summary: "Manage this host's cluster: init, join, leave, recover, status, store, token, ca, keys",
      load: () => import("./cluster.ts"),
    },
    node: {
      summary: "Manage the hosts of the cluster: ls, inspect, update, promote, demote, rm",
      load: () => import("./cluster-nodes.ts"),
    },
    kubernetes: { summary: "Use Weft as the network of a Kubernetes cluster: manifest", load: () => import("./kubernetes.ts") },
    peer: { summary: "Manage static peers, which are hosts outside the cluster: add, rm, ls", load: () => import("./peer.ts") },
    sa: { summary: "Show the security associations of encrypted networks", load: keys },
  },
  "Laptops:": {
    forward: {
      summary: "Reach a network's services from this computer, or redirect a service to it",
      load: () => import("./forward.ts"),
    },
    grant: { summary: "Let a teammate use `weft forward`, and nothing else", load: () => import("./grant.ts") },
    tunnel: { summary: "Offer another host's API at a local socket, for gRPC clients", load: () => import("./tunnel.ts") },
  },
  "Sandboxes:": {
    run: { summary: "Create a sandbox and run a program in it", load: () => import("./run.ts") },
    sandbox: { summary: "Manage sandboxes: create, ls, inspect, update, rm, stop, rename, exec", load: () => import("./sandbox.ts") },
    vm: { summary: "Connect virtual machines to networks: create, ls, show, update, rm", load: () => import("./vm.ts") },
    logs: { summary: "Show the output of a program started with `run -d`", load: () => import("./logs.ts") },
    port: { summary: "List the port mappings of a sandbox", load: () => import("./ports.ts") },
    inspect: { summary: "Show details of sandboxes, networks and services as JSON", load: () => import("./inspect.ts") },
  },
  "Networks:": {
    network: {
      summary: "Manage networks: create, ls, inspect, rm, prune, expose, hide, connect, disconnect",
      load: () => import("./network.ts"),
    },
    route: {
      summary: "Manage routes to sandboxes from outside: ls, rm, config",
      load: () => import("./route.ts"),
    },
    dns: { summary: "Manage the DNS cache: flush", load: node },
  },
  "Traffic and troubleshooting:": {
    events: { summary: "Show events as they happen", load: () => import("./events.ts") },
    stats: { summary: "Show traffic per port of Weft's networks, and the engine's counters", load: () => import("./stats.ts") },
    trace: { summary: "Show the path of packets through the engine", load: diagnostics },
    fault: {
      summary: "Inject network faults between sandboxes, for tests: add, partition, ls, rm",
      load: () => import("./fault.ts"),
    },
    capture: { summary: "Capture frames as pcapng", load: () => import("./capture.ts") },
    fdb: { summary: "Show the port or host behind each MAC address of a network", load: diagnostics },
    neigh: { summary: "Show the addresses for which the engine answers ARP and neighbour discovery", load: diagnostics },
    vtep: { summary: "Show the hosts that receive a network's broadcasts", load: diagnostics },
    audit: { summary: "Check the engine's tables, and repair wrong entries", load: diagnostics },
  },
  [OWN_GROUP]: {
    daemon: { summary: "Run the daemon in the foreground", load: () => import("./daemon.ts") },
    gvproxy: { summary: "Replace gvproxy for podman machine and similar programs", load: () => import("./gvproxy.ts") },
    info: { summary: "Show the daemon's settings and the size of the data path", load: node },
    version: { summary: "Show the versions of this program and the daemon", load: node },
    completion: { summary: "Print a completion script for bash, zsh or fish", load: () => import("./completion/command.ts") },
  },
};

/** Commands that only Weft itself runs, over ssh. Help, man pages and completion leave them out. */
const HIDDEN: Readonly<Record<string, Pick<CommandEntry, "load">>> = {
  "dial-stdio": { load: () => import("./dial-stdio.ts") },
  "ssh-session": { load: () => import("./ssh-session.ts") },
};

const COMMANDS: Readonly<Record<string, Pick<CommandEntry, "load">>> = Object.assign({}, ...Object.values(GROUPS), HIDDEN);

/** Returns the command's name, before commander has any definitions. */
const commandName = (argv: readonly string[]): string | undefined => argv[commandIndex(argv)];

/** Returns the command that argv names with its options and subcommands; without a name, all commands with their names and summaries. */
export async function programFor(argv: readonly string[], host: CliRun): Promise<Command> {
  const program = prepared(new Command("weft"))
    .description("Container and VM networking in a single daemon")
    .version(VERSION, "-V, --version")
    .addOption(new Option(OVER_SSH).hideHelp())
    .configureOutput({
      writeOut: (text) => void host.stdout.write(text),
      writeErr: (text) => void host.stderr.write(text.replace(/^error: /, "weft: ")),
      outputError: (text, write) => write(withRemedy(text, argv)),
      getOutHelpWidth: () => host.columns ?? 120,
    })
    .addHelpText("before", START)
    .showHelpAfterError("(see --help)")
    .addHelpText(
      "after",
      `\n${shortcutsText()}\nRun \`weft COMMAND --help\` for options and examples. Documentation such as docs/networks.md is in ${documentPath("")}.\n`,
    );
  const wanted = commandName(argv);
  const entry = wanted === undefined || !Object.hasOwn(COMMANDS, wanted) ? undefined : COMMANDS[wanted];
  if (entry !== undefined) (await entry.load()).register(program, host);
  else {
    program.commandsGroup(OWN_GROUP).helpCommand(true);
    for (const [group, commands] of Object.entries(GROUPS)) {
      for (const [name, { summary }] of Object.entries(commands)) program.command(name).description(summary).helpGroup(group);
    }
  }
  return program;
}

/** Throws UsageError if `weft help` is asked about a command that doesn't exist. */
function checkHelped(argv: readonly string[]): void {
  const name = commandName(argv);
  if (name !== undefined && !Object.hasOwn(COMMANDS, name))
    throw new UsageError(`unknown command '${name}': \`weft --help\` lists all commands`);
}

/** Reports a failure on stderr, unless it already was, and returns the exit code. */
function exitCodeOf(error: unknown, host: CliHost): number {
  if (error instanceof CommanderError) {
    // Commander has printed the message. It also throws after --help and --version.
    return error.exitCode === 0 ? 0 : EXIT_USAGE;
  }
  if (error instanceof ReportedError) return EXIT_FAILED;
  host.stderr.write(`weft: ${printable(error instanceof Error ? error.message : String(error))}\n`);
  if (error instanceof SshError && error.reason === "refused") return EXIT_REFUSED;
  if (error instanceof ConfigError) return error.onCommandLine ? EXIT_USAGE : EXIT_CONFIG;
  return error instanceof UsageError ? EXIT_USAGE : EXIT_FAILED;
}

/** Runs one command line and returns the exit code. */
export async function runCli(given: readonly string[], host: CliHost): Promise<number> {
  let words: readonly string[];
  try {
    words = decodedWords(given);
  } catch (error) {
    return exitCodeOf(error, host);
  }
  const run: CliRun = { ...host, exitCode: 0, words };
  if (words[0] === COMPLETE) {
    const { complete } = await import("./completion/candidates.ts");
    return await complete(words.slice(2), run, (line) => programFor(line, run));
  }
  const argv = withFullName(words);
  try {
    const program = await programFor(argv, run);
    noteRepeated(program, run);
    if (words[0] === "help") checkHelped(argv);
    await program.parseAsync(withPlainOptions(argv, program), { from: "user" });
    return run.exitCode;
  } catch (error) {
    const code = exitCodeOf(error, host);
    // The laptop needs to know of a refusal, and then ends with 125 itself.
    const isForLaptop = code === EXIT_REFUSED && argv.includes(OVER_SSH);
    return code !== 0 && commandName(argv) === "run" && !isForLaptop ? EXIT_RUN_FAILED : code;
  }
}
