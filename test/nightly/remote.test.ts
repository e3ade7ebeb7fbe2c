// -H with hosts and laptops as people have them: other shells and ssh settings, prompts, terminals, signals, old versions, broken connections.
import { appendFileSync, mkdirSync, readdirSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { afterAll, beforeAll, describe, expect, onTestFinished, test } from "vitest";
import { ROOT } from "../../src/base/paths.ts";
import { Daemon, eventually } from "../support/daemon.ts";
import { execute, Lab, must } from "../support/hosts.ts";
import { installClient } from "../support/packages/client-package.ts";
import { curl } from "../support/remote/forwarding.ts";
import { type Account, PASSWORD, SshLaptop, SshServer } from "../support/remote/ssh-hosts.ts";

const NETWORKS = ["network", "ls", "--format", "{{.Name}}", "--filter", "name=shop"];
const SHOP = { code: 0, stdout: "shop\n", stderr: "" };

const lab = new Lab();
let daemon: Daemon;
let server: SshServer;
let laptop: SshLaptop;
let host: { readonly ipv4: string; readonly ipv6: string };
let script: string;

beforeAll(async () => {
  daemon = await Daemon.start(lab, await lab.host("db"));
  server = await SshServer.start(lab, daemon);
  laptop = await SshLaptop.create(lab);
  host = await laptop.connect(server);
  const project = await installClient(lab);
  laptop.program = [project.weft];
  script = project.script;
  await daemon.must("network", "create", "shop");
  for (const name of ["a", "b"]) await daemon.must("sandbox", "create", "--network", "shop", name);
});
afterAll(() => lab.dispose());

/** Returns another name for the server, with these settings. */
function alias(name: string, ...settings: readonly string[]): string {
  laptop.configure(name, ...settings, `HostName ${host.ipv4}`);
  return name;
}

/** Gives an account a .bashrc until the test ends. */
function bashrc(account: Account, text: string): void {
  const path = join(server.home(account), ".bashrc");
  writeFileSync(path, `${text}\n`);
  onTestFinished(() => writeFileSync(path, ""));
}

/** Runs the command line on a terminal. test/support/on-terminal.py explains the steps. */
async function onTerminal(args: readonly string[], ...steps: readonly string[]): Promise<string> {
  const argv = ["python3", join(ROOT, "test/support/on-terminal.py"), ...laptop.program, ...args];
  return (await laptop.execute(argv, { input: steps.join("\n"), timeoutMs: 60_000 })).stdout;
}

/** The processes of the laptop's namespace. */
async function laptopProcesses(): Promise<string[]> {
  return (await must(["ip", "netns", "pids", laptop.host.path.replace("/run/netns/", "")])).split("\n").filter((line) => line !== "");
}

const isGone = async (sandbox: string): Promise<boolean> => (await daemon.cli(["sandbox", "inspect", sandbox])).code !== 0;

describe("reaches a host", () => {
  test("by each form of its name", async () => {
    for (const name of [host.ipv4, host.ipv6, `admin@${host.ipv6}`, `ssh://admin@[${host.ipv6}]:2222`, "ssh://db-1:2222"])
      expect(await laptop.weft(["-H", name, ...NETWORKS]), name).toEqual(SHOP);
  });

  test.each(["fish", "csh"] as const)("whose login shell is %s, and talks", async (account) => {
    const home = server.home(account);
    mkdirSync(join(home, ".config/fish"), { recursive: true });
    for (const path of [".config/fish/config.fish", ".cshrc"]) writeFileSync(join(home, path), "echo Welcome\n");
    await must(["chown", "-R", `--reference=${home}`, home]);
    expect(await laptop.weft(["-H", `${account}@db-1`, ...NETWORKS])).toEqual(SHOP);
    const words = ["a b'$c", "", "two\nlines!!", "\\\\", "%self", "{a,b}*", "ü"];
    const { stdout } = await laptop.weft(["-H", `${account}@db-1`, "exec", "a", "printf", "[%s]", ...words]);
    expect(stdout).toBe(words.map((word) => `[${word}]`).join(""));
  });

  test("whose settings are made for a shell", async () => {
    const busy = lab.background(laptop.host, ["python3", "-m", "http.server", "--bind", "127.0.0.1", "8000"]);
    onTestFinished(async () => void (await busy.end()));
    await busy.until(/Serving/);
    const name = alias(
      "shell",
      ...["RequestTTY force", "RemoteCommand tmux attach", "PermitLocalCommand yes", "LocalCommand echo hello >&2"],
      ...["LocalForward 127.0.0.1:8000 127.0.0.1:80", "ExitOnForwardFailure yes"],
    );
    expect(await laptop.weft(["-H", name, ...NETWORKS])).toEqual(SHOP);
    expect(await laptop.weft(["-H", name, "exec", "a", "echo", "shop"])).toEqual(SHOP);
  });

  test("through a jump host", async () => {
    laptop.configure("inner", "HostName 127.0.0.1", "ProxyJump db-1", `IdentityFile ${laptop.home}/.ssh/own`);
    laptop.configure("db-1", `IdentityFile ${laptop.home}/.ssh/own`);
    onTestFinished(() => writeFileSync(laptop.config, readFileSync(laptop.config, "utf8").replaceAll(/^IdentityFile .*\n/gm, "")));
    expect(await laptop.weft(["-H", "inner", ...NETWORKS])).toEqual(SHOP);
  });

  test("with one login for several commands", async () => {
    const name = alias("shared", "ControlMaster auto", `ControlPath ${laptop.home}/shared`, "ControlPersist 10m");
    onTestFinished(async () => void (await laptop.execute(["ssh", "-O", "exit", name])));
    expect(await laptop.weft(["-H", name, ...NETWORKS])).toEqual(SHOP);
    // No server knows this key.
    await laptop.newKey("unused");
    expect(await laptop.weft(["-H", name, ...NETWORKS], { key: "unused" })).toEqual(SHOP);
    expect(await laptop.weft(["-H", name, "exec", "a", "echo", "shop"], { key: "unused" })).toEqual(SHOP);
  });

  test("and ends without cutting off a shell that shares its connection", async () => {
    const name = alias("master", "ControlMaster auto", `ControlPath ${laptop.home}/master`);
    const stats = laptop.background(["-H", name, "stats", "--watch", "--format", "json"]);
    await stats.until(/\n/);
    await laptop.newKey("rider");
    const shell = lab.background(laptop.host, ["ssh", name, "echo in; cat"], laptop.env({ key: "rider" }));
    await shell.until(/in\n/);
    // The lab would end the whole process group with the command.
    stats.child.removeAllListeners("exit");
    expect(await stats.end("SIGINT")).toBe(0);
    shell.child.stdin!.end("still here\n");
    expect([await shell.ended, shell.stdout]).toEqual([0, "in\nstill here\n"]);
  });

  test("that asks about its key and for a password", async () => {
    const name = alias("asks", "PubkeyAuthentication no", `UserKnownHostsFile ${laptop.home}/new_hosts`);
    const shown = await onTerminal(["-H", name, ...NETWORKS], "until (yes/no", "type yes\\n", "until password:", `type ${PASSWORD}\\n`);
    expect(shown).toMatch(/shop\n\nexit 0 restored\n$/);
  });

  test("whose login takes longer than a daemon's greeting may", async () => {
    bashrc("root", "sleep 11");
    expect(await laptop.weft(["-H", "db-1", ...NETWORKS])).toEqual(SHOP);
  });

  test("at another socket, and never at the laptop's", async () => {
    expect(await laptop.weft(["-H", "admin@db-1", "--socket", daemon.socket, ...NETWORKS])).toEqual(SHOP);
    expect(await laptop.weft(["-H", "db-1", ...NETWORKS], { env: { WEFT_SOCKET: "/nonexistent" } })).toEqual(SHOP);
    const { code, stderr } = await laptop.weft(["-H", "db-1", "--socket", "/run/no such.sock", "ps"], {
      env: { WEFT_SOCKET: daemon.socket },
    });
    expect([code, stderr]).toEqual([
      1,
      expect.stringMatching(/^weft: db-1: cannot reach the weft daemon at unix:...run.no such.sock: is it running/),
    ]);
  });

  test("where the user has a daemon without root", async () => {
    const tun = join(server.home("me"), "tun");
    await must(server.argv(["sh", "-ec", 'mknod -m 666 "$0" c 10 200; mount --bind "$0" /dev/net/tun', tun]));
    const own = lab.background(laptop.host, ["ssh", "-tt", "me@db-1", "weft daemon --rootless --log-format json"], laptop.env());
    onTestFinished(async () => {
      own.child.stdin!.write("\x03");
      await own.ended;
      expect(await laptop.execute(["ssh", "me@db-1", "weft daemon --purge --yes && rm -r .local"])).toMatchObject({ code: 0 });
    });
    await own.until(/"msg":"ready"/);
    const env = { WEFT_HOST: "me@db-1" };
    expect(await laptop.weft(["network", "create", "mine"], { env })).toMatchObject({ code: 0 });
    expect(await laptop.weft(NETWORKS, { env })).toEqual({ ...SHOP, stdout: "" });
    expect(await laptop.weft(["run", "--rm", "--network", "mine", "--", "echo", "a b"], { env })).toMatchObject({
      code: 0,
      stdout: "a b\n",
    });

    const site = ["python3", "-m", "http.server", "--directory", "/etc", "8000"];
    await laptop.weft(["run", "-d", "--name", "web", "--network", "mine", "--", ...site], { env });
    const words = ["forward", "mine", "web:8000"];
    const fromLaptop = laptop.background(words, { env });
    const onHost = lab.background(laptop.host, ["ssh", "-tt", "me@db-1", `weft ${words.join(" ")}`], laptop.env());
    await Promise.all([fromLaptop, onHost].map((one) => one.until(/Proxy for/)));
    for (const host of [laptop.host, daemon.host]) await expect.poll(() => curl(host, "http://localhost:8000/passwd")).toContain("root:");
    onHost.child.stdin!.write("\x03");
    await Promise.all([fromLaptop.end(), onHost.ended]);
  });
});

describe("says what is wrong", () => {
  test.each([[["ps"]], [["logs", "a b"]], [["doctor"]]])("with an old Weft, for %j", async (argv) => {
    const bin = join(server.home("root"), `old-${argv[0]}`);
    mkdirSync(bin);
    writeFileSync(join(bin, "weft"), `#!/bin/sh\necho "weft: unknown command '$1'" >&2\nexit 2\n`, { mode: 0o755 });
    bashrc("root", `PATH=${bin}:$PATH`);
    expect(await laptop.weft(["-H", "db-1", ...argv])).toEqual({
      code: 1,
      stdout: "",
      stderr: expect.stringMatching(/^weft: Weft on db-1 is too old for this program, .*: upgrade it there\n$/),
    });
  });

  test("without Weft in the PATH", async () => {
    bashrc("root", "printenv() { echo $PATH; }; PATH=/nonexistent");
    appendFileSync(join(server.home("csh"), ".cshrc"), "setenv PATH /nonexistent\n");
    for (const name of ["db-1", "csh@db-1"]) {
      const { code, stderr } = await laptop.weft(["-H", name, "ps"]);
      const message = `weft: ssh finds no command weft on ${name}, and doesn't see aliases: install Weft there, or add its folder to the PATH that \`ssh ${name} printenv PATH\` shows. If Weft runs in a container there, upgrade its image, which installs the command`;
      expect([code, stderr.split("\n").at(-2)]).toEqual([1, message]);
    }
    expect((await laptop.execute(["ssh", "db-1", "printenv", "PATH"])).stdout).toBe("/nonexistent\n");
  });

  test("without rights, also for commands that run on the host", async () => {
    const refused = { stdout: "", stderr: expect.stringMatching(/^weft: me@db-1 may not use the daemon: .*\n$/) };
    expect(await laptop.weft(["-H", "me@db-1", "logs", "a"])).toEqual({ code: 77, ...refused });
    expect(await laptop.weft(["-H", "me@db-1", "run", "true"])).toEqual({ code: 125, ...refused });
    expect(await onTerminal(["-H", "me@db-1", "exec", "-it", "a", "sh"])).toMatch(
      /^weft: me@db-1 may not use the daemon: .*\n\nexit 77 restored\n$/,
    );
  });

  test("if nothing listens", async () => {
    const name = `ssh://${host.ipv4}:2223`;
    expect(await laptop.weft(["-H", name, "version"])).toEqual({
      code: 1,
      stdout: "",
      stderr: expect.stringMatching(
        new RegExp(`^ssh: .*Connection refused\r?\nweft: cannot log in to ${name}: \`ssh -p 2223 ${host.ipv4}\` must work first\n$`),
      ),
    });
  });

  test.each([
    [["stats", "--watch", "--format", "json"], 1],
    [["exec", "a", "sh", "-c", "echo; exec sleep 600"], 1],
  ])("if the connection breaks during %j", async (argv, code) => {
    const command = laptop.background(["-H", "db-1", ...argv]);
    await command.until(/\n/);
    await daemon.host.must(["ss", "--kill", "state", "established", "sport", "=", ":22"]);
    expect(await command.ended).toBe(code);
    expect(command.stderr).toMatch(/weft: lost the connection to db-1: check that `ssh db-1` works/);
  });

  test("if the daemon dies, and a program's next call connects again", async () => {
    const program = `
      const weft = await require(${JSON.stringify(join(script, "../.."))}).connect({ host: "db-1" });
      try { for await (const _ of weft.diagnostics.stats({ intervalMs: 60000 })) console.log("watching"); } catch (error) { console.log(error.message); }
      await require("node:events").once(process.stdin.resume(), "end");
      console.log((await weft.network.inspect({ network: "shop" })).network.name);
      weft.close();`;
    const client = lab.background(laptop.host, [process.execPath, "-e", `(async () => {${program}})()`], laptop.env());
    await client.until(/watching\n/);
    await daemon.killWeft();
    await client.until(/the weft daemon on db-1 stopped or restarted during the call/);
    await daemon.start();
    client.child.stdin!.end();
    expect([await client.ended, client.stdout.split("\n").at(-2)]).toEqual([0, "shop"]);
  });
});

describe.each(["db-1", "admin@db-1"])("a program on %s", (name) => {
  const run = (flags: readonly string[], line: string): string[] => [
    "-H",
    name,
    "run",
    "--rm",
    "--name",
    "job",
    ...flags,
    "--",
    "sh",
    "-c",
    line,
  ];
  const WAITS = "trap 'echo interrupted; exit 3' INT; echo ready; while :; do sleep 0.1; done";

  test("gets ctrl-c, which a terminal also sends to ssh", async () => {
    const command = laptop.background(run([], WAITS));
    await command.until(/ready\n/);
    process.kill(-command.pid, "SIGINT");
    expect([await command.ended, command.stdout, command.stderr]).toEqual([3, "ready\ninterrupted\n", ""]);
  });

  test.each([[[]], [["-i"]]])("with %j ends when the laptop's command is killed", async (flags) => {
    const command = laptop.background(run(flags, WAITS));
    await command.until(/ready\n/);
    await command.end("SIGKILL");
    await eventually("its sandbox is removed", () => isGone("job"));
  });

  test("leaves the input to the script that runs it, and keeps its own exit code 255", async () => {
    const argv = ["sh", "-c", '"$@"; echo $?; cat', "sh", ...laptop.program, ...run([], "cat; exit 255")];
    expect(await laptop.execute(argv, { input: "rest\n" })).toEqual({ code: 0, stdout: "255\nrest\n", stderr: "" });
  });

  test("gets all bytes of its input, and returns them", async () => {
    const compare = 'head -c 20000000 /dev/urandom >"$0"; "$@" <"$0" | cmp - "$0"';
    expect(await laptop.execute(["sh", "-c", compare, join(laptop.home, "bytes"), ...laptop.program, ...run(["-i"], "cat")])).toMatchObject(
      { code: 0 },
    );
  });

  test("has a terminal with the laptop's size", async () => {
    const argv = run(["-it"], `stty size; read word; echo "got $word"; ${WAITS}`);
    const shown = await onTerminal(argv, "until 30 100", "type ~.\\n", "until got ~.", "until ready", "type \\x03");
    expect(shown).toMatch(/^30 100\n[\s\S]*interrupted\r?\n\nexit 3 restored\n$/);
  });

  test("can run detached", async () => {
    expect(await laptop.weft(run(["-d"], "echo started; exec sleep 600"))).toMatchObject({ code: 0 });
    const logs = laptop.background(["-H", name, "logs", "-f", "job"]);
    await logs.until(/^started\n/);
    expect(await logs.end("SIGINT")).toBe(0);
    expect(await laptop.weft(["-H", name, "rm", "-f", "job"])).toMatchObject({ code: 0 });
  });
});

describe("the laptop", () => {
  test("has the files that commands read and write", async () => {
    const [policy, pcap] = [join(laptop.home, "policy.yaml"), join(laptop.home, "frames.pcapng")];
    writeFileSync(
      policy,
      "apiVersion: networking.k8s.io/v1\nkind: NetworkPolicy\nmetadata: {name: all}\nspec: {podSelector: {}, ingress: [{}]}\n",
    );
    // The host sees an empty folder there.
    await must(server.argv(["mount", "-t", "tmpfs", "tmpfs", laptop.home]));
    onTestFinished(async () => void (await must(server.argv(["umount", laptop.home]))));
    expect(await laptop.weft(["-H", "db-1", "policy", "apply", "--network", "shop", "-f", policy])).toMatchObject({ code: 0 });
    const capture = laptop.background(["-H", "db-1", "capture", "-w", pcap, "a"]);
    await eventually("a ping is captured", async () => {
      await daemon.must("exec", "a", "ping", "-c1", "b");
      return (await execute(["tshark", "-r", pcap])).stdout.includes("Echo (ping) request");
    });
    expect(await capture.end("SIGINT")).toBe(0);
  });

  test("holds a fault until ctrl-c, and sends no process id", async () => {
    const fault = laptop.background(["-H", "db-1", "fault", "add", "--from", "a", "--to", "b", "--delay", "1ms"]);
    await fault.until(/^\d+\n/);
    expect((await daemon.api.call("fault", "List", {})).faults.map(({ by }) => by)).toEqual([expect.stringMatching(/^root \(on \S+\)$/)]);
    process.kill(-fault.pid, "SIGINT");
    expect(await fault.ended).toBe(0);
    await expect.poll(async () => (await daemon.api.call("fault", "List", {})).faults).toEqual([]);
  });

  test("runs doctor and vm on the host", async () => {
    const onHost = (argv: readonly string[]) => laptop.execute(["ssh", "db-1", "weft", ...argv]);
    for (const argv of [
      ["doctor", "--format", "{{.Check}}"],
      ["vm", "ls"],
    ])
      expect(await laptop.weft(["-H", "db-1", ...argv])).toEqual(await onHost(argv));
  });

  test("completes the host's names, and asks for no password", async () => {
    const complete = (name: string): string[] => ["__complete", "--", "-H", name, "network", "rm", "sh"];
    const name = alias("quick", "ControlMaster auto", `ControlPath ${laptop.home}/quick`, "ControlPersist 10m");
    onTestFinished(async () => void (await laptop.execute(["ssh", "-O", "exit", name])));
    await laptop.execute(["ssh", name, "true"]);
    expect(await laptop.weft(complete(name))).toEqual({ code: 0, stdout: "shop\tbridge network\n", stderr: "" });
    expect(await onTerminal(complete(alias("password", "PubkeyAuthentication no")))).toBe("\nexit 0 restored\n");
    expect(await laptop.weft(complete(alias("silent", "ProxyCommand sh -c 'cat >/dev/null; :'")))).toEqual({
      code: 0,
      stdout: "",
      stderr: "",
    });
  });

  test("keeps no process or socket after ctrl-c at a prompt, or after kill -9", async () => {
    const shown = await onTerminal(["-H", alias("prompt", "PubkeyAuthentication no"), "ps"], "until password:", "type \\x03");
    expect(shown).toMatch(/exit -2 /);
    const temporary = join(laptop.home, "tmp");
    mkdirSync(temporary);
    const stats = laptop.background(["-H", "db-1", "stats", "--watch", "--format", "json"], { env: { TMPDIR: temporary } });
    await stats.until(/\n/);
    expect(await laptop.host.must(["ss", "-Hlntx"])).toBe("");
    stats.child.removeAllListeners("exit");
    await stats.end("SIGKILL");
    await expect.poll(laptopProcesses).toEqual([]);
    expect(readdirSync(temporary)).toEqual([]);
  });
});
