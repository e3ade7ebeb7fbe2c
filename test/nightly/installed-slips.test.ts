// Ordinary slips on each host of the tutorial's project (news-site.ts), each followed by a restart or a reboot. The site returns without
// help, no acknowledged row is lost, and the status names the cause and nothing else. `npm run bench -- --only siteGaps` times the gaps.

import { closeSync, openSync, writeFileSync } from "node:fs";
import { basename, join } from "node:path";
import { afterAll, beforeAll, expect, it, vi } from "vitest";
import type { Code } from "../../src/diagnostics/diagnostic.ts";
import { expectRemedy, fromStatus, type Shown } from "../support/diagnostics.ts";
import { type Background, Lab, must } from "../support/hosts.ts";
import { diagnosedIn } from "../support/status.ts";
import { NewsSite } from "../support/stock/news-site.ts";
import { ROUTER } from "../support/stock/stock-lan.ts";
import type { StockMachine } from "../support/stock/stock-machine.ts";

vi.setConfig({ testTimeout: 400_000, hookTimeout: 600_000 });

const SOON = { timeout: 90_000, interval: 1000 };
const SETTINGS = "/etc/weft/weft.json";
const OVERRIDES = "/etc/systemd/system/weft.service.d";
const PACKAGE = "/home/me/build/packages/weft_*.deb";
const NTFY = `require("http").createServer(async (request, answer) => {
  console.log(request.headers.title, await require("stream/consumers").text(request));
  answer.end();
}).listen(8080, "${ROUTER}", () => console.log("listening"));`;

const lab = new Lab();
let site: NewsSite;
let ntfy: Background;
const disks = new Map<StockMachine, string>();

const sh = (host: StockMachine, script: string): Promise<string> => host.system.must("sh", "-ec", script);
const otherThan = (host: StockMachine): StockMachine => (host === site.a ? site.b : site.a);
const restart = (host: StockMachine): Promise<string> => sh(host, "systemctl restart weft");
const pidOf = (host: StockMachine): Promise<string> => sh(host, "cat /var/lib/weft/lock");
const status = (host: StockMachine): Promise<string> => sh(host, "weft status --format json || true");
const settingsNotice = (name: string): RegExp =>
  new RegExp(`^Weft on ${name}: an error the daemon runs with the last settings.*levle`, "m");

async function errorsOf(host: StockMachine): Promise<string[]> {
  const { Diagnostics } = JSON.parse(await status(host)) as { Diagnostics: { Code: string; Severity: string; Text: string }[] };
  return Diagnostics.flatMap(({ Code, Severity, Text }) => (Severity === "note" ? [] : `${Code}: ${Text}`));
}

/** Gives the state directory a small ext4 file system, which ends with the machine. */
async function addDisk(host: StockMachine): Promise<void> {
  const image = join(host.lan.folder, `disk-${host.address}`);
  await must(["mkfs.ext4", "-q", "-m", "0", "-e", "remount-ro", image, "48M"]);
  const device = (await must(["losetup", "--find", "--show", image])).trim();
  // The kernel now frees the device when its last user ends, even if this test is killed.
  const fd = openSync(device, "r");
  lab.defer(() => closeSync(fd));
  await must(["losetup", "--detach", device]);
  disks.set(host, basename(device));
  await sh(host, `mknod /var/disk b ${await must(["stat", "--printf", "%Hr %Lr", device])}; mkdir /var/lib/weft`);
  await sh(host, "echo /var/disk /var/lib/weft ext4 defaults >> /etc/fstab; mount /var/lib/weft; chmod 700 /var/lib/weft");
}

interface Slip {
  make(host: StockMachine): Promise<unknown>;
  repair(host: StockMachine): Promise<unknown>;
}

const setting = (more: object): Slip => ({
  make: (host) => sh(host, `cp ${SETTINGS} /root/weft.json`).then(() => host.addSettings(more)),
  repair: (host) => sh(host, `cp /root/weft.json ${SETTINGS}; systemctl restart weft`),
});
const override = (lines: string): Slip => ({
  make: (host) => sh(host, `mkdir -p ${OVERRIDES}; printf '[Service]\\n${lines}\\n' > ${OVERRIDES}/override.conf; systemctl daemon-reload`),
  repair: (host) => sh(host, `rm -r ${OVERRIDES}; systemctl daemon-reload; systemctl restart weft`),
});
const TYPO = setting({ log: { levle: "warn" } });
const WRONG_OPTION = override(`ExecStart=\\nExecStart=/usr/bin/weft daemon --config ${SETTINGS} --log-levle debug`);
const BROKEN_PACKAGE: Slip = {
  make: (host) =>
    sh(
      host,
      `cd /tmp; dpkg-deb --raw-extract ${PACKAGE} broken
      echo 'throw new Error("a bug of the new version")' > broken/usr/lib/weft/build/weft-daemon.cjs
      dpkg-deb -Znone --build broken; rm -r broken`,
    ),
  repair: (host) => sh(host, `rm /tmp/broken.deb; dpkg --force-confold --install ${PACKAGE}`),
};
/** The program keeps taking whatever becomes free, as a log does. */
const FULL_DISK: Slip = {
  make: (host) =>
    sh(
      host,
      `cat /dev/zero >> /var/lib/weft/filler || true
      systemd-run --unit filler sh -c 'while sleep 1; do cat /dev/zero >> /var/lib/weft/filler; done'`,
    ),
  repair: (host) => sh(host, "systemctl stop filler || true; rm /var/lib/weft/filler"),
};
/** ext4 stops writing after an error. */
const READ_ONLY_DISK: Slip = {
  make: async (host) => writeFileSync(`/sys/fs/ext4/${disks.get(host)}/trigger_fs_error`, "a test of Weft"),
  repair: (host) => host.system.reboot(),
};

/** Expects that the command fails and says why, and that the old daemon stays without a failed request. */
const refused = (command: string, output: RegExp) => async (host: StockMachine) => {
  const pid = await pidOf(host);
  const { failures } = await site.during(async () => {
    expect(await host.system.run("sh", "-c", command)).toEqual({ code: 1, output: expect.stringMatching(output) });
    await expect.poll(() => sh(host, "systemctl show --value --property=MainPID weft"), SOON).toBe(pid);
  });
  expect(failures).toBe(0);
};
const failedRestart = refused("systemctl restart weft", /Job for weft.service failed/);
const failedUpgrade = refused("dpkg --force-confold --install /tmp/broken.deb", /a bug of the new version.*previous one keeps running/s);
const reboot = (host: StockMachine): Promise<void> => host.system.reboot();
const restartOther = (host: StockMachine): Promise<unknown> => restart(otherThan(host));
const restartContainer = (host: StockMachine): Promise<unknown> => host.must("cd news && docker compose restart");

/** Each event must leave the site working, before the next one follows. */
type Case = [name: string, Slip, events: readonly ((host: StockMachine) => Promise<unknown>)[], Code, cause: RegExp];

const CASES: readonly Case[] = [
  ["a typo, and two restarts", TYPO, [failedRestart, failedRestart], "restart-failed", /log\.levle/],
  ["a typo, and a reboot", TYPO, [reboot], "settings-refused", /log\.levle/],
  ["a wrong option, a restart and a reboot", WRONG_OPTION, [failedRestart, reboot], "settings-refused", /--log-levle/],
  ["another state directory, and a restart", setting({ stateDir: "/srv/weft" }), [failedRestart], "restart-failed", /"stateDir"/],
  ["a missing address for metrics, and a restart", setting({ metrics: "100.64.0.5:9469" }), [restart], "job-failing", /100\.64\.0\.5/],
  ["a hardened unit, and a restart", override("ProtectSystem=strict"), [failedRestart], "restart-failed", /ProtectSystem/],
  ["an upgrade to a daemon that can't start", BROKEN_PACKAGE, [failedUpgrade], "restart-failed", /a bug of the new version/],
  ["a full disk, and restarts", FULL_DISK, [restartOther, restart, restartContainer, restartOther], "disk-full", /is full/],
  ["a full disk, and a reboot", FULL_DISK, [reboot], "disk-full", /is full/],
  ["a read-only disk, and restarts of the other host", READ_ONLY_DISK, [restartOther, restartOther], "store-unwritable", /read-only/],
];

beforeAll(async () => {
  site = await NewsSite.start(lab, addDisk);
  ntfy = lab.background(site.a.lan.router, [process.execPath, "-e", NTFY]);
  await ntfy.until(/listening/);
  for (const host of [site.a, site.b]) {
    await host.addSettings({ notify: { url: `http://${ROUTER}:8080/topic` } });
    await sh(host, `chmod 600 ${SETTINGS}; systemctl restart weft`);
  }
});
afterAll(() => lab.dispose());

it.each(CASES.flatMap(([name, ...rest]) => (["a", "b"] as const).map((host) => [name, host, ...rest] as const)))(
  "survives %s on %s",
  async (_, name, slip, events, code, cause) => {
    const host = site[name];
    const survive = async (): Promise<void> => {
      for (const event of events) await site.during(() => event(host));
      await expect.poll(() => errorsOf(host), SOON).toContainEqual(expect.stringMatching(new RegExp(`^${code}: .*${cause.source}`, "s")));
      await expect.poll(async () => (await errorsOf(host)).filter((one) => !cause.test(one)), SOON).toEqual([]);
      await expect.poll(() => errorsOf(otherThan(host)), SOON).toEqual([]);
      // Notices are posted every few seconds, and the repair may be quicker.
      if (code === "settings-refused") await expect.poll(() => ntfy.stdout, SOON).toMatch(settingsNotice(name));
    };
    await slip.make(host);
    await survive().finally(() => slip.repair(host));
    await site.works();
    await expect.poll(async () => [await errorsOf(site.a), await errorsOf(site.b)], SOON).toEqual([[], []]);
    expect(await site.lostRows()).toEqual([]);
  },
);

it("has told the owner about the settings of both hosts, and about the end", async () => {
  for (const name of ["a", "b"]) {
    expect(ntfy.stdout).toMatch(settingsNotice(name));
    await expect.poll(() => ntfy.stdout, SOON).toMatch(new RegExp(`^Weft on ${name}: .* ended ended: `, "m"));
  }
});

it("follows the advice after a failed restart, and `systemctl stop` still stops", async () => {
  const { b } = site;
  await TYPO.make(b);
  await failedRestart(b);
  const read = async () => fromStatus(await status(b));
  await expectRemedy("restart-failed", read, ({ steps }) => sh(b, `cp /root/weft.json ${SETTINGS}; ${steps[0]!.text}`));
  await TYPO.make(b);
  await sh(b, "systemctl restart weft || systemctl stop weft.service weft.socket weft-docker.socket");
  // The stop returns when the daemon's lock is free, before its process is reaped. A daemon that was overlooked would stay for 30 s.
  await expect.poll(() => sh(b, "pgrep --list-full --exact 'weft|flock' || true"), { timeout: 5000 }).toBe("");
  await sh(b, "systemctl start weft || true");
  await expectRemedy("settings-refused", read, ({ steps }) => sh(b, `cp /root/weft.json ${SETTINGS}; ${steps[0]!.text}`));
  await site.works();
});

it("raises no alarm when the database is recreated", async () => {
  await site.during(() => site.b.must("cd news && docker compose up -d --force-recreate --wait db"));
  expect([await errorsOf(site.a), await site.lostRows()]).toEqual([[], []]);
});

it("warns of an override that would keep it from starting at the next boot", async () => {
  const { b } = site;
  await override("ExecStart=/usr/bin/weft daemon").make(b);
  const repair = async ({ steps }: Shown): Promise<void> => {
    expect((await b.system.run("sh", "-c", steps[0]!.text)).output).toContain("bad-setting");
    await sh(b, `rm -r ${OVERRIDES}; ${steps[1]!.text}`);
  };
  await expectRemedy("unit-broken", async () => fromStatus(await status(b)), repair);
});

it("names Docker if a typo keeps that from starting", async () => {
  const { b } = site;
  await sh(b, "echo '{,}' > /etc/docker/daemon.json; ! systemctl restart docker");
  const repair = ({ steps }: Shown): Promise<string> =>
    sh(b, `rm /etc/docker/daemon.json; systemctl reset-failed docker; ${steps[1]!.text}`);
  await expectRemedy("docker-failed", async () => fromStatus(await status(b)), repair);
  await site.works();
});

it("replaces a front door that hangs", async () => {
  const { gapMs } = await site.during(() => sh(site.a, "pkill -STOP --exact caddy"));
  expect([gapMs > 5000, await site.lostRows()]).toEqual([true, []]);
});

it("returns by itself when a disk that was read-only at boot is writable again", async () => {
  const { a } = site;
  await sh(a, "sed -i 's/ext4 defaults/ext4 ro/' /etc/fstab");
  await a.system.cutPower();
  await expect.poll(() => errorsOf(a), SOON).toContainEqual(expect.stringMatching(/^store-unwritable: .*read-only/));
  expect(diagnosedIn(await status(a), "container-cut-off")).toEqual([]);
  await sh(a, "sed -i 's/ext4 ro/ext4 defaults/' /etc/fstab; mount -o remount,rw /var/lib/weft");
  await site.works();
  await expect.poll(() => errorsOf(a), SOON).toEqual([]);
});

it("tells the owner if the daemon can't start at all, and when it has", async () => {
  const { b } = site;
  await sh(b, "systemctl stop weft; cd /var/lib/weft; mv store.lmdb saved; touch store.lmdb; systemctl start weft || true");
  await expect.poll(() => ntfy.stdout, SOON).toMatch(/^Weft on b: an error the daemon can't start: the store .* is corrupt/m);
  await sh(b, "mv /var/lib/weft/saved /var/lib/weft/store.lmdb");
  await expect.poll(() => ntfy.stdout, SOON).toMatch(/^Weft on b: an error ended ended: the daemon can't start/m);
  await site.works();
  expect(ntfy.stdout.match(/ an error the daemon can't start/g)).toHaveLength(1);
});
