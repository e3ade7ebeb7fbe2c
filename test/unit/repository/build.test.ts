// Which stages scripts/build.mjs runs, in a checkout whose compilers only note that they were called.
import { spawnSync } from "node:child_process";
import { chmodSync, copyFileSync, mkdirSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { dirname, join } from "node:path";
import { expect, it } from "vitest";
import { ALL_STAGES } from "../../../scripts/build.mjs";
import { ROOT } from "../../../src/base/paths.ts";
import { temporaryFolder } from "../../support/folders.ts";

const SCRIPTS = ["build", "prepare", "setup", "steps", "namespaces"];
const PORTABLE = ["bundle", "map", "proto"];
const WITHOUT_ADDON = ["bundle", "docs", "map", "proto", "tsc", "wasm release", "wasm tests"];

class Checkout {
  readonly root = temporaryFolder();

  constructor() {
    for (const name of SCRIPTS) copyFileSync(join(ROOT, `scripts/${name}.mjs`), this.write(`scripts/${name}.mjs`, ""));
    for (const name of ["package-lock.json", "node_modules/.package-lock.json"]) this.write(name, '{ "packages": {} }');
    for (const path of ALL_STAGES.flatMap(({ outputs }) => outputs)) this.write(path, "");
    // The stages start `node`, which is the only program in PATH.
    const note = `name=\${1##*[/-]}; [ "$2" = -p ] && set --; echo "\${name%.mjs}" $2 >>${this.root}/calls`;
    chmodSync(this.write("programs/node", `#!/bin/sh\n${note}\n`), 0o755);
  }

  write(name: string, text: string): string {
    const path = join(this.root, name);
    mkdirSync(dirname(path), { recursive: true });
    writeFileSync(path, text);
    return path;
  }

  /** Runs Node with these arguments. Returns its output, and the compilers that it has called. */
  run(...argv: readonly string[]): { output: string; calls: string[] } {
    const calls = this.write("calls", "");
    const env = { PATH: join(this.root, "programs") };
    const { status, stdout, stderr } = spawnSync(process.execPath, argv, { cwd: this.root, encoding: "utf8", env, timeout: 60_000 });
    expect([status, stderr]).toEqual([0, ""]);
    return { output: stdout, calls: readFileSync(calls, "utf8").split("\n").filter(Boolean).sort() };
  }

  /** Calls an export of the build's script, and prints the result. */
  call(expression: string): { output: string; calls: string[] } {
    return this.run("--eval", `import("./scripts/build.mjs").then((script) => script.${expression}).then(console.log)`);
  }
}

it("builds the least for the portable demo, and only once", () => {
  const checkout = new Checkout();
  expect(checkout.call("buildPortable()").calls).toEqual([...PORTABLE, "wasm quick"]);
  expect(checkout.call("buildPortable()").calls).toEqual([]);
});

it("replaces the demo's engine for packages and tests, and then keeps the optimised one", () => {
  const checkout = new Checkout();
  checkout.call("buildPortable()");
  expect(checkout.call("build()").calls).toEqual(expect.arrayContaining(["wasm release", "native", "materials"]));
  expect(checkout.call("buildPortable()").calls).toEqual([]);
  checkout.write("wasm/index.ts", "changed");
  expect(checkout.call("buildPortable()").calls).toEqual(["wasm release"]);

  rmSync(join(checkout.root, "build/stamps/wasm"));
  checkout.call("buildPortable()");
  expect(checkout.call('buildOnly(new Set(["wasm"]))').calls).toEqual(["wasm release"]);
});

it.each(["build", "prepare"])("scripts/%s.mjs builds all but the addon without cargo, and says so", (name) => {
  const { output, calls } = new Checkout().run(`scripts/${name}.mjs`);
  expect(calls).toEqual(WITHOUT_ADDON);
  expect(output).toMatch(/^Left out the native addon, .*--portable: cargo is missing: .*rustup.*\n$/m);
});

it("says in one line that cargo is missing or too old for the Linux demo", () => {
  const checkout = new Checkout();
  expect(checkout.call("whyNoLinuxDemo()").output).toMatch(/^cargo is missing: .*\n$/);
  writeFileSync(join(checkout.root, "programs/cargo"), "#!/bin/sh\necho cargo 1.65.0\n", { mode: 0o755 });
  expect(checkout.call("whyNoLinuxDemo()").output).toMatch(/^cargo 1.65.0 is too old: .*\n$/);
});

it("takes over the lock of a build that has ended", () => {
  const checkout = new Checkout();
  checkout.write("build/.lock/pid", String(spawnSync("true").pid));
  expect(checkout.call("buildPortable()").calls).toContain("bundle");
});
