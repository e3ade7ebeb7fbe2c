// The oldest kernel that Weft supports, Debian's Linux 5.10.223, in a virtual machine with the default settings. It lacks the fix of May 2025
// for bpf_redirect_peer, counts nothing that this helper delivers, and can't add VXLAN headers. The other host is a namespace.
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { afterAll, beforeAll, expect, test } from "vitest";
import { BARE, OLDEST } from "../../scripts/guest-boot.mjs";
import { oldestKernel } from "../../scripts/guest-kernel.mjs";
import { ROOT } from "../../src/base/paths.ts";
import { cli } from "../support/cli.ts";
import { Daemon, WEFT } from "../support/daemon.ts";
import { type Host, Lab } from "../support/hosts.ts";
import { KernelGuest } from "../support/kernel-guest.ts";
import { SLOW_MS } from "../support/system-guest.ts";
import { servers, TCP_PORT, transfer } from "../support/traffic.ts";

await oldestKernel();

const SOCKET = "/run/weft/api.sock";
const STREAM = `python3 -I -S ${ROOT}/test/support/stream.py`;
const TO_SOCKET = `${ROOT}/test/support/to-socket.py`;
const API = "10.97.0.2:7000";
const BYTES = 3_000_000;

const lab = new Lab();
let host: Host;
let guest: KernelGuest;
/** Leads to the guest's daemon. The command line runs out here, because each start of Node takes many seconds in there. */
let socketPath: string;

beforeAll(async () => {
  host = await lab.host("v");
  guest = await KernelGuest.start(lab, host, "up0", { ...BARE, platform: OLDEST, modules: "system-modules", memoryMb: 1024 });
  await host.ip("address add 10.97.0.1/24 dev up0");
  expect(await guest.run("ip address add 10.97.0.2/24 dev eth0; ip link set eth0 up; mkdir /run/weft; uname -r")).toContain("5.10.0-32-");
  const folder = mkdtempSync(join(tmpdir(), `${lab.prefix}-`));
  lab.defer(() => rmSync(folder, { recursive: true }));
  socketPath = join(folder, "api.sock");
  await lab.background(host, ["python3", TO_SOCKET, socketPath, API]).until(/ready/);
  await run(`python3 -I -S ${TO_SOCKET} ${API} ${SOCKET} >/run/forwarded 2>&1 &`);
});
afterAll(() => lab.dispose());

const run = (command: string): Promise<string> => guest.run(command, SLOW_MS);

async function weft(command: string): Promise<string> {
  const { code, stdout, stderr } = await cli(command.split(" ").filter(Boolean), { socketPath });
  if (code !== 0) throw new Error(`\`weft ${command}\` ended with ${code}: ${stderr}`);
  return stdout;
}

async function startDaemon(): Promise<void> {
  const daemon = `${WEFT} daemon --state-dir /run/weft --socket ${SOCKET} --node-name old --underlay-address 10.97.0.2`;
  await run(`${daemon} >/run/log 2>&1 & echo $! >/run/pid`);
  await run(`until [ -S ${SOCKET} ]; do kill -0 $(cat /run/pid) || { cat /run/log; exit 1; }; sleep 2; done`);
  await weft("status --wait 5m");
}

/** Creates a sandbox, and returns the prefix for its programs. */
async function sandbox(name: string, flags: string): Promise<string> {
  const id = /[0-9a-f]{64}/.exec(await weft(`sandbox create ${flags} ${name}`))![0];
  return `nsenter --net=/run/weft/netns/${id.slice(0, 12)}`;
}

test("without the module cls_bpf, the engine forwards everything, and `weft info` says why", { timeout: SLOW_MS }, async () => {
  await run(`${OLDEST.folder}/busybox rmmod cls_bpf`);
  await startDaemon();
  expect(await weft("info")).toMatch(/^known flows +by the engine: .*RTM_NEWTFILTER.* cls_bpf$/m);
  expect(await run(`${await sandbox("plain", "")} ping -c 1 -w 30 172.17.0.1`)).toContain("1 received");
  await run(`kill $(cat /run/pid); while [ -S ${SOCKET} ] || ! flock -n /run/weft/lock true; do sleep 0.2; done`);
  await run(`${OLDEST.folder}/busybox insmod ${OLDEST.folder}/system-modules/*cls_bpf.ko`);
});

test("sandboxes reach the host, each other and another host, and their interfaces count it", { timeout: SLOW_MS }, async () => {
  const started = startDaemon();
  const newer = await Daemon.start(lab, host, { nodeName: "new", underlayAddress: "10.97.0.1", args: ["--set", "datapath.kernel=true"] });
  await newer.must("cluster", "init");
  await newer.must("network", "create", "-d", "overlay", "--subnet", "10.84.0.0/24", "lab");
  await newer.must("sandbox", "create", "--network", "lab,ip=10.84.0.13", "far");
  const far = await newer.enter("far");
  await servers(lab, far);
  await started;
  await weft(`cluster join --token ${await newer.must("cluster", "token", "worker", "-q")} 10.97.0.1`);
  const one = await sandbox("one", "--network lab,ip=10.84.0.11");
  const two = await sandbox("two", `--network lab,ip=10.84.0.12 -p ${TCP_PORT}:${TCP_PORT}`);
  await run(`${two} ${STREAM} serve 4 ${TCP_PORT} >/run/served 2>&1 &`);
  await run("until grep -q listening /run/served; do sleep 0.2; done");

  await run(`${one} ${STREAM} send 10.84.0.12 ${TCP_PORT} ${BYTES}`);
  await run(`${one} ${STREAM} send 10.84.0.13 ${TCP_PORT} ${BYTES}`);
  await transfer(far, "10.84.0.12", 3);
  await transfer(host, "10.97.0.2", 3);

  expect(Number(/eth0: *(\d+)/.exec(await run(`${two} cat /proc/net/dev`))![1])).toBeGreaterThan(3 * BYTES);
  expect(Number(/kernel-forwarded +(\d+)/.exec(await weft("stats"))?.[1])).toBeGreaterThan(100);
  expect(await weft("info")).toMatch(/^known flows +in the kernel, but not between hosts: that needs Linux 5.13 or newer$/m);
});
