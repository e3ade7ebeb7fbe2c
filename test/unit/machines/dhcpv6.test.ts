// DHCPv6's answers, by the client's message (RFC 8415 section 18.3), as Wireshark reads them.
import { describe, expect, it } from "vitest";
import { mac, u32 } from "../../support/engine/packet-builder.ts";
import { answersFor, type Case, decodeAll, outcomes } from "../../support/machines/machine-cases.ts";
import {
  ASKS_FOR_DNS,
  CLIENT_ID,
  dhcpv6,
  GUEST_LINK_LOCAL,
  GUEST_MAC,
  iaAddress,
  iaNa,
  option6,
  SERVER_ID,
} from "../../support/machines/machine-frames.ts";

const [SOLICIT, REQUEST, CONFIRM, RENEW, REBIND, RELEASE, DECLINE, INFORMATION_REQUEST, RELAY] = [1, 3, 4, 5, 6, 8, 9, 11, 12] as const;
const NAMES: Readonly<Record<string, string>> = { 2: "ADVERTISE", 7: "REPLY" };
const STATUS: Readonly<Record<string, string>> = {
  ...{ 0: "Success", 2: "NoAddrsAvail", 4: "NotOnLink", 5: "UseMulticast", 6: "NoPrefixAvail" },
};

const RAPID = option6(14);
const IA_TA = option6(4, u32(2));
const IA_PD = option6(25, u32(3), u32(0), u32(0));
const OTHER_SERVER = option6(2, Uint8Array.of(0, 3, 0, 1), mac(GUEST_MAC));
const TO_ONE = [CLIENT_ID, SERVER_ID];
const OURS = iaAddress("fd00:2::5");
const OLD = iaAddress("fd00:2::9");
const FOREIGN = iaAddress("2001:db8::9");

const CASES: readonly Case[] = [
  ["a new client", dhcpv6(SOLICIT, [CLIENT_ID, iaNa(1)]), {}, "ADVERTISE fd00:2::5/3600"],
  ["rapid commit", dhcpv6(SOLICIT, [CLIENT_ID, RAPID, iaNa(1)]), {}, "REPLY fd00:2::5/3600"],
  ["a client that hopes for another address", dhcpv6(SOLICIT, [CLIENT_ID, iaNa(1, FOREIGN)]), {}, "ADVERTISE fd00:2::5/3600"],
  ["two associations", dhcpv6(SOLICIT, [CLIENT_ID, iaNa(1), iaNa(2)]), {}, "ADVERTISE fd00:2::5/3600 NoAddrsAvail"],
  ["temporary addresses", dhcpv6(SOLICIT, [CLIENT_ID, IA_TA]), {}, "ADVERTISE NoAddrsAvail"],
  ["a prefix beside an address", dhcpv6(SOLICIT, [CLIENT_ID, iaNa(1), IA_PD]), {}, "ADVERTISE fd00:2::5/3600 NoPrefixAvail"],
  ["a request", dhcpv6(REQUEST, [...TO_ONE, iaNa(1, OURS)]), {}, "REPLY fd00:2::5/3600"],
  ["a request for an old address", dhcpv6(REQUEST, [...TO_ONE, iaNa(1, OLD)]), {}, "REPLY fd00:2::5/3600"],
  ["a request for a foreign address", dhcpv6(REQUEST, [...TO_ONE, iaNa(1, FOREIGN)]), {}, "REPLY NotOnLink"],
  [
    "an old address in a subnet of odd length",
    dhcpv6(REQUEST, [...TO_ONE, iaNa(1, iaAddress("fd00:2:0:f::9"))]),
    { ipv6: "fd00:2::5/60" },
    "REPLY fd00:2::5/3600",
  ],
  ["an address behind it", dhcpv6(REQUEST, [...TO_ONE, iaNa(1, iaAddress("fd00:2:0:10::9"))]), { ipv6: "fd00:2::5/60" }, "REPLY NotOnLink"],
  ["a request to another server", dhcpv6(REQUEST, [CLIENT_ID, OTHER_SERVER, iaNa(1, OURS)]), {}, ""],
  ["renew", dhcpv6(RENEW, [...TO_ONE, iaNa(1, OURS)]), {}, "REPLY fd00:2::5/3600"],
  ["renew an address that has changed", dhcpv6(RENEW, [...TO_ONE, iaNa(1, OLD)]), {}, "REPLY fd00:2::5/3600 fd00:2::9/0"],
  ["rebind", dhcpv6(REBIND, [CLIENT_ID, iaNa(1, FOREIGN)]), {}, "REPLY fd00:2::5/3600 2001:db8::9/0"],
  ["confirm", dhcpv6(CONFIRM, [CLIENT_ID, iaNa(1, OURS)]), {}, "REPLY Success"],
  ["confirm an address that has changed", dhcpv6(CONFIRM, [CLIENT_ID, iaNa(1, OURS, OLD)]), {}, "REPLY NotOnLink"],
  ["confirm nothing", dhcpv6(CONFIRM, [CLIENT_ID, iaNa(1)]), {}, ""],
  ["release", dhcpv6(RELEASE, [...TO_ONE, iaNa(1, OURS)]), {}, "REPLY Success"],
  ["decline", dhcpv6(DECLINE, [...TO_ONE, iaNa(1, OURS)]), {}, "REPLY Success"],
  ["information-request", dhcpv6(INFORMATION_REQUEST, []), {}, "REPLY"],
  ["information-request with an association", dhcpv6(INFORMATION_REQUEST, [CLIENT_ID, iaNa(1)]), {}, ""],
  ["a request to the server's own address", dhcpv6(REQUEST, [...TO_ONE, iaNa(1, OURS)], "fe80::53"), {}, "REPLY UseMulticast"],
  ["a new client at the server's own address", dhcpv6(SOLICIT, [CLIENT_ID, iaNa(1)], "fe80::53"), {}, ""],
  ["a client without an identifier", dhcpv6(SOLICIT, [iaNa(1)]), {}, ""],
  ["a client without an address", dhcpv6(SOLICIT, [CLIENT_ID, iaNa(1)], undefined, "::"), {}, ""],
  ["a new client that names a server", dhcpv6(SOLICIT, [...TO_ONE, iaNa(1)]), {}, ""],
  ["an option that is cut off", dhcpv6(SOLICIT, [CLIENT_ID, iaNa(1).subarray(0, 9)]), {}, ""],
  ["a relay agent", dhcpv6(RELAY, [CLIENT_ID, iaNa(1)]), {}, ""],
  ["a network without IPv6", dhcpv6(SOLICIT, [CLIENT_ID, iaNa(1)]), { ipv6: null }, ""],
];

const FIELDS = ["dhcpv6.msgtype", "dhcpv6.iaaddr.ip", "dhcpv6.iaaddr.valid_lifetime", "dhcpv6.status_code"];
const listOf = (values: string | undefined): string[] => values?.split(",") ?? [];

const answers = outcomes(CASES, FIELDS, (fields) => {
  const lifetimes = listOf(fields["dhcpv6.iaaddr.valid_lifetime"]);
  const addresses = listOf(fields["dhcpv6.iaaddr.ip"]).map((address, i) => `${address}/${lifetimes[i]}`);
  return [NAMES[fields["dhcpv6.msgtype"]!], ...addresses, ...listOf(fields["dhcpv6.status_code"]).map((code) => STATUS[code])].join(" ");
});

describe("DHCPv6 answers", () => {
  it.each(answers)("$name: $expected", ({ expected, found }) => expect(found).toBe(expected));

  it("have DNS for clients that ask for it, and the highest preference", () => {
    const request = dhcpv6(SOLICIT, [CLIENT_ID, ASKS_FOR_DNS, iaNa(0x1234)]);
    const fields = ["ipv6.src", "ipv6.dst", "dhcpv6.iaid", "dhcpv6.iaid.t1", "dhcpv6.iaid.t2", "dhcpv6.dns_server", "dhcpv6.option.type"];
    const lists = { asked: answersFor(request), domainOnly: answersFor(request, { search: [] }) };
    const { asked, domainOnly } = decodeAll(lists, [...fields, "dhcpv6.option_preference", "dhcpv6.search_list_entry"]);
    expect(asked).toEqual([
      {
        ...{ "ipv6.src": "fe80::53", "ipv6.dst": GUEST_LINK_LOCAL, "dhcpv6.dns_server": "fd57:4546:5400::53" },
        ...{ "dhcpv6.iaid": "00001234", "dhcpv6.iaid.t1": "1800", "dhcpv6.iaid.t2": "2880" },
        ...{ "dhcpv6.option.type": "1,2,7,3,5,23,24", "dhcpv6.option_preference": "255" },
        "dhcpv6.search_list_entry": "shop.example.,corp.example.",
      },
    ]);
    expect(domainOnly).toMatchObject([{ "dhcpv6.search_list_entry": "shop.example." }]);
  });
});
