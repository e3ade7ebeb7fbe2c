// Parses published and exposed ports in Docker's forms.
//
//   [ip:|[v6]:][hostPort|hostRange:]port|range[/tcp|udp|sctp]
//
//   80                     port 80 on a free host port
//   8080:80                on port 8080 of all addresses
//   127.0.0.1:8080:80      on port 8080 of one address; 127.0.0.1::80 on a free port of it
//   8000-8010:80           on the first free port of these
//   8000-8010:80-90        each port on the corresponding one
//   [::1]:8080:80          IPv6 addresses in brackets
//   published=8080,target=80,protocol=udp      the long form
import { invalidArgument } from "../base/errors.ts";
import { type Address, addressRange, formatAddress, tryParseAddress, unmapped } from "./address.ts";

export const PROTOCOLS = ["tcp", "udp", "sctp"] as const;
export type Protocol = (typeof PROTOCOLS)[number];
/** As in the IP header. */
export const PROTOCOL_NUMBERS: Readonly<Record<Protocol, number>> = { tcp: 6, udp: 17, sctp: 132 };
export const PROTOCOL_NAMES: ReadonlyMap<number, Protocol> = new Map(PROTOCOLS.map((name) => [PROTOCOL_NUMBERS[name], name]));

const OTHER_PROTOCOLS = new Map([
  [1, "icmp"],
  [58, "icmpv6"],
]);
/** "tcp", "icmp" or the number. Empty for 0. */
export const protocolName = (protocol: number): string =>
  protocol === 0 ? "" : (PROTOCOL_NAMES.get(protocol) ?? OTHER_PROTOCOLS.get(protocol) ?? String(protocol));

export interface PortRange {
  readonly first: number;
  readonly last: number;
}

export interface PortSpec {
  readonly protocol: Protocol;
  /** In canonical form; null for all host addresses, in both families. */
  readonly hostAddress: string | null;
  /** Null for any free port. Otherwise as many as `ports`, or a range from which one free port is chosen. */
  readonly hostPorts: PortRange | null;
  readonly ports: PortRange;
  /** Whether the long form has mode=host. It only matters for cluster services. */
  readonly hostMode?: boolean;
  /** Whether the container's engine binds the host ports as well. */
  readonly isShared?: boolean;
  /** Whether `hostAddress` is a default, which the user hasn't named. */
  readonly isDefaultAddress?: boolean;
  /** Whether Docker's bridge would open them past the host's firewall. */
  readonly isOfDocker?: boolean;
}

export interface Exposed {
  readonly protocol: Protocol;
  readonly ports: PortRange;
}

export const PORT_MAX = 65535;
/** How many ports of one -p are relayed from IPv6 to a sandbox that only has IPv4. The daemon holds a socket for each. */
export const RELAYED_PORTS_MAX = 256;
export const rangeSize = ({ first, last }: PortRange): number => last - first + 1;

/** Ports of one protocol, or of any. */
export interface ProtocolPorts extends PortRange {
  readonly protocol: string;
}

/** "8000-8010/tcp" */
export function formatPorts({ protocol, first, last }: ProtocolPorts): string {
  const range = first === 0 ? "all ports" : formatRange({ first, last });
  return protocol === "any" ? range : `${range}/${protocol}`;
}

export const formatRange = ({ first, last }: PortRange): string => (first === last ? `${first}` : `${first}-${last}`);

const LONG_FORM_KEYS = ["target", "published", "protocol", "mode"] as const;

/** Converts the long form to the short one. */
function shortForm(text: string): string {
  const values = new Map<string, string>();
  for (const part of text.split(",")) {
    const [key = "", value = "", ...rest] = part.split("=").map((word) => word.trim());
    if (!LONG_FORM_KEYS.some((known) => known === key.toLowerCase()) || value === "" || rest.length > 0) {
      throw invalidArgument(`invalid field ${part} (in ${text}): use ${LONG_FORM_KEYS.map((known) => `${known}=...`).join(", ")}`);
    }
    values.set(key.toLowerCase(), value);
  }
  const mode = values.get("mode") ?? "host";
  if (mode !== "host" && mode !== "ingress") throw invalidArgument(`invalid publish mode ${mode} (in ${text}): use host or ingress`);
  const target = values.get("target");
  if (target === undefined) throw invalidArgument(`no port specified: ${text}: set the sandbox's port with target=80`);
  return `${values.get("published") ?? ""}:${target}/${values.get("protocol") ?? "tcp"}`;
}

/** Parses the value of `-p`. Throws INVALID_ARGUMENT with Docker's wording. */
export function parsePortSpec(given: string): PortSpec {
  const text = given.includes("=") ? shortForm(given) : given;
  const { rest, protocol } = splitProtocol(text);
  const at = rest.lastIndexOf(":");
  const portText = rest.slice(at + 1);
  const hostText = at < 0 ? "" : rest.slice(0, at);
  if (portText === "") throw invalidArgument(`no port specified: ${text}<empty>: add the sandbox's port after the last colon`);
  const ports = parseRange(portText, "containerPort", text);
  const split = hostText.lastIndexOf(":");
  // The host part is "[::1]:8080", "127.0.0.1:8080", "[::1]:" (any port) or "8080". An IPv6 address without brackets would be ambiguous.
  const hostPortText = hostText.slice(split + 1);
  const addressText = split < 0 ? "" : hostText.slice(0, split);
  const hostAddress = addressText === "" ? null : parseHostAddress(addressText);
  const hostPorts = hostPortText === "" || hostPortText === "0" ? null : parseRange(hostPortText, "hostPort", text);
  if (hostPorts !== null && rangeSize(ports) > 1 && rangeSize(ports) !== rangeSize(hostPorts)) {
    throw invalidArgument(
      `invalid ranges specified for container and host Ports: ${portText} and ${hostPortText}: use ranges of the same length`,
    );
  }
  const hostMode = text !== given && /(^|,)\s*mode\s*=\s*host\s*(,|$)/i.test(given);
  return { protocol, hostAddress, hostPorts, ports, ...(hostMode ? { hostMode } : {}) };
}

/** Parses the value of `--expose`, such as "80" or "80-90/udp". */
export function parseExposed(text: string): Exposed {
  const { rest, protocol } = splitProtocol(text);
  if (rest.includes(":")) throw invalidArgument(`invalid port format for --expose: ${text}: use only a port of the sandbox, as in 80/tcp`);
  return { protocol, ports: parseRange(rest, "containerPort", text) };
}

export function parseProtocol(text: string): Protocol {
  const protocol = PROTOCOLS.find((one) => one === text.toLowerCase());
  if (protocol === undefined) throw invalidArgument(`invalid proto: ${text}: use tcp, udp or sctp`);
  return protocol;
}

function splitProtocol(text: string): { rest: string; protocol: Protocol } {
  const slash = text.lastIndexOf("/");
  if (slash < 0) return { rest: text, protocol: "tcp" };
  return { rest: text.slice(0, slash), protocol: parseProtocol(text.slice(slash + 1)) };
}

function parseRange(text: string, what: string, whole: string): PortRange {
  const [, first, last] = /^(\d{1,5})(?:-(\d{1,5}))?$/.exec(text) ?? [];
  const range = { first: Number(first), last: Number(last ?? first) };
  if (first === undefined || range.first < 1 || range.last > PORT_MAX || range.last < range.first) {
    throw invalidArgument(`invalid ${what}: ${text} (in ${whole}): use a port from 1 to ${PORT_MAX}, or a range such as 8000-8010`);
  }
  return range;
}

function parseHostAddress(text: string): string {
  const [, bracketed] = /^\[(.*)\]$/.exec(text) ?? [];
  const address = tryParseAddress(bracketed ?? text);
  if (address === null || (bracketed === undefined && address.family === 6)) {
    throw invalidArgument(`invalid IP address: ${text}: use an address of this host, with brackets around IPv6: [::1]:8080:80`);
  }
  return hostAddressText(address, text);
}

/** Returns the canonical form. Throws INVALID_ARGUMENT if a port can't be published at this address. `text` is the user's spelling. */
export function hostAddressText(address: Address, text: string): string {
  const own = unmapped(address);
  const range = addressRange(own);
  if (range === "multicast" || range === "broadcast") {
    throw invalidArgument(
      `invalid IP address: ${text}: this is a ${range} address, where no host can be reached: use an address of this host`,
    );
  }
  if (own.family === 6 && range === "linkLocal") {
    throw invalidArgument(
      `invalid IP address: ${text}: a link-local address is only valid on one interface: publish at [::], or use a routable address`,
    );
  }
  return formatAddress(own);
}
