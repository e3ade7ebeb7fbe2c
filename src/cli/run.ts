// weft run: creates a sandbox and runs a program in it.
//
// The program is a child of this process and uses its output streams. It only gets standard input with -i, so a shell loop that reads a
// list keeps its input. With -d, the parent is weft-shim (detached.ts). The daemon knows both processes. If they are killed, it removes a
// sandbox of --rm.
import { mkdirSync } from "node:fs";
import { dirname } from "node:path";
import type { Command } from "commander";
import type { Sandbox__Output } from "../api/generated/weft/v1/Sandbox.ts";
import { WeftError } from "../base/errors.ts";
import { replaceFileSync } from "../base/replace-file.ts";
import { processOf } from "../netns/process.ts";
import { addCommand, collect } from "./command.ts";
import { requireDaemonsHost } from "./daemons-host.ts";
import { startDetached } from "./detached.ts";
import { withDhcpNotice } from "./dhcp-wait.ts";
import { UsageError } from "./errors.ts";
import { groupOptions, SANDBOX_GROUPS } from "./option-groups.ts";
import { isLimited, type Privileges, privilegesOf, runInSandbox } from "./process.ts";
import { proxyExceptions } from "./proxy.ts";
import { createRequest, type SandboxFlags, sandboxOptions } from "./sandbox-flags.ts";
import type { CliRun, CliSession } from "./session.ts";
import { programUser, type User } from "./user.ts";
import { byteSize, pairs } from "./values.ts";

interface RunFlags extends SandboxFlags {
  readonly name?: string;
  readonly rm?: boolean;
  readonly detach?: boolean;
  readonly tty?: boolean;
  readonly interactive?: boolean;
  readonly logOpt?: readonly string[];
  readonly user?: string;
}

const LOG_BYTES_DEFAULT = 16 * 2 ** 20;
const LOG_BYTES_MIN = 2 ** 12;
/** `weft logs` reads the whole log into memory. */
const LOG_BYTES_MAX = 2 ** 31;

function privileges(session: CliSession, user: User | undefined, sandbox: Sandbox__Output): Privileges {
  const isRoot = (user?.uid ?? process.getuid?.()) === 0;
  if (isLimited(sandbox) && isRoot)
    session.report(
      "the program runs as root, which can bypass --egress through the host's file system: use --user to run it as another user",
    );
  return privilegesOf(sandbox, session.socketPath, user);
}

async function create(session: CliSession, argv: readonly string[], flags: RunFlags): Promise<Sandbox__Output> {
  const request = createRequest(flags.name, flags, session.host.env);
  const call = session.client.call("sandbox", "Create", {
    ...request,
    removeOnExit: flags.rm ?? false,
    supervisor: processOf(process.pid),
    argv: [...argv],
  });
  const { sandbox } = await withDhcpNotice(session, request.attachments, call);
  await requireDaemonsHost(session, "run", sandbox!.hostsPath || sandbox!.namespacePath).catch(async (error: Error) => {
    await remove(session, sandbox!);
    throw error;
  });
  session.reportWarnings(sandbox!.warnings);
  return sandbox!;
}

/** Removes the sandbox. A failure is reported, but doesn't change the exit code, which is the program's. */
async function remove(session: CliSession, sandbox: Sandbox__Output): Promise<void> {
  try {
    await session.client.call("sandbox", "Remove", { sandbox: sandbox.id, force: true });
  } catch (error) {
    // The daemon has already removed it.
    if (error instanceof WeftError && error.code === "NOT_FOUND") return;
    session.report(`sandbox ${sandbox.name} was not removed: ${(error as Error).message}`);
  }
}

/** Tells the daemon which processes are running. Ignores failures, because a restarting daemon looks for the processes itself. */
async function reportStart(session: CliSession, sandbox: Sandbox__Output, pid: number, supervisorPid: number): Promise<void> {
  const program = processOf(pid);
  if (program === null) return;
  await session.client
    .call("sandbox", "Started", { sandbox: sandbox.id, process: program, supervisor: processOf(supervisorPid) })
    .catch(() => {});
}

/** Writes the exit code for the daemon to show. The file appears complete or not at all. */
function writeExitCode({ exitPath }: Sandbox__Output, code: number): void {
  try {
    mkdirSync(dirname(exitPath), { recursive: true, mode: 0o700 });
    replaceFileSync(exitPath, `${code}\n`);
  } catch {
    // The caller still gets the exit code from this process.
  }
}

const SHOWN_MAX = 20;

/** Reports what else a program with --egress tried to reach, so its user learns what it needs. */
async function reportRefused(session: CliSession, sandbox: Sandbox__Output): Promise<void> {
  if (!isLimited(sandbox)) return;
  const refused = await session.client.call("sandbox", "ListRefused", { sandbox: sandbox.id }).catch(() => null);
  if (!refused?.destinations.length) return;
  const { destinations, warnings } = refused;
  session.reportWarnings(warnings);
  const times = (count: number): string => (count === 1 ? "once" : `${count} times`);
  const shown = destinations.slice(-SHOWN_MAX).map(({ destination, count }) => `${destination} (${times(Number(count))})`);
  const others = destinations.length - shown.length;
  session.report(`refused: ${shown.join(", ")}${others === 0 ? "" : `, and ${others} more`}`);
}

/** An unknown user is refused before the sandbox is created. */
const wantedUser = ({ user }: RunFlags): User | undefined => (user === undefined ? undefined : programUser(user));

async function foreground(session: CliSession, argv: readonly string[], flags: RunFlags): Promise<void> {
  const user = wantedUser(flags);
  const sandbox = await create(session, argv, flags);
  let reported: Promise<void> | undefined;
  try {
    const given = privileges(session, user, sandbox);
    const code = await runInSandbox(sandbox, argv, {
      ...given,
      environment: await proxyExceptions(session, sandbox),
      terminal: flags.tty ?? false,
      interactive: flags.interactive ?? false,
      onStart: (pid) => {
        reported = reportStart(session, sandbox, pid, process.pid);
      },
    });
    session.host.exitCode = code;
    await reportRefused(session, sandbox);
    // Even with --rm, for the event of its end.
    writeExitCode(sandbox, code);
  } finally {
    await reported;
    if (flags.rm) await remove(session, sandbox);
  }
}

async function background(session: CliSession, argv: readonly string[], flags: RunFlags, logBytes: number): Promise<void> {
  const user = wantedUser(flags);
  const sandbox = await create(session, argv, flags);
  const given = privileges(session, user, sandbox);
  const started = await startDetached(sandbox, argv, {
    ...{ terminal: flags.tty ?? false, interactive: flags.interactive ?? false, logBytes, ...given },
    environment: await proxyExceptions(session, sandbox),
  });
  if ("failure" in started) {
    if (flags.rm) await remove(session, sandbox);
    else writeExitCode(sandbox, started.exitCode);
    session.report(started.failure);
    session.host.exitCode = started.exitCode;
    return;
  }
  await reportStart(session, sandbox, started.pid, started.shimPid);
  session.print(`${sandbox.id}\n`);
  if (!session.quiet) session.host.stderr.write(`weft: process ${started.pid}, output in ${sandbox.logPath}\n`);
}

function logSize(options: readonly string[] | undefined): number {
  const { "max-size": size, ...others } = pairs(options);
  const [unknown] = Object.keys(others);
  if (unknown !== undefined) throw new UsageError(`unknown log opt '${unknown}': only max-size is supported`);
  const bytes = size === undefined ? LOG_BYTES_DEFAULT : byteSize("max-size", size);
  if (bytes < LOG_BYTES_MIN) throw new UsageError(`invalid max-size "${size}": at least 4k`);
  if (bytes > LOG_BYTES_MAX) throw new UsageError(`invalid max-size "${size}": at most 2g`);
  return bytes;
}

export function register(program: Command, host: CliRun): void {
  const command = sandboxOptions(
    addCommand<RunFlags>(program, host, {
      usage: "run <command...>",
      summary: "Create a sandbox and run a program in it; the exit code is the program's",
      examples: [
        "weft run --rm --network web -- ping -c3 10.1.0.3",
        "weft run -it --rm --network web -- sh",
        "weft run -i --rm --network web -- python3 - < script.py",
        "weft run -d --name api --network web,ip=10.1.0.9 -- python3 -m http.server",
        "weft run --rm --network web --network back -- sh",
        "weft run --rm -e MODE=test -e LANG --env-from app.env -- env",
        "weft run --rm --egress 'github.com,*.example.com:443' --user agent -- ./agent   # allows only these, and reports what was blocked",
      ],
      remote: "there",
      needsRoot: "enters",
      async run(session, argv, flags) {
        const logBytes = logSize(flags.logOpt);
        await (flags.detach ? background(session, argv, flags, logBytes) : foreground(session, argv, flags));
      },
    })
      .passThroughOptions()
      .option("--name <name>", "name of the sandbox (default: chosen by Weft)")
      .option("--rm", "remove the sandbox when the program exits")
      .option("-d, --detach", "run the program in the background and print the sandbox's id; `weft logs` shows the output")
      .option(
        "-u, --user <name|uid[:group|gid]>",
        "run the program as this host user, with a minimal environment; -e adds variables (default: the current user)",
      )
      .option("-t, --tty", "allocate a pseudo-terminal for the program")
      .option("-i, --interactive", "pass standard input to the program; with -t, from your terminal; with -d, keep its input open")
      .option("--log-opt <key=value>", "with -d: max-size=SIZE limits the stored output (default: 16m)", collect),
  );
  groupOptions(command, SANDBOX_GROUPS);
}
