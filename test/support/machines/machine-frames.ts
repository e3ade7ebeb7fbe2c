// Requests of a virtual machine for its addresses, built from the figures in RFCs or recorded from clients, and answers as Wireshark reads them.
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { ROOT } from "../../../src/base/paths.ts";
import type { MachineLease } from "../../../src/machines/lease.ts";
import { SERVICE_IPV6, SERVICE_MAC } from "../../../src/net/service-addresses.ts";
import { address, BROADCAST, concat, ethernet, icmpv6, ipv4, ipv6, mac, u16, u32, udp } from "../engine/packet-builder.ts";
import { tsharkFields } from "../traffic/tshark.ts";

export const GUEST_MAC = "02:42:0a:02:00:05";
export const GUEST_LINK_LOCAL = "fe80::42:aff:fe02:5";
/** Another server, which isn't Weft's. */
export const OTHER_SERVER = "10.2.0.2";

/** The lease in an overlay network, where the service interface is the router. */
export const LEASE: MachineLease = {
  mac: GUEST_MAC,
  ipv4: "10.2.0.5/24",
  ipv6: "fd00:2::5/64",
  routerIpv4: "10.2.0.1",
  routerIpv6: { address: SERVICE_IPV6, mac: SERVICE_MAC },
  mtuBytes: 1450,
  hostname: "db",
  domain: "shop.example",
  search: ["shop.example", "corp.example"],
};

export interface Recorded {
  readonly client: string;
  readonly request: string;
  /** Hexadecimal. */
  readonly frame: string;
}

/** Recorded at a service interface from udhcpc, dhclient, dhcpcd and systemd-networkd, one request of each kind. */
export const RECORDED = readFileSync(join(ROOT, "test/fixtures/machine-requests.jsonl"), "utf8")
  .trim()
  .split("\n")
  .map((line) => JSON.parse(line) as Recorded);

// ── DHCPv4 ───────────────────────────────────────────────────────────────────────────────────────────────────────────

export interface Dhcpv4Fields {
  readonly ciaddr?: string;
  readonly giaddr?: string;
  readonly chaddr?: string;
  readonly flags?: number;
  readonly operation?: number;
  /** The fields `sname` and `file`, 192 bytes. */
  readonly names?: Uint8Array;
  readonly sender?: string;
  readonly destination?: string;
}

export const text = (value: string): Uint8Array => new TextEncoder().encode(value);

/** `options`: [code, data]. */
export function dhcpv4(options: readonly (readonly [number, Uint8Array])[], fields: Dhcpv4Fields = {}): Uint8Array {
  const message = concat(
    Uint8Array.of(fields.operation ?? 1, 1, 6, 0),
    ...[u32(0x12345678), u16(0), u16(fields.flags ?? 0), address(fields.ciaddr ?? "0.0.0.0")],
    ...[address("0.0.0.0"), address("0.0.0.0"), address(fields.giaddr ?? "0.0.0.0")],
    ...[mac(fields.chaddr ?? GUEST_MAC), new Uint8Array(10), fields.names ?? new Uint8Array(192), u32(0x63825363)],
    ...options.map(([code, data]) => concat(Uint8Array.of(code, data.length), data)),
    Uint8Array.of(255),
  );
  const packet = ipv4(
    { source: fields.ciaddr ?? "0.0.0.0", destination: "255.255.255.255" },
    udp({ source: 68, destination: 67 }, message),
  );
  return ethernet({ source: fields.sender ?? GUEST_MAC, destination: fields.destination ?? BROADCAST }, packet);
}

// ── DHCPv6 ───────────────────────────────────────────────────────────────────────────────────────────────────────────

export const option6 = (code: number, ...data: readonly Uint8Array[]): Uint8Array => {
  const whole = concat(...data);
  return concat(u16(code), u16(whole.length), whole);
};
export const iaAddress = (text: string): Uint8Array => option6(5, address(text), u32(7200), u32(7500));
export const iaNa = (id: number, ...options: readonly Uint8Array[]): Uint8Array => option6(3, u32(id), u32(0), u32(0), ...options);

export const CLIENT_ID = option6(1, Uint8Array.of(0, 3, 0, 1), mac(GUEST_MAC));
export const SERVER_ID = option6(2, Uint8Array.of(0, 3, 0, 1), mac(SERVICE_MAC));
/** Requests DNS servers and the search list. */
export const ASKS_FOR_DNS = option6(6, u16(23), u16(24));

export function dhcpv6(type: number, options: readonly Uint8Array[], destination = "ff02::1:2", source = GUEST_LINK_LOCAL): Uint8Array {
  const message = concat(Uint8Array.of(type, 0xab, 0xcd, 0xef), ...options);
  const to = destination.startsWith("ff") ? "33:33:00:01:00:02" : SERVICE_MAC;
  return ethernet({ source: GUEST_MAC, destination: to }, ipv6({ source, destination }, udp({ source: 546, destination: 547 }, message)));
}

export function routerSolicitation(hopLimit = 255, sender = GUEST_MAC): Uint8Array {
  const message = icmpv6(133, 0, concat(u32(0), Uint8Array.of(1, 1), mac(sender)));
  return ethernet(
    { source: sender, destination: "33:33:00:00:00:02" },
    ipv6({ source: GUEST_LINK_LOCAL, destination: "ff02::2", hopLimit }, message),
  );
}

// ── answers ──────────────────────────────────────────────────────────────────────────────────────────────────────────

/** An Ethernet capture in libpcap format, little-endian. */
function pcap(frames: readonly Uint8Array[]): Uint8Array {
  const little = (value: number): Uint8Array => u32(value).reverse();
  const header = concat(little(0xa1b2c3d4), Uint8Array.of(2, 0, 4, 0), little(0), little(0), little(65535), little(1));
  return concat(header, ...frames.flatMap((frame) => [little(0), little(0), little(frame.length), little(frame.length), frame]));
}

const CHECKS = ["ip.check_checksum:TRUE", "udp.check_checksum:TRUE"].flatMap((check) => ["-o", check]);

/**
 * Returns the non-empty fields of each frame, by their Wireshark names. "complaints" has the objections of its dissectors, such as wrong
 * checksums and lengths.
 */
export function decode(frames: readonly Uint8Array[], fields: readonly string[]): Record<string, string>[] {
  const rows = tsharkFields(pcap(frames), ["_ws.expert.message", ...fields], CHECKS, "a");
  return rows.map((values) => {
    const named = values.map((value, i) => [i === 0 ? "complaints" : fields[i - 1]!, value] as const);
    return Object.fromEntries(named.filter(([, value]) => value !== ""));
  });
}
