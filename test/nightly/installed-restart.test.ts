// Restarts, upgrades and stops under systemd, while containers have traffic of every kind (outage-scene.ts). `npm run bench -- --only
// outage` times the same. Each test continues where the last one ended.

import { afterAll, beforeAll, expect, it, onTestFinished, vi } from "vitest";
import { Lab } from "../support/hosts.ts";
import { type Noticed, OutageScene } from "../support/stock/outage-scene.ts";
import { wording } from "../support/wording.ts";

vi.setConfig({ testTimeout: 300_000, hookTimeout: 600_000 });

/** The old daemon waits for a new one first. */
const SOON = { timeout: 120_000, interval: 250 };
const SETTINGS = "/etc/weft/weft.json";

const lab = new Lab();
let scene: OutageScene;

beforeAll(async () => {
  scene = await OutageScene.start(lab);
});
afterAll(() => lab.dispose());

const sh = (script: string): Promise<string> => scene.a.system.must("sh", "-ec", script);
const show = (property: string): Promise<string> => sh(`systemctl show --value --property=${property} weft.service`);
/** The processes that are a daemon, or stand in for one. */
const daemons = (): Promise<string> => sh("pgrep --exact 'weft|flock' || true");
const signal = (name: string): Promise<string> => sh(`systemctl kill --kill-whom=main --signal=${name} weft.service`);
const door = (): Promise<string> => sh("pgrep --full '^/usr/lib/weft/bin/caddy run'");

/** A child of the daemon has the daemon's name until it has executed its program, so children don't count. */
async function expectOneDaemon(): Promise<void> {
  const main = await show("MainPID");
  const processes = (await sh("ps --no-headers --format pid,ppid -C weft,flock")).split("\n").map((line) => line.trim().split(/ +/));
  expect(processes.flatMap(([pid, parent]) => (parent === main ? [] : [pid]))).toEqual([main]);
}

/** Returns a function that returns the daemon's log since this call. */
async function logFromNow(): Promise<() => Promise<string>> {
  const journal = (...args: string[]): Promise<string> => scene.a.system.must("journalctl", "--identifier=weft", "--output=cat", ...args);
  const cursor = /cursor: (\S+)/.exec(await journal("--lines=1", "--show-cursor"))![1];
  return () => journal(`--after-cursor=${cursor}`);
}

/** Clients may have to wait or to try again, but get no error, and nothing passes an allowlist. */
const mistakes = (all: readonly Noticed[]): string[] =>
  all.flatMap(({ traffic, label, outcomes }) =>
    Object.keys(outcomes)
      .filter((outcome) => (traffic === "forbidden" ? outcome === "ok" : outcome !== "ok" && outcome !== "timeout"))
      .map((outcome) => `${label}: ${outcome}`),
  );

it.each([
  ["a restart", "systemctl restart weft"],
  ["an upgrade", "apt-get install --yes --reinstall /home/me/build/packages/weft_*.deb"],
])("forwards with the old daemon until the new one takes over in %s", async (_, command) => {
  const [old, caddy, log] = [await show("MainPID"), await door(), await logFromNow()];
  expect(mistakes(await scene.during(() => sh(command)))).toEqual([]);
  expect(await log()).toMatch(
    new RegExp(`forwarding until the next daemon.*daemon starts.*running daemon pid=${old}.*stopped.*ready`, "s"),
  );
  await expectOneDaemon();
  expect([await show("Result"), await show("NRestarts"), await door()]).toEqual(["success", "0", caddy]);
  expect(await log()).not.toContain("ERROR");
  expect(await log()).not.toContain(wording("src/controller/state/member-events.ts", "unhealthy"));
});

it("refuses to be replaced by hand after a handover", async () => {
  expect((await scene.a.system.run("weft", "daemon", "--replace")).output).toContain("`systemctl restart weft`");
});

it("has no daemon left when a stop returns", async () => {
  const log = await logFromNow();
  await sh("systemctl stop weft.service weft.socket weft-docker.socket");
  expect([await daemons(), await show("ActiveState")]).toEqual(["", "inactive"]);
  expect(await log()).not.toContain(wording("src/daemon/handover.ts", "forwarding until"));
  await sh("systemctl start weft");
});

it("keeps the old daemon, supervised, if the new one can't start", async () => {
  const [old, log] = [await show("MainPID"), await logFromNow()];
  onTestFinished(async () => void (await sh(`cp /root/weft.json ${SETTINGS}; systemctl restart weft`)), SOON.timeout);
  await sh(`cp ${SETTINGS} /root/weft.json; echo '{ "vxlanPort": "none" }' >${SETTINGS}`);
  const restart = async (): Promise<void> => {
    expect((await scene.a.system.run("systemctl", "restart", "weft")).code).toBe(1);
    await expect.poll(log, SOON).toMatch(/forwarding until the next daemon.*this one keeps running.*vxlanPort/s);
  };
  expect(mistakes(await scene.during(restart))).toEqual([]);
  expect([await show("MainPID"), await show("ActiveState")]).toEqual([old, "active"]);
  expect(await show("StatusText")).toContain("vxlanPort");
  // The watchdog replaces it, with the settings that it had.
  await signal("STOP");
  await expect.poll(log, SOON).toMatch(/last settings that worked.*ready/s);
  await expectOneDaemon();
});

it("doesn't kill a daemon that only lacks CPU time", async () => {
  const old = await show("MainPID");
  // The main thread shares one CPU with busy loops, and only runs when they don't.
  await sh(`cpus=$(taskset -p ${old} | cut -d: -f2); taskset -p 1 ${old}; chrt --idle -p 0 ${old}
    for _ in 1 2 3 4; do timeout 25 taskset 1 nice -n -10 sh -c 'while :; do :; done' & done; wait
    chrt --other -p 0 ${old}; taskset -p $cpus ${old}`);
  expect([await show("MainPID"), await show("Result")]).toEqual([old, "success"]);
});

it("starts again by itself if a restart is cancelled after the daemon was asked to stay", async () => {
  const [old, log] = [await show("MainPID"), await logFromNow()];
  await signal("URG");
  await expect.poll(log, SOON).toMatch(/forwarding until the next daemon.*stopped.*ready/s);
  await expectOneDaemon();
  expect(await show("MainPID")).not.toBe(old);
});

it("restarts a daemon that is hung", async () => {
  const old = await show("MainPID");
  await signal("STOP");
  await sh("systemctl restart weft");
  await expectOneDaemon();
  expect(await show("MainPID")).not.toBe(old);
});

it("hands over again after a crash", async () => {
  const log = await logFromNow();
  await signal("KILL");
  await expect.poll(log, SOON).toContain("ready");
  await expect.poll(() => sh("systemctl show --value --property=ActiveState weft-handover.service"), SOON).toBe("active");
  expect(mistakes(await scene.during(() => sh("systemctl restart weft")))).toEqual([]);
  expect(await log()).toContain("forwarding until the next daemon");
});
