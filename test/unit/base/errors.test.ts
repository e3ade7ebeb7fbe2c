// The remedy for a file that can't be written depends on whose file it is.
import { expect, it } from "vitest";
import { cannotWrite, cannotWriteState } from "../../../src/base/errors.ts";

it.each([
  ["EACCES", "run this command with sudo", "check the daemon's state directory"],
  ["ENOENT", "check that file and its folder", "check the daemon's state directory"],
  ["ENOSPC", "free some space on its file system", "free some space on its file system"],
])("has a remedy for %s in a user's file, and in the daemon's", (code, forUser, forDaemon) => {
  const error = Object.assign(new Error(code), { code });
  expect(cannotWrite("compose.yaml", error).message).toBe(`cannot write compose.yaml: ${code}; ${forUser}`);
  expect(cannotWriteState("lock", error).message).toBe(`cannot write lock: ${code}; ${forDaemon}`);
});
