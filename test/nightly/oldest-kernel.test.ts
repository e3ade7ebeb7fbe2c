// The oldest kernel that Weft supports, Debian's Linux 5.10.223, in a virtual machine with the default settings. It lacks the fix of May 2025
// for bpf_redirect_peer, counts nothing that this helper delivers, and can't add VXLAN headers. The other host is a namespace.
import { afterAll, expect, test } from "vitest";
import { ROOT } from "../../src/base/paths.ts";
import { Daemon } from "../support/daemon.ts";
import { Lab } from "../support/hosts.ts";
import { oldestHost } from "../support/machines/oldest-host.ts";
import { SLOW_MS } from "../support/machines/system-guest.ts";
import { servers, TCP_PORT, transfer } from "../support/traffic/traffic.ts";

const STREAM = `python3 -I -S ${ROOT}/test/support/traffic/stream.py`;
const BYTES = 3_000_000;
/** The emulated machine shares the CPUs with other tests. On a slow host, it has taken nine minutes. */
const TEST_MS = 2 * SLOW_MS;

const lab = new Lab();
afterAll(() => lab.dispose());

test("sandboxes reach the host, each other and another host, and their interfaces count it", { timeout: TEST_MS }, async () => {
  const old = await oldestHost(lab);
  const { host, run, sandbox } = old;
  const started = old.startWeft();
  const newer = await Daemon.start(lab, host, { nodeName: "new" });
  await newer.must("cluster", "init", "--advertise-address", "10.97.0.1");
  await newer.must("network", "create", "-d", "overlay", "--opt", "encrypted=false", "--subnet", "10.84.0.0/24", "lab");
  await newer.must("sandbox", "create", "--network", "lab,ip=10.84.0.13", "far");
  const far = await newer.enter("far");
  await servers(lab, far);
  await newer.must("network", "create", "-d", "overlay", "--opt", "encrypted", "--subnet", "10.85.0.0/24", "secret");
  await newer.must("service", "create", "--network", "secret", "-p", `${TCP_PORT + 10}:${TCP_PORT}`, "web");
  await started;
  await old.weft("cluster", "join", "--token", await newer.must("cluster", "token", "worker", "-q"), "10.97.0.1");
  const one = await sandbox("one", "--network lab,ip=10.84.0.11");
  const two = await sandbox("two", `--network lab,ip=10.84.0.12 -p ${TCP_PORT}:${TCP_PORT}`);
  await run(`${two} ${STREAM} serve 4 ${TCP_PORT} >/run/served 2>&1 &`);
  await run("until grep -q listening /run/served; do sleep 0.2; done");

  await run(`${one} ${STREAM} send 10.84.0.12 ${TCP_PORT} ${BYTES}`);
  await run(`${one} ${STREAM} send 10.84.0.13 ${TCP_PORT} ${BYTES}`);
  await transfer(far, "10.84.0.12", 3);
  await transfer(host, "10.97.0.2", 3);

  expect(Number(/eth0: *(\d+)/.exec(await run(`${two} cat /proc/net/dev`))![1])).toBeGreaterThan(3 * BYTES);
  const byKernel = async (): Promise<number> => Number(/kernel-forwarded +(\d+)/.exec(await old.weft("stats"))?.[1]);
  expect(await byKernel()).toBeGreaterThan(100);
  expect(await old.weft("info")).toMatch(/^known flows +in the kernel, but not between hosts: that needs Linux 5.13 or newer$/m);

  const member = await sandbox("member", "--network secret,ip=10.85.0.11 --service web");
  const beside = await sandbox("beside", "--network secret");
  await run(`${member} ${STREAM} serve 4 ${TCP_PORT} >/run/member 2>&1 &`);
  await run("until grep -q listening /run/member; do sleep 0.2; done");
  for (const [path, send] of [
    ["pings", () => run(`${one} ping -q -c 30 -i 0.01 10.84.0.12`)],
    ["encrypted", () => run(`${beside} ${STREAM} send 10.85.0.11 ${TCP_PORT} ${BYTES}`)],
    ["mesh", () => host.must([...STREAM.split(" "), "send", "10.97.0.2", String(TCP_PORT + 10), String(BYTES)])],
  ] as const) {
    const before = await byKernel();
    await send();
    expect((await byKernel()) - before, path).toBeGreaterThan(30);
  }

  // New connections work while the daemon hangs, and after it is killed. Nobody knows a neighbour's MAC.
  for (const signal of ["STOP", "KILL"]) {
    await run(`kill -${signal} $(cat /run/pid) && ip neighbor flush all && ${one} ip neighbor flush all`);
    await run(`${one} ${STREAM} send 10.84.0.12 ${TCP_PORT} ${BYTES}`);
    await run(`${beside} ping -q -c 1 -w 20 10.85.0.11`);
    await transfer(host, "10.97.0.2", 3);
  }
});
