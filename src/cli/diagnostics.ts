// weft drops, fdb, neigh, vtep, trace, audit: the packets and tables of the engine.
import type { Command } from "commander";
import type { FdbEntry__Output } from "../api/generated/weft/v1/FdbEntry.ts";
import { portText } from "../api/names.ts";
import { unavailable } from "../base/errors.ts";
import { addCommand, integer } from "./command.ts";
import { UsageError } from "./errors.ts";
import type { CliRun, CliSession } from "./session.ts";
import { ago, figure, span } from "./text.ts";
import { durationMs } from "./values.ts";

export function register(program: Command, host: CliRun): void {
  for (const add of [registerDrops, registerFdb, registerNeighbors, registerVteps, registerTrace, registerAudit]) add(program, host);
}

function registerDrops(program: Command, host: CliRun): void {
  addCommand<{ all?: boolean }>(program, host, {
    usage: "drops [sandbox]",
    summary: "Show why packets were dropped or, for a sandbox, which of its traffic was blocked",
    examples: ["weft drops", "weft drops --all                       # includes reasons that haven't occurred", "weft drops agent"],
    async run(session, [sandbox], flags) {
      if (sandbox === undefined) return showReasons(session, flags.all ?? false);
      if (flags.all) throw new UsageError("conflicting options: name a sandbox, or use --all for the whole host");
      await showRefused(session, sandbox);
    },
  }).option("-a, --all", "include reasons that haven't occurred");
}

async function showReasons(session: CliSession, all: boolean): Promise<void> {
  const { reasons } = await session.client.call("diagnostics", "Drops", { all });
  const rows = reasons.map(({ name, packets, text }) => ({ Reason: name, Packets: figure(packets), Text: text }));
  session.printList(rows, {
    header: ["REASON", "PACKETS", "MEANING"],
    cells: (row) => [row.Reason, String(row.Packets), row.Text],
    id: (row) => row.Reason,
    whole: [0],
    right: [1],
  });
}

async function showRefused(session: CliSession, sandbox: string): Promise<void> {
  const { destinations, callers, warnings } = await session.client.call("sandbox", "ListRefused", { sandbox });
  session.reportWarnings(warnings);
  const nowMs = Date.now();
  // The latest come first, as in other lists.
  const wanted = destinations
    .toReversed()
    .map((one) => ({ Destination: one.destination, Count: figure(one.count), LastAt: one.lastAt, By: one.by }));
  const calls = callers
    .toReversed()
    .map((one) => ({ Address: one.address, Holder: one.holder, Port: one.port, Count: figure(one.count), LastAt: one.lastAt, By: one.by }));
  if (session.format !== "table") return session.printObject({ Wanted: wanted, Callers: calls }, () => "");
  if (wanted.length > 0 || calls.length === 0)
    session.printList(wanted, {
      header: ["WANTED", "COUNT", "LAST", "REFUSED BY"],
      cells: (row) => [row.Destination, String(row.Count), ago(row.LastAt, nowMs), row.By],
      id: (row) => row.Destination,
      whole: [0],
      right: [1],
    });
  if (wanted.length > 0 && calls.length > 0 && !session.quiet) session.print("\n");
  if (calls.length > 0)
    session.printList(calls, {
      header: ["CALLER", "ADDRESS", "PORT", "COUNT", "LAST", "REFUSED BY"],
      cells: (row) => [row.Holder, row.Address, row.Port, String(row.Count), ago(row.LastAt, nowMs), row.By],
      id: (row) => row.Address,
      whole: [1],
      right: [3],
    });
}

const fdbRow = (entry: FdbEntry__Output) => ({
  Mac: entry.mac,
  To: entry.to === "vtep" ? `vtep ${entry.vtep}` : portText(entry.port!),
  Kind: entry.group !== "" ? "group" : entry.static ? "static" : "learned",
  Group: entry.group,
  AgeS: entry.ageS,
});

function registerFdb(program: Command, host: CliRun): void {
  addCommand(program, host, {
    usage: "fdb <network>",
    summary: "Show the port or host behind each MAC address of a network, and the members of its multicast groups",
    examples: ["weft fdb prod"],
    async run(session, [network]) {
      const rows = [];
      for await (const { entries } of session.client.stream("diagnostics", "Fdb", { network: network! })) rows.push(...entries.map(fdbRow));
      session.printList(rows, {
        header: ["MAC", "TO", "KIND", "AGE"],
        cells: (row) => [row.Mac, row.To, `${row.Kind} ${row.Group}`.trim(), row.Kind === "static" ? "" : span(row.AgeS)],
        id: (row) => row.Mac,
        whole: [0],
      });
    },
  });
}

function registerNeighbors(program: Command, host: CliRun): void {
  addCommand(program, host, {
    usage: "neigh <network>",
    summary: "Show the addresses for which the engine answers ARP requests and neighbour solicitations",
    examples: ["weft neigh prod"],
    async run(session, [network]) {
      const { neighbors } = await session.client.call("diagnostics", "Neighbors", { network: network! });
      const rows = neighbors.map(({ address, mac }) => ({ Address: address, Mac: mac }));
      session.printList(rows, { header: ["ADDRESS", "MAC"], cells: (row) => [row.Address, row.Mac], id: (row) => row.Address });
    },
  });
}

function registerVteps(program: Command, host: CliRun): void {
  addCommand(program, host, {
    usage: "vtep <network>",
    summary: "Show the VTEPs that receive a network's broadcasts",
    examples: ["weft vtep prod"],
    async run(session, [network]) {
      const { vteps } = await session.client.call("diagnostics", "Vteps", { network: network! });
      const rows = vteps.map(({ address, port, vni }) => ({ Address: address, Port: port, Vni: vni ?? null }));
      session.printList(rows, {
        header: ["ADDRESS", "PORT", "VNI"],
        cells: (row) => [row.Address, String(row.Port), row.Vni === null ? "" : String(row.Vni)],
        id: (row) => row.Address,
        whole: [0],
      });
    },
  });
}

interface TraceFlags {
  readonly mac?: string;
  readonly network?: string;
  readonly address?: string;
  readonly packets?: number;
  readonly timeout?: string;
}

async function trace(session: CliSession, sandbox: string, destination: string, flags: TraceFlags): Promise<void> {
  const request = {
    sandbox,
    destination,
    destinationMac: flags.mac ?? "",
    network: flags.network ?? "",
    address: flags.address ?? "",
    packets: flags.packets ?? 0,
    timeoutMs: flags.timeout === undefined ? 0 : durationMs(flags.timeout),
  };
  let count = 0;
  let packet = 0;
  const interrupted = session.host.interrupted();
  for await (const { lines, lost } of session.client.stream("diagnostics", "Trace", request, interrupted)) {
    for (const line of lines) {
      const document = { Packet: line.packet, Node: line.node, Event: line.event, Text: line.text };
      const gap = packet !== 0 && packet !== line.packet ? "\n" : "";
      session.printObject(
        document,
        () => `${gap}${String(line.packet).padStart(3)}  ${line.node.padEnd(16)}  ${line.event.padEnd(10)}  ${line.text}\n`,
      );
      packet = line.packet;
      count += 1;
    }
    if (lost > 0) session.report(`${lost} lines were overwritten before they could be read`);
  }
  if (count === 0 && !interrupted.aborted)
    throw unavailable(`${sandbox} sent no frame before the timeout: use a longer --timeout, or name a destination`);
}

function registerTrace(program: Command, host: CliRun): void {
  addCommand<TraceFlags>(program, host, {
    usage: "trace <sandbox> [destination]",
    summary: "Show the path of packets through the engine, step by step",
    examples: [
      "weft trace a 10.1.0.3                  # a ping, as if sandbox a had sent it",
      "weft trace a b                         # the same, to sandbox b",
      "weft trace a --packets 4 --timeout 30s # the next four frames that a sends",
    ],
    run: (session, [sandbox, destination], flags) => trace(session, sandbox!, destination ?? "", flags),
  })
    .option("--mac <mac>", "MAC address of the destination, if the daemon doesn't know it")
    .option("--network <network>", "network of the sandbox to trace on")
    .option("--address <address>", "without a destination: trace only frames to or from this address")
    .option("--packets <count>", "without a destination: how many frames to trace (default: 1)", integer("--packets", 1, 64))
    .option("--timeout <duration>", "how long to wait for frames (default: 1s with a destination, else 10s)");
}

function registerAudit(program: Command, host: CliRun): void {
  addCommand(program, host, {
    usage: "audit",
    summary: "Check the engine's tables, and repair wrong entries",
    examples: ["weft audit"],
    async run(session) {
      const { checked, mended } = await session.client.call("diagnostics", "Audit", {});
      session.printObject({ Checked: checked, Mended: mended }, () => `${checked} entries checked, ${mended} repaired\n`);
    },
  });
}
