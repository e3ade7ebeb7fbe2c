// What happens to a process on an ordinary host must not end forwarding: signals by which other daemons reopen their logs, a terminal that
// closes, a full disk.
import { readFileSync, rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { afterAll, beforeAll, expect, test } from "vitest";
import { Daemon, eventually, WEFT } from "../support/daemon.ts";
import { type Host, Lab, must } from "../support/hosts.ts";

const lab = new Lab();
let host: Host;
let daemon: Daemon;
let one: Host;

beforeAll(async () => {
  host = await lab.host("h");
  daemon = new Daemon(lab, host);
  await must(["mount", "-t", "tmpfs", "-o", "size=4m", "weft-test", daemon.stateDir]);
  await daemon.start();
  await daemon.must("network", "create", "--subnet", "10.94.0.0/24", "net");
  for (const name of ["one", "two"]) await daemon.must("sandbox", "create", "--network", "net", name);
  one = await daemon.enter("one");
});
afterAll(() => lab.dispose());

const forwards = (): Promise<boolean> => one.reaches("10.94.0.3", [], 1);
/** Returns the TCP ports that programs on the host listen on. */
const listening = async (): Promise<string> => await host.must(["ss", "-Hltn"]);

test("SIGHUP, SIGUSR1 and SIGUSR2 change nothing, and no debugger listens", async () => {
  const before = await listening();
  for (const signal of ["SIGHUP", "SIGUSR1", "SIGUSR2"] as const) {
    process.kill(daemon.pid, signal);
    await eventually(`the log has ${signal}`, () => daemon.log.includes(`"signal":"${signal}"`));
  }
  expect(await forwards()).toBe(true);
  expect((await daemon.figures()).rebuilds).toBe(0);
  expect(await listening()).toBe(before);
});

test("SIGUSR1 opens no debugger while a command starts, nor while it runs", async () => {
  const before = await listening();
  const command = lab.background(host, [WEFT, "--socket", daemon.socket, "stats", "--watch"]);
  // The signal would end nsenter and sh, which the process is at first.
  await eventually("it is Node", () => readFileSync(`/proc/${command.pid}/cmdline`, "utf8").startsWith("node\0"));
  while (command.stdout === "") {
    if (/^SigCgt:.*[2367abef]..$/m.test(readFileSync(`/proc/${command.pid}/status`, "utf8"))) command.child.kill("SIGUSR1");
    await new Promise((done) => setTimeout(done, 1));
  }
  command.child.kill("SIGUSR1");
  const shown = command.stdout.length;
  await eventually("it goes on", () => command.stdout.length > shown);
  expect(await listening()).toBe(before);
  await command.end("SIGINT");
  expect(command.stderr).not.toContain("Debugger listening");
});

test("starts with a full disk, and forwards what is stored", async () => {
  expect(await daemon.sigterm()).toBe(0);
  const filler = join(daemon.stateDir, "filler");
  for (let bytes = 1024 * 1024; bytes >= 1; bytes = Math.floor(bytes / 2)) {
    try {
      for (;;) writeFileSync(filler, Buffer.alloc(bytes), { flag: "a" });
    } catch (error) {
      expect(error).toMatchObject({ code: "ENOSPC" });
    }
  }
  await daemon.start();
  expect(await forwards()).toBe(true);
  rmSync(filler);
  await daemon.must("network", "create", "--subnet", "10.95.0.0/24", "more");
});

test("--replace takes the place of the daemon that runs, which goes on where the new one can't start", async () => {
  const { pid } = daemon;
  const refused = await host.execute([...daemon.argv(), "--replace", "--underlay-address", "192.0.2.77"]);
  expect([refused.code, refused.stderr]).toEqual([1, expect.stringContaining("192.0.2.77 isn't an address of this host")]);
  const links = await host.must(["ip", "-o", "link"]);
  const other = await host.execute([...daemon.argv(), "--replace", "--state-dir", `${daemon.stateDir}-other`]);
  expect([other.code, other.stderr]).toEqual([1, expect.stringContaining("another daemon serves on")]);
  expect(await host.must(["ip", "-o", "link"])).toBe(links);
  rmSync(`${daemon.stateDir}-other`, { recursive: true });
  expect(await daemon.api.call("node", "Status", {})).toMatchObject({ pid });
  expect(await daemon.replace()).toBe(0);
  expect(daemon.pid).not.toBe(pid);
  expect(await forwards()).toBe(true);
  expect(daemon.log).toContain(`"pid":${pid},"msg":"stopping the running daemon"`);
});

/** Starts a daemon on a terminal, which is closed with the first line of standard input. */
const ON_TERMINAL = `
import os, pty, sys
pid, master = pty.fork()
if pid == 0:
    os.execvp(sys.argv[1], sys.argv[1:])
sys.stdin.readline()
os.close(master)
print(pid, os.waitpid(pid, 0)[1], flush=True)
`;

test("goes on without the terminal that it was started on", async () => {
  expect(await daemon.sigterm()).toBe(0);
  const terminal = lab.background(host, ["python3", "-c", ON_TERMINAL, ...daemon.argv()]);
  await daemon.must("status", "--wait", "20s");
  terminal.child.stdin!.write("\n");
  for (const name of ["a", "b", "c"]) await daemon.must("network", "create", name);
  expect(await forwards()).toBe(true);
  const { pid } = (await daemon.api.call("node", "Status", {})) as { pid: number };
  process.kill(pid, "SIGTERM");
  await terminal.until(new RegExp(`^${pid} 0$`, "m"));
  await daemon.start();
});

/**
 * Stands in for a daemon that is killed on a host with many containers. It holds the lock and the API's socket, and kills itself. The
 * kernel closes the newest descriptors first, and needs some milliseconds for each packet socket.
 */
const DIES_SLOWLY = `
import fcntl, os, socket, sys
lock = open(sys.argv[1], "w")
fcntl.flock(lock, fcntl.LOCK_EX)
print(os.getpid(), file=lock, flush=True)
api = socket.socket(socket.AF_UNIX)
api.bind(sys.argv[2])
api.listen()
slow = [socket.socket(socket.AF_PACKET, socket.SOCK_RAW, 0) for _ in range(200)]
print("dying", flush=True)
os.kill(os.getpid(), 9)
`;

test.for(["without", "with"])("starts %s --replace while the kernel is still closing the files of a killed daemon", async (how) => {
  const next = new Daemon(lab, await lab.host(how));
  const killed = lab.background(next.host, ["python3", "-c", DIES_SLOWLY, join(next.stateDir, "lock"), next.socket]);
  await eventually("it is dying", () => killed.stdout !== "");
  await next.start(how === "with" ? ["--replace"] : []);
  expect(await next.api.call("node", "Status", {})).toMatchObject({ pid: next.pid });
});
