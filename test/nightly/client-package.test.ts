// The packed weft-cli in an empty project: its files, its types, the example of docs/api.md, and the library and the command over ssh.
// @reads docs/api.md
import { copyFileSync, mkdtempSync, readFileSync, symlinkSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { afterAll, beforeAll, expect, test } from "vitest";
import { makeClientTarball } from "../../scripts/package-client.ts";
import { ROOT } from "../../src/base/paths.ts";
import { Daemon, eventually } from "../support/daemon.ts";
import { execute, Lab, must } from "../support/hosts.ts";
import { type ClientProject, installClient } from "../support/packages/client-package.ts";
import { SshLaptop, SshServer } from "../support/remote/ssh-hosts.ts";

const EXAMPLE = join(ROOT, "examples/api/vitest/partition.test.ts");
const lab = new Lab();
let daemon: Daemon;
let laptop: SshLaptop;
let project: ClientProject;

beforeAll(async () => {
  [daemon, laptop, project] = await Promise.all([Daemon.start(lab, await lab.host("db")), SshLaptop.create(lab), installClient(lab)]);
  await laptop.connect(await SshServer.start(lab, daemon));
  laptop.program = [project.weft];
  await daemon.must("network", "create", "shop");
});
afterAll(() => lab.dispose());

const inProject = (...argv: readonly string[]): string[] => ["env", "-C", project.folder, ...argv];
const tsc = (...argv: readonly string[]) => execute(inProject(join(ROOT, "node_modules/.bin/tsc"), "--strict", "--noEmit", ...argv));

test("has nothing to build or fetch, the licences of what it bundles, and the same bytes each time", async () => {
  const installed = join(project.folder, "node_modules/weft-cli");
  const description = JSON.parse(readFileSync(join(installed, "package.json"), "utf8"));
  expect(Object.keys(description).filter((key) => /^(os|cpu|scripts)$|ependencies$/.test(key))).toEqual([]);
  expect(await must(["tar", "-tf", project.tarball])).not.toMatch(/\.(node|wasm|cache)$|weft-daemon/m);
  const licences = readFileSync(join(installed, "build/client/LICENSES"), "utf8");
  const code = ["build/weft.cjs", "build/client/index.cjs"].map((path) => readFileSync(join(installed, path), "utf8")).join("");
  const bundled = new Set([...code.matchAll(/^\/\/ (?:.*\/)?node_modules\/((?:@[^/]+\/)?[^/]+)/gm)].map(([, name]) => name));
  expect(bundled).toContain("@grpc/grpc-js");
  expect([...bundled].filter((name) => !new RegExp(`^${name} \\d`, "m").test(licences))).toEqual([]);
  const other = mkdtempSync(join(project.folder, "again-"));
  expect(readFileSync(join(other, await makeClientTarball(other))).equals(readFileSync(project.tarball))).toBe(true);
});

test("its types need no other package, with import and with require, and refuse mistakes", async () => {
  const program = `
    import { connect, type Network, WeftError } from "weft-cli";
    export async function main(signal: AbortSignal): Promise<void> {
      const weft = await connect({ host: "db-1" });
      const networks: Network[] = (await weft.network.list()).networks;
      for await (const { drops } of weft.diagnostics.stats({}, { signal })) console.log(BigInt(drops), networks);
      await (await weft.fault.add({ cut: true })).heal();
      for await (const { lost } of weft.event.follow()) console.log(lost satisfies boolean);
      // @ts-expect-error: no such field
      await weft.network.create({ nmae: "shop" });
      // @ts-expect-error: no such code
      await weft.sandbox.list().catch((error) => error instanceof WeftError && error.code === "NOT_THERE");
    }`;
  for (const name of ["types.mts", "types.cts"]) writeFileSync(join(project.folder, name), program);
  expect(await tsc("--module", "nodenext", "types.mts", "types.cts")).toEqual({ code: 0, stdout: "", stderr: "" });
});

test("the example passes, tsc accepts it, and docs/api.md has it", async () => {
  const text = readFileSync(EXAMPLE, "utf8");
  expect(text.trimEnd().split("\n").length).toBeLessThanOrEqual(30);
  expect(/```ts\n([\s\S]*?)```/.exec(readFileSync(join(ROOT, "docs/api.md"), "utf8"))?.[1]).toBe(text);

  const shop = (name: string): string[] => [
    "--name",
    name,
    "--network",
    "shop",
    "--",
    process.execPath,
    join(ROOT, "test/support/manual/shop.mjs"),
    name,
  ];
  await Promise.all([daemon.must("run", "-d", ...shop("db")), daemon.must("run", "-d", "-p", "8080:8080", ...shop("web"))]);
  for (const name of ["db", "web"])
    await eventually(`${name} listens`, async () => (await daemon.must("logs", name)).includes("listening"));
  copyFileSync(EXAMPLE, join(project.folder, "partition.test.ts"));
  symlinkSync(join(ROOT, "node_modules/vitest"), join(project.folder, "node_modules/vitest"));
  const vitest = inProject(process.execPath, "node_modules/vitest/vitest.mjs", "run");
  const { code, stdout, stderr } = await daemon.host.execute(vitest, {
    env: { WEFT_SOCKET: daemon.socket, NO_COLOR: "1" },
    timeoutMs: 90_000,
  });
  expect(stdout + stderr).toMatch(/Tests +1 passed \(1\)/);
  expect(code).toBe(0);
  expect(await tsc("--lib", "esnext,dom", "partition.test.ts")).toEqual({ code: 0, stdout: "", stderr: "" });
});

test("a program calls a host over ssh, and ends after close", async () => {
  const program = `
    const { connect, WeftError } = require("weft-cli");
    (async () => {
      const weft = await connect({ host: "admin@db-1" });
      const { network } = await weft.network.inspect({ network: "shop" });
      const error = await weft.network.create({ name: "shop" }).catch((error) => error);
      const refused = await connect({ host: "me@db-1" }).catch((error) => error);
      console.log(network.name, error instanceof WeftError, error.code, refused.code, (await import("weft-cli")).WeftError === WeftError);
      weft.close();
    })();`;
  expect(await laptop.execute(inProject(process.execPath, "--input-type=commonjs", "-e", program))).toEqual({
    code: 0,
    stdout: "shop true ALREADY_EXISTS PERMISSION_DENIED true\n",
    stderr: "",
  });
});

test("the command serves a host's map until its input closes, and says what it can't do alone", async () => {
  const map = laptop.background(["-H", "db-1", "map", "--port", "0"]);
  const [, origin, secret] = await map.until(/(http:\S+)#(\S+)\n/);
  const page = lab.background(laptop.host, ["curl", "-sN", "-H", `Authorization: Bearer ${secret}`, `${origin}connections`]);
  await page.until(/"reading"/);
  map.child.stdin!.end();
  expect(await map.ended).toBe(0);
  expect(await laptop.weft(["daemon"])).toMatchObject({ code: 1, stderr: expect.stringContaining("weft-cli has no daemon") });
  expect((await laptop.weft(["ps"], { env: { WEFT_SOCKET: join(project.folder, "none.sock") } })).stderr).toMatch(
    /weft-cli has no daemon: name a host that runs one, with -H or WEFT_HOST\n$/,
  );
  expect(await laptop.weft(["logs", "daemon"])).toMatchObject({ code: 1, stderr: expect.stringContaining("with -H or WEFT_HOST") });
});
