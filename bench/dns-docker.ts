// How many times per second can a container of Docker look up its neighbour, on Weft's network and on Docker's own bridge? Both pairs of
// containers run side by side on one host, and are measured in turn. Docker is Debian's (test/support/oracle).
import { type ChildProcess, spawn } from "node:child_process";
import { availableParallelism } from "node:os";
import { join } from "node:path";
import { ROOT, StepError } from "../scripts/steps.mjs";
import { DockerSide } from "../test/support/oracle/docker.ts";
import { engine } from "../test/support/oracle/engines.ts";
import { Machine } from "../test/support/oracle/machine.ts";
import { dockerPackages } from "../test/support/oracle/packages.ts";
import { OracleLab } from "../test/support/oracle/world.ts";

const ONE = "one at a time";
const MANY = "64 at a time";
const BUSY = "one at a time, all cores busy";
export const subjects = [ONE, MANY, BUSY];

export const metrics = {
  bridge: { title: "lookups of a neighbour, on Docker's bridge", unit: "lookups/s", digits: 0 },
  weft: { title: "on Weft's network", unit: "lookups/s", digits: 0 },
  ratio: { title: "Weft / Docker's bridge", unit: "times", digits: 2 },
};

const SECONDS = "1";
const SOCKET = "/run/weft/weft.sock";
const DRIVERS = ["bridge", "weft"];

const lab = new OracleLab("weft-bench-dns");
let machine: Machine | undefined;
/** The pid of the asking container, by driver. */
const askers = new Map<string, string>();

async function output(running: Promise<{ code: number | null; stdout: string; stderr: string }>, what: string) {
  const { code, stdout, stderr } = await running;
  if (code !== 0) throw new StepError(`${what} failed`, stderr);
  return stdout.trim();
}

async function prepare() {
  await dockerPackages();
  lab.claim();
  const host = new Machine(lab, "a");
  lab.machines = [host];
  await host.start();
  const weft = [join(ROOT, "bin/weft"), "--socket", SOCKET];
  const settings = ["--set", "docker.plugin=/run/docker/plugins/weft.sock", "--set", "docker.api=/run/docker.sock"];
  host.serve([...weft, "daemon", "--state-dir", "/run/weft-state", ...settings], "weft-a");
  await output(host.do([...weft, "status", "--wait", "20s"]), "the daemon's start");
  const side = new DockerSide(host, engine("debian"));
  await side.start();
  const docker = (...action: string[]) => output(side.act(action), `\`docker ${action.join(" ")}\``);
  for (const driver of DRIVERS) {
    await docker("network", "create", "-d", driver, `${driver}-net`);
    for (const role of ["asked", "asker"]) await docker("start", `${driver}-${role}`, "--network", `${driver}-net`);
    askers.set(driver, await docker("container-inspect", "--format", "{{.State.Pid}}", `${driver}-asker`));
  }
  return host;
}

async function rate(host: Machine, subject: string, driver: string) {
  const client =
    subject === MANY
      ? [process.execPath, join(ROOT, "bench/dns-client.ts"), "127.0.0.11"]
      : ["/usr/bin/python3", join(ROOT, "bench/lookup-rate.py")];
  const argv = ["nsenter", "--target", String(askers.get(driver)), "--net", ...client, `${driver}-asked`, SECONDS];
  const result = JSON.parse(await output(host.do(argv), "a lookup"));
  return subject === MANY ? result.answers / result.seconds : result;
}

let measured = 0;

export async function measure(subject: string, { rounds }: { rounds: number }): Promise<Record<keyof typeof metrics, number>> {
  let isOver = true;
  let loops: ChildProcess[] = [];
  try {
    machine ??= await prepare();
    const count = subject === BUSY ? availableParallelism() : 0;
    loops = Array.from({ length: count }, () => spawn("timeout", ["20", "sh", "-c", "while :; do :; done"], { stdio: "ignore" }));
    const [bridge, weft] = [await rate(machine, subject, "bridge"), await rate(machine, subject, "weft")];
    isOver = ++measured === rounds * subjects.length;
    return { bridge, weft, ratio: weft / bridge };
  } finally {
    for (const loop of loops) loop.kill();
    if (isOver) await lab.tearDown();
  }
}
