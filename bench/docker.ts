// What does a network of Weft cost containers of Docker? How much longer `docker run` and a lookup take than on Docker's own bridge, and
// how fast TCP is between containers on two hosts, beside sandboxes on the same overlay. Docker is Debian's (test/support/oracle).
import { join } from "node:path";
import { ROOT, StepError } from "../scripts/steps.mjs";
import { DockerSide } from "../test/support/oracle/docker.ts";
import { engine } from "../test/support/oracle/engines.ts";
import { Machine, OUTSIDE_ADDRESS } from "../test/support/oracle/machine.ts";
import { dockerPackages } from "../test/support/oracle/packages.ts";
import { OracleLab } from "../test/support/oracle/world.ts";
import { serve } from "./child.ts";
import { median } from "./statistics.ts";
import { throughput } from "./tcp.ts";

const START = "start of a container";
const CONTAINERS = "between containers";
const SANDBOXES = "between sandboxes";
const LOOKUP = "lookup of an outside name";
export const subjects = [START, LOOKUP, CONTAINERS, SANDBOXES];

export const metrics = {
  bridgeMs: { title: "docker run -d, on Docker's bridge", unit: "ms", digits: 0 },
  weftMs: { title: "docker run -d, on Weft's network", unit: "ms", digits: 0 },
  extraMs: { title: "the difference", unit: "ms", digits: 0 },
  bridgeLookupMs: { title: "a lookup, on Docker's bridge", unit: "ms", digits: 2 },
  extraLookupMs: { title: "more on Weft's network", unit: "ms", digits: 2 },
  gbps1: { title: "TCP between two hosts, 1 stream", unit: "Gbit/s", digits: 2 },
};

const SAMPLES = 10;
const LOOKUPS = 500;
const SOCKET = "/run/weft/weft.sock";
const PLUGIN = "/run/docker/plugins/weft.sock";
const JOIN = ["--ipam-driver", "weft", "--ipam-opt", "weft.network=shop", "-o", "weft.network=shop"];

const lab = new OracleLab("weft-bench-docker");

export interface Host {
  machine: Machine;
  docker: DockerSide;
}

let hosts: Host[] = [];

async function weft({ machine }: Host, ...argv: string[]) {
  const { code, stdout, stderr } = await machine.do([join(ROOT, "bin/weft"), "--socket", SOCKET, ...argv]);
  if (code !== 0) throw new StepError(`\`weft ${argv.join(" ")}\` failed`, stderr);
  return stdout.trim();
}

async function docker({ docker: side }: Host, ...action: string[]) {
  const { code, stdout, stderr } = await side.act(action);
  if (code !== 0) throw new StepError(`\`docker ${action.join(" ")}\` failed`, stderr);
  return stdout.trim();
}

async function prepare() {
  await dockerPackages();
  lab.claim();
  lab.machines = [new Machine(lab, "a"), new Machine(lab, "b")];
  for (const machine of lab.machines) await machine.start();
  hosts = lab.machines.map((machine) => ({ machine, docker: new DockerSide(machine, engine("debian")) }));
  await lab.ip("a", [`link add peer type veth peer name peer netns ${lab.namespaceName("b")}`]);
  for (const [at, host] of hosts.entries()) {
    const [own, other] = [`10.80.0.${at + 1}`, `10.80.0.${2 - at}`];
    await host.machine.do(["sh", "-c", `ip address add ${own}/24 dev peer && ip link set peer up`]);
    const places = ["--socket", SOCKET, "--state-dir", "/run/weft-state", "--node-name", host.machine.short, "--underlay-address", own];
    const settings = ["--set", `docker.plugin=${PLUGIN}`, "--set", "docker.api=/run/docker.sock"];
    host.machine.serve([join(ROOT, "bin/weft"), "daemon", ...places, ...settings], `weft-${host.machine.short}`);
    await weft(host, "status", "--wait", "20s");
    const vni = ["-o", "com.docker.network.driver.overlay.vxlanid_list=4242"];
    const addresses = ["--subnet", "10.81.0.0/24", "--ip-range", `10.81.0.${64 * (at + 1)}/26`];
    await weft(host, "network", "create", "-d", "overlay", ...addresses, ...vni, "shop");
    await weft(host, "peer", "add", other);
    await host.docker.start();
    await docker(host, "network", "create", "-d", "weft", ...JOIN, "shop");
    await docker(host, "network", "create", "own");
    await docker(host, "start", "one", "--network", "shop");
    await weft(host, "sandbox", "create", "--network", "shop", "box");
  }
}

/** How many milliseconds `docker run -d` takes. */
async function start(network: string) {
  const host = hosts[0]!;
  const started = performance.now();
  await docker(host, "start", "sample", "--network", network);
  const ms = performance.now() - started;
  await docker(host, "remove", "sample");
  return ms;
}

async function starts() {
  const pairs: { bridge: number; weft: number }[] = [];
  for (let n = 0; n < SAMPLES; n++) pairs.push({ bridge: await start("own"), weft: await start("shop") });
  return {
    bridgeMs: median(pairs.map((pair) => pair.bridge)),
    weftMs: median(pairs.map((pair) => pair.weft)),
    extraMs: median(pairs.map((pair) => pair.weft - pair.bridge)),
  };
}

/** The median time of a lookup in a new container. */
async function lookup(network: string) {
  const host = hosts[0]!;
  await docker(host, "start", "sample", "--network", network, "--dns", OUTSIDE_ADDRESS);
  const pid = await docker(host, "container-inspect", "--format", "{{.State.Pid}}", "sample");
  const client = [process.execPath, join(ROOT, "bench/name-client.ts"), "127.0.0.11", "host", String(LOOKUPS)];
  const { code, stdout, stderr } = await host.machine.do(["nsenter", "--target", pid, "--net", ...client]);
  await docker(host, "remove", "sample");
  if (code !== 0) throw new StepError("a lookup failed", stderr);
  return JSON.parse(stdout).p50Ms as number;
}

async function lookups() {
  const argv = [process.execPath, join(ROOT, "bench/name-server.ts"), OUTSIDE_ADDRESS];
  const server = await serve(lab.namespacePath("a-out"), argv, /^ready\n/);
  try {
    const bridgeLookupMs = await lookup("own");
    return { bridgeLookupMs, extraLookupMs: (await lookup("shop")) - bridgeLookupMs };
  } finally {
    await server.end("SIGTERM");
  }
}

async function tcp(name: string, seconds: number) {
  const field = (host: Host, path: string) => weft(host, "inspect", "--format", path, name);
  const places = await Promise.all(
    hosts.map(async (host) => `/proc/${host.machine.init}/root${await field(host, "{{.NetworkSettings.SandboxKey}}")}`),
  );
  const [client = "", server = ""] = places;
  const address = await field(hosts[1]!, '{{(index .NetworkSettings.Networks "shop").IPAddress}}');
  const subject = { key: name, title: name, client, server, address, daemons: [] };
  return { gbps1: (await throughput(subject, 1, seconds)).gbps };
}

let measured = 0;

export async function measure(subject: string, { seconds, rounds }: { seconds: number; rounds: number }): Promise<Record<string, number>> {
  let isOver = true;
  try {
    if (hosts.length === 0) await prepare();
    const sample = await (subject === START
      ? starts()
      : subject === LOOKUP
        ? lookups()
        : tcp(subject === CONTAINERS ? "one" : "box", seconds));
    isOver = ++measured === rounds * subjects.length;
    return sample;
  } finally {
    if (isOver) await lab.tearDown();
  }
}
