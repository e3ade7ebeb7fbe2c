// Users follow the first advice that they read.
import { expect, it } from "vitest";
import { causesFirst } from "../../../src/diagnostics/order.ts";

it("puts a closed port before the hosts and data that seem lost because of it", () => {
  const all = ["owner-down", "no-encrypted-path", "host-down", "firewall-blocks-cluster"].map((code) => ({ code }));
  expect(causesFirst(all).map(({ code }) => code)).toEqual(["no-encrypted-path", "firewall-blocks-cluster", "owner-down", "host-down"]);
});
