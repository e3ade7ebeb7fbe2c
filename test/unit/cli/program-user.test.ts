// Which users `--user` accepts in a user namespace.
import { expect, it } from "vitest";
import { programUser } from "../../../src/cli/user.ts";

const files =
  (setgroups: string, map: string) =>
  (path: string): string =>
    path.endsWith("setgroups") ? setgroups : map;
const SUBORDINATE = files("allow\n", "         0       1000          1\n         1     100000      65536\n");

it("names the package uidmap if the namespace has one user", () => {
  expect(() => programUser("54321", files("deny\n", "         0       1000          1\n"))).toThrow(
    /user 54321.*install the package uidmap/,
  );
});

it("names the ranges if they lack the user or its group", () => {
  expect(programUser("65536", SUBORDINATE).uid).toBe(65536);
  expect(() => programUser("65537", SUBORDINATE)).toThrow("has no uid 65537: use one of 0, 1-65536");
  expect(() => programUser("54321:70000", SUBORDINATE)).toThrow("has no gid 70000");
});

it("accepts any user on a kernel without user namespaces", () => {
  expect(programUser("70000", () => null).uid).toBe(70000);
});
