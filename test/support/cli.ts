// Runs the CLI in this process, and returns its output and exit code.
import { consumeUpTo } from "../../src/base/limited-input.ts";
import { type CliHost, runCli } from "../../src/cli/index.ts";
import type { DaemonFlags } from "../../src/config/defaults.ts";
import type { GvproxyFlags } from "../../src/config/gvproxy.ts";

export interface CliResult {
  readonly code: number;
  readonly stdout: string;
  readonly stderr: string;
  /** The flags that `weft daemon` was started with. */
  readonly daemon: DaemonFlags | undefined;
  /** The flags that `weft gvproxy` was started with. */
  readonly gvproxy: GvproxyFlags | undefined;
}

export interface CliSetting {
  readonly socketPath?: string;
  readonly env?: Readonly<Record<string, string>>;
  readonly columns?: number;
  readonly rows?: number;
  readonly terminal?: boolean;
  readonly interrupted?: AbortSignal;
  readonly inputClosed?: AbortSignal;
  /** What the user types. By default, standard input is empty. */
  readonly typed?: string;
  /** Receives stdout as it is printed. */
  readonly onOutput?: (text: string) => void;
}

export async function cli(argv: readonly string[], setting: CliSetting = {}): Promise<CliResult> {
  const stdout: Buffer[] = [];
  const stderr: string[] = [];
  let daemon: DaemonFlags | undefined;
  let gvproxy: GvproxyFlags | undefined;
  const host: CliHost = {
    env: { ...setting.env, ...(setting.socketPath === undefined ? {} : { WEFT_SOCKET: setting.socketPath }) },
    stdout: {
      write(text) {
        stdout.push(Buffer.from(text as string));
        setting.onOutput?.(String(text));
      },
    },
    stderr: { write: (text) => stderr.push(Buffer.from(text).toString()) },
    stdoutIsTerminal: setting.terminal ?? false,
    columns: setting.columns,
    size: () => (setting.columns === undefined ? null : { columns: setting.columns, rows: setting.rows ?? 24 }),
    readLine: async () => setting.typed ?? null,
    readInput: (bytesMax) => consumeUpTo([Buffer.from(setting.typed ?? "")], bytesMax),
    interrupted: () => setting.interrupted ?? new AbortController().signal,
    inputClosed: () => setting.inputClosed ?? new AbortController().signal,
    outputClosed: () => new AbortController().signal,
    async runDaemon(flags) {
      daemon = flags;
      return 0;
    },
    async runGvproxy(flags) {
      gvproxy = flags;
      return 0;
    },
    async purgeDaemon(flags, say) {
      daemon = flags;
      say("removed all of it");
      return 0;
    },
    async rollBackDaemon(flags, confirm) {
      await confirm({ since: "2027-01-09T12:00:00.000Z", losses: ["network lab is removed"] });
      daemon = flags;
    },
  };
  const code = await runCli(argv, host);
  return { code, stdout: Buffer.concat(stdout).toString(), stderr: stderr.join(""), daemon, gvproxy };
}
