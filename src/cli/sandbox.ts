// weft sandbox.

import { statSync } from "node:fs";
import { type Command, Option } from "commander";
import type { Sandbox__Output } from "../api/generated/weft/v1/Sandbox.ts";
import { WeftError } from "../base/errors.ts";
import { refuseShortId } from "../base/references.ts";
import { addCommand, addGroup, collect, integer } from "./command.ts";
import { withDhcpNotice } from "./dhcp-wait.ts";
import { sandboxDocument, sandboxRow } from "./documents.ts";
import { type EnvironmentFlags, environment, environmentOptions } from "./environment.ts";
import { UsageError } from "./errors.ts";
import { groupOptions, SANDBOX_GROUPS } from "./option-groups.ts";
import {
  changedLists,
  createRequest,
  type ListFlags,
  listOptions,
  portSpecs,
  type SandboxFlags,
  sandboxOptions,
  weight,
} from "./sandbox-flags.ts";
import type { CliRun } from "./session.ts";
import { type SettingFlags, settingChanges, settingLabels } from "./setting-flags.ts";
import { seconds } from "./values.ts";

export function register(program: Command, host: CliRun): void {
  const sandbox = addGroup(program, "sandbox", "Manage sandboxes, and run programs in them");
  for (const add of [
    ...[registerCreate, registerList, registerInspect, registerUpdate],
    ...[registerRemove, registerStop, registerRename, registerExec],
  ]) {
    add(sandbox, host);
  }
}

function registerCreate(parent: Command, host: CliRun): void {
  const command = addCommand<SandboxFlags & { readonly name?: string }>(parent, host, {
    usage: "create [name]",
    summary: "Create a sandbox: a network namespace connected to networks",
    examples: [
      "weft sandbox create --network web a",
      "weft sandbox create --network web,ip=10.1.0.9,alias=db --network back b",
      "weft sandbox create --netns /run/netns/mine --network web c      # uses an existing namespace",
    ],
    async run(session, [given], flags) {
      if (given !== undefined && flags.name !== undefined && given !== flags.name) {
        throw new UsageError(`the sandbox is named twice, ${given} and ${flags.name}: leave out --name`);
      }
      const request = createRequest(given ?? flags.name, flags, session.host.env);
      const { sandbox } = await withDhcpNotice(session, request.attachments, session.client.call("sandbox", "Create", request));
      session.reportWarnings(sandbox!.warnings);
      session.print(`${sandbox!.id}\n`);
    },
  });
  sandboxOptions(command).addOption(new Option("--name <name>", "same as the argument").hideHelp());
  groupOptions(command, SANDBOX_GROUPS);
}

const COUNT_MAX = 1e9;
const newestFirst = (a: Sandbox__Output, b: Sandbox__Output): number => Date.parse(b.createdAt) - Date.parse(a.createdAt);

function registerList(parent: Command, host: CliRun): void {
  addCommand<{ filter?: string[]; trunc: boolean; last?: number; latest?: boolean }>(parent, host, {
    usage: "ls",
    summary: "List sandboxes",
    examples: ["weft sandbox ls", "weft sandbox ls --filter network=web --filter status=running -q"],
    async run(session, _, flags) {
      const { sandboxes } = await session.client.call("sandbox", "List", { filters: flags.filter ?? [] });
      const nowMs = Date.now();
      const last = flags.latest ? 1 : flags.last;
      const shown = last === undefined ? sandboxes : sandboxes.toSorted(newestFirst).slice(0, last);
      const rows = shown.map((one) => (flags.trunc ? sandboxRow(one, nowMs) : { ...sandboxRow(one, nowMs), ID: one.id }));
      session.printList(rows, {
        header: ["SANDBOX ID", "NAME", "NETWORKS", "ADDRESSES", "PORTS", "STATUS", "CREATED"],
        cells: (row) => [row.ID, row.Name, row.DisplayNetworks, row.Addresses, row.Ports, row.Status, row.RunningFor],
        id: (row) => row.ID,
        whole: [0, 1],
      });
    },
  })
    .alias("list")
    .option(
      "-f, --filter <key=value>",
      "filter by name, id, network, label or status (created, running, asleep, exited); repeatable",
      collect,
    )
    .option("--no-trunc", "don't truncate ids")
    .option("-n, --last <count>", "list only this many of the newest sandboxes", integer("--last", 1, COUNT_MAX))
    .option("-l, --latest", "list only the newest sandbox")
    .addOption(new Option("-a, --all", "Docker's option; all sandboxes are listed anyway").hideHelp());
}

function registerInspect(parent: Command, host: CliRun): void {
  addCommand(parent, host, {
    usage: "inspect <sandbox...>",
    summary: "Show details of sandboxes as JSON",
    examples: ["weft sandbox inspect a", "weft sandbox inspect -f '{{.NetworkSettings.Networks.web.IPAddress}}' a"],
    run: (session, references) =>
      session.inspect(references, async (reference) => {
        const { sandbox } = await session.client.call("sandbox", "Inspect", { sandbox: reference });
        return sandboxDocument(sandbox!);
      }),
  }).option("-f <format>", "same as --format");
}

interface UpdateFlags extends ListFlags, SettingFlags {
  readonly publishAdd?: string[];
  readonly publishRm?: string[];
  readonly service?: string;
  readonly serviceWeight?: number;
  readonly availability?: string;
}

function registerUpdate(parent: Command, host: CliRun): void {
  const command = addCommand<UpdateFlags>(parent, host, {
    usage: "update <sandbox>",
    summary: "Change published ports, service membership, and the --egress and --ingress allowlists; other connections stay open",
    examples: [
      "weft sandbox update --publish-add 8081:81 a",
      "weft sandbox update --publish-rm 80 --publish-add 8090:80 a         # publishes port 80 on another port of the host",
      "weft sandbox update --publish-rm 9000-9099/udp a",
      "weft sandbox update --availability drain web-1                      # gets no new connections from its service",
      "weft sandbox update --service web --service-weight 3 a",
      "weft sandbox update --egress github.com,db:5432 agent               # reaches only these from now on",
      "weft sandbox update --no-ingress db                                 # accepts traffic from anywhere again",
    ],
    async run(session, [reference], flags) {
      const { service, serviceWeight, availability = "" } = flags;
      const changes = {
        ...changedLists(flags),
        settings: settingLabels(flags),
        ...{ publishAdd: portSpecs(flags.publishAdd), publishRemove: portSpecs(flags.publishRm), availability },
        ...(service === undefined ? {} : { service }),
        ...(serviceWeight === undefined ? {} : { serviceWeight }),
      };
      const { sandbox } = await session.client.call("sandbox", "Update", { sandbox: reference!, ...changes });
      session.reportWarnings(sandbox!.warnings);
      session.print(`${sandbox!.name}\n`);
    },
  })
    .option("--publish-add <spec>", "publish a port or range: [IP:][HOST_PORT:]PORT[/tcp|udp|sctp]; repeatable", collect)
    .option("--publish-rm <spec>", "unpublish ports: PORT[/tcp|udp|sctp], a range, or the spec that published them; repeatable", collect)
    .option("--service <service>", 'add the sandbox to this service; "" for none')
    .option("--service-weight <number>", "load balancing weight, relative to the service's other members", weight)
    .option("--availability <state>", "active: gets new connections from the service; drain: gets none");
  listOptions(settingChanges(command));
}

function registerRemove(parent: Command, host: CliRun): void {
  addCommand<{ force?: boolean }>(parent, host, {
    usage: "rm <sandbox...>",
    summary: "Remove sandboxes and the namespaces that Weft created for them",
    examples: ["weft sandbox rm a", "weft sandbox rm -f a b"],
    run: (session, references, { force = false }) =>
      session.forEach(references, async (reference) => {
        try {
          const { sandbox } = await session.client.call("sandbox", "Remove", { sandbox: reference, force });
          session.print(`${sandbox!.name}\n`);
        } catch (error) {
          if (!force || !(error instanceof WeftError) || error.code !== "NOT_FOUND") throw error;
          // As in Docker, this is reported but isn't a failure.
          session.report(error);
        }
      }),
  })
    .alias("remove")
    .addOption(new Option("-v, --volumes", "Docker's option; sandboxes have no volumes").hideHelp())
    .option("-f, --force", "kill running programs, ignore sandboxes that don't exist, and remove a sandbox even if cleaning up fails");
}

function registerStop(parent: Command, host: CliRun): void {
  addCommand<{ timeout?: string; time?: string; signal?: string }>(parent, host, {
    usage: "stop <sandbox...>",
    summary: "Stop the programs in sandboxes, without removing the sandboxes",
    examples: ["weft sandbox stop api", "weft sandbox stop -t 30 -s SIGINT api"],
    async run(session, references, { time, timeout = time, signal = "" }) {
      const timeoutSeconds = timeout === undefined ? {} : { timeoutSeconds: seconds("--timeout", timeout) };
      await session.forEach(references, async (reference) => {
        const { sandbox } = await session.client.call("sandbox", "Stop", { sandbox: reference, signal, ...timeoutSeconds });
        session.print(`${sandbox!.name}\n`);
      });
    },
  })
    .option(
      "-t, --timeout <seconds>",
      "how long to wait before killing the program: seconds or a duration such as 1m30s; -1: forever (default: 10)",
    )
    .addOption(new Option("--time <seconds>", "Docker's older name of --timeout").hideHelp())
    .option("-s, --signal <signal>", "signal to send to the program (default: SIGTERM)");
}

function registerRename(parent: Command, host: CliRun): void {
  addCommand(parent, host, {
    usage: "rename <sandbox> <name>",
    summary: "Rename a sandbox; its DNS name changes too",
    examples: ["weft sandbox rename web-1 web-old"],
    async run(session, [reference, name]) {
      await session.client.call("sandbox", "Rename", { sandbox: reference!, name: name! });
    },
  });
}

interface ExecFlags extends EnvironmentFlags {
  readonly detach?: boolean;
  readonly tty?: boolean;
  readonly interactive?: boolean;
  readonly user?: string;
  readonly privileged?: boolean;
}

function registerExec(parent: Command, host: CliRun): void {
  const command = addCommand<ExecFlags>(parent, host, {
    usage: "exec <sandbox> <command...>",
    summary: "Run a program in an existing sandbox; the exit code is the program's",
    examples: [
      "weft sandbox exec a -- ping -c1 10.1.0.3",
      "weft sandbox exec -it -e TERM=dumb a -- sh",
      "weft sandbox exec -d a -- ./server             # in the background; its output is discarded",
      "weft sandbox exec --privileged agent -- tcpdump -ni eth0",
    ],
    remote: "there",
    needsRoot: "enters",
    async run(session, [reference, ...rest], flags) {
      const argv = rest[0] === "--" ? rest.slice(1) : rest;
      if (argv.length === 0) throw new UsageError("name a program after --");
      const added = environment(flags, session.host.env);
      const [{ privilegesOf, runInSandbox }, { proxyExceptions }, { programUser }, { requireDaemonsHost }] = await Promise.all([
        import("./process.ts"),
        import("./proxy.ts"),
        import("./user.ts"),
        import("./daemons-host.ts"),
      ]);
      const user = flags.user === undefined ? undefined : programUser(flags.user);
      const { sandbox } = await session.client.call("sandbox", "Inspect", { sandbox: reference! });
      refuseShortId("sandbox", reference!, sandbox!);
      if (sandbox!.machine !== null) throw new UsageError(`${sandbox!.name} is a virtual machine: log in there, for example over ssh`);
      await requireDaemonsHost(session, "exec", sandbox!.hostsPath || sandbox!.namespacePath);
      // In Docker, `exec` has the user of `run`.
      const { pid = 0 } = sandbox!.program ?? {};
      const owner = pid > 0 ? statSync(`/proc/${pid}`, { throwIfNoEntry: false })?.uid : undefined;
      if (user === undefined && owner && process.getuid?.() === 0)
        session.report(`this command runs as root: to run it as the user of ${sandbox!.name}, add --user ${owner}`);
      const { hidden, ...given } = privilegesOf(sandbox!, session.socketPath, user);
      const options = {
        ...{ terminal: flags.tty ?? false, interactive: flags.interactive ?? false, ...given },
        ...(hidden === undefined || flags.privileged ? {} : { hidden }),
        environment: [...(await proxyExceptions(session, sandbox!, added)), ...added],
      };
      session.close();
      if (!flags.detach) {
        session.host.exitCode = await runInSandbox(sandbox!, argv, options);
        return;
      }
      const { startDetached } = await import("./detached.ts");
      const started = await startDetached(sandbox!, argv, { ...options, logBytes: null });
      if (!("failure" in started)) return;
      session.report(started.failure);
      session.host.exitCode = started.exitCode;
    },
  });
  environmentOptions(command)
    .passThroughOptions()
    .option("-d, --detach", "run the program in the background and discard its output")
    .option("-t, --tty", "allocate a pseudo-terminal for the program")
    .option("-i, --interactive", "pass standard input to the program; with -t, from your terminal; with -d, keep its input open")
    .option(
      "-u, --user <name|uid[:group|gid]>",
      "run the program as this host user, with a minimal environment; -e adds variables (default: the current user)",
    )
    .option(
      "--privileged",
      "in a sandbox with --egress: let the program keep the user's privileges, with which it can bypass the allowlist",
    );
}
