// What a tag publishes (scripts/publish-files.ts), judged by apt and gpgv. The packages are empty, and nothing is installed:
// test/nightly/installed-repository.test.ts does that. Each test continues where the last one ended.
import { execFile, execFileSync, spawn, spawnSync } from "node:child_process";
import { once } from "node:events";
import { cpSync, mkdirSync, mkdtempSync, readdirSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { createServer } from "node:http";
import type { AddressInfo } from "node:net";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { afterAll, describe, expect, it, onTestFinished } from "vitest";
import { filesOf } from "../support/manual/folder-server.mjs";
import { newKey, PUBLISH_FILES, releaseWith, tamper } from "../support/packages/publishing.ts";
import { VERSION } from "../support/packages/release.ts";

interface Outcome {
  readonly isOk: boolean;
  readonly output: string;
}

const SLOW = { timeout: 60_000 };
const folder = mkdtempSync(join(tmpdir(), "weft-t"));
const [served, out] = [join(folder, "served/weft"), join(folder, "out")];
const server = createServer(filesOf(join(folder, "served"))).listen(0, "127.0.0.1");
await once(server, "listening");
const URL = `http://127.0.0.1:${(server.address() as AddressInfo).port}/weft`;
const [KEY, NEXT_KEY] = [newKey(), newKey()];
afterAll(() => {
  server.close();
  rmSync(folder, { recursive: true });
});

/** The server is in this process, so programs must run beside it. */
const run = (program: string, argv: readonly string[], env: Readonly<Record<string, string>>, cwd = folder): Promise<Outcome> =>
  new Promise((done) =>
    execFile(program, argv, { cwd, env: { ...process.env, ...env } }, (error, stdout, stderr) =>
      done({ isOk: error === null, output: stdout + stderr }),
    ),
  );
const succeeded = ({ isOk, output }: Outcome): string => {
  expect(isOk, output).toBe(true);
  return output;
};
const refusal = ({ isOk, output }: Outcome): string => (isOk ? "it succeeded" : output);

const GITHUB = { GITHUB_SERVER_URL: "https://git.example.com", GITHUB_REPOSITORY: "ann/weft", GITHUB_SHA: "abc" };
const makeFiles = (key: string, ...argv: readonly string[]): Promise<Outcome> =>
  run(process.execPath, [PUBLISH_FILES, "--url", `${URL}/`, "--out", out, ...argv], { ...GITHUB, WEFT_SIGNING_KEY: key });

/** Replaces the whole site, as GitHub Pages does. */
async function publish(release: string, key = KEY, ...argv: readonly string[]): Promise<void> {
  succeeded(await makeFiles(key, "--release", release, ...argv));
  rmSync(served, { recursive: true, force: true });
  cpSync(join(out, "pages"), served, { recursive: true });
}

/** apt on an empty machine that trusts the keys which are published now. It reads none of this machine's settings. */
function machine(architecture = "amd64"): (program: string, ...argv: readonly string[]) => Promise<Outcome> {
  const root = mkdtempSync(join(folder, "machine-"));
  for (const path of ["etc/apt/apt.conf.d", "etc/apt/preferences.d", "var/lib/apt/lists/partial", "var/cache/apt/archives/partial"])
    mkdirSync(join(root, path), { recursive: true });
  cpSync(join(served, "apt/weft.asc"), join(root, "weft.asc"));
  writeFileSync(join(root, "etc/apt/sources.list"), `deb [signed-by=${root}/weft.asc] ${URL}/apt stable main\n`);
  const settings = { Dir: root, "Dir::State::status": "/dev/null", "APT::Sandbox::User": "root", "Acquire::Retries": 0 };
  const all = Object.entries({ ...settings, "APT::Architecture": architecture, "APT::Architectures": architecture });
  writeFileSync(join(root, "apt.conf"), all.map(([name, value]) => `${name} "${value}";\n`).join(""));
  return (program, ...argv) => run(program, argv, { APT_CONFIG: join(root, "apt.conf") }, root);
}

/** Returns the versions that a machine is offered after `apt update`, which must have nothing to complain about. */
async function offered(apt = machine()): Promise<string[]> {
  expect(succeeded(await apt("apt-get", "update"))).not.toMatch(/^[WEN]: /m);
  return succeeded(await apt("apt-cache", "madison", "weft")).match(/\d+\.\d+\.\d+(?= \|)/g) ?? [];
}

describe("before anything is built", SLOW, () => {
  it.each([
    ["another tag", () => makeFiles(KEY, "--check", "--tag", "v9.9.9"), `tag is v9.9.9, but package.json has the version ${VERSION}`],
    ["a missing key", () => makeFiles("", "--check"), "WEFT_SIGNING_KEY is empty"],
    ["a text that is no key", () => makeFiles("secret", "--check"), "has no secret key"],
    ["a key that expires", () => makeFiles(newKey("2y"), "--check"), "remove its expiry date"],
    ["an address without HTTPS", () => makeFiles(KEY, "--check", "--url", "http://weft.invalid"), "Enforce HTTPS"],
  ])("refuses %s", async (_, attempt, message) => {
    expect(refusal(await attempt())).toContain(message);
  });

  it("accepts the version's tag, with nothing published yet", async () => {
    succeeded(await makeFiles(KEY, "--check", "--tag", `v${VERSION}`));
  });
});

describe("the first release", SLOW, () => {
  const release = releaseWith(folder, "0.8.0");

  it("is refused if a file differs from its checksum", async () => {
    onTestFinished(tamper(join(release, "weft_0.8.0_arm64.deb")));
    expect(refusal(await makeFiles(KEY, "--release", release))).toContain("missing or changed: weft_0.8.0_arm64.deb");
  });

  it("has the site, and packages that apt takes on both architectures", async () => {
    mkdirSync(join(folder, "site"));
    writeFileSync(join(folder, "site/index.html"), "Weft");
    await publish(release, KEY, "--site", join(folder, "site"));
    expect(readdirSync(served).sort()).toEqual(["apt", "index.html", "install.sh", "weft-cli.tgz"]);
    for (const architecture of ["amd64", "arm64"]) {
      const apt = machine(architecture);
      expect(await offered(apt)).toEqual(["0.8.0"]);
      expect(succeeded(await apt("apt-get", "download", "weft", "weft-caddy"))).toContain(
        `${architecture} weft-caddy ${architecture} 0.8.0`,
      );
    }
  });

  it("has signed checksums, notes with full addresses, and no secret", () => {
    const cwd = join(out, "assets");
    execFileSync("gpg", ["--homedir", folder, "--output", join(folder, "weft.gpg"), "--dearmor", join(served, "apt/weft.asc")], {
      stdio: "pipe",
    });
    execFileSync("gpgv", ["--keyring", join(folder, "weft.gpg"), "SHA256SUMS.asc", "SHA256SUMS"], { cwd, stdio: "pipe" });
    execFileSync("sha256sum", ["--check", "SHA256SUMS"], { cwd });
    const notes = readFileSync(join(out, "notes.md"), "utf8");
    expect(notes).toContain("[this](https://git.example.com/ann/weft/blob/abc/docs/upgrade.md#downgrade)");
    expect(notes).toContain(`curl -fsSL ${URL}/install.sh | sudo sh`);
    expect(spawnSync("grep", ["-r", "PRIVATE KEY", out]).status).toBe(1);
  });

  it("can be published again, but not with other content", async () => {
    await publish(release);
    expect(refusal(await makeFiles(KEY, "--release", releaseWith(folder, "0.8.0")))).toContain("is published with other content");
  });
});

describe("a later release", SLOW, () => {
  it("still serves a machine with the old lists, and a cache with the old InRelease", async () => {
    const [early, late] = [machine(), machine()];
    await offered(early);
    const signed = join(served, "apt/dists/stable/InRelease");
    const cached = readFileSync(signed);
    await publish(releaseWith(folder, "0.9.0"));
    succeeded(await early("apt-get", "download", "weft"));
    expect(await offered(early)).toEqual(["0.9.0", "0.8.0"]);
    const current = readFileSync(signed);
    onTestFinished(() => writeFileSync(signed, current));
    writeFileSync(signed, cached);
    expect(await offered(late)).toEqual(["0.8.0"]);
  });

  it.each([
    ["pool/weft_0.8.0_amd64.deb", undefined, "isn't the file that was signed"],
    ["dists/stable/InRelease", "Label", "another key has signed"],
  ])("doesn't sign a published %s that was changed", async (path, text, message) => {
    onTestFinished(tamper(join(served, "apt", path), text));
    expect(refusal(await makeFiles(KEY, "--release", releaseWith(folder, "0.10.0")))).toContain(message);
  });

  it("is refused with an older version, or a key that machines don't have", async () => {
    expect(refusal(await makeFiles(KEY, "--release", releaseWith(folder, "0.8.1")))).toContain("has 0.9.0, and 0.8.1 would replace");
    expect(refusal(await makeFiles(NEXT_KEY, "--check"))).toContain("another key has signed");
  });

  it("changes the key in two steps, and keeps three versions", async () => {
    const withOldKey = machine();
    await publish(releaseWith(folder, "0.10.0"), KEY + NEXT_KEY);
    succeeded(await withOldKey("apt-get", "update"));
    succeeded(await withOldKey("apt-get", "download", "weft=0.10.0"));
    const withBothKeys = machine();
    await publish(releaseWith(folder, "0.11.0"), NEXT_KEY);
    expect(await offered(withBothKeys)).toEqual(["0.11.0", "0.10.0", "0.9.0"]);
  });
});

describe("the install script", SLOW, () => {
  const script = (): string => readFileSync(join(served, "install.sh"), "utf8");

  it("is no program until its last line has arrived", () => {
    const lines = script().trimEnd().split("\n");
    const parses = (count: number): boolean => spawnSync("sh", ["-n"], { input: lines.slice(0, count).join("\n") }).status === 0;
    const first = lines.findIndex((line) => !line.startsWith("#"));
    expect(lines.map((_, at) => at + 1).filter((count) => count > first && parses(count))).toEqual([lines.length]);
  });

  it("waits while another program updates apt's lists", async () => {
    const own = mkdtempSync(join(folder, "programs-"));
    const program = (name: string, text: string): void => writeFileSync(join(own, name), `#!/bin/sh\n${text}\n`, { mode: 0o755 });
    const options = [`Dir::State::Lists=${own}`, `Dir::Cache=${own}`, "Acquire::http::Proxy::127.0.0.1=DIRECT", "APT::Sandbox::User=root"];
    program("apt-get", `APT_CONFIG=${own}/apt.conf exec /usr/bin/apt-get -o ${options.join(" -o ")} "$@"`);
    writeFileSync(join(own, "apt.conf"), 'Dir::Etc::Parts "/dev/null";\n');
    program("id", "echo 0");
    // This would be the script's first change to the machine.
    program("install", "exit 42");
    const hold = "import fcntl, sys; lock = open(sys.argv[1], 'w'); fcntl.lockf(lock, fcntl.LOCK_EX); print(flush=True); sys.stdin.read()";
    const other = spawn("python3", ["-c", hold, join(own, "lock")]);
    onTestFinished(() => void other.kill());
    await once(other.stdout, "data");

    const shell = spawn("/bin/sh", [join(served, "install.sh")], { env: { PATH: `${own}:/usr/bin:/bin` } });
    const exit = once(shell, "exit");
    expect(String(await once(shell.stderr, "data"))).toBe("weft: waiting for another program that updates apt's lists\n");
    other.stdin.end();
    expect(await exit).toEqual([42, null]);
  });

  it.each([
    [{ "apt-get": null }, `this script needs apt, as on Debian and Ubuntu. For other systems, see ${URL}/`],
    [{ architecture: "armhf" }, "there are no packages for armhf: use a 64-bit system, amd64 or arm64"],
    [{ getconf: "glibc 2.31" }, "this system has glibc 2.31, and Weft needs 2.34: upgrade to Debian 12, Ubuntu 22.04 or newer"],
    [{ id: "1000" }, `this script needs root: run \`curl -fsSL ${URL}/install.sh | sudo sh\``],
  ])("refuses a machine with %o", (changes, message) => {
    // The script finds no other programs, so it couldn't change this machine.
    const PATH = mkdtempSync(join(folder, "programs-"));
    const { architecture, ...answers } = { architecture: "arm64", "apt-get": "", getconf: "glibc 2.34", id: "0", ...changes };
    const program = (name: string, text: string): void => writeFileSync(join(PATH, name), `#!/bin/sh\n${text}\n`, { mode: 0o755 });
    for (const [name, answer] of Object.entries(answers)) if (answer !== null) program(name, `echo ${answer}`);
    program("dpkg", `if [ $1 = --compare-versions ]; then PATH=/usr/bin dpkg "$@"; else echo ${architecture}; fi`);
    const { status, stderr } = spawnSync("/bin/sh", { input: script(), env: { PATH }, encoding: "utf8" });
    expect([status, stderr]).toEqual([1, `weft: ${message}\n`]);
  });

  it.each([
    ["flags\t\t: fpu sse sse2 pni cx16", 78, /^weft: this CPU lacks SSE4\.1.*CPU type to `host` or `x86-64-v2-AES`/],
    ["flags\t\t: fpu sse sse2 pni ssse3 cx16 sse4_1 sse4_2", 1, /needs root/],
    ["Features\t: fp asimd", 1, /needs root/],
  ])("ends on amd64 with the line %j in /proc/cpuinfo with %i", (line, code, message) => {
    const PATH = mkdtempSync(join(folder, "programs-"));
    const program = (name: string, text: string): void => writeFileSync(join(PATH, name), `#!/bin/sh\n${text}\n`, { mode: 0o755 });
    for (const [name, answer] of Object.entries({ "apt-get": "", dpkg: "amd64", getconf: "", id: "1000" })) program(name, `echo ${answer}`);
    program("grep", `echo '${line}' | PATH=/usr/bin:/bin grep "$1" "$2"`);
    const { status, stderr } = spawnSync("/bin/sh", { input: script(), env: { PATH }, encoding: "utf8" });
    expect([status, stderr]).toEqual([code, expect.stringMatching(message)]);
  });
});
