// weft doctor: looks for anything that keeps Weft from working on this host, and says what to do. It works even if the daemon can't start,
// and changes nothing.
import type { Command } from "commander";
import type { ApiClient } from "../../api/client.ts";
import type { InfoResponse__Output } from "../../api/generated/weft/v1/InfoResponse.ts";
import type { InspectNetworkResponse__Output } from "../../api/generated/weft/v1/InspectNetworkResponse.ts";
import { systemTimers, within } from "../../base/clock.ts";
import { unavailable, WeftError } from "../../base/errors.ts";
import { printableInLine } from "../../base/text-output.ts";
import { DEFAULT_CONFIG, hostsConfig } from "../../config/defaults.ts";
import { loadConfig } from "../../config/load.ts";
import { portableConfig } from "../../config/portable.ts";
import { portableSocket } from "../../config/socket.ts";
import { isIpv6 } from "../../net/text.ts";
import { isDoor } from "../../records/doors.ts";
import { hasEncryptedOption } from "../../records/encryption.ts";
import { addCommand } from "../command.ts";
import type { CliRun, CliSession } from "../session.ts";
import { type Answers, type ClusterHost, carryOut, type Examined, type Outcome, type Overlay, type Peer, type Settings } from "./check.ts";
import { HOST_CHECKS, isElsewhere, PORTABLE_CHECKS } from "./host-checks.ts";
import { PEER_CHECKS } from "./peer-checks.ts";
import { thisHost } from "./this-host.ts";

/** A daemon usually answers within milliseconds, but takes seconds if it has just lost its manager or the host is busy. */
const ANSWER_MS = 10_000;
/** Hosts that don't answer take most of this time. */
const PORTS_MS = 8000;
/** Only ends checks that hang. Their own timeouts add up to 7.5 s, and a busy host needs much longer. */
const CHECK_MS = 30_000;

interface Flags {
  readonly config?: string;
}

export function register(program: Command, host: CliRun): void {
  addCommand<Flags>(program, host, {
    usage: "doctor",
    summary: "Check this host and the paths to its peers, and suggest fixes; the exit code is 1 if there is a problem",
    examples: [
      "weft doctor",
      "weft doctor --config weft.json      # before the daemon's first start with these settings",
      "weft doctor --format 'table {{.Level}}\\t{{.Check}}\\t{{.Remedy}}'",
    ],
    isLocal: true,
    remote: "there",
    async run(session, _, flags) {
      const outcomes = await examine(session, flags, (examined) => {
        if (isPortable(examined, session)) return carryOut(PORTABLE_CHECKS, examined, CHECK_MS);
        const checks = isElsewhere(examined) ? HOST_CHECKS.filter(({ isOfNetwork }) => !isOfNetwork) : [...HOST_CHECKS, ...PEER_CHECKS];
        return carryOut(checks, examined, CHECK_MS);
      });
      print(session, outcomes);
      if (outcomes.some(({ findings }) => findings.some(({ level }) => level === "problem"))) session.host.exitCode = 1;
    },
  }).option(
    "--config <file>",
    `the daemon's settings file (default: the one that the running daemon uses, or ${DEFAULT_CONFIG}, if it exists)`,
  );
}

/** Reports whether the daemon is a portable one, or would be if it ran. */
const isPortable = ({ daemon, settings }: Examined, { host }: CliSession): boolean =>
  daemon instanceof WeftError ? settings.socket === portableSocket(host.env) : daemon.info.portable;

/** The checks may call the daemon while `check` runs. */
async function examine(session: CliSession, flags: Flags, check: (examined: Examined) => Promise<Outcome[]>): Promise<Outcome[]> {
  const file = flags.config ?? hostsConfig({}, session.host.env);
  const { settings, settingsError } = settingsOf(file, session);
  const { ApiClient } = await import("../../api/client.ts");
  using client = new ApiClient(settings.socket);
  await testPorts(client);
  const daemon = await ask(client, settings.socket);
  const host = thisHost();
  if (daemon instanceof WeftError) return await check({ settings, settingsError, unreadFile: null, daemon, host });
  const { stateDir, underlay, vxlanPort, configFile, resolvConf, dockerApi, dockerPlugin } = daemon.info;
  const isUnread = flags.config === undefined && file !== undefined && configFile !== undefined && configFile !== file;
  // --config asks for a check of the file's.
  const told =
    flags.config !== undefined ? {} : { resolvConf, docker: { ...settings.docker, api: dockerApi, plugin: dockerPlugin || null } };
  const inForce = { ...settings, ...told, stateDir, vxlanPort, underlayAddresses: underlay.map(({ address }) => address) };
  // With a secret in it, only root can read the file.
  const isPrivate = flags.config === undefined && (settingsError?.cause as NodeJS.ErrnoException | undefined)?.code === "EACCES";
  return await check({
    settings: inForce,
    settingsError: isUnread || isPrivate ? null : settingsError,
    unreadFile: isUnread ? file : null,
    daemon,
    host,
  });
}

/** Makes the daemon test its paths to the cluster's other hosts. Its warnings show the result. */
async function testPorts(client: ApiClient): Promise<void> {
  // Without a daemon or a cluster, there is nothing to wait for.
  await within(systemTimers, PORTS_MS, client.call("cluster", "TestPorts", {})).catch(() => {});
}

function settingsOf(file: string | undefined, session: CliSession): { settings: Settings; settingsError: Error | null } {
  const { options, host } = session;
  const isDefaultPortable = process.platform === "linux" ? session.socketPath === portableSocket(host.env) : options.socket === undefined;
  if (file === undefined && isDefaultPortable) return { settings: portableConfig({ settings: {} }, host.env), settingsError: null };
  const flags = options.socket === undefined ? {} : { socket: options.socket };
  try {
    return { settings: loadConfig(file, flags, host.env), settingsError: null };
  } catch (error) {
    if (!(error instanceof WeftError) || file === undefined) throw error;
    return { settings: loadConfig(undefined, flags, host.env), settingsError: error };
  }
}

/** Returns the daemon's answers, or why it doesn't answer. */
async function ask(client: ApiClient, socket: string): Promise<Answers | WeftError> {
  const answers = answersOf(client).catch((error: unknown) => {
    if (error instanceof WeftError) return error;
    throw error;
  });
  const late = `the weft daemon at unix://${socket} hasn't answered for ${ANSWER_MS / 1000} s: look at its log, and restart it`;
  return (await within(systemTimers, ANSWER_MS, answers)) ?? unavailable(late);
}

/** Asks the daemon for everything that the checks need. */
export async function answersOf(client: ApiClient): Promise<Answers> {
  const [info, { peers: fixed }, { peers: allKeyed }, { networks }, { sandboxes }] = await Promise.all([
    client.call("node", "Info", {}),
    client.call("staticPeer", "List", {}),
    client.call("key", "List", {}),
    client.call("network", "List", { filters: ["driver=overlay", "driver=routed"] }),
    client.call("sandbox", "List", {}),
  ]);
  const shared = networks.filter(({ configOnly, driver }) => !configOnly && driver === "overlay");
  const hasPlainNetwork = networks.some(({ configOnly, options }) => !configOnly && !hasEncryptedOption(options));
  // Each of these calls may wait for a manager, so they are made at the same time.
  const [{ members, distant, excused }, inspected] = await Promise.all([
    membersOf(client, info),
    Promise.all(shared.map(({ id }) => client.call("network", "Inspect", { network: id }))),
  ]);
  const keyed = allKeyed.filter(({ node }) => !excused.includes(node));
  const overlays = inspected.map((one) => overlayOf(one, members));
  const containers = sandboxes.flatMap(({ name, engine }) => (engine === "docker" ? name : []));
  const sendLengths: Answers["sendLengths"] = async (node, lengths) =>
    (await client.call("cluster", "TestPorts", { node, lengths: [...lengths] })).lengths;
  return {
    info,
    containers,
    peers: [...fixed, ...members],
    keyed,
    overlays,
    hasPlainNetwork,
    hosts: [...members, ...distant],
    sendLengths,
  };
}

/**
 * The cluster's other hosts that this host can connect to: `members` with the address that their overlays use, and those of other private
 * networks with their public one. `excused`: the names of those that are down with the user's consent, which aren't checked.
 */
async function membersOf(client: ApiClient, { status, underlay }: InfoResponse__Output) {
  const { cluster } = status!;
  const { nodes: all } = cluster === null || cluster.state === "alone" ? { nodes: [] } : await client.call("cluster", "ListNodes", {});
  const { accepted } = status!.acceptedWarnings ? await client.call("node", "ListWarnings", {}) : { accepted: [] };
  const isAccepted = (name: string): boolean => accepted.some(({ code, object }) => code === "host-down" && object === name);
  const excused = all.flatMap(({ name, state, mayBeAbsent }) => (state !== "ready" && (mayBeAbsent || isAccepted(name)) ? name : []));
  const nodes = all.filter(({ name }) => !excused.includes(name));
  const isCallable = (address: string): boolean => underlay.some((own) => isIpv6(own.address) === isIpv6(address));
  const isRoaming = all.some(({ self, roaming }) => self && roaming);
  const proxy = cluster?.proxy;
  const optional = (state: string): Pick<ClusterHost, "isOptional" | "proxy"> => ({
    isOptional: (isRoaming || Boolean(proxy)) && state === "ready",
    ...(proxy && { proxy }),
  });
  const near = nodes.filter(({ self, roaming, elsewhere, way }) => !self && !roaming && !elsewhere && way?.kind !== "relayed");
  const members = near.flatMap(({ name, state, addresses, vxlanPort: port, clusterPort, joinedAt: createdAt }): (Peer & ClusterHost)[] => {
    const address = addresses.find(isCallable);
    return address === undefined ? [] : [{ name, address, port, clusterPort, createdAt, ...optional(state) }];
  });
  const distant = nodes.flatMap(({ name, state, elsewhere, publicAddress: outside }): ClusterHost[] =>
    elsewhere && outside !== null && isCallable(outside.address)
      ? [{ name, address: outside.address, clusterPort: outside.clusterPort, isElsewhere: true, ...optional(state) }]
      : [],
  );
  return { members, distant, excused };
}

function overlayOf({ network, peers }: InspectNetworkResponse__Output, members: readonly Peer[]): Overlay {
  const { name, enableIpv6, labels, options } = network!;
  const mtu = options["com.docker.network.driver.mtu"];
  return {
    ...{ name, enableIpv6, peers: [...peers, ...members] },
    encrypted: hasEncryptedOption(options),
    isOwn: isDoor({ labels }),
    mtuBytes: mtu === undefined ? null : Number(mtu),
  };
}

// ── output ──

interface Row {
  readonly Check: string;
  readonly Level: string;
  readonly Urgent: boolean;
  readonly Finding: string;
  readonly Remedy: string;
}

function rowsOf({ name, findings }: Outcome): Row[] {
  if (findings.length === 0) return [{ Check: name, Level: "ok", Urgent: false, Finding: "", Remedy: "" }];
  return findings.map(({ level, text, remedy, isUrgent = false }) => ({
    Check: name,
    Level: level,
    Urgent: isUrgent || level === "problem",
    Finding: text,
    Remedy: remedy,
  }));
}

function print(session: CliSession, outcomes: readonly Outcome[]): void {
  const rows = outcomes.flatMap(rowsOf);
  if (session.format === "table" && !session.quiet) return void session.print(text(rows));
  const shown = session.quiet ? rows.filter(({ Level }) => Level !== "ok") : rows;
  session.printList(shown, { header: [], cells: () => [], id: ({ Check }) => Check });
}

const LEVEL_WIDTH = "problem".length + 2;

/** For people, an urgent note is a warning. */
const wordOf = ({ Level, Urgent }: Row): string => (Level === "note" && Urgent ? "warning" : Level);

/** Findings come last, where they stay visible in a terminal. */
function text(rows: readonly Row[]): string {
  const of = (word: string): Row[] => rows.filter((row) => wordOf(row) === word);
  const lines = ["ok", "note", "warning", "problem"]
    .flatMap(of)
    .flatMap((row) => [
      `${wordOf(row).padEnd(LEVEL_WIDTH)}${row.Check}`,
      ...[row.Finding, row.Remedy].filter((part) => part !== "").map((part) => " ".repeat(LEVEL_WIDTH) + printableInLine(part)),
    ]);
  const count = (word: string): string => `${of(word).length || "no"} ${word}${of(word).length === 1 ? "" : "s"}`;
  // "no problems" would contradict a warning.
  const counted = of("warning").length === 0 ? ["problem"] : of("problem").length === 0 ? ["warning"] : ["problem", "warning"];
  return `${[...lines, "", [...counted, "note"].map(count).join(", ")].join("\n")}\n`;
}
