// Reads the output of macOS's `scutil --dns`. Unlike /etc/resolv.conf, it has the servers for single domains: those of a split VPN, and
// those of the files in /etc/resolver.
//
//   DNS configuration
//
//   resolver #1                          the default, with the search list
//     search domain[0] : corp.example
//     nameserver[0] : 192.0.2.1
//
//   resolver #2
//     domain   : corp.example
//     nameserver[0] : 198.51.100.53
//     port     : 5353
//     order    : 102400                  the lowest wins among those for one domain
//
//   DNS configuration (for scoped queries)          from here on, only for programs that choose an interface
import { isIP } from "node:net";

export interface DnsServers {
  /** IPv6 addresses may have a zone ("fe80::1%en0"). */
  readonly addresses: readonly string[];
  /** Absent: 53. */
  readonly port?: number;
}

export interface SystemDns {
  /** For the names outside of `domains`. */
  readonly servers: DnsServers;
  readonly search: readonly string[];
  /** In lower case, without the final dot. A domain comes before those that contain it, so the first match counts. */
  readonly domains: readonly { readonly domain: string; readonly servers: DnsServers }[];
}

interface Entry {
  readonly domain: string;
  readonly servers: DnsServers;
  readonly search: readonly string[];
  readonly order: number;
}

const DEFAULT_ORDER = 200_000;

function entryOf(block: string): Entry {
  const fields = [...block.matchAll(/^ +([a-z_ ]+?)(?:\[\d+\])? *: (.*)$/gm)];
  const values = (name: string): string[] => fields.filter((field) => field[1] === name).map((field) => field[2]!.trim());
  const isMulticast = values("options").some((options) => /\bmdns\b/.test(options));
  const addresses = isMulticast ? [] : values("nameserver").filter((address) => isIP(address) !== 0);
  const port = Number(values("port")[0]);
  return {
    domain: (values("domain")[0] ?? "").toLowerCase().replace(/\.$/, ""),
    servers: port > 0 && port <= 65_535 ? { addresses, port } : { addresses },
    search: values("search domain"),
    order: Number(values("order")[0] ?? DEFAULT_ORDER),
  };
}

/** Throws if the text isn't such a report. */
export function parseScutil(text: string): SystemDns {
  if (text.trim() === "No DNS configuration available") return { servers: { addresses: [] }, search: [], domains: [] };
  const [unscoped = ""] = text.split(/^DNS configuration \(/m);
  const entries = unscoped
    .split(/^resolver #\d+$/m)
    .slice(1)
    .map(entryOf);
  const [first] = entries;
  if (first === undefined) throw new Error(`\`scutil --dns\` lists no resolver, but prints ${JSON.stringify(text.slice(0, 80))}`);
  const usable = entries.filter(({ servers }) => servers.addresses.length > 0);
  const domains = usable
    .filter(({ domain }) => domain !== "")
    .sort((a, b) => b.domain.length - a.domain.length || a.order - b.order)
    .map(({ domain, servers }) => ({ domain, servers }));
  // Old versions print the machine's own domain in the first entry, in place of a search list.
  const general = usable.find((entry) => entry === first || entry.domain === "");
  const search = first.search.length === 0 && first.domain !== "" && first === general ? [first.domain] : first.search;
  return { servers: general?.servers ?? { addresses: [] }, search, domains };
}
