// An embedded host under `ulimit -v`, which only Linux enforces.
// @needs linux portable tcp
import { execFile } from "node:child_process";
import { join } from "node:path";
import { promisify } from "node:util";
import { expect, it } from "vitest";
import { ROOT } from "../../../src/base/paths.ts";
import { temporaryFolder } from "../../support/folders.ts";

const START = `import { once } from "node:events";
  import { connect } from "node:net";
  import { startHost } from ${JSON.stringify(join(ROOT, "build/library.mjs"))};
  const report = (error) => console.log(error.code, error.message);
  const start = async () => {
    const host = await startHost({ settings: { resolvConf: "/dev/null" } });
    await host.network.create({ name: "lab" });
    return host;
  };
  const startSite = async (host) => {
    const site = await host.createProgram({ name: "site", network: "lab", publish: [{ hostAddress: "127.0.0.1", portFirst: 80 }] });
    site.listen(80, (socket) => socket.on("error", () => {}).end("hello").resume());
    const { hostPort } = (await host.sandbox.inspect({ sandbox: "site" })).sandbox.ports[0];
    return () => once(connect(hostPort, "127.0.0.1"), "data").then(String, (error) => error.code);
  };`;

/** Runs the code in a process with that much address space. */
async function runWithin(gigabytes: number, code: string, flags: readonly string[] = []): Promise<{ stdout: string; stderr: string }> {
  const node = [process.execPath, ...flags, "--input-type=module", "--eval", START + code];
  const argv = ["-c", `ulimit -v ${gigabytes * 2 ** 20} && exec "$@"`, "sh", ...node];
  return await promisify(execFile)("/bin/sh", argv, { env: { TMPDIR: temporaryFolder() } });
}

const VISIT = `const host = await start();
  const visit = await startSite(host);
  console.log(await visit());
  await host.close();`;

it("names the limit if a host doesn't fit, and a flag with which it does", async () => {
  // Under a very low limit, Node sets the flag by itself.
  const { stdout } = await runWithin(
    40,
    `const hosts = [];
    const add = async () => hosts.push(await start());
    while (await add().catch(report));
    for (const host of hosts) await host.close();`,
  );
  expect(stdout).toMatch(/^RESOURCE_EXHAUSTED .* 40\.0 GB \(ulimit -v\)/);
  const flag = /start Node with (\S+)/.exec(stdout)![1]!;
  expect((await runWithin(4, VISIT, [flag])).stdout).toBe("hello\n");
});

it("refuses a program that doesn't fit, and warns about a gateway that doesn't", async () => {
  const { stdout, stderr } = await runWithin(
    40,
    `const host = await start();
    const visit = await startSite(host);
    const programs = [];
    const add = async () => programs.push(await host.createProgram({ network: "lab" }));
    while (await add().catch(report));
    console.log("left over:", (await host.sandbox.list({})).sandboxes.length - programs.length - 1);
    console.log(await visit());
    console.log((await host.node.listWarnings()).diagnostics.map(({ code }) => code).join());
    await host.close();`,
  );
  expect(stdout.trim().split("\n")).toEqual([
    expect.stringMatching(/^RESOURCE_EXHAUSTED .* 40\.0 GB \(ulimit -v\)/),
    "left over: 0",
    "ECONNRESET",
    "portable-memory-limit",
  ]);
  expect(stderr).toMatch(/WeftWarning: .*\(ulimit -v\)/);
});
