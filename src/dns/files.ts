// The files /etc/resolv.conf, /etc/hosts and /etc/hostname of a sandbox. Each sandbox has a folder with its own files, which its programs
// see instead of the host's.
//
// The files are bind-mounted, so they are written in place: programs would not see a file that was renamed over a mounted one. Edits from
// inside the sandbox are respected: an edited resolv.conf or hostname is left alone, and in an edited hosts file only Weft's own lines
// change. To recognise edits, a copy of what was last written is kept next to each file. A file that has grown too large is left alone as
// well, because each change would read and write it on the main thread.
//
// The files are small, so reads are synchronous and come from the page cache. Writes are left to Node's thread pool: a slow disk may delay
// them by seconds, while the main thread answers DNS queries.
import { existsSync, mkdirSync, readFileSync, statSync } from "node:fs";
import { readdir, rm, writeFile } from "node:fs/promises";
import { dirname, join } from "node:path";
import { cannotWriteState } from "../base/errors.ts";
import { withReserve } from "../base/reserve.ts";
import { sandboxFilesPath } from "../config/defaults.ts";
import { RESOLVER_ADDRESS } from "../net/resolver-addresses.ts";
import { bareAddress, isIpv6 } from "../net/text.ts";
import type { Native } from "../ports/native.ts";
import type { EndpointRecord, ExtraHost, NetworkRecord, SandboxRecord } from "../records/records.ts";
import { HOST_GATEWAY, type HostsLine } from "./names.ts";
import { formatResolvConf, type ResolvConf } from "./resolv-conf.ts";
import { isLoopback } from "./upstream.ts";

const WRITTEN = ".written";
const FOLDER_MODE = 0o755;
const FILE_MODE = 0o644;
const BYTES_MAX = 1024 * 1024;

/** Google's servers, as in Docker. */
const PUBLIC_SERVERS_IPV4 = ["8.8.8.8", "8.8.4.4"];
const PUBLIC_SERVERS_IPV6 = ["2001:4860:4860::8888", "2001:4860:4860::8844"];

const LOCALHOST = "127.0.0.1\tlocalhost";
const HOSTS_OF_IPV6 = [
  "::1\tlocalhost ip6-localhost ip6-loopback",
  "fe00::\tip6-localnet",
  "ff00::\tip6-mcastprefix",
  "ff02::1\tip6-allnodes",
  "ff02::2\tip6-allrouters",
];

const isNdots = (option: string): boolean => option.startsWith("ndots:");

/**
 * Names the sandbox's resolver. Options and search list are the sandbox's own, or else the host's. ndots is 0 unless the user sets it for
 * the sandbox: with the host's value, a neighbour's name might lead to a machine in the host's domains.
 */
export function sandboxResolvConf(dns: SandboxRecord["dns"], host: ResolvConf): string {
  const options = dns.options.length > 0 ? dns.options : host.options.filter((option) => !isNdots(option));
  const ndots = options.some(isNdots);
  return formatResolvConf({
    servers: [RESOLVER_ADDRESS],
    // "." by itself means no search list, not even the host's.
    search: dns.search.length > 0 ? dns.search.filter((domain) => domain !== ".") : host.search,
    options: ndots ? options : [...options, "ndots:0"],
  });
}

/**
 * For a sandbox without a resolver: names the servers that programs ask directly. The host's resolver on its loopback can't be reached from
 * the sandbox. If the host has no other, public servers are used instead, as in Docker.
 */
export function plainResolvConf(dns: SandboxRecord["dns"], host: ResolvConf, ipv6: boolean): string {
  const reached = host.servers.filter((server) => !isLoopback(server) && !server.includes("%") && (ipv6 || !isIpv6(server)));
  const public6 = ipv6 ? PUBLIC_SERVERS_IPV6 : [];
  return formatResolvConf({
    servers: dns.servers.length > 0 ? dns.servers : reached.length > 0 ? reached : [...PUBLIC_SERVERS_IPV4, ...public6],
    search: dns.search.length > 0 ? dns.search.filter((domain) => domain !== ".") : host.search,
    options: dns.options.length > 0 ? dns.options : host.options,
  });
}

/** For a sandbox on the host's stack, which can reach the host's loopback: the host's values, unless others were given. */
export function hostResolvConf({ servers, search, options }: SandboxRecord["dns"], host: ResolvConf): string {
  return formatResolvConf({
    servers: servers.length > 0 ? servers : host.servers,
    search: search.length > 0 ? search.filter((domain) => domain !== ".") : host.search,
    options: options.length > 0 ? options : host.options,
  });
}

/**
 * The lines that the user gave (`extra`) and those for links come before the sandbox's own, as in Docker. `ipv6`: whether the sandbox's
 * loopback has ::1. If not, there are no IPv6 lines, because a program that listens on `localhost` would fail.
 */
export function sandboxHosts(
  hostname: string,
  endpoints: readonly Pick<EndpointRecord, "ipv4" | "ipv6">[],
  links: readonly HostsLine[] = [],
  {
    domainname = "",
    extra = [],
    ipv6 = true,
  }: { readonly domainname?: string; readonly extra?: readonly ExtraHost[]; readonly ipv6?: boolean } = {},
): string {
  const short = hostname.split(".")[0]!;
  const full = domainname === "" ? hostname : `${hostname}.${domainname}`;
  const names = short === full ? full : `${full} ${short}`;
  const own = endpoints.map(({ ipv4, ipv6 }) => ({ ipv4, ipv6, names: [names] }));
  const lines = [...links, ...own].flatMap((one) =>
    [one.ipv4, one.ipv6]
      .filter((address) => address !== null)
      .map((address) => ({ address: bareAddress(address), name: one.names.join(" ") })),
  );
  const reached = [...extra, ...lines].filter(({ address }) => ipv6 || !isIpv6(address));
  return text([LOCALHOST, ...(ipv6 ? HOSTS_OF_IPV6 : []), ...reached.map(({ name, address }) => `${address}\t${name}`)]);
}

type Network = Pick<NetworkRecord, "driver" | "ipam">;

/**
 * Resolves `--add-host NAME:host-gateway` to the host's addresses on the predefined network `bridge`, as Docker does, whatever networks the
 * sandbox is on. If the host has no such network, the gateway of the sandbox's first bridge network is used instead; without one, the entry
 * is left out. `networks` are the sandbox's.
 */
export function resolvedHosts(hosts: readonly ExtraHost[], networks: readonly Network[], defaultBridge?: Network): ExtraHost[] {
  const candidates = [...(defaultBridge === undefined ? [] : [defaultBridge]), ...networks];
  const bridge = candidates.find(({ driver, ipam }) => driver === "bridge" && ipam.some(({ gateway }) => gateway !== null));
  const gateways = (bridge?.ipam ?? []).flatMap(({ gateway }) => gateway ?? []);
  return hosts.flatMap(({ name, address }) =>
    address === HOST_GATEWAY ? gateways.map((one) => ({ name, address: one })) : [{ name, address }],
  );
}

/**
 * Changes `current` so that it contains the lines `wanted`. Lines of `before`, which Weft wrote last time, are replaced; all others stay.
 */
export function mergeLines(current: string, before: string, wanted: string): string {
  const [old, fresh] = [lines(before), lines(wanted)];
  const kept = lines(current).filter((line) => fresh.includes(line) || !old.includes(line));
  return text([...kept, ...fresh.filter((line) => !kept.includes(line))]);
}

const lines = (content: string): string[] => content.split("\n").slice(0, content.endsWith("\n") ? -1 : undefined);
const text = (content: readonly string[]): string => content.map((line) => `${line}\n`).join("");

/** A value is null if the sandbox uses the host's file. */
export interface FileContents {
  readonly resolvConf: string | null;
  readonly hosts: string | null;
  readonly hostname: string | null;
}

export type FileReader = Pick<Native, "filesContain">;

export class SandboxFiles {
  readonly #stateDir: string;
  readonly #warn: (message: string) => void;
  /** Sandboxes for which the warning about a large hosts file was logged. */
  readonly #large = new Set<string>();
  /** The last write for each sandbox. Writes for one sandbox run in order, so the latest contents stay. */
  readonly #writing = new Map<string, Promise<void>>();
  readonly #native: FileReader;

  constructor(stateDir: string, native: FileReader, warn: (message: string) => void = () => {}) {
    this.#stateDir = stateDir;
    this.#native = native;
    this.#warn = warn;
  }

  async write(sandboxId: string, contents: FileContents): Promise<void> {
    const before = this.#writing.get(sandboxId) ?? Promise.resolve();
    const work = before.catch(() => {}).then(() => this.#write(sandboxId, contents));
    this.#writing.set(sandboxId, work);
    try {
      await work;
    } finally {
      if (this.#writing.get(sandboxId) === work) this.#writing.delete(sandboxId);
    }
  }

  async #write(sandboxId: string, contents: FileContents): Promise<void> {
    const folder = sandboxFilesPath(this.#stateDir, sandboxId);
    if (this.#hasAll(folder, contents)) {
      this.#large.delete(sandboxId);
      return;
    }
    const keepEdited = (current: string): string => current;
    try {
      // A container of Docker needs only the folder, and has to restart on a full disk.
      if (!existsSync(folder)) withReserve(this.#stateDir, () => mkdirSync(folder, { recursive: true, mode: FOLDER_MODE }));
      const [, , isWritten] = await Promise.all([
        contents.resolvConf === null || writeIfChanged(join(folder, "resolv.conf"), contents.resolvConf, keepEdited),
        contents.hostname === null || writeIfChanged(join(folder, "hostname"), contents.hostname, keepEdited),
        contents.hosts === null || writeIfChanged(join(folder, "hosts"), contents.hosts, mergeLines),
      ]);
      if (contents.hosts !== null) this.#noteLarge(sandboxId, join(folder, "hosts"), isWritten);
    } catch (error) {
      throw cannotWriteState(folder, error);
    }
  }

  /** Reports whether the files exist and nothing has to be written, which is normal when the daemon starts. */
  #hasAll(folder: string, { resolvConf, hosts, hostname }: FileContents): boolean {
    const paths: string[] = [];
    const texts: string[] = [];
    const add = (name: string, text: string | null): void => {
      if (text === null) return;
      paths.push(`${folder}/${name}`, `${folder}/${name}${WRITTEN}`);
      texts.push(text, text);
    };
    add("resolv.conf", resolvConf);
    add("hosts", hosts);
    add("hostname", hostname);
    return paths.length > 0 && this.#native.filesContain(paths, texts);
  }

  #noteLarge(sandboxId: string, path: string, written: boolean): void {
    if (written) this.#large.delete(sandboxId);
    else if (!this.#large.has(sandboxId)) {
      this.#large.add(sandboxId);
      this.#warn(`${path} has more than ${BYTES_MAX} bytes in the sandbox: Weft no longer updates it, so it may contain old addresses`);
    }
  }

  /** Reports whether a write for this sandbox has ever started. */
  has(sandboxId: string): boolean {
    return existsSync(sandboxFilesPath(this.#stateDir, sandboxId));
  }

  /** A missing folder isn't an error. */
  async remove(sandboxId: string): Promise<void> {
    const folder = sandboxFilesPath(this.#stateDir, sandboxId);
    this.#large.delete(sandboxId);
    try {
      await this.#writing.get(sandboxId)?.catch(() => {});
      await rm(folder, { recursive: true, force: true });
    } catch (error) {
      throw cannotWriteState(folder, error);
    }
  }

  /** Removes the folders of all sandboxes except those in `known`. */
  async prune(known: ReadonlySet<string>): Promise<void> {
    const names = await readdir(dirname(sandboxFilesPath(this.#stateDir, "any"))).catch(() => []);
    for (const name of names) if (!known.has(name)) await this.remove(name);
  }
}

/** Writes `wanted`, or what `merge` makes of it if the file was edited. Returns false if the file is too large. */
async function writeIfChanged(
  path: string,
  wanted: string,
  merge: (current: string, before: string, wanted: string) => string,
): Promise<boolean> {
  if ((statSync(path, { throwIfNoEntry: false })?.size ?? 0) > BYTES_MAX) return false;
  const [current, before] = [read(path), read(path + WRITTEN)];
  // A crash between opening and writing leaves an empty file.
  const isUnedited = current === "" || current === before || current === wanted;
  const content = isUnedited ? wanted : merge(current, before, wanted);
  if (content !== current) await writeFile(path, content, { mode: FILE_MODE });
  if (before !== wanted) await writeFile(path + WRITTEN, wanted, { mode: FILE_MODE });
  return true;
}

/** Returns "" if the file doesn't exist. */
function read(path: string): string {
  try {
    return readFileSync(path, "utf8");
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code === "ENOENT") return "";
    throw error;
  }
}
