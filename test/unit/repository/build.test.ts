// Which stages scripts/build.ts runs, in a checkout whose compilers only note that they were called.
// @needs linux

import { spawnSync } from "node:child_process";
import { chmodSync, cpSync, existsSync, mkdirSync, readdirSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { dirname, join } from "node:path";
import { describe, expect, it } from "vitest";
import { ALL_STAGES } from "../../../scripts/build.ts";
import { ROOT } from "../../../src/base/paths.ts";
import { temporaryFolder } from "../../support/folders.ts";
import { wording } from "../../support/wording.ts";

const PORTABLE = ["bundle", "map", "proto"];
const WITHOUT_ADDON = ["bundle", "docs", "map", "proto", "wasm release", "wasm tests"];
const TCP_OUTPUTS = ALL_STAGES.find(({ key }) => key === "tcp")!.outputs;

class Checkout {
  readonly root = temporaryFolder();
  /** What the scripts read from their standard input. */
  input = "";

  constructor() {
    cpSync(join(ROOT, "scripts"), join(this.root, "scripts"), { recursive: true });
    cpSync(join(ROOT, "bin/node-version.cjs"), join(this.root, "bin/node-version.cjs"));
    this.write("package.json", '{ "type": "module", "engines": { "node": ">=26" } }');
    for (const name of ["package-lock.json", "node_modules/.package-lock.json"]) this.write(name, '{ "packages": {} }');
    for (const path of ALL_STAGES.flatMap(({ outputs }) => outputs)) this.write(path, "");
    // The stages start `node`, which is the only program in PATH.
    const note = `name=\${1##*[/-]}; echo "\${name%.*}" $2 >>${this.root}/calls`;
    const tcp = `[ -e offline ] && exit 1; for path in ${TCP_OUTPUTS.join(" ")}; do : >$path; done`;
    this.program("node", `${note}; case $1 in *tcp*) ${tcp};; esac`);
  }

  program(name: string, script: string): void {
    chmodSync(this.write(`programs/${name}`, `#!/bin/sh\n${script}\n`), 0o755);
  }

  /** Adds a Rust that has the target for WebAssembly once the file `target` exists, and a rustup that creates that file. */
  addRust(version = "1.100.0"): void {
    this.program("cc", "");
    this.program("rustc", `if [ $1 = --version ]; then echo rustc ${version}; else echo ${this.root}/target; fi`);
    this.program("rustup", `echo rustup $* >>calls; : >target`);
  }

  get hasTcpModule(): boolean {
    return existsSync(join(this.root, "build/wasm/tcp.wasm"));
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
    const env = { PATH: join(this.root, "programs"), HOME: this.root };
    const how = { cwd: this.root, encoding: "utf8", env, input: this.input, timeout: 60_000 } as const;
    const { status, stdout, stderr } = spawnSync(process.execPath, argv, how);
    expect([status, stderr]).toEqual([0, ""]);
    return { output: stdout, calls: readFileSync(calls, "utf8").split("\n").filter(Boolean).sort() };
  }

  /** Calls an export of a script, and prints the result. */
  call(expression: string, file = "build.ts"): { output: string; calls: string[] } {
    return this.run("--eval", `import("./scripts/${file}").then((script) => script.${expression}).then(console.log)`);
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

it.each(["build", "prepare"])("scripts/%s.ts builds all but the addon without cargo, and says so", (name) => {
  const { output, calls } = new Checkout().run(`scripts/${name}.ts`);
  expect(calls).toEqual(WITHOUT_ADDON);
  expect(output).toMatch(/^Left out the native addon, .*--portable: cargo is missing: .*rustup.*\n$/m);
});

it("says in one line that cargo is missing or too old for the Linux demo", () => {
  const checkout = new Checkout();
  expect(checkout.call("whyNoLinuxDemo()").output).toMatch(/^cargo is missing: .*\n$/);
  writeFileSync(join(checkout.root, "programs/cargo"), "#!/bin/sh\necho cargo 1.99.0\n", { mode: 0o755 });
  expect(checkout.call("whyNoLinuxDemo()").output).toMatch(/^cargo 1.99.0 is too old: .*\n$/);
});

it("accepts clang-19 or a default clang that knows C23, and no older one", () => {
  const checkout = new Checkout();
  const missing = (): string => checkout.call('missingPackages({ "clang-19": "clang-19" })', "setup.ts").output.trim();
  expect(missing()).toBe("[ 'clang-19' ]");
  checkout.program("clang", "echo 18.1.3");
  expect(missing()).toBe("[]");
  checkout.program("clang", "echo 14.0.6");
  expect(missing()).toBe("[ 'clang-19' ]");
  checkout.program("clang-19", "");
  expect(missing()).toBe("[]");
});

it("takes over the lock of a build that has ended", () => {
  const checkout = new Checkout();
  const killed = 'import("./scripts/stages.mjs").then(({ lockBuild }) => lockBuild() && process.kill(process.pid, "SIGKILL"))';
  expect(spawnSync(process.execPath, ["--eval", killed], { cwd: checkout.root }).signal).toBe("SIGKILL");
  expect(checkout.call("buildPortable()").calls).toContain("bundle");
});

describe("the TCP module", () => {
  const LEFT_OUT = /^Left out the TCP module, .*`rustup target add wasm32-unknown-unknown`$/m;
  const PROVIDE = "provideTcpToolchain().catch((error) => error.message)";

  function withTarget(): Checkout {
    const checkout = new Checkout();
    checkout.addRust();
    checkout.write("target", "");
    return checkout;
  }

  it.each(["buildPortable()", "buildPossible('no cargo')"])(
    "is left out by %s without the target, which isn't downloaded",
    (expression) => {
      const checkout = new Checkout();
      checkout.addRust();
      const { output, calls } = checkout.call(expression);
      expect(output).toMatch(LEFT_OUT);
      expect(calls.filter((call) => /tcp|rustup/.test(call))).toEqual([]);

      checkout.write("target", "");
      expect(checkout.call(expression)).toEqual({ output: expect.not.stringMatching(LEFT_OUT), calls: ["tcp"] });
      expect(checkout.hasTcpModule).toBe(true);
    },
  );

  describe("`npm run build` with rustup", () => {
    const QUESTION = "Run `rustup target add wasm32-unknown-unknown`? [y/N] ";

    /** Builds with this input, which Node takes for a terminal's unless `isTerminal` is false. */
    function buildAnswering(checkout: Checkout, answer: string, isTerminal = true): { output: string; calls: string[] } {
      checkout.input = answer;
      const terminal = checkout.write("terminal.cjs", `process.stdin.isTTY = ${isTerminal}; process.stdout.isTTY = true;`);
      const { output, calls } = checkout.run("--require", terminal, "scripts/build.ts");
      return { output, calls: calls.filter((call) => /tcp|rustup/.test(call)) };
    }

    it("adds the target if the user agrees, and doesn't ask again", () => {
      const checkout = new Checkout();
      checkout.addRust();
      const calls = ["rustup target add wasm32-unknown-unknown", "tcp"];
      expect(buildAnswering(checkout, "y\n")).toEqual({ output: expect.stringContaining(QUESTION), calls });
      checkout.write("native/tcp/src/lib.rs", "changed");
      expect(buildAnswering(checkout, "y\n")).toEqual({ output: expect.not.stringContaining(QUESTION), calls: ["tcp"] });
    });

    it.each(["n\n", "\n", ""])("leaves the module out after the answer %j", (answer) => {
      const checkout = new Checkout();
      checkout.addRust();
      const { output, calls } = buildAnswering(checkout, answer);
      expect(output).toContain(QUESTION);
      expect(output).toMatch(LEFT_OUT);
      expect(calls).toEqual([]);
    });

    it.each([
      ["without a terminal", "1.100.0", false],
      ["if Rust is too old", "1.99.0", true],
    ])("neither asks nor adds it %s", (_, version, isTerminal) => {
      const checkout = new Checkout();
      checkout.addRust(version);
      expect(buildAnswering(checkout, "y\n", isTerminal)).toEqual({ output: expect.not.stringContaining(QUESTION), calls: [] });
    });
  });

  it("is added by the command that errors name, and later builds keep it", () => {
    const checkout = new Checkout();
    checkout.addRust();
    checkout.call("buildPortable()");
    expect(checkout.run("scripts/add-tcp-module.mjs").calls).toEqual(["rustup target add wasm32-unknown-unknown", "tcp"]);
    expect(checkout.call("buildPortable()").calls).toEqual([]);
    expect(checkout.hasTcpModule).toBe(true);
  });

  it("is left out with an old Rust", () => {
    const checkout = withTarget();
    checkout.addRust("1.99.0");
    expect(checkout.call("buildPortable()").output).toMatch(LEFT_OUT);
  });

  it("is left out without a C compiler", () => {
    const checkout = withTarget();
    rmSync(join(checkout.root, "programs/cc"));
    expect(checkout.call("buildPortable()").output).toMatch(/^Left out the TCP module, .*: a C compiler is missing/m);
  });

  it("fails the build if cargo fails, but neither a demo nor an installation from git", () => {
    const checkout = withTarget();
    checkout.write("offline", "");
    const leftOut = /^Left out the TCP module, .*: cargo has failed/m;
    expect(checkout.call("buildPortable()").output).toMatch(leftOut);
    expect(checkout.run("scripts/prepare.ts").output).toMatch(leftOut);
    expect(checkout.call("build().catch((error) => error.message)").output).toContain("build-tcp.mjs` ended with exit code 1");
  });

  it.each(["buildPortable()", 'buildOnly(new Set(["bundle"]))'])("is kept by %s without Rust, until its sources change", (expression) => {
    const checkout = withTarget();
    checkout.call("buildPortable()");
    rmSync(join(checkout.root, "target"));
    expect(checkout.call(expression).output).not.toContain(wording("scripts/build.ts", "Left out"));
    expect(checkout.hasTcpModule).toBe(true);
    checkout.write("native/tcp/src/lib.rs", "changed");
    checkout.call(expression);
    expect(checkout.hasTcpModule).toBe(false);
  });

  it("can't be missing from a package", () => {
    const checkout = new Checkout();
    const { output } = checkout.call("makeTarball().catch((error) => error.message)", "package.ts");
    expect(output).toMatch(/^packages must contain the TCP module, .*rustup target add/);
  });

  it("gets its target from rustup for the gate and for packages, or says what to install", () => {
    const checkout = new Checkout();
    expect(checkout.call(PROVIDE, "tcp-toolchain.mjs").output).toMatch(/rustup target add .*micromamba/);
    checkout.addRust();
    expect(checkout.call(PROVIDE, "tcp-toolchain.mjs")).toEqual({
      output: "undefined\n",
      calls: ["rustup target add wasm32-unknown-unknown"],
    });
    expect(checkout.call(PROVIDE, "tcp-toolchain.mjs").calls).toEqual([]);
  });

  it("leaves the user's Rust alone if there is micromamba, and keeps nothing of a failed download", () => {
    const checkout = new Checkout();
    checkout.addRust();
    checkout.program("micromamba", "exit 1");
    expect(checkout.call(PROVIDE, "tcp-toolchain.mjs")).toEqual({ output: expect.stringContaining("the download has failed"), calls: [] });
    const cached = readdirSync(join(checkout.root, ".cache/weft-rust"), { recursive: true });
    expect(cached).toEqual([expect.stringMatching(/^[\d.]+$/)]);
  });
});
