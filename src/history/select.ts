// Finds the part of the history that a user asks for. People ask "was I affected?", so a name that could mean several things selects all.
import { domainToASCII } from "node:url";
import { invalidArgument } from "../base/errors.ts";
import { compareText } from "../base/text.ts";
import { formatAddress, parseAddress, tryParseAddress } from "../net/address.ts";
import { containsAddress, type Prefix, tryParsePrefix } from "../net/prefix.ts";
import { type History, isOverflow } from "./history.ts";
import { isDomain, serviceName } from "./names.ts";
import type { Contents, Peer, Row } from "./types.ts";

export interface Selected extends Contents {
  /** The services, selected or not, that had more peers in the period than are kept. */
  readonly overflowed: readonly string[];
}

/** Compose's name for a container: "shop-db-1". */
const CONTAINER = /^(.+)[-_]\d+$/;

class Selection {
  readonly #words = new Set<string>();
  readonly #domains = new Set<string>();
  readonly #containers = new Set<string>();
  readonly #subnets: Prefix[] = [];

  constructor(names: readonly string[]) {
    for (const name of names) this.#add(name);
  }

  #add(name: string): void {
    const [address, subnet] = [tryParseAddress(name), tryParsePrefix(name)];
    // "*.evil.example" and "evil.example:443" are how advisories write them.
    const bare = name.replace(/^\*?\./, "").replace(/\.?(:\d+)?$/, "");
    const domain = /^[\w.\x80-\uffff-]+$/.test(bare) ? domainToASCII(bare) : "";
    if (address !== null) this.#words.add(formatAddress(address));
    else if (subnet !== null) this.#subnets.push(subnet);
    else if (name.includes("://") || /^[\d.]+\/\d+$/.test(name) || (serviceName(name) !== name && !isDomain(domain))) {
      const forms = "a project (shop), a service (shop/db), a container, a domain (api.example), an address or a subnet (192.0.2.0/24)";
      throw invalidArgument(`invalid name ${JSON.stringify(name)}: write ${forms}`);
    }
    this.#words.add(name);
    if (domain !== "") this.#domains.add(domain);
    const container = CONTAINER.exec(name)?.[1];
    if (container !== undefined) this.#containers.add(container);
  }

  hasService(service: string): boolean {
    const words = [service, ...service.split("/", 2)];
    return words.some((word) => this.#words.has(word)) || ["-", "_"].some((sign) => this.#containers.has(service.replace("/", sign)));
  }

  /** A call to the host is kept by the name that the container looked up. */
  hasHost({ hostAddress }: Row): boolean {
    return hostAddress !== undefined && this.#words.has("host");
  }

  hasPeer({ kind, name }: Peer): boolean {
    if (kind === "service") return this.hasService(name);
    if (kind === "address") {
      return this.#words.has(name) || this.#domains.has(name) || this.#subnets.some((one) => containsAddress(one, parseAddress(name)));
    }
    if (kind !== "name") return this.#words.has(kind);
    // Not by the last label alone: the project shop isn't the top-level domain.
    const labels = name.split(".");
    return labels.some((_, at) => (at === 0 || at < labels.length - 1) && this.#domains.has(labels.slice(at).join(".")));
  }
}

const compareRows = (a: Row, b: Row): number =>
  compareText(a.service, b.service) ||
  compareText(a.direction, b.direction) ||
  compareText(a.peer.name, b.peer.name) ||
  a.port - b.port ||
  compareText(a.protocol, b.protocol);

/** Returns the rows with a selected end and with traffic since `sinceMs`. No names: all. Throws INVALID_ARGUMENT. */
export function select(history: History, names: readonly string[], sinceMs: number): Selected {
  const selection = new Selection(names);
  const hasService = (service: string): boolean => names.length === 0 || selection.hasService(service);
  const all = history.contents();
  const rows = all.rows.filter(({ lastMs }) => lastMs >= sinceMs);
  const gaps = history.gaps(history.nowMs()).filter(({ untilMs }) => untilMs > sinceMs);
  return {
    ...all,
    gaps: gaps.map(({ fromMs, untilMs }) => ({ fromMs: Math.max(fromMs, sinceMs), untilMs })),
    services: all.services.filter(({ name }) => hasService(name)).sort((a, b) => compareText(a.name, b.name)),
    rows: rows.filter((row) => hasService(row.service) || selection.hasPeer(row.peer) || selection.hasHost(row)).sort(compareRows),
    overflowed: [...new Set(rows.filter(isOverflow).map(({ service }) => service))].sort(compareText),
  };
}
