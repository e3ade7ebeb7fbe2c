// Commands that read a user's file stop at their limit, also if the file has no size and never ends.

import { createReadStream, readFileSync } from "node:fs";
import { join } from "node:path";
import { afterAll, beforeAll, expect, it } from "vitest";
import { consumeUpTo, readUpTo } from "../../../src/base/limited-input.ts";
import { ROOT } from "../../../src/base/paths.ts";
import { NEEDS_LINUX } from "../../../src/cli/remote.ts";
import { loadConfig } from "../../../src/config/load.ts";
import { IS_LINUX } from "../../../src/system/name.ts";
import { cli } from "../../support/cli.ts";
import { type ServedApi, serveApi } from "../../support/fakes/api.ts";

let api: ServedApi;
beforeAll(async () => {
  api = await serveApi();
});
afterAll(() => api.close());

it.each([
  ["policy apply -f /dev/zero", "/dev/zero has more than 4 MiB"],
  ["policy apply -f -", "standard input has more than 4 MiB"],
  ["run --env-file /dev/zero -- true", IS_LINUX ? "invalid env file (/dev/zero): it has more than 8 MiB" : NEEDS_LINUX],
  ["cluster store restore /dev/zero", "/dev/zero has more than 64 MiB"],
  ["cluster join --token-file /dev/zero 192.0.2.1", "/dev/zero has more than 65536 bytes"],
  ["cluster join --token-file - 192.0.2.1", "standard input has more than 65536 bytes"],
  ["domain cert --cert /dev/zero --key -", "/dev/zero has more than 1 MiB"],
])("weft %s", async (words, message) => {
  const { code, stderr } = await cli(words.split(" "), { socketPath: api.socketPath, typed: "\n".repeat(5_000_000) });
  expect(stderr).toContain(message);
  expect(code).not.toBe(0);
});

it("refuses endless settings", () => {
  expect(() => loadConfig("/dev/zero", {}, {})).toThrow("cannot read the configuration /dev/zero: it has more than 1 MiB");
});

it("accepts exactly as many bytes as the limit", async () => {
  const path = join(ROOT, "package-lock.json");
  const bytes = readFileSync(path);
  expect([readUpTo(path, bytes.length), readUpTo(path, bytes.length - 1)]).toEqual([bytes, null]);
  expect(await consumeUpTo(createReadStream(path), bytes.length)).toEqual(bytes);
  expect(await consumeUpTo(createReadStream(path), bytes.length - 1)).toBeNull();
});
