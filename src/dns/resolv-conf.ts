// resolv.conf(5): parsing and writing the format, and following the host's own file.
import { readFileSync, statSync } from "node:fs";
import { readText } from "../base/read-text.ts";
import { tryParseAddress } from "../net/address.ts";
import type { DnsServers } from "../system/resolvers.ts";
import { isLoopback } from "./upstream.ts";

export interface ResolvConf {
  /** Addresses. IPv6 addresses may have a zone ("fe80::1%eth0"). */
  readonly servers: readonly string[];
  readonly search: readonly string[];
  readonly options: readonly string[];
}

/** Skips what it can't read, as libc does. The last `search` or `domain` line counts, and the options of all lines. */
export function parseResolvConf(text: string): ResolvConf {
  const servers: string[] = [];
  const options: string[] = [];
  let search: string[] = [];
  for (const line of text.split("\n")) {
    const [keyword, ...values] = line
      .replace(/[#;].*$/, "")
      .trim()
      .split(/\s+/);
    const [first] = values;
    if (first === undefined) continue;
    if (keyword === "nameserver" && tryParseAddress(first.replace(/%.*$/, "")) !== null) servers.push(first);
    else if (keyword === "options") options.push(...values);
    else if (keyword === "search") search = values;
    else if (keyword === "domain") search = [first];
  }
  return { servers, search: search.filter((domain) => domain !== "."), options };
}

export function formatResolvConf({ servers, search, options }: ResolvConf): string {
  const lines = servers.map((server) => `nameserver ${server}`);
  if (search.length > 0) lines.push(`search ${search.join(" ")}`);
  if (options.length > 0) lines.push(`options ${options.join(" ")}`);
  return `${lines.join("\n")}\n`;
}

const TIMEOUT_S_DEFAULT = 5;
const TIMEOUT_S_MAX = 30;

/** How long libc waits for an answer before it asks again: the last `timeout:N`. */
export function patienceMs(options: readonly string[]): number {
  const seconds = options.flatMap((option) => /^timeout:(\d+)$/.exec(option)?.[1] ?? []).at(-1);
  return Math.min(Math.max(Number(seconds ?? TIMEOUT_S_DEFAULT), 1), TIMEOUT_S_MAX) * 1000;
}

// ── the host's file ──

const NO_CONF: ResolvConf = { servers: [], search: [], options: [] };
/** systemd-resolved(8): the file with the servers behind its stub, and the stub's addresses. */
const RESOLVED = "/run/systemd/resolve/resolv.conf";
const RESOLVED_STUBS = ["127.0.0.53", "127.0.0.54"];
const NETWORK_MANAGER = "/run/NetworkManager/no-stub-resolv.conf";

/** The files that name the host's DNS servers. */
export const resolverFiles = (path: string): readonly string[] => [path, RESOLVED, NETWORK_MANAGER];

/** A file that is parsed again when its inode, size or modification time changes. */
class FollowedFile {
  readonly #path: string;
  #stamp = "";
  #conf = NO_CONF;

  constructor(path: string) {
    this.#path = path;
  }

  read(): ResolvConf {
    try {
      const { mtimeMs, size, ino } = statSync(this.#path);
      const stamp = `${mtimeMs} ${size} ${ino}`;
      if (stamp !== this.#stamp) {
        this.#conf = parseResolvConf(readFileSync(this.#path, "utf8"));
        this.#stamp = stamp;
      }
    } catch {
      // Without the file there is no server to ask, and queries for external names fail.
      this.#conf = NO_CONF;
      this.#stamp = "";
    }
    return this.#conf;
  }
}

/**
 * The host's resolv.conf, read again after each change, because VPNs and DHCP leases bring other servers.
 *
 * If it only names a resolver on the host's loopback, programs in a sandbox can't reach it. The program that runs this resolver lists the
 * servers behind it in another file.
 */
export class HostConf {
  readonly #own: FollowedFile;
  readonly #resolved: FollowedFile;
  readonly #networkManager: FollowedFile;
  readonly #forwarder: string | null;

  /** `forwarder`: where programs in sandboxes reach the host's servers, whatever these are; null: each at its own address. */
  constructor(path: string, { resolved = RESOLVED, networkManager = NETWORK_MANAGER, forwarder = null as string | null } = {}) {
    this.#forwarder = forwarder;
    this.#own = new FollowedFile(path);
    this.#resolved = new FollowedFile(resolved);
    this.#networkManager = new FollowedFile(networkManager);
  }

  /** For programs in the host's network namespace. */
  get current(): ResolvConf {
    return this.#own.read();
  }

  /** The servers for a name in lower case. The file has the same for all. */
  serversFor(_name: string): DnsServers {
    return { addresses: this.current.servers };
  }

  /** Everything in it that affects sandboxes, as one text that changes whenever any of it does. */
  get text(): string {
    return JSON.stringify([this.current, this.behindStub]);
  }

  /** For programs in a sandbox's network namespace. */
  get behindStub(): ResolvConf {
    const { current } = this;
    if (this.#forwarder !== null) return { ...current, servers: [this.#forwarder] };
    if (current.servers.length === 0 || !current.servers.every(isLoopback)) return current;
    const file = current.servers.some((server) => RESOLVED_STUBS.includes(server)) ? this.#resolved : this.#networkManager;
    const behind = file.read();
    return behind.servers.some((server) => !isLoopback(server)) ? behind : current;
  }
}

/** Addresses of the name servers that the host depends on, including those behind systemd-resolved's stub. Unreadable files are skipped. */
export function hostNameServers(resolvConfPath: string, resolvedConfPath: string = RESOLVED): string[] {
  const servers = [resolvConfPath, resolvedConfPath].flatMap((path) => {
    const text = readText(path);
    return text === null ? [] : parseResolvConf(text).servers;
  });
  return [...new Set(servers)];
}
