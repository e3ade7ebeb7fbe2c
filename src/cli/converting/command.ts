// weft project convert, apply and share: recreate a running Compose project's networks with other settings. See docs/converting.md.
import type { Command } from "commander";
import { tryDurationMs } from "../../base/durations.ts";
import { unavailable } from "../../base/errors.ts";
import { addCommand, collect } from "../command.ts";
import { UsageError } from "../errors.ts";
import type { CliRun, CliSession } from "../session.ts";
import { plainWish, type Wish } from "./wish.ts";

interface CommonOptions {
  readonly dryRun?: true;
  readonly yes?: true;
  readonly file?: string[];
  readonly timeout?: string;
}

const TIMEOUT = "2m";
const TIMEOUT_MAX_MS = 86_400_000;

function timeoutOf({ timeout = TIMEOUT }: CommonOptions): number {
  const timeoutMs = tryDurationMs(timeout);
  if (timeoutMs === null || timeoutMs < 10_000 || timeoutMs > TIMEOUT_MAX_MS)
    throw new UsageError(`invalid --timeout "${timeout}": write a duration from 10s to 24h, such as 10m`);
  return timeoutMs;
}

async function carryOut(session: CliSession, project: string | undefined, wish: Wish, options: CommonOptions): Promise<void> {
  const { dryRun, yes, file = [] } = options;
  const timeoutMs = timeoutOf(options);
  const mustAsk = !yes && !dryRun;
  if (mustAsk && (session.format !== "table" || session.quiet))
    throw new UsageError("with --format or -q, Weft can't ask for confirmation: add --yes or --dry-run");
  if (process.platform !== "linux") throw unavailable("only a Linux host's projects can be converted: log in there, and run this command");
  // It has large libraries.
  const { convert } = await import("./convert.ts");
  const { result, text, warnings } = await convert(session, {
    ...wish,
    project,
    files: file,
    mustAsk,
    isDryRun: dryRun === true,
    timeoutMs,
  });
  if (session.quiet) session.print(`${result.Project}\n`);
  else session.printObject(result, () => text);
  session.reportWarnings(warnings);
}

/** `files`: the help for -f. */
function addCommonOptions(command: Command, files: string): void {
  command
    .option("--dry-run", "only show what would change")
    .option("-y, --yes", "don't ask for confirmation")
    .option("-f, --file <path>", `${files}; repeatable (default: those it was started with)`, collect)
    .option("--timeout <duration>", `how long its containers may take to work again, plus any start_period (default: ${TIMEOUT})`);
}

export function registerConvert(parent: Command, host: CliRun): void {
  const command = addCommand<CommonOptions & { cluster?: true; undo?: true }>(parent, host, {
    usage: "convert [project]",
    summary: "Move a running Compose project to Weft with its data, check it, and go back if it fails",
    examples: [
      "weft project convert              # in the project's folder",
      "weft project convert --dry-run shop",
      "weft project convert --cluster    # so that it can span hosts",
      "weft project convert --undo",
    ],
    remote: "refused",
    async run(session, [project], { cluster, undo, ...options }) {
      if (cluster && undo) throw new UsageError("--cluster and --undo exclude each other: --undo alone goes back to Docker's bridge");
      await carryOut(session, project, plainWish(undo ? "bridge" : cluster ? "cluster" : "weft"), options);
    },
  })
    .option("--cluster", "let its networks span the cluster")
    .option("--undo", "go back to Docker's bridge");
  addCommonOptions(command, "its Compose files, of which the last is amended");
}

export function registerApply(parent: Command, host: CliRun): void {
  const command = addCommand<CommonOptions & { network?: string[]; newSubnet?: true }>(parent, host, {
    usage: "apply [project]",
    summary: "Apply a Compose project's changed network settings, check it, and go back if it fails",
    examples: [
      "weft project apply                           # in the project's folder",
      "weft project apply --dry-run shop",
      "weft project apply --network shop_default    # even if nothing has changed",
    ],
    remote: "refused",
    async run(session, [project], { network = [], newSubnet, ...options }) {
      await carryOut(session, project, { ...plainWish("files"), networks: network, mayRenumber: newSubnet === true }, options);
    },
  })
    .option("--network <name>", "also recreate this network of Docker, even if nothing has changed; repeatable", collect)
    .option("--new-subnet", "let Docker or the cluster choose the subnets again");
  addCommonOptions(command, "its Compose files");
}

export function registerShare(parent: Command, host: CliRun): void {
  const command = addCommand<CommonOptions>(parent, host, {
    usage: "share <project>",
    summary: "Make this host a part of the cluster's project with this name, and use that one's data",
    examples: [
      "weft project share shop              # in the project's folder, also before the first `up`",
      "weft project share --dry-run shop    # which services would be spares?",
    ],
    async run(session, [project], options) {
      const { dryRun, yes, file = [] } = options;
      const timeoutMs = timeoutOf(options);
      const { share } = await import("./share.ts");
      await share(session, { project: project!, files: file, mayAsk: !yes, isDryRun: dryRun === true, timeoutMs });
    },
  });
  addCommonOptions(command, "its Compose files, of which the last is amended");
}
