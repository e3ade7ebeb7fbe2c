// What does Weft cost a user without root? TCP from a sandbox to another host, beside TCP from a namespace that pasta alone connects.
// Weft's daemon has pasta behind it too.
//
//   sandbox ─ daemon ─ pasta ─ host ══ veth ══ another host          namespace ─ pasta ─ host ══ veth ══ another host
import { chmodSync, chownSync, mkdirSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { setTimeout as wait } from "node:timers/promises";
import { ROOT, run, StepError } from "../scripts/steps.mjs";
import { throughput } from "./tcp.ts";
import { ip, lab, namespace, veth } from "./topology.ts";

export const WEFT = "Weft without root";
export const PASTA = "pasta alone";
export const subjects = [WEFT, PASTA];

export const metrics = {
  gbps1: { title: "TCP to another host, 1 stream", unit: "Gbit/s", digits: 2 },
  machineSecondsPerGb: { title: "CPU time per GB, whole machine", unit: "s", digits: 3 },
};

const UID = 1000;
const HOST = "ru";
const OUTSIDE = "ro";
const SERVER = "10.223.0.2";
const READY_MS = 20_000;

const home = join(lab.folder, "user");
const asUser = (argv: string[]) => [
  ...["unshare", "--mount", "--propagation", "slave", join(ROOT, "bench/as-user.sh")],
  ...[String(UID), home, ROOT, process.execPath, ...argv],
];
const weft = (...args: string[]) => lab.run(HOST, asUser(["weft/bin/weft", ...args]));

/** Reads a pid from a file as soon as it exists. */
async function pidIn(path: string) {
  for (const deadline = Date.now() + READY_MS; Date.now() < deadline; await wait(20)) {
    try {
      const pid = Number(readFileSync(path, "utf8"));
      if (pid > 0) return pid;
    } catch {
      // not yet
    }
  }
  throw new StepError(`${path} has no pid after ${READY_MS / 1000} s`);
}

async function prepare() {
  await namespace(HOST);
  await namespace(OUTSIDE);
  await veth(HOST, "eth0", OUTSIDE, "eth0");
  await ip(HOST, ["address add 10.223.0.1/24 dev eth0", "link set eth0 up", `route add default via ${SERVER}`]);
  await ip(OUTSIDE, [`address add ${SERVER}/24 dev eth0`, "link set eth0 up"]);
  for (const folder of ["run", "bin", "weft"]) mkdirSync(join(home, folder), { recursive: true });
  chmodSync(home, 0o755);
  await run(["mknod", "-m", "666", join(home, "tun"), "c", "10", "200"]);
  writeFileSync(join(home, "bin/node"), "");
  for (const path of [home, join(home, "run")]) chownSync(path, UID, UID);

  const log = join(lab.folder, "rootless.log");
  lab.start(lab.namespacePath(HOST), asUser(["weft/bin/weft", "daemon", "--rootless"]), { log });
  const holder = await pidIn(join(home, "run/weft/holder.pid"));
  await weft("status", "--wait", "20s");
  await weft("sandbox", "create", "box");
  const sandbox = (await weft("inspect", "--format", "{{.NetworkSettings.SandboxKey}}", "box")).trim();

  const inner = join(home, "run/inner.pid");
  const program = ["unshare", "--user", "--map-root-user", "--net", "sh", "-c", `echo $$ > ${inner}; exec sleep infinity`];
  lab.start(lab.namespacePath(HOST), asUser(program), { log });
  const alone = await pidIn(inner);
  const options = ["--config-net", "--mtu", "65520", "--no-map-gw", "--foreground", "--quiet"];
  lab.start(lab.namespacePath(HOST), asUser(["pasta", ...options, String(alone)]), { log });
  const clients: Record<string, string> = { [WEFT]: `/proc/${holder}/root${sandbox}`, [PASTA]: `/proc/${alone}/ns/net` };
  // They outlive the daemon, and aren't in the lab's namespaces.
  for (const pid of [holder, await pidIn(join(home, "run/weft/pasta.pid")), alone]) lab.adopt(pid);
  return clients;
}

let prepared: ReturnType<typeof prepare> | undefined;

export async function measure(subject: string, { seconds }: { seconds: number }): Promise<Record<keyof typeof metrics, number>> {
  prepared ??= prepare();
  const clients = await prepared;
  const path = {
    key: subject,
    title: subject,
    client: clients[subject] ?? "",
    server: lab.namespacePath(OUTSIDE),
    address: SERVER,
    daemons: [],
  };
  const { gbps, machineSecondsPerGb } = await throughput(path, 1, seconds);
  return { gbps1: gbps, machineSecondsPerGb };
}
