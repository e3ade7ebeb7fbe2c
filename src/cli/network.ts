// weft network.
import type { Command } from "commander";
import { pruneMatcher } from "../api/lists.ts";
import { notFound, WeftError } from "../base/errors.ts";
import { addCommand, addGroup, collect, collectList } from "./command.ts";
import { withDhcpNotice } from "./dhcp-wait.ts";
import { networkDocument, networkRow } from "./documents.ts";
import { ReportedError } from "./errors.ts";
import { registerCreate } from "./network-create.ts";
import { registerExpose, registerHide } from "./network-expose.ts";
import type { CliRun, CliSession } from "./session.ts";
import { link, strictPairs, unquoted, wholeNumber } from "./values.ts";

export function register(program: Command, host: CliRun): void {
  const network = addGroup(program, "network", "Manage networks, and connect sandboxes to them");
  const ofNetworks = [registerCreate, registerList, registerInspect, registerRemove, registerPrune, registerExpose, registerHide];
  for (const add of [...ofNetworks, registerConnect, registerDisconnect]) add(network, host);
}

function registerList(parent: Command, host: CliRun): void {
  addCommand<{ filter?: string[]; trunc: boolean }>(parent, host, {
    usage: "ls",
    summary: "List networks",
    examples: [
      "weft network ls",
      "weft network ls --filter driver=overlay --filter label=team=a",
      "weft network ls --format '{{.Name}}: {{.Subnets}}'",
    ],
    async run(session, _, flags) {
      const { networks } = await session.client.call("network", "List", { filters: flags.filter ?? [] });
      session.printList(
        networks.map((one) => (flags.trunc ? networkRow(one) : { ...networkRow(one), ID: one.id })),
        {
          header: ["NETWORK ID", "NAME", "DRIVER", "SCOPE", "SUBNETS"],
          cells: (row) => [row.ID, row.DisplayName, row.Driver, row.Scope, row.Subnets],
          id: (row) => row.ID,
          whole: [0, 1],
        },
      );
    },
  })
    .alias("list")
    .option("-f, --filter <key=value>", "filter by name, id, driver, scope, label, type or dangling; repeatable", collect)
    .option("--no-trunc", "don't truncate ids");
}

function registerInspect(parent: Command, host: CliRun): void {
  addCommand<{ verbose?: boolean }>(parent, host, {
    usage: "inspect <network...>",
    summary: "Show details of networks in Docker's JSON format",
    examples: ["weft network inspect web", "weft network inspect -f '{{range .IPAM.Config}}{{.Subnet}}{{end}}' web"],
    run: (session, references, { verbose }) =>
      session.inspect(references, async (network) =>
        networkDocument(await session.client.call("network", "Inspect", { network }), verbose),
      ),
  })
    .option("-f <format>", "same as --format")
    .option("-v, --verbose", "also show aliases, interfaces and gateway priorities of endpoints");
}

function registerRemove(parent: Command, host: CliRun): void {
  addCommand<{ force?: boolean }>(parent, host, {
    usage: "rm <network...>",
    summary: "Remove networks that no sandbox uses",
    examples: ["weft network rm web", "weft network rm a b c      # if one fails, the others are still removed"],
    run: (session, references, { force }) =>
      session.forEach(references, async (reference) => {
        try {
          const { network } = await session.client.call("network", "Remove", { network: reference });
          session.print(`${network!.displayName}\n`);
        } catch (error) {
          if (!force || !(error instanceof WeftError) || error.code !== "NOT_FOUND") throw error;
        }
      }),
  })
    .alias("remove")
    .option("-f, --force", "ignore networks that don't exist");
}

const PRUNE_WARNING = "WARNING! This will remove all custom networks not used by at least one sandbox.";

async function prune(session: CliSession, { filter = [], force }: { readonly force?: boolean; readonly filter?: string[] }): Promise<void> {
  const selection = filter.map((text) => `  - ${text}\n`).join("");
  pruneMatcher(filter, Date.now()); // refuses a wrong filter before asking for confirmation
  const warning = filter.length === 0 ? PRUNE_WARNING : `${PRUNE_WARNING}\n\n  Items to be pruned will be filtered with:\n${selection}`;
  if (!force && !(await session.confirmed(warning))) {
    session.report("network prune has been cancelled");
    throw new ReportedError();
  }
  const { networks } = await session.client.call("network", "Prune", { filters: filter });
  if (session.format === "json") session.print(`${JSON.stringify({ NetworksDeleted: networks.map(({ name }) => name) })}\n`);
  else if (networks.length > 0) session.print(`Deleted Networks:\n${networks.map((one) => `${one.displayName}\n`).join("")}\n`);
}

function registerPrune(parent: Command, host: CliRun): void {
  addCommand<{ force?: boolean; filter?: string[] }>(parent, host, {
    usage: "prune",
    summary: "Remove all networks that no sandbox uses",
    examples: ["weft network prune", "weft network prune -f --filter until=24h --filter label!=keep"],
    run: (session, _, flags) => prune(session, flags),
  })
    .option("-f, --force", "don't ask for confirmation")
    .option("--filter <key=value>", "until=TIME, label=KEY[=VALUE] or label!=KEY[=VALUE]; repeatable, all must match", collect);
}

/**
 * Connects or disconnects using `work`. The order of arguments is Docker's: network, sandbox. If the names only exist in the other order,
 * the error says so.
 */
async function inOrder(session: CliSession, verb: string, network: string, sandbox: string, work: () => Promise<void>): Promise<void> {
  try {
    await work();
  } catch (error) {
    const isSwapped =
      error instanceof WeftError &&
      error.code === "NOT_FOUND" &&
      (await succeeds(session.client.call("network", "Inspect", { network: sandbox }))) &&
      (await succeeds(session.client.call("sandbox", "Inspect", { sandbox: network })));
    if (!isSwapped) throw error;
    throw notFound(`${network} is a sandbox and ${sandbox} a network: write \`weft network ${verb} ${sandbox} ${network}\``);
  }
}

const succeeds = (call: Promise<unknown>): Promise<boolean> =>
  call.then(
    () => true,
    () => false,
  );

interface ConnectFlags {
  readonly ip?: string;
  readonly ip6?: string;
  readonly mac?: string;
  readonly linkLocalIp?: string[];
  readonly alias?: string[];
  readonly link?: string[];
  readonly driverOpt?: string[];
  readonly gwPriority?: string;
}

function registerConnect(parent: Command, host: CliRun): void {
  addCommand<ConnectFlags>(parent, host, {
    usage: "connect <network> <sandbox>",
    summary: "Connect a sandbox to a network",
    examples: [
      "weft network connect web a",
      "weft network connect --ip 10.1.0.9 --alias db web a",
      "weft network connect --link-local-ip 169.254.7.1 web a",
      "weft network connect --driver-opt com.docker.network.endpoint.sysctls=net.ipv4.conf.IFNAME.log_martians=1 web a",
    ],
    async run(session, [network, sandbox], flags) {
      const attachment = {
        network: network!,
        ipv4: flags.ip ?? "",
        ipv6: flags.ip6 ?? "",
        mac: flags.mac ?? "",
        linkLocalIps: flags.linkLocalIp ?? [],
        aliases: flags.alias ?? [],
        links: (flags.link ?? []).map(link),
        driverOptions: strictPairs("--driver-opt", flags.driverOpt?.map(unquoted)),
        gwPriority: flags.gwPriority === undefined ? 0 : wholeNumber("--gw-priority", flags.gwPriority),
      };
      await inOrder(session, "connect", network!, sandbox!, async () => {
        const call = session.client.call("endpoint", "Connect", { sandbox: sandbox!, attachment });
        const { endpoint, warnings } = await withDhcpNotice(session, [attachment], call);
        session.reportWarnings(warnings);
        if (session.format !== "table") session.printObject(endpoint!, () => "");
      });
    },
  })
    .option("--ip <address>", "IPv4 address")
    .option("--ip6 <address>", "IPv6 address")
    .option("--mac <mac>", "MAC address")
    .option("--link-local-ip <address>", "additional address, from 169.254.0.0/16 or fe80::/10; repeatable", collectList)
    .option("--alias <name>", "additional name for the sandbox on this network; repeatable", collectList)
    .option("--link <sandbox[:alias]>", "link to another sandbox, under a name that only this sandbox resolves; repeatable", collect)
    .option("--driver-opt <key=value>", "com.docker.network.endpoint.sysctls or .ifname; repeatable", collect)
    .option("--gw-priority <number>", "priority for the default route: the network with the highest number provides it (default: 0)");
}

function registerDisconnect(parent: Command, host: CliRun): void {
  addCommand<{ force?: boolean }>(parent, host, {
    usage: "disconnect <network> <sandbox>",
    summary: "Disconnect a sandbox from a network",
    examples: ["weft network disconnect web a"],
    run: (session, [network, sandbox], { force = false }) =>
      inOrder(session, "disconnect", network!, sandbox!, async () => {
        await session.client.call("endpoint", "Disconnect", { sandbox: sandbox!, network: network!, force });
      }),
  }).option("-f, --force", "disconnect even if the interface can't be removed");
}
