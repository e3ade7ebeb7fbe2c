// Checks of this host. Most of them work without a daemon. What a daemon itself knows (its rules, other firewalls, routes, its store) is in
// its warnings and notes, which become findings here.

import { join } from "node:path";
import type { Diagnostic__Output } from "../../api/generated/weft/v1/Diagnostic.ts";
import { orNull, WeftError } from "../../base/errors.ts";
import { breaksEqualTrains } from "../../base/kernel.ts";
import { parted, say } from "../../base/phrase.ts";
import { SERVES_HOST } from "../../base/platform.ts";
import { versionNumber } from "../../base/versions.ts";
import { acceptCommand } from "../../diagnostics/accepted.ts";
import { parseResolvConf } from "../../dns/resolv-conf.ts";
import { addressBits, type Family, formatAddress } from "../../net/address.ts";
import { ANYWHERE, bracketed } from "../../net/text.ts";
import { OR_PORTABLE } from "../../netns/host.ts";
import { dnsTestCommand } from "../../system/advice.ts";
import { hasOneUser, ONE_USER_REMEDY } from "../user.ts";
import { type Check, type Examined, type Finding, note, problem, problemOf } from "./check.ts";
import { docker } from "./docker-check.ts";

const MIB = 1024 * 1024;
/** The store grows in pages of a few KiB, so a daemon can still work for a while. */
const FREE_BYTES_MIN = 16 * MIB;
/** A daemon opens a few dozen files for itself, and several for each sandbox. */
const DESCRIPTORS_MIN = 1024;
const DESCRIPTORS_USED_MAX = 0.9;
/** A clock may be set back by an hour or two on purpose. */
const CLOCK_TOLERANCE_MS = 24 * 3600 * 1000;
/** Folders that exist while a time service is running: systemd-timesyncd, chrony. */
const TIME_SERVICES = [
  ["/run/systemd", "timesync"],
  ["/run", "chrony"],
] as const;

export const HOST_CHECKS: readonly Check[] = [
  { name: "settings", run: settings },
  { name: "daemon", run: daemon },
  { name: "privileges", run: privileges },
  { name: "TUN device", run: tunDevice },
  { name: "kernel", run: kernel },
  { name: "network namespaces", run: namespaces },
  { name: "the daemon's network", run: daemonsNetwork },
  { name: "nftables", run: nftables },
  { name: "firewall reloads", run: firewallReloads },
  { name: "open files", run: openFiles },
  { name: "state directory", run: stateDirectory },
  { name: "underlay", run: underlay, isOfNetwork: true },
  { name: "DNS servers", run: dnsServers, isOfNetwork: true },
  { name: "Docker", run: docker, isOfNetwork: true },
  { name: "ping", run: ping },
  { name: "other users", run: otherUsers },
  { name: "clock", run: clock },
  { name: "relay", run: relay },
];

/** A portable daemon needs nothing of the kernel. It tests its paths to other hosts itself, and its warnings show the result. */
export const PORTABLE_CHECKS: readonly Check[] = [
  { name: "portable daemon", run: daemon },
  ...HOST_CHECKS.filter(({ run }) => [openFiles, stateDirectory, dnsServers, relay].some((one) => one === run)),
];

async function settings({ settingsError, unreadFile }: Examined): Promise<Finding[]> {
  if (unreadFile !== null) return [note(`the running daemon doesn't use ${unreadFile}`, `start it with --config ${unreadFile}`)];
  return settingsError === null ? [] : [problemOf(settingsError)];
}

function findingOf(one: Diagnostic__Output): Finding {
  if (one.severity === "error") return problem(one.text, one.remedy);
  if (!one.urgent) return note(one.text, one.remedy);
  // One that counts others has no object of its own.
  const isCount = one.object === "" && one.subjectKind !== "host";
  const steps = [one.remedy, isCount ? "" : `To accept this warning: ${acceptCommand(one)}`];
  return { ...note(one.text, steps.filter((step) => step !== "").join(". ")), isUrgent: true };
}

async function daemon({ daemon: answers, settings: { stateDir }, host }: Examined): Promise<Finding[] | null> {
  if (!(answers instanceof WeftError)) {
    // Monitors use the exit code, and a warning about one object may describe what its user wants.
    const { diagnostics, acceptedWarnings } = answers.info.status!;
    const findings = diagnostics.map(findingOf).sort((a, b) => Number(b.level === "problem") - Number(a.level === "problem"));
    if (!acceptedWarnings) return findings;
    const accepted = acceptedWarnings === 1 ? "1 warning is" : `${acceptedWarnings} warnings are`;
    return [...findings, note(`${accepted} accepted, and not shown here`, "see `weft warning ls`")];
  }
  // The check of privileges says what to do.
  if (answers.code === "PERMISSION_DENIED" && !host.isRoot) return null;
  const [reason, remedy] = parted(answers.phrase);
  // Such a daemon still forwards.
  if (answers.facts.missing === "version") return [problem(reason, remedy)];
  const sandboxes = host.names(join(stateDir, "sandboxes")).length;
  // Before the first start, this is normal.
  if (sandboxes === 0 && answers.facts.missing === "daemon") return [note(`${reason}, so its networks and peers aren't checked`, remedy)];
  const consequence =
    sandboxes === 0 ? "" : sandboxes === 1 ? ", so 1 sandbox has no traffic" : `, so ${sandboxes} sandboxes have no traffic`;
  return [problem(reason + consequence, remedy)];
}

/** pasta sends the sandboxes' echo requests through a socket that users may only open if this setting allows it. */
async function ping({ host: { pingGroups } }: Examined): Promise<Finding[] | null> {
  const [first, last] = (pingGroups ?? "").split(/\s+/).map(Number);
  if (first === undefined || last === undefined) return null;
  const text = `unprivileged ping isn't allowed on this host (net.ipv4.ping_group_range is ${first} ${last}), so \`ping\` in sandboxes gets no replies from outside`;
  return first <= last ? [] : [note(text, 'run `sudo sysctl net.ipv4.ping_group_range="0 2147483647"`')];
}

/** Only for a daemon without root, in whose namespaces this runs. */
async function otherUsers({ host }: Examined): Promise<Finding[] | null> {
  if (host.pingGroups === undefined) return null;
  if (!hasOneUser(host.read)) return [];
  return [note("Weft runs without root and has only your user, so --user fails, and programs can't change their user", ONE_USER_REMEDY)];
}

async function kernel({ host }: Examined): Promise<Finding[]> {
  const release = host.read("/proc/sys/kernel/osrelease")?.trim() ?? "";
  if (!breaksEqualTrains(release)) return [];
  const text = `Linux ${release} corrupts UDP datagrams with segmentation offload on some NICs, so Weft sends more of them individually, which costs CPU time`;
  return [note(text, "use Linux 7.1.5 or newer, which fixes this")];
}

async function privileges({ daemon: answers, host }: Examined): Promise<Finding[]> {
  try {
    host.checkPrivileges();
    return [];
  } catch (error) {
    const mayStart = answers instanceof WeftError && answers.facts.missing === "daemon";
    const advice = `run \`sudo weft doctor\`${mayStart ? `. ${OR_PORTABLE}` : ""}`;
    if (!host.isRoot) return [note("some checks need root, and were skipped", advice)];
    return answers instanceof WeftError ? [problemOf(error as Error)] : [];
  }
}

async function tunDevice({ host }: Examined): Promise<Finding[] | null> {
  try {
    host.checkTun();
    return [];
  } catch (error) {
    if (error instanceof WeftError && error.code === "PERMISSION_DENIED" && !host.isRoot) return null;
    return [problemOf(error as Error)];
  }
}

/** Without privileges, it is unknown whether namespaces can be created, unless a daemon runs. The check of privileges says so. */
async function namespaces({ daemon: answers, host }: Examined): Promise<Finding[] | null> {
  if (!host.names("/proc/self/ns").includes("net"))
    return [problem("the kernel has no network namespaces, which sandboxes need", "use a kernel with CONFIG_NET_NS")];
  if (host.read("/proc/sys/user/max_net_namespaces")?.trim() !== "0")
    return answers instanceof WeftError && orNull(() => host.checkPrivileges()) === null ? null : [];
  const command = "sysctl -w user.max_net_namespaces=65536";
  return [
    problem(
      "this host allows no network namespaces, so no sandbox can be created",
      `run \`${command}\`, and look for the setting in /etc/sysctl.d`,
    ),
  ];
}

const OWN_NAMESPACE = "/proc/self/ns/net";

/** Reports whether the daemon runs in a different network namespace. */
export function isElsewhere({ daemon: answers, host }: Examined): boolean {
  const theirs = answers instanceof WeftError ? "" : answers.info.networkNamespace;
  const own = host.link(OWN_NAMESPACE);
  return Boolean(theirs) && own !== null && theirs !== own;
}

async function daemonsNetwork(examined: Examined): Promise<Finding[] | null> {
  const { daemon: answers, host } = examined;
  if (answers instanceof WeftError) return null;
  if (!isElsewhere(examined)) return [];
  const { pid } = answers.info.status!;
  // In a container, the daemon has a different pid than here.
  const isSeen = host.link(`/proc/${pid}/ns/net`) === answers.info.networkNamespace;
  return [
    problem(
      "this command runs in a different network namespace than the daemon, so the paths to peers and DNS servers weren't checked",
      isSeen ? `run \`nsenter --net=/proc/${pid}/ns/net weft doctor\`` : "run `weft doctor` where the daemon runs",
    ),
  ];
}

/**
 * A running daemon reports its own rules, but keeps the library that it started with, even after an upgrade. Without privileges, the kernel
 * refuses all rules.
 */
async function nftables({ daemon: answers, host }: Examined): Promise<Finding[] | null> {
  const isRunning = !(answers instanceof WeftError);
  if (isRunning && answers.info.status!.diagnostics.some(({ code }) => code === "nftables-failed")) return null;
  try {
    host.checkPrivileges();
  } catch {
    return null;
  }
  const unusable = await host.whyNoNftables();
  const reason = unusable ?? (await host.whyRulesRejected());
  const when = isRunning && unusable === null ? " after the daemon's next start" : "";
  if (reason !== null) return [problemOf(say`sandboxes will have no egress and no published ports${when}: ${reason}`)];
  const lack = await host.whyNoBridgeRules();
  return lack === null ? [] : [note(...parted(lack))];
}

/** From this version on, a table can belong to a process (src/nat/anchor.ts). */
const OWNED_TABLES = 5_012_000;

/** Weft turns forwarding on, and only its rules limit that. What keeps them through a flush can't outlive Weft's container. */
async function firewallReloads({ host }: Examined): Promise<Finding[] | null> {
  if (!SERVES_HOST && versionNumber(host.read("/proc/sys/kernel/osrelease") ?? "") >= OWNED_TABLES) return null;
  if (!host.names("/run/systemd/units").includes("invocation:nftables.service")) return null;
  if (!/^\s*flush ruleset/m.test(host.read("/etc/nftables.conf") ?? "")) return [];
  const text = "reloading nftables removes Weft's rules, and if the daemon is stopped then, this host routes for everyone";
  return [
    note(
      text,
      "in /etc/nftables.conf, replace `flush ruleset` with `table inet filter; delete table inet filter`, and likewise for its other tables",
    ),
  ];
}

async function openFiles({ daemon: answers, host }: Examined): Promise<Finding[] | null> {
  const process = answers instanceof WeftError ? "self" : String(answers.info.status!.pid);
  const [, text] = /^Max open files\s+(\d+)/m.exec(host.read(`/proc/${process}/limits`) ?? "") ?? [];
  if (text === undefined) return null;
  const [limit, used] = [Number(text), host.names(`/proc/${process}/fd`).length];
  const remedy = "start the daemon after `ulimit -n 1048576`, or with LimitNOFILE=1048576 in its systemd unit";
  if (process !== "self" && used > limit * DESCRIPTORS_USED_MAX)
    return [problem(`the daemon has ${used} files open, and its limit is ${limit}, so it will refuse new sandboxes`, remedy)];
  return limit < DESCRIPTORS_MIN
    ? [problem(`a daemon may open only ${limit} files here, which is too few for many sandboxes`, remedy)]
    : [];
}

async function stateDirectory({ settings: { stateDir }, host }: Examined): Promise<Finding[] | null> {
  const { refusal, freeBytes, freeFiles } = await host.space(stateDir);
  const consequence = "so the daemon can't store changes";
  if (refusal === "EROFS") return [problem(`the file system of ${stateDir} is read-only, ${consequence}`, "mount it writable")];
  if (refusal !== null && !host.isRoot) return null;
  if (refusal !== null) return [problem(`${stateDir} isn't writable (${refusal}), ${consequence}`, `look at \`ls -ld ${stateDir}\``)];
  if (freeFiles === 0) return [problem(`the file system of ${stateDir} is out of inodes, ${consequence}`, "delete some files: `df -i`")];
  if (freeBytes >= FREE_BYTES_MIN) return [];
  const remedy = `free some space: \`df -h ${stateDir}\``;
  if (freeBytes < MIB) return [problem(`the file system of ${stateDir} is full, ${consequence}`, remedy)];
  const left = `${Math.floor(freeBytes / MIB)} MiB`;
  return [problem(`the file system of ${stateDir} has only ${left} left, so the daemon will soon be unable to store changes`, remedy)];
}

async function underlay({ settings: { underlayAddresses, vxlanPort }, daemon: answers, host }: Examined): Promise<Finding[] | null> {
  if (underlayAddresses.length === 0) return null;
  try {
    await host.underlayMtu(underlayAddresses);
  } catch (error) {
    return [problemOf(error as Error)];
  }
  if (!(answers instanceof WeftError)) return [];
  // A running daemon uses the port itself.
  const bound = ["/proc/net/udp", "/proc/net/udp6"].flatMap((path) => boundTo(host.read(path) ?? "", vxlanPort));
  const owner = bound.find((address) => [...ANYWHERE, ...underlayAddresses].includes(address));
  if (owner === undefined) return [];
  const remedy = `\`ss -lunp sport = :${vxlanPort}\` shows the program, and \`ip -d link show type vxlan\` shows the kernel's VXLAN interfaces; or use another --vxlan-port on all hosts`;
  return [
    problem(`UDP port ${vxlanPort} of ${bracketed(owner)} is already in use, so the daemon can't start with overlay networks`, remedy),
  ];
}

/** Returns the addresses with sockets on this port, from the kernel's table (proc_net(5)): "0100007F:12B5". */
function boundTo(table: string, port: number): string[] {
  return [...table.matchAll(/^\s*\d+: ([0-9A-F]+):([0-9A-F]{4}) /gm)].flatMap(([, hex = "", portHex = ""]) => {
    if (Number.parseInt(portHex, 16) !== port) return [];
    const family: Family = hex.length * 4 === addressBits(4) ? 4 : 6;
    return [formatAddress({ family, value: BigInt(`0x${inNetworkOrder(hex)}`) })];
  });
}

/** The kernel prints 32-bit words in host byte order. Weft's hosts are little-endian. */
const inNetworkOrder = (hex: string): string => hex.replace(/(..)(..)(..)(..)/g, "$4$3$2$1");

async function dnsServers({ settings: { resolvConf }, host }: Examined): Promise<Finding[]> {
  const ofSystem = await host.systemDnsServers(resolvConf);
  if (ofSystem === "unknown") return [note("the system's DNS servers can't be checked", "look a name up in a sandbox to test them")];
  const servers = ofSystem ?? parseResolvConf(host.read(resolvConf) ?? "").servers;
  const source = ofSystem === null ? resolvConf : "the system's network settings";
  const consequence = "sandboxes can't resolve outside names";
  if (ofSystem?.length === 0) return [note(`the system has no DNS server, so ${consequence}`, "connect to a network")];
  if (servers.length === 0) return [note(`${resolvConf} lists no DNS server, so ${consequence}`, `add a line \`nameserver ADDRESS\``)];
  const silent = (
    await Promise.all(
      servers.map((server) =>
        host.askDns(server).then(
          () => [],
          () => [server],
        ),
      ),
    )
  ).flat();
  if (silent.length === 0) return [];
  const remedy = `test it with \`${dnsTestCommand(silent[0]!)}\`, and correct ${source} or the network path to the server`;
  if (silent.length < servers.length) return [note(`DNS server ${silent.join(", ")} doesn't answer, which delays some lookups`, remedy)];
  return [problem(`no DNS server in ${source} answers (${silent.join(", ")}), so ${consequence}`, remedy)];
}

/** Many healthy machines have no time service, because their host sets the clock. So only a failing one is reported. */
async function clock({ host }: Examined): Promise<Finding[]> {
  const remedy = "look at `timedatectl` or `chronyc tracking`";
  if (host.nowMs < host.installedMs - CLOCK_TOLERANCE_MS) {
    const now = new Date(host.nowMs).toISOString();
    return [problem(`the clock is wrong: it shows ${now}, but Weft was installed later; certificates of plugins may be rejected`, remedy)];
  }
  const hasService = TIME_SERVICES.some(([folder, name]) => host.names(folder).includes(name));
  if (!hasService || host.clockIsSynchronised() !== false) return [];
  return [note("the clock isn't synchronised, so timestamps in the logs of different hosts don't match", remedy)];
}

/** What keeps two hosts from using this one as a relay. They can't see it themselves. */
async function relay({ daemon: answers }: Examined): Promise<Finding[] | null> {
  const relaying = answers instanceof WeftError ? null : (answers.info.status?.relaying ?? null);
  if (relaying === null || relaying.pairs === 0) return null;
  const { mbit, beyondLimit, packets } = relaying;
  if (beyondLimit === "0") return [];
  const text = `relayed traffic exceeds this host's limit of ${mbit} Mbit/s: since the daemon started, it has dropped ${beyondLimit} datagrams and relayed ${packets}`;
  return [note(text, "raise relay.mbit here, or set it to more than 0 on another host that both can reach")];
}
