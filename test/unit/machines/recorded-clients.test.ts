// What clients really send, and what Wireshark reads in the answers: each client gets the machine's address.
import { expect, it } from "vitest";
import { answersFor, type Case, outcomes } from "../../support/machines/machine-cases.ts";
import { RECORDED } from "../../support/machines/machine-frames.ts";

const LEASED = "10.2.0.5 by 169.254.53.53";
const ANSWERS: Readonly<Record<string, string>> = {
  "DHCPv4 DISCOVER": LEASED,
  "DHCPv4 REQUEST (selecting)": LEASED,
  "DHCPv4 REQUEST (init-reboot)": LEASED,
  "DHCPv4 REQUEST (renewing)": LEASED,
  "DHCPv4 RELEASE": "",
  "DHCPv6 SOLICIT": "fd00:2::5 by fe80::53",
  "DHCPv6 REQUEST": "fd00:2::5 by fe80::53",
  "DHCPv6 RELEASE": "released by fe80::53",
  "router solicitation": "router fe80::53",
};

const cases = RECORDED.map(({ client, request, frame }): Case => {
  return [`${client}, ${request}`, Buffer.from(frame, "hex"), {}, ANSWERS[request]!];
});
const FIELDS = ["dhcp.ip.your", "dhcp.option.dhcp_server_id", "dhcpv6.msgtype", "dhcpv6.iaaddr.ip", "ipv6.src", "icmpv6.type"];
const answers = outcomes(cases, FIELDS, (fields) => {
  if (fields["icmpv6.type"] === "134") return `router ${fields["ipv6.src"]}`;
  if (fields["dhcpv6.msgtype"] !== undefined) return `${fields["dhcpv6.iaaddr.ip"] ?? "released"} by ${fields["ipv6.src"]}`;
  return `${fields["dhcp.ip.your"]} by ${fields["dhcp.option.dhcp_server_id"]}`;
});

it.each(answers)("$name", ({ expected, found }) => expect(found).toBe(expected));

it("gives another machine's client nothing", () => {
  for (const { frame } of RECORDED) expect(answersFor(Buffer.from(frame, "hex"), { mac: "02:42:0a:02:00:06" })).toEqual([]);
});
