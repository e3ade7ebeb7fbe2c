// One run of the command line: its environment, the global options, the connection to the daemon, and how results are printed.
//
// `--format table`, the default, is for reading. `json` is for programs; a list is one JSON array. Anything else is a Go template that is
// applied to each object, and `table {{.A}}\t{{.B}}` prints the results as a table. `-q` only prints ids.
import type { ApiClient, RemoteDaemon } from "../api/client.ts";
import { WeftError } from "../base/errors.ts";
import { printable, printableInLine } from "../base/text-output.ts";
import type { ConfirmRollback, DaemonFlags } from "../config/defaults.ts";
import type { GvproxyFlags } from "../config/gvproxy.ts";
import { localSocketPath } from "../config/socket.ts";
import type { SshHost } from "../remote/host.ts";
import type { SshOptions } from "../remote/ssh.ts";
import { ReportedError, UsageError } from "./errors.ts";
import { HEADING_FUNCTIONS } from "./template/functions.ts";
import { compileTemplate } from "./template/template.ts";
import { METHODS } from "./template/values.ts";
import { table } from "./text.ts";

/** What the process provides. Tests provide their own. */
export interface CliHost {
  readonly env: Readonly<Record<string, string | undefined>>;
  readonly stdout: { write(text: string | Uint8Array): unknown };
  readonly stderr: { write(text: string | Uint8Array): unknown };
  readonly stdoutIsTerminal: boolean;
  /** The width of the terminal; undefined: there is no terminal, or its width is unknown. */
  readonly columns: number | undefined;
  /** The current size of the terminal, for commands that draw on it; null: there is none, or its size is unknown. */
  size(): { readonly columns: number; readonly rows: number } | null;
  /** Reads a line from standard input, without the line break; null: there is none. */
  readLine(): Promise<string | null>;
  /** Asks for a line on the terminal, without showing it. Null: standard input isn't a terminal. */
  readHidden?(prompt: string): Promise<string | null>;
  /** Reads all of standard input. Null: it has more than `bytesMax`. */
  readInput(bytesMax: number): Promise<Buffer | null>;
  /** Returns a signal that aborts at the first SIGINT or SIGTERM, for commands that run until then. */
  interrupted(): AbortSignal;
  /**
   * Returns a signal that aborts when standard input closes, if it is a pipe or a socket: another program is then waiting or has ended.
   * Reads nothing, and ignores an input with unread data.
   */
  inputClosed(): AbortSignal;
  /** Returns a signal that aborts when nobody reads standard output any more. Only on a host with the whole of Weft. */
  outputClosed(): AbortSignal;
  /** Runs the daemon until it stops, and returns its exit code. */
  runDaemon(flags: DaemonFlags): Promise<number>;
  /** Runs as gvproxy until it is stopped, and returns the exit code. */
  runGvproxy(flags: GvproxyFlags, socket: string | undefined): Promise<number>;
  /** Removes everything that a stopped daemon left, and returns the exit code. `say` gets a line for each removed thing. */
  purgeDaemon(flags: DaemonFlags, say: (line: string) => void): Promise<number>;
  /** Restores the store from before the last upgrade, unless `confirm` throws. */
  rollBackDaemon(flags: DaemonFlags, confirm: ConfirmRollback): Promise<void>;
}

/** One run of the CLI. */
export interface CliRun extends CliHost {
  /** The exit code if the command succeeds. `weft run` sets it to the program's. */
  exitCode: number;
  /** The command line after "weft". */
  readonly words: readonly string[];
}

export interface GlobalOptions {
  readonly host?: string;
  /** Whether a laptop runs this command here. */
  readonly overSsh?: boolean;
  readonly socket?: string;
  readonly format?: string;
  readonly quiet?: boolean;
}

/** How a list is printed as a table. */
export interface ListView<T> {
  readonly header: readonly string[];
  cells(row: T): readonly string[];
  /** Returns what -q prints. */
  id(row: T): string;
  /** The indexes of columns with numbers, which are aligned to the right, and of columns with ids and names. Neither are truncated. */
  readonly right?: readonly number[];
  readonly whole?: readonly number[];
}

export class CliSession {
  readonly host: CliRun;
  readonly options: GlobalOptions;
  /** The host of -H or WEFT_HOST; null: the daemon is on this computer. */
  readonly remote: SshHost | null;
  readonly #connect: (daemon: string | RemoteDaemon) => ApiClient;
  #client: ApiClient | undefined;

  constructor(host: CliRun, options: GlobalOptions, remote: SshHost | null, connect: (daemon: string | RemoteDaemon) => ApiClient) {
    this.host = host;
    this.options = options;
    this.remote = remote;
    this.#connect = connect;
  }

  get quiet(): boolean {
    return this.options.quiet === true;
  }

  get format(): string {
    return this.options.format || "table";
  }

  /** The socket of this computer's daemon. Throws on systems that have none, unless the user has named a socket. */
  get socketPath(): string {
    return localSocketPath(this.options.socket, this.host.env);
  }

  /** How commands start ssh. */
  get sshOptions(): SshOptions {
    return { env: this.host.env, outlivesInterrupt: true, onStderr: (text) => void this.host.stderr.write(text) };
  }

  get client(): ApiClient {
    const { remote: host, options } = this;
    this.#client ??= this.#connect(host === null ? this.socketPath : { host, socketPath: options.socket, ssh: this.sshOptions });
    return this.#client;
  }

  /** A later call connects again, to the daemon that is there by then. */
  close(): void {
    this.#client?.close();
    this.#client = undefined;
  }

  print(text: string): void {
    this.host.stdout.write(printable(text));
  }

  /** Prints a line on stderr: "weft: ..." */
  report(reason: unknown): void {
    this.host.stderr.write(`weft: ${printable(reason instanceof Error ? reason.message : String(reason))}\n`);
  }

  reportWarnings(warnings: readonly string[]): void {
    for (const text of warnings) this.report(`warning: ${text}`);
  }

  /** Asks the user and reports whether the answer is yes. `question`: what is about to happen. */
  async confirmed(question: string): Promise<boolean> {
    this.print(`${question}\nAre you sure you want to continue? [y/N] `);
    const answer = (await this.host.readLine())?.trim().toLowerCase();
    return answer === "y" || answer === "yes";
  }

  printList<T extends object>(rows: readonly T[], view: ListView<T>): void {
    if (this.quiet) {
      for (const row of rows) this.print(`${printableInLine(view.id(row))}\n`);
    } else if (this.format === "table") {
      const cells = rows.map((row) => view.cells(row));
      this.print(table(view.header, cells, this.host.columns, view.right, view.whole));
    } else if (this.format === "json") {
      this.print(`${JSON.stringify(rows)}\n`);
    } else if (/^table\s/.test(this.format)) {
      this.#printTemplateTable(rows, this.format.replace(/^table\s+/, ""));
    } else {
      const render = template(this.format);
      for (const row of rows) this.#printRendered(render(row));
    }
  }

  /** `text` is printed in the table format. */
  printObject(object: object, text: () => string): void {
    if (this.format === "table") this.print(text());
    else if (this.format === "json") this.print(`${JSON.stringify(object)}\n`);
    else this.#printRendered(template(this.format)(object));
  }

  /**
   * Prints the documents that `find` returns for each reference, as `docker inspect` does: an indented array, unless a format is given.
   * Failures are reported as by forEach.
   */
  async inspect(references: readonly string[], find: (reference: string) => Promise<object>): Promise<void> {
    const found: object[] = [];
    try {
      await this.forEach(references, async (reference) => {
        found.push(await find(reference));
      });
    } finally {
      if (this.format === "table") this.print(`${JSON.stringify(found, null, 4)}\n`);
      else if (this.format === "json") this.print(`${JSON.stringify(found)}\n`);
      else {
        const render = template(this.format);
        for (const document of found) this.#printRendered(render(document));
      }
    }
  }

  /** Does the work for each reference. A failure is reported, doesn't stop the others, and makes the exit code 1. */
  async forEach(references: readonly string[], work: (reference: string) => Promise<void>): Promise<void> {
    let failed = false;
    for (const reference of references) {
      try {
        await work(reference);
      } catch (error) {
        if (!(error instanceof WeftError)) throw error;
        // These errors concern the daemon, so all other references would fail for the same reason.
        if (error.code === "UNAVAILABLE" || error.code === "PERMISSION_DENIED") throw error;
        failed = true;
        this.report(error);
      }
    }
    if (failed) throw new ReportedError();
  }

  /** The text between a template's actions is the user's own, such as colours. */
  #printRendered(text: string): void {
    this.host.stdout.write(`${text}\n`);
  }

  #printTemplateTable(rows: readonly object[], columns: string): void {
    const render = template(columns);
    const names = new Set([...columns.matchAll(/\.(\w+)/g)].map(([, name]) => name!));
    const titles = compileTemplate(
      unescaped(columns),
      HEADING_FUNCTIONS,
    )({ ...Object.fromEntries([...names].map((name) => [name, heading(name)])), [METHODS]: { Label: labelHeading } });
    const cells = rows.map((row) => render(row).split("\t"));
    this.print(table(titles.split("\t"), cells, this.host.columns));
  }
}

/** "CreatedAt" -> "CREATED AT", "ID" -> "ID" */
const heading = (name: string): string => name.replace(/([a-z])([A-Z])/g, "$1 $2").toUpperCase();

/** "com.example.cost-centre" -> "cost centre": Docker's heading for a label. */
const labelHeading = (key: string): string => key.slice(key.lastIndexOf(".") + 1).replace(/[-_]/g, " ");

/** Replaces \t and \n, which a shell doesn't interpret in single quotes. Inside an action, they belong to the template's strings. */
const unescaped = (format: string): string =>
  format.replace(/\{\{[\s\S]*?\}\}|\\[tn]/g, (part) => (part === "\\t" ? "\t" : part === "\\n" ? "\n" : part));

/** Throws UsageError for a format without an action. Otherwise `yaml` would be printed once for each object. */
function template(format: string): (value: unknown) => string {
  if (format.includes("{{")) return compileTemplate(unescaped(format), undefined, printable);
  throw new UsageError(`invalid format ${JSON.stringify(format)}: use table, json or a template with an action, such as '{{.Name}}'`);
}
