// weft project convert: moves a running Compose project to Weft's networks, or back. docs/converting.md describes it for users.
import type { Command } from "commander";
import { tryDurationMs } from "../../base/durations.ts";
import { unavailable } from "../../base/errors.ts";
import { addCommand, collect } from "../command.ts";
import { UsageError } from "../errors.ts";
import type { CliRun } from "../session.ts";

interface Options {
  readonly cluster?: true;
  readonly undo?: true;
  readonly dryRun?: true;
  readonly yes?: true;
  readonly file?: string[];
  readonly timeout?: string;
}

const TIMEOUT = "2m";
const TIMEOUT_MAX_MS = 86_400_000;

export function registerConvert(parent: Command, host: CliRun): void {
  addCommand<Options>(parent, host, {
    usage: "convert [project]",
    summary: "Move a running Compose project to Weft with its data, check it, and go back if it fails",
    examples: [
      "weft project convert              # in the project's folder",
      "weft project convert --dry-run shop",
      "weft project convert --cluster    # so that it can span hosts",
      "weft project convert --undo",
    ],
    remote: "refused",
    async run(session, [project], { cluster, undo, dryRun, yes, file = [], timeout = TIMEOUT }) {
      if (cluster && undo) throw new UsageError("--cluster and --undo exclude each other: --undo alone goes back to Docker's bridge");
      const timeoutMs = tryDurationMs(timeout);
      if (timeoutMs === null || timeoutMs < 10_000 || timeoutMs > TIMEOUT_MAX_MS)
        throw new UsageError(`invalid --timeout "${timeout}": write a duration from 10s to 24h, such as 10m`);
      const mustAsk = !yes && !dryRun;
      if (mustAsk && (session.format !== "table" || session.quiet))
        throw new UsageError("with --format or -q, Weft can't ask for confirmation: add --yes or --dry-run");
      if (process.platform !== "linux")
        throw unavailable("only a Linux host's projects can be converted: log in there, and run this command");
      // It has large libraries.
      const { convert } = await import("./convert.ts");
      const goal = undo ? "bridge" : cluster ? "cluster" : "weft";
      await convert(session, { project, goal, files: file, mustAsk, isDryRun: dryRun === true, timeoutMs });
    },
  })
    .option("--cluster", "let its networks span the cluster, and give each service with data an owner")
    .option("--undo", "go back to Docker's bridge")
    .option("--dry-run", "only show what would change")
    .option("-y, --yes", "don't ask for confirmation")
    .option(
      "-f, --file <path>",
      "its Compose files, of which the last is amended; repeatable (default: those it was started with)",
      collect,
    )
    .option("--timeout <duration>", `how long its containers may take to work again, plus any start_period (default: ${TIMEOUT})`);
}
