// DHCPv4's answers, by state of the client (RFC 2131 section 4.3), as Wireshark reads them.
import * as packet from "dns-packet";
import { describe, expect, it } from "vitest";
import { SERVICE_IPV4 } from "../../../src/net/service-addresses.ts";
import { address, concat, mac, u16 } from "../../support/engine/packet-builder.ts";
import { answersFor, type Case, decodeAll, outcomes } from "../../support/machines/machine-cases.ts";
import { dhcpv4, GUEST_MAC, OTHER_SERVER, text } from "../../support/machines/machine-frames.ts";

/** dns-packet's types leave it out. */
const { name } = packet as unknown as { name: { decode: { (bytes: Buffer, at: number): string; bytes: number } } };

type Option = readonly [number, Uint8Array];
const is = (type: number): Option => [53, Uint8Array.of(type)];
const wants = (text: string): Option => [50, address(text)];
const server = (text: string): Option => [54, address(text)];
const asks = (...codes: number[]): Option => [55, Uint8Array.from(codes)];
const [DISCOVER, REQUEST, DECLINE, RELEASE, INFORM] = [is(1), is(3), is(4), is(7), is(8)];
const NAMES = ["", "", "OFFER", "", "", "ACK", "NAK"];

const inFile = concat(Uint8Array.of(...new Array(64).fill(0), 50, 4), address("10.2.0.5"), Uint8Array.of(255), new Uint8Array(121));

const CASES: readonly Case[] = [
  ["a new client", dhcpv4([DISCOVER]), {}, "OFFER 10.2.0.5 to 10.2.0.5"],
  ["a new client that hopes for another address", dhcpv4([DISCOVER, wants("10.2.0.9")]), {}, "OFFER 10.2.0.5 to 10.2.0.5"],
  ["a client that needs a broadcast", dhcpv4([DISCOVER], { flags: 0x8000 }), {}, "OFFER 10.2.0.5 to 255.255.255.255"],
  ["rapid commit", dhcpv4([DISCOVER, [80, new Uint8Array(0)]]), {}, "ACK 10.2.0.5 to 10.2.0.5"],
  ["selecting", dhcpv4([REQUEST, server(SERVICE_IPV4), wants("10.2.0.5")]), {}, "ACK 10.2.0.5 to 10.2.0.5"],
  ["selecting another server", dhcpv4([REQUEST, server(OTHER_SERVER), wants("10.2.0.5")]), {}, ""],
  ["selecting an old offer", dhcpv4([REQUEST, server(SERVICE_IPV4), wants("10.2.0.9")]), {}, "NAK 0.0.0.0 to 255.255.255.255"],
  ["init-reboot", dhcpv4([REQUEST, wants("10.2.0.5")]), {}, "ACK 10.2.0.5 to 10.2.0.5"],
  ["init-reboot from another network", dhcpv4([REQUEST, wants("192.168.1.5")]), {}, "NAK 0.0.0.0 to 255.255.255.255"],
  ["renewing or rebinding", dhcpv4([REQUEST], { ciaddr: "10.2.0.5" }), {}, "ACK 10.2.0.5 to 10.2.0.5"],
  ["renewing an address that has changed", dhcpv4([REQUEST], { ciaddr: "10.2.0.9" }), {}, "NAK 0.0.0.0 to 255.255.255.255"],
  ["a request for nothing", dhcpv4([REQUEST]), {}, "NAK 0.0.0.0 to 255.255.255.255"],
  ["inform", dhcpv4([INFORM], { ciaddr: "10.2.0.77" }), {}, "ACK 0.0.0.0 to 10.2.0.77"],
  ["decline", dhcpv4([DECLINE, server(SERVICE_IPV4), wants("10.2.0.5")]), {}, ""],
  ["release", dhcpv4([RELEASE, server(SERVICE_IPV4)], { ciaddr: "10.2.0.5" }), {}, ""],
  ["an option in two parts", dhcpv4([REQUEST, [50, Uint8Array.of(10, 2)], [50, Uint8Array.of(0, 5)]]), {}, "ACK 10.2.0.5 to 10.2.0.5"],
  ["an option in the field `file`", dhcpv4([REQUEST, [52, Uint8Array.of(1)]], { names: inFile }), {}, "ACK 10.2.0.5 to 10.2.0.5"],
  ["no type, as of BOOTP", dhcpv4([]), {}, ""],
  ["an answer", dhcpv4([DISCOVER], { operation: 2 }), {}, ""],
  ["a relay agent", dhcpv4([DISCOVER], { giaddr: "10.2.0.7" }), {}, ""],
  ["another machine behind this one", dhcpv4([DISCOVER], { chaddr: "02:42:0a:02:00:06" }), {}, ""],
  ["another sender", dhcpv4([DISCOVER], { sender: "02:42:0a:02:00:06" }), {}, ""],
  ["a frame for another station", dhcpv4([DISCOVER], { destination: "02:42:0a:02:00:06" }), {}, ""],
  ["a network without IPv4", dhcpv4([DISCOVER]), { ipv4: null }, ""],
];

const answers = outcomes(CASES, ["dhcp.option.dhcp", "dhcp.ip.your", "ip.dst"], (fields) => {
  return `${NAMES[Number(fields["dhcp.option.dhcp"])]} ${fields["dhcp.ip.your"]} to ${fields["ip.dst"]}`;
});

describe("DHCPv4 answers", () => {
  it.each(answers)("$name: $expected", ({ expected, found }) => expect(found).toBe(expected));

  it("tells the log of declined and released addresses", () => {
    const events: string[] = [];
    for (const type of [DECLINE, RELEASE]) answersFor(dhcpv4([type, server(SERVICE_IPV4)]), {}, (event) => events.push(event));
    expect(events).toEqual(["declined", "released"]);
  });
});

const NAME_LIST = "dhcp.option.dhcp_dns_domain_search_list_fqdn";
const ID: Option = [61, concat(Uint8Array.of(1), mac(GUEST_MAC))];
const LONG = { search: Array.from({ length: 30 }, (_, i) => `a${i + 10}.example`), domain: `${"d".repeat(60)}.${"e".repeat(60)}` };
const SITES = Array.from({ length: 30 }, (_, i) => `site${i + 10}.department.corp.example`);
const LONG_ASKS = asks(119, 3, 6, 12, 15, 26);

const read = decodeAll(
  {
    asked: answersFor(dhcpv4([DISCOVER, asks(3, 1, 121, 6, 119, 42, 15, 12, 26)])),
    usual: answersFor(dhcpv4([DISCOVER])),
    bare: answersFor(dhcpv4([DISCOVER, asks(3, 121, 15, 119)]), { routerIpv4: null, domain: "", search: [] }),
    inform: answersFor(dhcpv4([INFORM, asks(6)], { ciaddr: "10.2.0.5" })),
    offer: answersFor(dhcpv4([DISCOVER, ID])),
    refusal: answersFor(dhcpv4([REQUEST, ID])),
    least: answersFor(dhcpv4([DISCOVER, LONG_ASKS]), LONG),
    accepted: answersFor(dhcpv4([DISCOVER, LONG_ASKS, [57, u16(700)]]), LONG),
    split: answersFor(dhcpv4([DISCOVER, asks(119), [57, u16(1500)]]), { search: SITES, mtuBytes: 1500 }),
    link: answersFor(dhcpv4([DISCOVER, LONG_ASKS, [57, u16(1500)]]), { ...LONG, mtuBytes: 600 }),
  },
  ["dhcp.option.type", "dhcp.option.value", "ip.len", NAME_LIST],
);

/** The options of an answer by their codes, in its order. */
function optionsOf(answer: keyof typeof read): Map<number, string> {
  const row = read[answer][0]!;
  const [codes, values] = [row["dhcp.option.type"]!.split(","), row["dhcp.option.value"]!.split(",")];
  return new Map(values.map((value, i) => [Number(codes[i]), value]));
}

const hex = (...parts: Uint8Array[]): string => Buffer.from(concat(...parts)).toString("hex");
/** The type of the message, the server, the lease's times, and the subnet mask. */
const ALWAYS = [53, 54, 51, 58, 59, 1];
const ON_LINK = concat(Uint8Array.of(32), address(SERVICE_IPV4), address("0.0.0.0"));

describe("DHCPv4 options", () => {
  it("are well formed", () => {
    const complaints = Object.entries(read).flatMap(([name, rows]) =>
      rows.flatMap((row) => (row.complaints ? [name, row.complaints] : [])),
    );
    expect(complaints).toEqual([]);
  });

  it("are those that the client asks for, in its order, with the subnet mask before the router", () => {
    const options = optionsOf("asked");
    expect([...options.keys()]).toEqual([...ALWAYS, 3, 121, 6, 15, 12, 26, 119]);
    expect([51, 58, 59].map((code) => Number.parseInt(options.get(code)!, 16))).toEqual([3600, 1800, 3150]);
    expect(options.get(1)).toBe("ffffff00");
    expect(options.get(3)).toBe(hex(address("10.2.0.1")));
    expect(options.get(6)).toBe(hex(address(SERVICE_IPV4)));
    expect(options.get(12)).toBe(hex(text("db")));
    expect(options.get(15)).toBe(hex(text("shop.example")));
    expect(options.get(26)).toBe(hex(u16(1450)));
    expect(options.get(119)).toBe(hex(text("\x04shop\x07example\0\x04corp"), Uint8Array.of(0xc0, 5)));
    expect(options.get(121)).toBe(hex(ON_LINK, Uint8Array.of(0), address("10.2.0.1")));
  });

  it("are the usual ones for a client that asks for none", () => {
    expect([...optionsOf("usual").keys()]).toEqual([...ALWAYS, 3, 6, 12, 15, 26]);
  });

  it("have no default route where the card has none, and no empty names", () => {
    expect([...optionsOf("bare").keys()]).toEqual([...ALWAYS, 121]);
    expect(optionsOf("bare").get(121)).toBe(hex(ON_LINK));
  });

  it("have no times for a client with an address of its own", () => {
    expect([...optionsOf("inform").keys()]).toEqual([53, 54, 1, 6]);
  });

  it("repeat the client's identifier, also in a refusal", () => {
    for (const answer of ["offer", "refusal"] as const) expect(optionsOf(answer).get(61)).toBe(hex(ID[1]));
  });

  it("continue a long search list in a second option, and say each ending once", () => {
    const row = read.split[0]!;
    const [codes, values] = [row["dhcp.option.type"]!.split(","), row["dhcp.option.value"]!.split(",")];
    const parts = values.filter((_, i) => codes[i] === "119").map((value) => Buffer.from(value, "hex"));
    expect(parts.map(({ length }) => length)).toEqual([255, 38]);
    const list = Buffer.concat(parts);
    const names: string[] = [];
    for (let at = 0; at < list.length; at += name.decode.bytes) names.push(name.decode(list, at));
    expect(names).toEqual(SITES);
  });

  it("tell the log of a search list that doesn't fit", () => {
    const events: string[] = [];
    for (const bytes of [576, 1500]) {
      answersFor(dhcpv4([DISCOVER, LONG_ASKS, [57, u16(bytes)]]), { ...LONG, search: SITES, mtuBytes: 1500 }, (event) =>
        events.push(event),
      );
    }
    expect(events).toEqual(["shortened"]);
  });

  it.each([
    ["what each client accepts", "least", 576],
    ["what this client accepts", "accepted", 700],
    ["the MTU", "link", 600],
  ] as const)("fill at most %s, with as many whole names as there is room for", (_, answer, mostBytes) => {
    const row = read[answer][0]!;
    expect(Number(row["ip.len"])).toBeLessThanOrEqual(mostBytes);
    const names = row[NAME_LIST]!.split(",");
    expect(names.length).toBeGreaterThan(3);
    expect(names).toEqual(LONG.search.slice(0, names.length));
  });
});
