// `npm run demo` shows a cluster that works, and leaves nothing on the machine.
import { spawn } from "node:child_process";
import { existsSync, readdirSync } from "node:fs";
import { join } from "node:path";
import { afterAll, expect, it } from "vitest";
import { ROOT } from "../../src/base/paths.ts";

const NAME = `weft-t${process.pid}-demo`;
const DEMO = join(ROOT, "scripts/demo.ts");

/** Starts the demo. `said` resolves when it has printed a text, and `ended` with its exit code. */
function demo(...flags: readonly string[]) {
  const child = spawn(process.execPath, [DEMO, ...flags], { env: { ...process.env, WEFT_DEMO_NAME: NAME, NO_COLOR: "1" } });
  let output = "";
  const ended = new Promise<number | null>((resolve) => child.on("close", resolve));
  const said = (text: string) =>
    new Promise<void>((resolve, reject) => {
      child.stdout.on("data", () => output.includes(text) && resolve());
      void ended.then(() => reject(new Error(`the demo ended without "${text}":\n${output}`)));
    });
  for (const stream of [child.stdout, child.stderr]) stream.on("data", (bytes) => (output += bytes));
  return { child, ended, said, output: () => output };
}

const left = (): string[] => [
  ...readdirSync("/run/netns").filter((name) => name.startsWith(NAME)),
  ...(existsSync(`/run/${NAME}`) ? [`/run/${NAME}`] : []),
];

afterAll(async () => {
  await demo("--clean").ended;
});

it("shows hosts that reach each other by name, and one that dies and comes back", async () => {
  const run = demo();
  const code = await run.ended;
  const results = run.output().split("\nResults\n")[1] ?? "";
  expect(code, run.output()).toBe(0);
  for (const result of [
    /ping a -> db on b +[23] of 3 answered/,
    /HTTP a -> db on b, IPv6 +HTTP\/1.0 200 OK/,
    /HTTP c -> db on b, IPv4 +HTTP\/1.0 200 OK/,
    /a request on the wire +\d+ ESP packets/,
    /30 requests to a service +\d+ answered on b/,
    /with the allowlist db:80 +port 80 answers, port 22 is refused/,
    /host b sees that host a is down +after/,
    /HTTP c -> db on b without the manager +HTTP\/1.0 200 OK/,
    /host b sees that host a is ready/,
    /ping c -> db on b throughout +\d+ answered, none lost/,
  ])
    expect(results).toMatch(result);
  expect(left()).toEqual([]);
}, 240_000);

it("removes by --clean what a killed run left", async () => {
  const run = demo();
  await run.said("cluster init");
  run.child.kill("SIGKILL");
  await run.ended;
  expect(left()).not.toEqual([]);
  const clean = demo("--clean");
  expect(await clean.ended, clean.output()).toBe(0);
  expect(left()).toEqual([]);
}, 60_000);
