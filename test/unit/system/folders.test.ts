// Which paths count as inside of a Windows user's profile.
import { mkdirSync, symlinkSync } from "node:fs";
import { join } from "node:path";
import { expect, it } from "vitest";
import { isInside } from "../../../src/system/folders.ts";
import { temporaryFolder } from "../../support/folders.ts";

it.each([
  ["ann", true],
  ["ann/new/state", true],
  ["ann/..state", true],
  ["public/to-ann/state", true],
  ["anna/state", false],
  ["ann/../public", false],
  ["ann/to-public/state", false],
  [".", false],
])("%s: %s", (path, expected) => {
  const users = temporaryFolder();
  for (const name of ["ann", "public"]) mkdirSync(join(users, name));
  symlinkSync(join(users, "public"), join(users, "ann/to-public"), "junction");
  symlinkSync(join(users, "ann"), join(users, "public/to-ann"), "junction");
  expect(isInside(join(users, "ann"), `${users}/${path}`)).toBe(expected);
});
