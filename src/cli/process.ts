// Runs a program in a sandbox, passes signals on to it, and returns its exit code. As with `env` and `docker run`, that is 127 if the
// program doesn't exist, 126 if it can't be executed, and 128 + n if signal n ended it.
import { existsSync, readFileSync, statSync } from "node:fs";
import { hostname as hostName } from "node:os";
import { resolve } from "node:path";
import type { Sandbox__Output } from "../api/generated/weft/v1/Sandbox.ts";
import { WeftError } from "../base/errors.ts";
import { statField } from "../base/proc-stat.ts";
import { type ChildExit, type ProcessOptions, runProcess } from "../netns/process.ts";
import { withTerminal } from "../netns/terminal.ts";
import { inheritedEnvironment, sandboxEnvironment } from "./environment.ts";
import type { User } from "./user.ts";

/**
 * The signals to pass on: all that Node can handle, except those that suspend a process. ^Z must suspend both this process and the program.
 */
const FORWARDED = [
  ...(["SIGINT", "SIGTERM", "SIGHUP", "SIGQUIT", "SIGUSR1", "SIGUSR2"] as const),
  ...(["SIGALRM", "SIGVTALRM", "SIGPROF", "SIGIO", "SIGPWR", "SIGCONT", "SIGWINCH"] as const),
];
/** Signals that a terminal sends to its whole foreground process group. The program has received these already. */
const FROM_TERMINAL: readonly string[] = ["SIGINT", "SIGQUIT", "SIGCONT", "SIGWINCH"];

const SIGNALLED = 128;
const NAMESPACE_GONE = ": its namespace is gone; remove the sandbox and create it again";

/** Reports whether this process is in the foreground process group of its terminal (proc(5): field 5 is pgrp, field 8 is tpgid). */
function isForeground(): boolean {
  const stat = readFileSync("/proc/self/stat", "utf8");
  return statField(stat, 5) === statField(stat, 8);
}

interface Forwarding {
  /** Passes on the signals that arrived before the program started, and all later ones. */
  to(pid: number): void;
  stop(): void;
}

/**
 * Handles signals from before the program starts. Otherwise a signal that ended this process between the program's start and the report of
 * its pid would leave the sandbox behind. `ownTerminal`: the program has its own terminal, and so its own process group.
 */
function forwardSignals(ownTerminal: boolean): Forwarding {
  const early: NodeJS.Signals[] = [];
  let pid: number | undefined;
  const send = (signal: NodeJS.Signals): void => {
    if (pid === undefined) {
      early.push(signal);
      return;
    }
    try {
      process.kill(pid, signal);
    } catch {
      // The program has just ended.
    }
  };
  // netns/terminal.ts passes on the size of a terminal.
  const forwarded = FORWARDED.filter((signal) => !ownTerminal || signal !== "SIGWINCH");
  const handlers = forwarded.map((signal) => {
    const handler = (): void => {
      if (pid !== undefined && !ownTerminal && FROM_TERMINAL.includes(signal) && isForeground()) return;
      send(signal);
    };
    process.on(signal, handler);
    return [signal, handler] as const;
  });
  return {
    to(program) {
      pid = program;
      for (const signal of early.splice(0)) send(signal);
    },
    stop() {
      for (const [signal, handler] of handlers) process.removeListener(signal, handler);
    },
  };
}

const exitCode = ({ code, signal }: ChildExit): number => code ?? SIGNALLED + (signal ?? 0);

/** Returns the host name and the files /etc/resolv.conf, hosts and hostname that the program sees, if they aren't the host's. */
export function identity({
  hostname,
  domainname,
  resolvConfPath,
  hostsPath,
  hostnamePath,
}: Sandbox__Output): Pick<ProcessOptions, "hostname" | "domainname" | "files"> {
  const files = [
    { source: resolvConfPath, target: "/etc/resolv.conf" },
    { source: hostsPath, target: "/etc/hosts" },
    { source: hostnamePath, target: "/etc/hostname" },
  ].filter(({ source }) => source !== "");
  // As in Docker, a sandbox with the host's network stack can still have its own host name.
  const asHost = hostnamePath === "" && domainname === "" && (hostname === "" || hostname === hostName());
  return { ...(asHost ? {} : { hostname, domainname }), ...(files.length === 0 ? {} : { files }) };
}

/** The user that a program runs as, and whether it could bypass its sandbox's limits. */
export interface Privileges {
  readonly user?: User;
  readonly hidden?: readonly string[];
}

/** Reports whether the sandbox, or one of its networks, has a list of what may be reached. */
export const isLimited = ({ egress, endpoints }: Sandbox__Output): boolean =>
  egress.length > 0 || endpoints.some(({ network }) => network?.options["weft.egress"] !== undefined);

/** The privileges of a program that has to obey the sandbox's list. `user` undefined: the caller. */
export const privilegesOf = (sandbox: Sandbox__Output, socketPath: string, user: User | undefined): Privileges => ({
  ...(user === undefined ? {} : { user }),
  ...(isLimited(sandbox) ? { hidden: [resolve(socketPath)] } : {}),
});

export interface RunOptions {
  /** Whether the program gets a terminal (-t), and whether it gets standard input (-i). */
  readonly terminal?: boolean;
  readonly interactive?: boolean;
  /** The user that the program runs as. Absent: the caller. */
  readonly user?: User;
  /** As in ProcessOptions. */
  readonly hidden?: readonly string[];
  /** Variables in addition to those of the sandbox, in the same form. */
  readonly environment?: readonly string[];
  onStart?(pid: number): void;
}

/** Returns the program's exit code. */
export async function runInSandbox(sandbox: Sandbox__Output, argv: readonly string[], options: RunOptions = {}): Promise<number> {
  const forwarding = forwardSignals(options.terminal ?? false);
  const run = (terminal?: number): Promise<ChildExit> =>
    runProcess({
      namespacePath: sandbox.namespacePath,
      argv,
      env: { ...inheritedEnvironment(process.env, options.user), ...sandboxEnvironment(sandbox, options.environment) },
      ...identity(sandbox),
      ...(options.user === undefined ? {} : { user: { uid: options.user.uid, gid: options.user.gid } }),
      ...(options.hidden === undefined ? {} : { hidden: options.hidden }),
      ...(terminal === undefined ? { input: options.interactive ?? false } : { terminal }),
      onSpawn: (pid) => {
        forwarding.to(pid);
        options.onStart?.(pid);
      },
    });
  try {
    return exitCode(await (options.terminal ? withTerminal({ input: options.interactive ?? false }, run) : run()));
  } catch (error) {
    if (error instanceof WeftError) throw error;
    const { code, syscall, message } = error as NodeJS.ErrnoException;
    if (syscall === "execve" && code !== undefined) {
      process.stderr.write(`weft: ${startFailure(argv[0]!, sandbox.name, code)}\n`);
      return startExitCode(code);
    }
    const gone =
      code !== "ENOENT" ? "" : sandbox.joinedTo !== "" ? ": the sandbox whose network stack it shares was removed" : NAMESPACE_GONE;
    const hint = code === "EPERM" ? "; run weft as root, because only root can enter a namespace" : code === "EINVAL" ? ELSEWHERE : gone;
    throw new WeftError(code === "EPERM" ? "PERMISSION_DENIED" : "UNAVAILABLE", `cannot enter sandbox ${sandbox.name}: ${message}${hint}`);
  } finally {
    forwarding.stop();
  }
}

/** For EINVAL from setns(2): the namespace's file is an empty one, because its mount isn't visible here. */
export const ELSEWHERE = "; if the daemon runs in another mount namespace (a container, `ip netns exec`), run weft there";

const NOT_FOUND = 127;
const NOT_EXECUTABLE = 126;

/** `errno`: the name of the error from execve(2). */
export const startExitCode = (errno: string): number => (errno === "ENOENT" || errno === "ENOTDIR" ? NOT_FOUND : NOT_EXECUTABLE);

/** "alpine:3", "ghcr.io/owner/name" */
const IMAGE = /^([\w.-]+\/)*[\w-]+:[\w.-]+$|^[\w-]+(\.[\w-]+)+(:\d+)?\/[\w./-]+$/;
/** "grafana/grafana" */
const IMAGE_OR_PATH = /^[\w-]+\/[\w-]+$/;
const ONLY_PROGRAMS = "Weft has no images, and only runs programs of this host";

/** Explains in Docker's words why the program didn't start, and adds what to do. */
export function startFailure(program: string, sandbox: string, errno: string): string {
  return `cannot run "${program}" in sandbox ${sandbox}: ${reason(program, errno)}`;
}

function reason(program: string, errno: string): string {
  switch (errno) {
    case "ENOENT":
      if (program === "") return "its name is empty";
      if (IMAGE.test(program)) return "no such program; Weft has no images: `weft run -- PROGRAM` runs a program of this host";
      if (!program.includes("/")) return `executable file not found in $PATH; ${ONLY_PROGRAMS}`;
      if (existsSync(program)) return "its interpreter doesn't exist (the one in its first line, or its loader)";
      if (IMAGE_OR_PATH.test(program)) return `no such file or directory; ${ONLY_PROGRAMS}`;
      return "no such file or directory";
    case "ENOTDIR":
      return "no such file or directory";
    case "EACCES":
      if (isFolder(program)) return "is a directory";
      return "permission denied: is it executable (chmod +x)?";
    case "ENOEXEC":
      return "exec format error: it is a program for another architecture, or a script without #!INTERPRETER in its first line";
    case "E2BIG":
      return "argument list too long: its arguments and variables exceed the kernel's limit";
    default:
      return errno;
  }
}

function isFolder(path: string): boolean {
  try {
    return statSync(path).isDirectory();
  } catch {
    return false;
  }
}
