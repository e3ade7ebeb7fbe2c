// weft status, version, info, dns: the daemon itself.
import { setTimeout as wait } from "node:timers/promises";
import type { Command } from "commander";
import type { Diagnostic__Output } from "../api/generated/weft/v1/Diagnostic.ts";
import type { InfoResponse__Output } from "../api/generated/weft/v1/InfoResponse.ts";
import type { Relaying__Output } from "../api/generated/weft/v1/Relaying.ts";
import type { StatusResponse__Output } from "../api/generated/weft/v1/StatusResponse.ts";
import type { VersionResponse__Output } from "../api/generated/weft/v1/VersionResponse.ts";
import { unavailable, WeftError } from "../base/errors.ts";
import { someOf } from "../base/text.ts";
import { readBuild, VERSION } from "../config/defaults.ts";
import { causesFirst } from "../diagnostics/order.ts";
import { noticeText } from "../history/words.ts";
import { clusterDocument, clusterStateText } from "./cluster-state.ts";
import { addCommand, addGroup } from "./command.ts";
import { pastDocument } from "./connections/past.ts";
import type { CliRun, CliSession } from "./session.ts";
import { ago, amount, facts, figure, span } from "./text.ts";
import { durationMs } from "./values.ts";

const RETRY_INTERVAL_MS = 50;
/** Limits how long one attempt waits for a daemon that accepts the connection but doesn't answer. */
const ATTEMPT_MIN_MS = 100;
const ATTEMPT_MAX_MS = 10_000;
const BYTES_PER_MIB = 1024 * 1024;

const relayingDocument = ({ mbit, pairs, packets, bytes, beyondLimit }: Relaying__Output) => ({
  Mbit: mbit,
  Pairs: pairs,
  Packets: figure(packets),
  Bytes: figure(bytes),
  BeyondLimit: figure(beyondLimit),
});

const diagnosticDocument = (one: Diagnostic__Output) => ({
  Code: one.code,
  Severity: one.severity,
  Subject: { Kind: one.subjectKind, Name: one.subject },
  Object: one.object,
  Urgent: one.urgent,
  Text: one.text,
  Remedy: one.remedy,
  Steps: one.steps.map(({ kind, text }) => ({ Kind: kind, Text: text })),
  ...(one.hosts.length > 0 && { Hosts: one.hosts }),
});

/** Those of all hosts, if they were asked. */
const diagnosticsIn = (status: StatusResponse__Output): Diagnostic__Output[] =>
  status.clusterHosts > 0 ? status.clusterDiagnostics : status.diagnostics;

const statusDocument = (status: StatusResponse__Output) => ({
  State: status.state,
  NodeName: status.nodeName,
  Pid: status.pid,
  StartedAt: status.startedAt,
  Networks: status.networks,
  Sandboxes: status.sandboxes,
  Endpoints: status.endpoints,
  StaticPeers: status.staticPeers,
  ReconciledAt: status.reconciledAt,
  AddressesReclaimed: status.addressesReclaimed,
  LeasesWaiting: status.leasesWaiting,
  Crypto: status.crypto,
  CryptoReason: status.cryptoReason,
  Cluster: clusterDocument(status.cluster!),
  Warnings: status.warnings,
  Notes: status.notes,
  Diagnostics: diagnosticsIn(status).map(diagnosticDocument),
  AcceptedWarnings: status.acceptedWarnings,
  Notices: status.notices.map((row) => ({ At: row.noticedAt, Text: noticeText(row), ...pastDocument(row) })),
  NoticeCount: status.noticeCount,
  // Null: this host relays nothing.
  Relaying: status.relaying === null ? null : relayingDocument(status.relaying),
});

const versionDocument = (version: VersionResponse__Output) => ({
  Version: version.version,
  ApiVersion: version.apiVersion,
  EngineAbi: version.engineAbi,
  NodeVersion: version.nodeVersion,
  Kernel: version.kernel,
  Architecture: version.architecture,
  GitCommit: version.gitCommit,
  BuildTime: version.buildTime,
});

const infoDocument = (info: InfoResponse__Output) => ({
  ...statusDocument(info.status!),
  ...versionDocument(info.version!),
  Portable: info.portable,
  ConfigFile: info.configFile ?? "",
  StateDir: info.stateDir,
  Socket: info.socket,
  Metrics: info.metrics,
  VxlanPort: info.vxlanPort,
  Underlay: info.underlay.map((one) => ({ Address: one.address, Port: one.port, SourcePorts: one.sourcePorts })),
  FdbSlots: info.fdbSlots,
  SpinUs: info.spinUs,
  Workers: info.workers,
  KnownFlows: info.knownFlows,
  KnownFlowsReason: info.knownFlowsReason,
  SecondPortUnanswered: info.secondPortUnanswered,
  KnownFlowsExceptions: info.knownFlowsExceptions.map(({ to, reason }) => ({ To: to, Reason: reason })),
  Domains: info.domains,
  Ports: info.ports,
  Vteps: info.vteps,
  EngineBytes: figure(info.engineBytes),
});

const plural = (count: number, what: string, many = `${what}s`): string => `${count} ${count === 1 ? what : many}`;

/** Describes how many leaked addresses the daemon has released. */
function leakedText({ reconciledAt, addressesReclaimed, leasesWaiting }: StatusResponse__Output): string {
  const waiting = leasesWaiting === 0 ? "" : `, ${leasesWaiting} are waiting for plugins that don't answer`;
  if (reconciledAt === "") return `not checked for leaks yet${waiting}`;
  return `${addressesReclaimed === 0 ? "none leaked" : `${addressesReclaimed} leaked and were released`}${waiting}`;
}

/** "none", "following db-1, up to date as of 2 seconds ago; 5 hosts" */
function clusterText({ cluster }: StatusResponse__Output): string {
  if (cluster === null || cluster.state === "alone") return "none";
  return `${clusterStateText(cluster, Date.now())}; ${plural(cluster.nodes, "host")}`;
}

/** "up to 50 Mbit/s for hosts that don't reach each other: 2 pairs, 1.2 GB so far, 31 datagrams dropped beyond the limit" */
function relayingText({ mbit, pairs, bytes, beyondLimit }: Relaying__Output): string {
  const dropped = beyondLimit === "0" ? "" : `, ${plural(Number(beyondLimit), "datagram")} dropped above the limit`;
  const used = pairs === 0 ? "none at the moment" : `${plural(pairs, "pair")}, ${amount(Number(bytes), "B")} so far${dropped}`;
  return `up to ${mbit} Mbit/s for hosts that can't reach each other: ${used}`;
}

/** Notes come first. */
function warningLines(status: StatusResponse__Output): [string, string][] {
  const all = diagnosticsIn(status);
  const line = ({ hosts, message, code }: Diagnostic__Output): string =>
    `${hosts.length === 0 ? "" : `on ${someOf(hosts)}: `}${message} [${code}]`;
  const of = (severity: string): Diagnostic__Output[] => all.filter((one) => one.severity === severity);
  const notes = of("note").map(line);
  const warnings = causesFirst([...of("error"), ...of("warning")]).map(line);
  return [...notes.map((text): [string, string] => ["note", text]), ...warnings.map((text): [string, string] => ["warning", text])];
}

function acceptedLines({ acceptedWarnings }: StatusResponse__Output): [string, string][] {
  return acceptedWarnings === 0 ? [] : [["accepted", `${plural(acceptedWarnings, "warning")}: see \`weft warning ls\``]];
}

const NOTICES_SHOWN = 5;

function noticeLines({ notices, noticeCount }: StatusResponse__Output): [string, string][] {
  const texts = notices.slice(0, NOTICES_SHOWN).map((row) => `${noticeText(row)} (${ago(row.noticedAt, Date.now()).toLowerCase()})`);
  if (noticeCount > texts.length)
    texts.push(`and ${noticeCount - texts.length} more in the last day: see \`weft connections --since 1d --new\``);
  return texts.map((text) => ["new", text]);
}

function statusLines(status: StatusResponse__Output): [string, string][] {
  const seconds = (Date.now() - Date.parse(status.startedAt)) / 1000;
  return [
    ["state", `${status.state}, process ${status.pid}, up ${span(seconds)}`],
    ["node", status.nodeName],
    ["networks", String(status.networks)],
    ["sandboxes", `${status.sandboxes} with ${plural(status.endpoints, "endpoint")}`],
    ["cluster", clusterText(status)],
    ["static peers", String(status.staticPeers)],
    ["addresses", leakedText(status)],
    ["crypto", `${status.crypto}: ${status.cryptoReason}`],
    ...(status.relaying === null ? [] : [["relay", relayingText(status.relaying)] as [string, string]]),
    ...acceptedLines(status),
    ...noticeLines(status),
    ...warningLines(status),
  ];
}

/** Asks for the status until the daemon serves or the time is up. */
async function waitUntilServing(session: CliSession, waitMs: number, cluster: boolean): Promise<StatusResponse__Output> {
  for (const deadline = performance.now() + waitMs; ; await wait(RETRY_INTERVAL_MS)) {
    try {
      const leftMs = deadline - performance.now();
      const attemptMs = waitMs === 0 ? ATTEMPT_MAX_MS : Math.min(ATTEMPT_MAX_MS, Math.max(ATTEMPT_MIN_MS, Math.round(leftMs)));
      const status = await session.client.call("node", "Status", { cluster }, { greetingMs: attemptMs });
      if (status.state === "serving" || waitMs === 0) return status;
      throw unavailable(`the weft daemon is ${status.state}`);
    } catch (error) {
      const mayPass = error instanceof WeftError && error.code === "UNAVAILABLE" && error.facts.missing !== "simd";
      if (!mayPass || performance.now() >= deadline) throw error;
      // A user's first portable daemon may be about to create the folder by which it is found.
      if (session.remote === null) session.close();
    }
  }
}

export function register(program: Command, host: CliRun): void {
  registerStatus(program, host);
  registerVersion(program, host);
  registerInfo(program, host);
  registerDns(program, host);
}

function registerStatus(program: Command, host: CliRun): void {
  addCommand<{ wait?: string; cluster?: boolean }>(program, host, {
    usage: "status",
    summary: "Show the daemon's state, and what is wrong on this host; the exit code is 0 if the daemon is serving",
    examples: [
      "weft status",
      "weft status --cluster       # on a manager: the warnings of all hosts",
      "weft status --wait 10s      # waits up to 10 seconds for the daemon to serve",
    ],
    async run(session, _, flags) {
      const status = await waitUntilServing(session, flags.wait === undefined ? 0 : durationMs(flags.wait), flags.cluster ?? false);
      session.printObject(statusDocument(status), () => facts(statusLines(status)));
    },
  })
    .option("--cluster", "show the warnings of all hosts of the cluster")
    .option("--wait <duration>", "wait for the daemon to serve, at most this long: 10s, 500ms, 1m");
}

function registerVersion(program: Command, host: CliRun): void {
  addCommand(program, host, {
    usage: "version",
    summary: "Show the versions of this program and, if it is running, the daemon",
    examples: ["weft version", "weft version --format '{{.Version}}'"],
    async run(session) {
      const { commit, time } = readBuild();
      const client = { Version: VERSION, NodeVersion: process.version, GitCommit: commit, BuildTime: time };
      const daemon = await session.client.call("node", "Version", {}).catch((error: WeftError) => {
        // Nothing else would say what is wrong with another host.
        if (error.code !== "UNAVAILABLE" || session.remote !== null) throw error;
        return undefined;
      });
      const document = { ...client, Client: client, Daemon: daemon === undefined ? null : versionDocument(daemon) };
      session.printObject(document, () =>
        facts([
          ["weft", `${VERSION} (Node ${process.version}${commitText(commit, time)})`],
          ["daemon", daemon === undefined ? `not reachable at unix://${session.socketPath}` : versionText(daemon)],
        ]),
      );
    },
  });
}

/** ", commit 3a60ed009806 of 2026-12-21"; empty: unknown. */
const commitText = (commit: string, time: string): string => (commit === "" ? "" : `, commit ${commit} of ${time.slice(0, 10)}`);

/** Also describes a daemon that is too old for all other calls, and leaves some fields empty. */
const versionText = ({
  version,
  nodeVersion,
  kernelName,
  kernel,
  architecture,
  engineAbi,
  gitCommit,
  buildTime,
}: VersionResponse__Output): string =>
  `${version} (Node ${nodeVersion}, ${kernelName || "Linux"} ${kernel} ${architecture}, engine ABI ${engineAbi}${commitText(gitCommit, buildTime)})`;

function knownFlowsLines({ knownFlows, knownFlowsReason, knownFlowsExceptions }: InfoResponse__Output): [string, string][] {
  if (knownFlows !== "kernel") return [["known flows", `by the engine: ${knownFlowsReason}`]];
  const reasons = [...new Set(knownFlowsExceptions.map(({ reason }) => reason))];
  return [
    ["known flows", `in the kernel${knownFlowsReason === "" ? "" : `, but not between hosts: ${knownFlowsReason}`}`],
    ...reasons.map((reason): [string, string] => {
      const [first, ...others] = knownFlowsExceptions.filter((one) => one.reason === reason);
      return ["", `but not to ${first!.to}${others.length === 0 ? "" : ` and ${others.length} more`}: ${reason}`];
    }),
  ];
}

function infoLines(info: InfoResponse__Output): [string, string][] {
  const { version, apiVersion, engineAbi, kernel, architecture, nodeVersion } = info.version!;
  const underlay = info.underlay.map(({ address, port }) => `${address} port ${port}`).join(", ");
  const engineMib = Math.round(Number(info.engineBytes) / BYTES_PER_MIB);
  return [
    ...statusLines(info.status!),
    ["version", `${version} (API ${apiVersion}, engine ABI ${engineAbi})`],
    ["host", `${info.portable ? "portable, kernel" : "Linux"} ${kernel} ${architecture}, Node ${nodeVersion}`],
    ["settings", info.configFile || "no file"],
    ["state dir", info.stateDir],
    ["socket", `unix://${info.socket}`],
    ["metrics", info.metrics === "" ? "off" : `http://${info.metrics}/metrics`],
    ["underlay", underlay || "none: local networks only"],
    ["data path", `${plural(info.domains, "bridge domain")}, ${plural(info.ports, "port")}, ${plural(info.vteps, "VTEP")}`],
    [
      "engine",
      `${info.workers > 1 ? `${info.workers} workers with ` : ""}${engineMib} MiB, ${amount(info.fdbSlots)} FDB slots, spins up to ${info.spinUs} us`,
    ],
    ...knownFlowsLines(info),
  ];
}

function registerInfo(program: Command, host: CliRun): void {
  addCommand(program, host, {
    usage: "info",
    summary: "Show the daemon's settings and the size of the data path",
    examples: ["weft info", "weft info --format json"],
    async run(session) {
      const info = await session.client.call("node", "Info", {});
      session.printObject(infoDocument(info), () => facts(infoLines(info)));
    },
  });
}

function registerDns(program: Command, host: CliRun): void {
  const dns = addGroup(program, "dns", "Manage the DNS cache of the sandboxes");
  addCommand(dns, host, {
    usage: "flush",
    summary: "Empty the cache, and print how many answers from upstream DNS servers it held",
    examples: ["weft dns flush"],
    async run(session) {
      const { answers } = await session.client.call("node", "FlushDns", {});
      // Scripts read the number.
      const isRead = session.format === "table" && !session.host.stdoutIsTerminal;
      if (session.quiet || isRead) return session.print(`${answers}\n`);
      session.printObject(
        { Answers: answers },
        () => `The cache held ${plural(answers, "answer")} from upstream DNS servers, and is now empty.\n`,
      );
    },
  });
}
