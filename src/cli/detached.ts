// weft run -d and weft exec -d: start a program that survives this process and the daemon.
import type { Sandbox__Output } from "../api/generated/weft/v1/Sandbox.ts";
import { type Detached, startShim } from "../netns/shim.ts";
import { inheritedEnvironment, sandboxEnvironment } from "./environment.ts";
import { ELSEWHERE, identity, startExitCode, startFailure } from "./process.ts";
import type { User } from "./user.ts";

/** The exit code of `run` if the program isn't the reason for the failure. */
const FAILED = 125;

/** Why the program didn't start. */
export interface NotStarted {
  readonly failure: string;
  readonly exitCode: number;
}

export interface DetachOptions {
  readonly terminal: boolean;
  /** Whether the program's standard input stays open. */
  readonly interactive: boolean;
  /**
   * How much of its output is stored. Null: neither output nor exit code is, because the sandbox already stores those of its own program.
   */
  readonly logBytes: number | null;
  /** As in RunOptions. */
  readonly user?: User;
  readonly hidden?: readonly string[];
  /** Variables in addition to those of the sandbox. */
  readonly environment?: readonly string[];
}

export async function startDetached(
  sandbox: Sandbox__Output,
  argv: readonly string[],
  options: DetachOptions,
): Promise<Detached | NotStarted> {
  const { namespacePath, logPath, exitPath } = sandbox;
  const { terminal, interactive, logBytes, user, hidden } = options;
  const started = await startShim({
    ...{ namespacePath, argv, ...identity(sandbox), ...(user && { user }), ...(hidden && { hidden }) },
    env: { ...inheritedEnvironment(process.env, user), ...sandboxEnvironment(sandbox, options.environment) },
    input: terminal ? "terminal" : interactive ? "open" : "null",
    output: logBytes === null ? null : { logPath, logBytes, exitPath },
  });
  if ("pid" in started) return started;
  if ("errno" in started) return { failure: startFailure(argv[0]!, sandbox.name, started.errno), exitCode: startExitCode(started.errno) };
  const { reason } = started;
  return { failure: `sandbox ${sandbox.name}: ${reason}${/setns .*EINVAL/.test(reason) ? ELSEWHERE : ""}`, exitCode: FAILED };
}
