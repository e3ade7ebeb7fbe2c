// A program's HTTP clients in a process of their own, whose globals the app has changed.
// @needs tcp
import { execFile } from "node:child_process";
import { promisify } from "node:util";
import { expect, it } from "vitest";
import { temporaryFolder } from "../support/folders.ts";
import { CONFINED, FETCHED, REFUSED, tryToEscape } from "../support/portable/escape.ts";
import { importOf, TMPDIR } from "../support/portable/programs.ts";

const nodeAfter = (code: string): string[] => [process.execPath, "--import", `data:text/javascript,${encodeURIComponent(code)}`];

it.each([
  ["a wrapper of fetch that copies its options", "const own = fetch; globalThis.fetch = (input, init) => own(input, { ...init });"],
  ["no global fetch", "delete globalThis.fetch;"],
  ["another runtime that uses agents", 'process.versions.deno = "2.9.0";'],
])("stays on its network with %s", async (_, code) => {
  expect(await tryToEscape(nodeAfter(code))).toMatchObject({ fetch: FETCHED, agents: CONFINED, escapes: 0 });
});

it.each(["http", "https"])("has no agents on a runtime whose node:%s ignores them", async (module) => {
  const code = `import client from "node:${module}";
    import { PassThrough } from "node:stream";
    process.versions.deno = "2.0.0";
    client.request = () => new PassThrough();`;
  expect(await tryToEscape(nodeAfter(code))).toMatchObject({ fetch: FETCHED, agents: REFUSED, escapes: 0 });
});

/** Runs the code with a program `app`, whose peer `web` answers "hello", and never ends the path /endless. Returns what it prints. */
async function printedBy(code: string): Promise<string> {
  const script = `import http from "node:http";
    import { startHost } from ${importOf("build/library.mjs")};
    const host = await startHost();
    await host.network.create({ name: "lab", internal: true });
    const web = await host.createProgram({ name: "web", network: "lab" });
    web.listen(80, http.createServer(({ url }, response) => (url === "/endless" ? response.write("start") : response.end("hello"))));
    const app = await host.createProgram({ network: "lab" });
    const collect = async () => {
      for (let round = 0; round < 5; round++) await new Promise(setImmediate).then(() => gc());
    };
    ${code}
    await host.close();`;
  const argv = ["--expose-gc", "--input-type=module", "--eval", script];
  return (await promisify(execFile)(process.execPath, argv, { env: { [TMPDIR]: temporaryFolder() } })).stdout.trim();
}

it("leaves the app's own fetch with Node's dispatcher", async () => {
  const madeBy = `await (await app.fetch("http://web/")).text();
    const server = http.createServer((_, response) => response.end());
    await new Promise((listening) => server.listen(0, "127.0.0.1", listening));
    Error.stackTraceLimit = 50;
    const stacks = [];
    (await import("node:diagnostics_channel")).subscribe("undici:request:create", () => stacks.push(new Error().stack));
    await fetch("http://127.0.0.1:" + server.address().port);
    server.close().closeAllConnections();
    console.log(stacks.length, stacks.some((stack) => stack.includes("library.cjs")));`;
  expect(await printedBy(madeBy)).toBe("1 false");
});

it("keeps an unread body and a Request's signal through garbage collection", async () => {
  const code = `const unread = await app.fetch("http://web/");
    const controller = new AbortController();
    const reading = (await app.fetch(new Request("http://web/endless", controller))).text();
    await collect();
    controller.abort();
    console.log(await unread.text(), await reading.catch((error) => error.name));`;
  expect(await printedBy(code)).toBe("hello AbortError");
});
