// What stands in for a lost record. test/e2e/forwarding.test.ts has the real switches.
import { expect, it } from "vitest";
import { guardedIpv6 } from "../../../src/nat/forwarding-record.ts";

const listing = (prefix: string): string => `table inet weft {
\tset ${prefix}uplinks6 {
\t\ttype ifname
\t\telements = { "eth0", "eth1" }
\t}

\tchain ${prefix}elsewhere {
\t\tiifname @${prefix}uplinks6 meta nfproto ipv6 drop
\t}
}`;

it("finds the interfaces that Weft's table guards", () => {
  expect([guardedIpv6(listing("weft_")), guardedIpv6("")]).toEqual([["eth0", "eth1"], []]);
});

it("assumes that a table with unknown chains guards all", () => {
  expect(guardedIpv6(listing(""))).toBe("all");
});
