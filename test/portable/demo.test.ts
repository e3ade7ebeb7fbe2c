// `npm run demo -- --portable` shows a cluster that works, and leaves nothing. In the gate, it runs without privileges, like all these tests.
import { spawn } from "node:child_process";
import { once } from "node:events";
import { existsSync, readdirSync } from "node:fs";
import { join } from "node:path";
import { expect, it, onTestFinished } from "vitest";
import { ROOT } from "../../src/base/paths.ts";
import { TCP_MODULE_PATH } from "../../src/tcp/module.ts";
import { SHORT_TMPDIR, temporaryFolder } from "../support/folders.ts";

/** Returns the map's feed up to its first reading or error. */
async function firstNews(link: string): Promise<string> {
  const { origin, hash } = new URL(link);
  const { body } = await fetch(`${origin}/connections`, { headers: { Authorization: `Bearer ${hash.slice(1)}` } });
  let text = "";
  for await (const chunk of body!) {
    text += Buffer.from(chunk);
    if (/"(reading|error)"/.test(text)) break;
  }
  return text;
}

it("shows names, a service, encryption, a refusal and the manager's death, and then the map until Ctrl-C", async () => {
  const folder = temporaryFolder(SHORT_TMPDIR);
  // Without a display, the map only prints its address.
  const env = { PATH: process.env.PATH, HOME: folder, TMPDIR: folder, NO_COLOR: "1" };
  // The test's own build is there, and another one mustn't start beside other tests.
  const script = `import { runPortableDemo } from ${JSON.stringify(join(ROOT, "scripts/demo/portable.ts"))}; await runPortableDemo({ map: true });`;
  const demo = spawn(process.execPath, ["--input-type=module", "--eval", script], { env });
  onTestFinished(() => void demo.kill());
  let output = "";
  const link = await new Promise<string>((resolve, reject) => {
    const read = (bytes: Buffer): void => {
      output += bytes;
      const [found] = /http:\/\/\S+:\d+\S*(?=\s)/.exec(output) ?? [];
      if (found !== undefined) resolve(found);
    };
    demo.stdout.on("data", read);
    demo.stderr.on("data", read);
    demo.once("close", () => reject(new Error(`the demo has ended:\n${output}`)));
  });
  const results = output.split("\nResults\n")[1];
  for (const result of [
    /ping c -> db on b +3 of 3 answered/,
    /a datagram on the wire +\d+ ESP packets, and "top-secret" in none/,
    /30 requests to a service +\d+ answered on b, \d+ on c/,
    /with the allowlist db:7\/udp +port 7 answers, port 22 is refused/,
    /host b sees that host a is down +after/,
    /host b sees that host a is ready/,
    /ping c -> db on b throughout +\d+ answered, none lost/,
  ])
    expect(results).toMatch(result);
  // The gate runs this both ways.
  expect(output).toMatch(existsSync(TCP_MODULE_PATH) ? /HTTP between two programs +200 OK: hello, 10\./ : /has no TCP module: /);
  expect((await fetch(link, { redirect: "manual" })).status).toBeLessThan(400);
  expect(await firstNews(link)).toContain('"reading"');
  demo.kill("SIGINT");
  expect(await once(demo, "close")).toEqual([0, null]);
  expect(readdirSync(folder).filter((name) => name.startsWith("weft"))).toEqual([]);
}, 240_000);
