// The daemon's part of a restart under systemd (src/daemon/handover.ts). A script receives what systemd would.
// test/nightly/installed-restart.test.ts has the real one.
import { existsSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { afterAll, beforeAll, expect, it } from "vitest";
import { Daemon, eventually } from "../support/daemon.ts";
import { type Background, type Host, Lab } from "../support/hosts.ts";

const MANAGER = `
import socket, sys
s = socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM)
s.bind(sys.argv[1])
print("listening", flush=True)
while True: print(s.recv(4096).decode(), flush=True)
`;

const lab = new Lab();
const folder = mkdtempSync(join(tmpdir(), `${lab.prefix}-`));
const env = { NOTIFY_SOCKET: join(folder, "notify"), WEFT_HANDOVER: join(folder, "handover") };
let host: Host;
let manager: Background;
let daemon: Daemon;

beforeAll(async () => {
  lab.defer(() => rmSync(folder, { recursive: true }));
  host = await lab.host("h");
  manager = lab.background(host, ["python3", "-c", MANAGER, env.NOTIFY_SOCKET]);
  await manager.until(/listening/);
  daemon = await Daemon.start(lab, host, { env });
});
afterAll(() => lab.dispose());

function hasEnded(pid: number): boolean {
  try {
    return / Z /.test(readFileSync(`/proc/${pid}/stat`, "utf8"));
  } catch {
    return true;
  }
}

/** Returns the process that the daemon names as the main one. */
async function askToStay(): Promise<number> {
  await manager.until(/READY=1\n$/);
  process.kill(daemon.pid, "SIGURG");
  return Number((await manager.until(/MAINPID=(\d+)\n$/))[1]);
}

it("isn't replaced unless it was asked to stay", async () => {
  const { code, stderr } = await host.execute(daemon.argv(), { env: { WEFT_HANDOVER: env.WEFT_HANDOVER } });
  expect([code, stderr]).toEqual([1, expect.stringContaining("another daemon serves on")]);
});

it("serves on when its stand-in is stopped, until the next daemon replaces it", async () => {
  const { pid } = daemon;
  const standIn = await askToStay();
  process.kill(standIn, "SIGTERM");
  await eventually("the stand-in has ended", () => hasEnded(standIn));
  expect(await daemon.api.call("node", "Status", {})).toMatchObject({ pid });
  await daemon.start();
  await manager.until(/MAINPID=\d+\nREADY=1\n$/);
  await eventually("the old daemon has ended", () => hasEnded(pid));
  expect(daemon.log).toContain(`"pid":${pid},"msg":"stopping the running daemon"`);
  expect(existsSync(env.WEFT_HANDOVER)).toBe(false);
});

it("is stopped by a successor with another state directory, and takes its stand-in along", async () => {
  const { pid } = daemon;
  const standIn = await askToStay();
  await Daemon.start(lab, host, { env });
  expect(hasEnded(pid)).toBe(true);
  await eventually("the stand-in has ended", () => hasEnded(standIn));
});

it("stops as soon as the service is stopped after a failed restart, but not while a start is pending", async () => {
  const jobFile = join(folder, "job");
  const askedFile = join(folder, "asked");
  const systemctl = `#!/bin/sh
case $* in *ActiveState,Job*) printf 'MainPID=0\\nActiveState=inactive\\nJob=%s\\n' "$(cat ${jobFile})"; echo >>${askedFile} ;; esac`;
  writeFileSync(join(folder, "systemctl"), systemctl, { mode: 0o755 });
  writeFileSync(jobFile, "7");
  const own = { ...env, WEFT_HANDOVER: join(folder, "stopped"), PATH: `${folder}:${process.env.PATH}` };
  daemon = await Daemon.start(lab, await lab.host("s"), { env: own });
  const { pid } = daemon;
  await askToStay();
  writeFileSync(`${own.WEFT_HANDOVER}.failure`, "a typo");
  await eventually("it has asked systemd again", () => existsSync(askedFile) && readFileSync(askedFile).length >= 2);
  expect(await daemon.api.call("node", "Status", {})).toMatchObject({ pid });
  writeFileSync(jobFile, "");
  await eventually("the daemon has ended", () => hasEnded(pid));
  expect(daemon.log).toContain("the service was stopped");
  await daemon.start();
});
