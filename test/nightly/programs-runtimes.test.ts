// Under Bun and Deno, a host joins a cluster. A program's HTTP clients use its networks, or can't be had.
// @needs other-runtimes
import { execFile } from "node:child_process";
import { join } from "node:path";
import { promisify } from "node:util";
import { expect, it } from "vitest";
import { ROOT } from "../../src/base/paths.ts";
import { temporaryFolder } from "../support/folders.ts";
import { CONFINED, FETCHED, REFUSED, tryToEscape } from "../support/portable/escape.ts";
import { host } from "../support/portable/hosts.ts";
import { otherRuntimes } from "../support/programs/runtimes.ts";

const RUNTIMES = await otherRuntimes();

// Bun 1.3 fails to find the cluster's authority in the manager's certificates, and so can't join.
it.each(["Bun 1.5", "Deno 2.9"] as const)("makes hybrid handshakes with a manager on Node from %s", async (name) => {
  const [program, ...options] = RUNTIMES[name];
  const manager = await host();
  const { token, status } = await manager.cluster.init();
  await manager.network.create({ name: "lab", driver: "overlay", options: { encrypted: "true" } });
  const web = await manager.createProgram({ name: "web", network: "lab" });
  web.listen(80, (socket) => socket.on("error", () => {}).end("hello"));
  const script = join(ROOT, "test/support/portable/join.mjs");
  const argv = [...options, script, join(ROOT, "build/library.cjs"), token, status!.managerAddresses[0]!];
  const env = { ...process.env, HOME: temporaryFolder(), DO_NOT_TRACK: "1", DENO_NO_UPDATE_CHECK: "1" };
  const { stdout } = await promisify(execFile)(program!, argv, { env, timeout: 60_000, killSignal: "SIGKILL" });
  expect(JSON.parse(stdout)).toEqual({ greetings: ["hello", "hello"], rekeyed: 1, handshakes: ["hybrid"] });
});

it("refuses fetch and agents with Bun 1.3, where one would hang, and the other escape", async () => {
  const fetch = [...REFUSED, "WeftError", "WeftError"];
  expect(await tryToEscape(RUNTIMES["Bun 1.3"])).toEqual({ fetch, decoded: null, agents: REFUSED, escapes: 0 });
});

it.each([
  { name: "Bun 1.5", agents: REFUSED },
  { name: "Deno 2.9", agents: CONFINED },
] as const)("has fetch with $name, and agents only if all clients use them", async ({ name, agents }) => {
  expect(await tryToEscape(RUNTIMES[name])).toEqual({ fetch: FETCHED, decoded: ["hello", null], agents, escapes: 0 });
});
