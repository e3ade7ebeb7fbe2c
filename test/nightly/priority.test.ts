// The daemon runs before other programs, but can't starve them (native/src/daemon/priority.rs). test/e2e/journey.test.ts checks the installed
// service and its Caddy.
import { mkdtempSync, readdirSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { afterAll, afterEach, beforeAll, describe, expect, it } from "vitest";
import { startShim } from "../../src/netns/shim.ts";
import { Daemon, eventually } from "../support/daemon.ts";
import { Cgroup } from "../support/failures/cgroups.ts";
import { type Background, type Host, Lab } from "../support/hosts.ts";

const WEIGHT = 3000;
const WAITING = { timeout: 30_000, interval: 10 };
const TICKS_PER_S = 100;

const lab = new Lab();
afterAll(() => lab.dispose());

/** Returns the name and the later fields of a stat file, numbered as in proc(5). Null: the thread has ended. */
function stat(path: string): { readonly name: string; field(number: number): number } | null {
  try {
    const [, name = "", rest = ""] = /\((.*)\) (.*)/.exec(readFileSync(`${path}/stat`, "utf8"))!;
    return { name, field: (number) => Number(rest.split(" ")[number - 3]) };
  } catch {
    return null;
  }
}

/** The nice values that aren't 0, by the names of the threads. */
function niceValues({ pid }: Pick<Daemon, "pid">): Record<string, number> {
  const threads = readdirSync(`/proc/${pid}/task`).flatMap((id) => {
    const found = stat(`/proc/${pid}/task/${id}`);
    if (found === null || found.field(19) === 0) return [];
    return [[Number(id) === pid ? "main" : found.name.replace(/^(weft|node|weft-datapath)$/, "engine"), found.field(19)] as const];
  });
  expect(new Set(threads.map(([name]) => name)).size).toBe(threads.length);
  return Object.fromEntries(threads);
}

const RAISED = { main: -10, engine: -15, "weft-priority": -15 };
const LOWERED = { "weft-priority": -15 };
const ONE_WORKER = ["--set", "datapath.workers=1"];

const cpuS = (pid: number): number => [14, 15].reduce((sum, field) => sum + stat(`/proc/${pid}`)!.field(field), 0) / TICKS_PER_S;
const autogroup = (pid: number): string => readFileSync(`/proc/${pid}/autogroup`, "utf8").replace(/.* nice |\n/g, "");

describe("as a service that shares its only core with a program that computes", () => {
  let cgroup: Cgroup;
  let daemon: Daemon;
  let client: Host;
  let onDaemonsCore: string[];
  let onOtherCore: string[];
  const programs: Background[] = [];

  beforeAll(async () => {
    const [first = "", second = ""] = [
      ...readFileSync("/proc/self/status", "utf8")
        .match(/^Cpus_allowed_list:.*/m)![0]
        .matchAll(/\d+/g),
    ].flat();
    cgroup = new Cgroup(lab, "cpu", "weft.service");
    cgroup.weight = WEIGHT;
    // Other tests that run at the same time must not weaken the flood.
    const senders = new Cgroup(lab, "cpu", "senders");
    senders.weight = WEIGHT;
    onDaemonsCore = [...cgroup.neighbour(lab), "taskset", "--cpu-list", first];
    onOtherCore = [...senders.by, "taskset", "--cpu-list", second];
    const args = [...ONE_WORKER, "--set", "datapath.kernel=false", "--set", "datapath.spinUs=1000"];
    daemon = await Daemon.start(lab, await lab.host("service"), { by: [...cgroup.by, "taskset", "--cpu-list", first], args });
    await daemon.api.call("network", "Create", { name: "lab", internal: true, ipam: [{ subnet: "10.88.0.0/24" }] });
    await daemon.must("sandbox", "create", "--network", "lab", "--ip", "10.88.0.10", "server");
    await daemon.must("sandbox", "create", "--network", "lab", "client");
    client = await daemon.enter("client");
  });
  afterEach(async () => {
    for (const program of programs.splice(0)) await program.end();
    await expect.poll(() => [niceValues(daemon), cgroup.weight], WAITING).toEqual([RAISED, WEIGHT]);
  });

  /** Sends datagrams to a closed port, with this pause after each. */
  function send(pauseS: number): void {
    const script = `import socket, time
out = socket.socket(socket.AF_INET, socket.SOCK_DGRAM)
while True:
    out.sendto(bytes(1000), ("10.88.0.10", 9))
    end = time.monotonic() + ${pauseS}
    while time.monotonic() < end: pass`;
    programs.push(client.background([...onOtherCore, "timeout", "60", "python3", "-c", script]));
  }

  /** Returns the share of its core that the daemon takes while a program there gets 1.5 s. By the weights alone, that would be 0.97. */
  async function daemonsShare(): Promise<number> {
    const program = daemon.host.background([...onDaemonsCore, "sh", "-c", "while :; do :; done"]);
    programs.push(program);
    const [beforeS, startedMs] = [cpuS(daemon.pid), performance.now()];
    await eventually("the program has had its time", () => cpuS(program.pid) >= 1.5);
    return (cpuS(daemon.pid) - beforeS) / ((performance.now() - startedMs) / 1000);
  }

  it("has priority in the engine and the main thread, which their threads don't inherit", async () => {
    await expect.poll(() => [niceValues(daemon), cgroup.weight], WAITING).toEqual([RAISED, WEIGHT]);
  });

  it("loses it during a flood, and leaves the program its share", async () => {
    send(0);
    const lowered = expect.poll(() => [niceValues(daemon), cgroup.weight], WAITING).toEqual([LOWERED, 100]);
    const [share] = await Promise.all([daemonsShare(), lowered]);
    expect(share).toBeLessThan(0.7);
  });

  it("leaves the program its share while packets come so often that it could busy-poll without a pause", async () => {
    send(0.0005);
    expect(await daemonsShare()).toBeLessThan(0.7);
  });

  it("gets the unit's weight back from a daemon that it replaces during a flood", async () => {
    send(0);
    await expect.poll(() => cgroup.weight, WAITING).toBe(100);
    expect(await daemon.replace()).toBe(0);
  });

  it("gets it back after a crash during a flood", async () => {
    send(0);
    await eventually("it is stopped while its weight is low", () => {
      process.kill(daemon.pid, "SIGSTOP");
      return cgroup.weight === 100 || !process.kill(daemon.pid, "SIGCONT");
    });
    await daemon.killWeft();
    await daemon.start();
  });
});

describe("without systemd", () => {
  const start = async (name: string, ...by: string[]): Promise<Daemon> =>
    await Daemon.start(lab, await lab.host(name), { by, args: ONE_WORKER });

  it("raises the autogroup only of a session of its own", async () => {
    // Each program of a test leads a session. Without --foreground, `timeout` passes each signal on twice.
    const [leader, member] = await Promise.all([start("leader"), start("member", "timeout", "--foreground", "300")]);
    const pid = Number(readFileSync(`/proc/${member.pid}/task/${member.pid}/children`, "utf8"));
    await expect.poll(() => [autogroup(leader.pid), niceValues({ pid }), autogroup(pid)], WAITING).toEqual(["-15", RAISED, "0"]);
  });

  it("keeps a nice value that the operator has chosen", async () => {
    const { pid } = await start("nice", "nice", "-n", "5");
    const values = readdirSync(`/proc/${pid}/task`).flatMap((id) => stat(`/proc/${pid}/task/${id}`)?.field(19) ?? []);
    expect([[...new Set(values)], autogroup(pid)]).toEqual([[5], "0"]);
  });

  it("works without the permission", async () => {
    const daemon = await start("plain", "setpriv", "--bounding-set=-sys_nice");
    await daemon.must("run", "--rm", "--", "true");
    expect(niceValues(daemon)).toEqual({});
    expect(daemon.log).not.toMatch(/"level":"(warn|error|fatal)"/);
  });
});

describe("the shim of Caddy", () => {
  async function startWith(name: string, wrapper: readonly string[]): Promise<void> {
    const order = { namespacePath: (await lab.host(name)).path, argv: ["/bin/true"], env: process.env, hidden: ["/run/weft/weft.sock"] };
    expect(await startShim({ ...order, input: "null", output: null, wrapper })).toHaveProperty("pid");
  }

  it("gives up the service's protection from the OOM killer", async () => {
    const folder = mkdtempSync(join(tmpdir(), `${lab.prefix}-`));
    lab.defer(() => rmSync(folder, { recursive: true }));
    const score = join(folder, "score");
    writeFileSync(score, "-500\n");
    // A real negative score takes CAP_SYS_RESOURCE, which many CI machines lack.
    await startWith("oom", ["unshare", "--mount", "sh", "-ec", 'mount --bind "$0" /proc/$$/oom_score_adj; exec "$@"', score]);
    expect(readFileSync(score, "utf8")).toBe("0");
  });

  it("starts even if systemd refuses the scope", () => startWith("refused", ["false"]));
});
