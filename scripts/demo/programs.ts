// The part of the portable demo that needs the TCP module: two hosts in this process join the cluster, and their programs speak HTTP.
import { existsSync } from "node:fs";
import { createServer } from "node:http";
import { createRequire } from "node:module";
import { join } from "node:path";
import { ROOT, StepError } from "../steps.mjs";
import { whyNoTcpToolchain } from "../tcp-toolchain.mjs";
import { ask, type Host, heading, show, type } from "./screen.ts";

const NODE = { prompt: "node>" };

/** Prints a line of JavaScript. */
const code = (line: string) => type(NODE, [], line);

/** Returns the result for the table. Null: this build has no TCP. */
export async function showHttp(manager: Host, network: string): Promise<string | null> {
  heading("Two Node programs join the cluster, and speak HTTP");
  if (!existsSync(join(ROOT, "build/wasm/tcp.wasm"))) {
    show(`Left out, because this build has no TCP module: ${whyNoTcpToolchain() ?? "`npm run build` says why"}`);
    return null;
  }
  const { startHost }: typeof import("../../src/portable/library.ts") = createRequire(import.meta.url)("../../build/library.cjs");
  const [, token, address = ""] = /--token (\S+) (\S+)/.exec(await ask(manager, "cluster", "token", "worker")) ?? [];
  code("const d = await startHost(), e = await startHost()");
  const [d, e] = await Promise.all([startHost({ name: "d" }), startHost({ name: "e" })]);
  try {
    code("for (const host of [d, e]) await host.cluster.join({ token, managers })");
    for (const host of [d, e]) await host.cluster.join({ token, managers: [address] });
    code(`const site = await d.createProgram({ name: "site", network: "${network}" })`);
    const site = await d.createProgram({ name: "site", network });
    code("site.listen(80, http.createServer(greet))");
    const server = createServer((request, response) => response.end(`hello, ${request.socket.remoteAddress}`));
    site.listen(80, server);
    code(`const visitor = await e.createProgram({ name: "visitor", network: "${network}" })`);
    const visitor = await e.createProgram({ name: "visitor", network });
    code('await visitor.fetch("http://site/")');
    const response = await visitor.fetch("http://site/");
    const text = await response.text();
    if (text !== `hello, ${visitor.addresses[0]}`) throw new StepError("the site doesn't greet its visitor", text);
    const result = `${response.status} ${response.statusText}: ${text}`;
    show(result);
    return result;
  } finally {
    await Promise.all([d.close(), e.close()]);
  }
}
