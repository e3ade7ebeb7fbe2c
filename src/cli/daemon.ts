// weft daemon: passes its options on as settings, which have the same names as in the configuration file. src/config checks them.

import { spawnSync } from "node:child_process";
import { join } from "node:path";
import { type Command, Option } from "commander";
import { ROOT } from "../base/paths.ts";
import { render } from "../base/phrase.ts";
import { printableInLine } from "../base/text-output.ts";
import { type DaemonFlags, DEFAULT_CONFIG, hostsConfig } from "../config/defaults.ts";
import { PORTABLE_FOLDER_NAME } from "../system/advice.ts";
import { IS_LINUX } from "../system/name.ts";
import { addCommand, collect } from "./command.ts";
import { ReportedError, UsageError } from "./errors.ts";
import { requireLinuxDaemon, requireWholeWeft } from "./remote.ts";
import type { CliRun, CliSession } from "./session.ts";

interface Flags {
  readonly config?: string;
  readonly stateDir?: string;
  readonly nodeName?: string;
  readonly underlayAddress?: string[];
  readonly vxlanPort?: string;
  readonly metrics?: string;
  readonly logLevel?: string;
  readonly logFormat?: string;
  readonly set?: string[];
  readonly settings?: boolean;
  readonly replace?: boolean;
  readonly install?: boolean;
  readonly uninstall?: boolean;
  readonly purge?: boolean;
  readonly rollback?: boolean;
  readonly removal?: DaemonFlags["removal"];
  readonly checkFormat?: number;
  readonly releasePort?: string[];
  readonly yes?: boolean;
  readonly rootless?: boolean;
  readonly portable?: boolean;
}

/** What only the Linux daemon does, with the portable daemon's alternative. */
const NOT_PORTABLE = {
  rootless: "--portable needs no root either",
  replace: "stop the running daemon first",
  purge: "stop the daemon, and delete its state directory, which is all that it leaves",
  install: "start it from a service of your own user",
  uninstall: "it has no service",
} as const;

function refuseBesidePortable(flags: Flags): void {
  for (const [flag, alternative] of Object.entries(NOT_PORTABLE)) {
    if (flag in flags) throw new UsageError(`--${flag} can't be combined with --portable: ${alternative}`);
  }
}

async function confirmPurge(session: CliSession, yes = false): Promise<void> {
  const what =
    "WARNING! This will stop the programs in all sandboxes, and remove all networks and sandboxes from this host, along with their namespaces, interfaces and rules, and the state directory.";
  if (!yes && !(await session.confirmed(what))) {
    session.report("purge has been cancelled");
    throw new ReportedError();
  }
}

async function purge(session: CliSession, host: CliRun, flags: DaemonFlags, yes = false): Promise<void> {
  await confirmPurge(session, yes);
  session.host.exitCode = await host.purgeDaemon(flags, (line) => session.print(`${line}\n`));
}

async function rollBack(session: CliSession, host: CliRun, flags: DaemonFlags, yes = false): Promise<void> {
  await host.rollBackDaemon(flags, async ({ since, losses }) => {
    const lines = losses.map((loss) => `\n  ${printableInLine(loss)}`).join("");
    const what = `This restores the state from before the upgrade of ${since}. All later changes are lost${lines === "" ? "." : `:${lines}`}`;
    if (yes) return session.print(`${what}\n`);
    if (await session.confirmed(what)) return;
    session.report("the rollback has been cancelled");
    throw new ReportedError();
  });
  session.print("The state is restored. Now install the previous release, and then start the daemon.\n");
}

/** --install and --uninstall. */
async function changeService(session: CliSession, flags: Flags): Promise<void> {
  requireWholeWeft("only Linux has Weft's service: let launchd or the Task Scheduler start `weft daemon --portable`");
  const allowed = flags.install ? ["install"] : ["uninstall", "purge", "yes"];
  if (Object.keys(flags).some((flag) => !allowed.includes(flag)))
    throw new UsageError(
      `--install and --uninstall take no other options, except for --uninstall --purge: put the service's settings into ${DEFAULT_CONFIG}`,
    );
  if (flags.purge) await confirmPurge(session, flags.yes);
  const words = flags.install ? ["install", process.execPath] : ["uninstall", ...(flags.purge ? ["purge"] : [])];
  session.host.exitCode = spawnSync(join(ROOT, "bin/service"), words, { stdio: "inherit" }).status ?? 1;
}

export function register(program: Command, host: CliRun): void {
  addCommand<Flags>(program, host, {
    usage: "daemon",
    summary: "Run the daemon in the foreground until SIGTERM or SIGINT",
    examples: [
      "weft daemon",
      "weft daemon --underlay-address 192.0.2.1",
      "weft daemon --config /etc/weft/weft.json --log-level debug",
      "weft daemon --rootless                   # as an ordinary user, without root",
      "weft daemon --portable                   # with Node alone, for virtual machines and programs",
      "weft daemon --install                    # as a systemd service, if you have no Debian package",
      "weft daemon --purge                      # removes all networks, sandboxes and state",
      "weft daemon --rollback                   # restores the state from before an upgrade",
      "weft daemon --settings                   # lists all settings with their defaults",
      "weft daemon --settings --config F        # checks the file F, and lists the effective values",
    ],
    isLocal: true,
    remote: "refused",
    async run(session, _, flags) {
      if (flags.portable) refuseBesidePortable(flags);
      if (flags.yes && !flags.purge && !flags.rollback)
        throw new UsageError("-y only works with --purge or --rollback: add one, or leave -y out");
      if (flags.rollback && (flags.purge || flags.replace || flags.releasePort || flags.settings))
        throw new UsageError("--rollback can't be combined with --purge, --replace, --release-port or --settings: run it by itself");
      if (flags.install || flags.uninstall) return changeService(session, flags);
      const {
        config = flags.portable ? undefined : hostsConfig(flags, session.host.env),
        stateDir,
        nodeName,
        underlayAddress,
        vxlanPort,
        metrics,
        logLevel,
        logFormat,
        set,
      } = flags;
      const given = { stateDir, nodeName, underlayAddress, vxlanPort, metrics, logLevel, logFormat, set, socket: session.options.socket };
      const settings = Object.fromEntries(Object.entries(given).filter(([, value]) => value !== undefined));
      const daemon = { ...(config === undefined ? {} : { config }), settings, ...(flags.portable && { portable: true }) };
      if (flags.settings) {
        if (!flags.portable && !IS_LINUX) requireLinuxDaemon();
        const { describeSettings } = await import("../config/schema.ts");
        const { loadConfig } = await import("../config/load.ts");
        const { portableConfig } = await import("../config/portable.ts");
        const loaded = flags.portable ? portableConfig(daemon, session.host.env) : loadConfig(config, settings, session.host.env);
        session.reportWarnings(loaded.warnings.map(({ phrase }) => render(phrase)));
        return session.print(describeSettings(loaded));
      }
      const { removal, releasePort: releasedPorts, checkFormat: readableFormat } = flags;
      if (releasedPorts !== undefined && (flags.portable || flags.purge || flags.replace))
        throw new UsageError("--release-port can't be combined with --portable, --purge or --replace: run it by itself");
      const step = { ...(removal && { removal }), ...(releasedPorts && { releasedPorts }), ...(readableFormat && { readableFormat }) };
      if (Object.keys(step).length > 0) {
        session.host.exitCode = await host.purgeDaemon({ ...daemon, ...step }, (line) => session.print(`${line}\n`));
        return;
      }
      if (flags.rollback) return rollBack(session, host, daemon, flags.yes);
      if (flags.purge) return purge(session, host, daemon, flags.yes);
      session.host.exitCode = await host.runDaemon(flags.replace ? { ...daemon, replace: true } : daemon);
    },
  })
    .option(
      "--config <file>",
      `JSON file with settings; options override it (default: ${DEFAULT_CONFIG}, if it exists and --state-dir isn't given)`,
    )
    .option("--state-dir <folder>", `directory for persistent state (default: /var/lib/weft; with --portable, ${PORTABLE_FOLDER_NAME})`)
    .option("--node-name <name>", "name of this node (default: the host name)")
    .option(
      "--underlay-address <address>",
      "address of this host for overlay networks: one IPv4 address, one IPv6 address or both; repeatable",
      collect,
    )
    .option("--vxlan-port <port>", "UDP port for VXLAN (default: 4789)")
    .option("--metrics <host:port>", "serve Prometheus metrics at http://HOST:PORT/metrics")
    .option("--log-level <level>", "trace, debug, info, warn, error, fatal or silent (default: info)")
    .option("--log-format <format>", "json or text (default: text on a terminal and in the journal)")
    .option("--set <key=value>", "any other setting, such as datapath.spinUs=0; repeatable", collect)
    .option("--rootless", "run as an ordinary user, in namespaces that this user's other weft commands enter automatically")
    .option("--portable", "run on Node's sockets, without root or Linux; for virtual machines and programs, but not containers")
    .option("--replace", "replace the running daemon, for an upgrade: stop it as soon as this one is ready to forward packets")
    .option("--install", "install or upgrade this version as a systemd service, with Docker's driver, then exit")
    .option("--uninstall", "remove that service, then exit; its state stays, unless you add --purge")
    .option("--purge", "remove all networks, sandboxes and state from this host, then exit; stop the daemon first")
    .option("--rollback", "restore the state from before the last upgrade, for the previous release, then exit; stop the daemon first")
    .option(
      "--release-port <port>",
      "while the daemon is down, stop forwarding a published port, such as 8080:80, then exit; repeatable",
      collect,
    )
    .addOption(new Option("--removal <step>", "for the scripts of packages").choices(["check", "finish"]).hideHelp())
    .addOption(new Option("--check-format <number>", "for the scripts of packages").argParser(Number).hideHelp())
    .option("-y, --yes", "with --purge or --rollback: don't ask for confirmation")
    .option("--settings", "list all settings with their effective values, then exit");
}
