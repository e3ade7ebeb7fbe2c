// Defines checks and runs them all at the same time. Each has a time limit, so a check that waits for a dead disk or server doesn't delay
// the others.
//
// A check is a function of `Examined`. To add one, write the function and add it to HOST_CHECKS or PEER_CHECKS.
import type { InfoResponse__Output } from "../../api/generated/weft/v1/InfoResponse.ts";
import type { KeyedPeer__Output } from "../../api/generated/weft/v1/KeyedPeer.ts";
import type { WeftError } from "../../base/errors.ts";
import { type Phrase, parted, phraseOf, type Said } from "../../base/phrase.ts";
import { race } from "../../base/waiting.ts";
import type { Config } from "../../config/load.ts";
import type { Datagram, ShutPort } from "../../nat/shut-port.ts";
import type { EchoOutcome } from "../../ports/native.ts";

/** A problem needs action. A note explains something that may look like a problem, or may become one. */
export type Level = "note" | "problem";

export interface Finding {
  readonly level: Level;
  /** What is wrong, and what doesn't work as a result. */
  readonly text: string;
  /** What to do: a command, if there is one. */
  readonly remedy: string;
  /** A note that exposes a service, endangers data or keeps a site down. Scripts rely on its level, and on the exit code. */
  readonly isUrgent?: boolean;
}

export interface Check {
  readonly name: string;
  /** Whether it checks the network, which is pointless in a different network namespace from the daemon's. */
  readonly isOfNetwork?: boolean;
  /** Returns null if there is nothing to check on this host. */
  run(examined: Examined): Promise<readonly Finding[] | null>;
}

export interface Outcome {
  readonly name: string;
  readonly findings: readonly Finding[];
}

/** What the checks examine. In tests, it is in memory. */
export interface Examined {
  /** The daemon's settings if it is running, or else those it would use. */
  readonly settings: Settings;
  /** What is wrong with the configuration file; null: nothing. */
  readonly settingsError: Said | null;
  /** A settings file that the running daemon doesn't use. Null: there is none. */
  readonly unreadFile: string | null;
  /** The daemon's answers, or why it doesn't answer. */
  readonly daemon: Answers | WeftError;
  readonly host: HostAccess;
}

export type Settings = Pick<Config, "socket" | "stateDir" | "underlayAddresses" | "vxlanPort" | "resolvConf" | "docker">;

export interface Answers {
  readonly info: InfoResponse__Output;
  /** Static peers, and the other hosts of the cluster. */
  readonly peers: readonly Peer[];
  /** The cluster's other hosts, with the port that they use to talk to each other. */
  readonly hosts: readonly ClusterHost[];
  readonly keyed: readonly KeyedPeer__Output[];
  readonly overlays: readonly Overlay[];
  /** Whether an overlay or a routed network isn't encrypted. */
  readonly hasPlainNetwork: boolean;
  /** The names of this host's sandboxes that are Docker's containers. */
  readonly containers: readonly string[];
  /** Has the daemon send UDP packets to the VXLAN port of a host of the cluster, and returns the lengths that have arrived. */
  readonly sendLengths?: (name: string, lengths: readonly number[]) => Promise<readonly number[]>;
}

export interface Peer {
  readonly address: string;
  readonly port: number;
  readonly createdAt: string;
}

export interface ClusterHost {
  readonly name: string;
  readonly address: string;
  readonly clusterPort: number;
  /** Whether it is in another private network, and the address is its public one. */
  readonly isElsewhere?: boolean;
  /** Whether it is ready, and this host accepts no connections or has a proxy. It then only needs the daemon's connection to a manager. */
  readonly isOptional?: boolean;
  /** The HTTP proxy through which the daemon reaches its manager. Absent: it needs none. */
  readonly proxy?: string;
}

export interface Overlay {
  readonly name: string;
  readonly encrypted: boolean;
  readonly enableIpv6: boolean;
  /** Whether Weft has created it for itself, so that users can't recreate it. */
  readonly isOwn?: boolean;
  /** The MTU inside. Null: as large as the underlay allows. */
  readonly mtuBytes: number | null;
  readonly peers: readonly { readonly address: string; readonly port: number }[];
}

/** The host, and its paths to others. this-host.ts implements it. Nothing here changes anything. */
export interface HostAccess {
  readonly isRoot: boolean;
  /** The host's net.ipv4.ping_group_range, if the daemon runs without root. The daemon's own namespace has a different value. */
  readonly pingGroups?: string | undefined;
  readonly nowMs: number;
  /** When this program was installed or built. */
  readonly installedMs: number;
  /** Null: the file doesn't exist, or can't be read. */
  read(path: string): string | null;
  /** The target of a symbolic link. Null: there is none, or it can't be read. */
  link(path: string): string | null;
  /** The names in a folder; empty if it can't be read. */
  names(path: string): readonly string[];
  space(folder: string): Promise<Space>;
  /** These throw the reason, as when a daemon starts. */
  checkPrivileges(): void;
  checkTun(): void;
  underlayMtu(addresses: readonly string[]): Promise<number>;
  /** Why the host accepts no nftables rules; null: it does. */
  whyNoNftables(): Promise<Said | null>;
  /** What follows if nftables lacks the family bridge; null: it has it. */
  whyNoBridgeRules(): Promise<Phrase | null>;
  /** Why the installed libnftables rejects Weft's rules; null: it doesn't, or there is none. */
  whyRulesRejected(): Promise<Said | null>;
  /** The firewall on this host that drops such datagrams; null: none, as far as is known. */
  shutPort(datagram: Datagram): Promise<ShutPort | null>;
  clockIsSynchronised(): boolean | null;
  /** Asks a DNS server. Rejects with the reason if it doesn't answer. */
  askDns(server: string): Promise<void>;
  /** Returns the servers that a portable daemon uses in place of those in this file. Null: it uses the file's. */
  systemDnsServers(resolvConf: string): Promise<readonly string[] | "unknown" | null>;
  /**
   * Sends a datagram to a port that doesn't answer. Returns the errno's name if the datagram is reported as lost; null: it seems to arrive.
   */
  sendProbe(address: string, port: number, datagram: Uint8Array): Promise<string | null>;
  /** Sends UDP packets of these lengths to a closed port, in this order, and returns those that the host there has refused. */
  refusedLengths(address: string, lengths: readonly number[]): Promise<number[]>;
  /** Opens a TCP connection and closes it. Returns the errno's name if that fails; null: it is accepted. */
  connect(address: string, port: number): Promise<string | null>;
  /** Reports whether a dockerd serves this socket, without starting one. */
  isDockerRunning(socket: string): boolean;
  /** Null: there is no sign of a Docker that Weft can't serve. */
  whyDockerIsHidden(socket: string): Phrase | null;
  /** Sends an HTTP request to a Unix socket, and returns the JSON of its answer. */
  askSocket(socket: string, method: "GET" | "POST", path: string): Promise<unknown>;
  /** Rejects if nothing can be sent there. */
  echo(address: string, lengths: number[], timeoutMs: number): Promise<EchoOutcome>;
}

/** The file system of a folder, or of its nearest existing parent. */
export interface Space {
  /** The errno's name if it isn't writable; null: it is. */
  readonly refusal: string | null;
  readonly freeBytes: number;
  /** How many more files it can hold; null: it has no such limit. */
  readonly freeFiles: number | null;
}

export const problem = (text: string, remedy: string): Finding => ({ level: "problem", text, remedy });
export const note = (text: string, remedy: string): Finding => ({ level: "note", text, remedy });

export const problemOf = (said: Said): Finding => problem(...parted(phraseOf(said)));

/** Runs all checks. Those with nothing to check are left out. */
export async function carryOut(checks: readonly Check[], examined: Examined, limitMs: number): Promise<Outcome[]> {
  const outcomes = await Promise.all(checks.map((check) => limited(check, examined, limitMs)));
  return outcomes.filter((outcome) => outcome !== null);
}

async function limited({ name, run }: Check, examined: Examined, limitMs: number): Promise<Outcome | null> {
  const late = Promise.withResolvers<Finding[]>();
  const finding = problem(`this check didn't finish within ${limitMs / 1000} s`, "look for a hung disk or server: `dmesg | tail`");
  using _timer = setTimeout(late.resolve, limitMs, [finding]);
  try {
    const findings = await race([run(examined), late.promise]);
    return findings === null ? null : { name, findings };
  } catch (error) {
    const text = `this check failed: ${(error as Error).message}`;
    // What it would have found is unknown, so the verdict mustn't be "no problems".
    return { name, findings: [examined.host.isRoot ? problem(text, "run `weft doctor` again") : note(text, "run `weft doctor` as root")] };
  }
}
