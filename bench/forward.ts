// `weft forward` and `ssh -L` to the same sandbox, over a link with a round trip of 40 ms: a download, and the time from a new connection
// to the answer. The link is a program that delays frames. They are large, so that it isn't the limit.
import { mkdirSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { ROOT, run } from "../scripts/steps.mjs";
import { sshServer } from "../test/support/programs/ssh-server.ts";
import { median } from "./statistics.ts";
import { soon } from "./time.ts";
import { ip, lab, namespace, socketOf, startDaemon, weft } from "./topology.ts";

export const FORWARD = "weft forward";
export const SSH = "ssh -L";
export const subjects = [FORWARD, SSH];

export const metrics = {
  mbps: { title: "download at 40 ms", unit: "Mbit/s", digits: 0 },
  roundTrips: { title: "from a new connection to its answer", unit: "round trips", digits: 2 },
};

const ROUND_TRIP_MS = 40;
const DOWNLOAD_BYTES = 200e6;
const CONNECTIONS = 15;
const PORTS: Record<string, number> = { [FORWARD]: 8001, [SSH]: 8002 };
const [HOST, SANDBOX] = ["10.231.0.1", "10.231.1.9"];

/** sshd gets its own /etc/passwd, /usr and /run. Its sessions return to the mounts of this process, which the daemon has too. */
const SSHD = `
mount --bind "$1/passwd" /etc/passwd
mount -t overlay -o "ro,lowerdir=$2/usr:/usr" overlay /usr
mkdir -p "$1/run/sshd" "$1/run/\${1#/run/}"
mount --bind "$1" "$1/run/\${1#/run/}"
mount --no-mtab --rbind "$1/run" /run
exec /usr/sbin/sshd -D -e -f "$1/sshd_config"`;

const onLaptop = (argv: string[]) => lab.run("fl", argv);
/** Returns the seconds and the bytes a second. */
async function get(port: number, path: string): Promise<number[]> {
  const curl = ["curl", "-sSf", "--noproxy", "*", "-o", "/dev/null", "-w", "%{time_total} %{speed_download}"];
  return (await onLaptop([...curl, `http://127.0.0.1:${port}${path}`])).split(" ").map(Number);
}

async function connect(folder: string) {
  await Promise.all(["fh", "fl"].map(namespace));
  const line = ["python3", join(ROOT, "test/support/topologies/delay-line.py"), "near", "far", String(ROUND_TRIP_MS / 2)];
  lab.start(lab.namespacePath("fh"), line, { log: join(folder, "line.log") });
  await soon(() => ip("fh", [`link set far netns ${lab.namespaceName("fl")}`]));
  await ip("fh", ["link set near mtu 32000 txqueuelen 10000 up", `address add ${HOST}/24 dev near`]);
  await ip("fl", ["link set far mtu 32000 txqueuelen 10000 up", "address add 10.231.0.2/24 dev far"]);
}

/** Starts sshd, and writes an `ssh` that logs in to it. */
async function startSsh(folder: string) {
  const at = (name: string) => join(folder, name);
  for (const key of ["host", "own"]) await run(["ssh-keygen", "-q", "-t", "ed25519", "-N", "", "-f", at(key)]);
  writeFileSync(at("passwd"), `root::0:0::${folder}:/bin/sh\nsshd:x:61000:65534::/run/sshd:/usr/sbin/nologin\n`);
  const settings = [`HostKey ${at("host")}`, `AuthorizedKeysFile ${at("own.pub")}`, `SetEnv PATH=${ROOT}/bin:${process.env.PATH}`];
  const session = `ForceCommand nsenter --mount=/proc/${process.pid}/ns/mnt sh -c "$SSH_ORIGINAL_COMMAND"`;
  writeFileSync(at("sshd_config"), [...settings, session, "PidFile none", "UsePAM no", "StrictModes no", ""].join("\n"));
  writeFileSync(at("known"), `* ${readFileSync(at("host.pub"), "utf8")}`);
  const options = `-F none -i ${at("own")} -o UserKnownHostsFile=${at("known")}`;
  writeFileSync(at("ssh"), `#!/bin/sh\nexec /usr/bin/ssh ${options} "$@"\n`, { mode: 0o755 });
  const unshare = ["unshare", "--mount", "--propagation", "slave", "sh", "-ec", SSHD, "sh", folder, await sshServer()];
  lab.start(lab.namespacePath("fh"), unshare, { log: at("sshd.log") });
  await soon(() => onLaptop([at("ssh"), HOST, "true"]));
}

async function prepare() {
  const folder = join(lab.folder, "fl");
  mkdirSync(folder, { recursive: true });
  await connect(folder);
  await Promise.all([startDaemon("fh", null), startSsh(folder)]);
  await weft("fh", ["network", "create", "--subnet", "10.231.1.0/24", "shop"]);
  const app = [process.execPath, join(ROOT, "test/support/remote/forward-app.mjs"), "web", "80"];
  await weft("fh", ["run", "-d", "--name", "web", "--network", `shop,ip=${SANDBOX}`, "--", ...app]);
  const env = { PATH: `${folder}:${process.env.PATH}` };
  const forward = [join(ROOT, "bin/weft"), "-H", HOST, "--socket", socketOf("fh"), "forward", "shop", `${PORTS[FORWARD]}:web:80`];
  lab.start(lab.namespacePath("fl"), forward, { log: join(folder, "forward.log"), env });
  lab.start(lab.namespacePath("fl"), [join(folder, "ssh"), "-N", "-L", `${PORTS[SSH]}:${SANDBOX}:80`, HOST], {
    log: join(folder, "ssh.log"),
  });
  for (const port of Object.values(PORTS)) await soon(() => get(port, "/"));
}

let prepared: Promise<void> | undefined;

export async function measure(subject: string): Promise<Record<string, number>> {
  prepared ??= prepare();
  await prepared;
  const port = PORTS[subject]!;
  const times = [];
  for (let count = 0; count < CONNECTIONS; count++) times.push(Number((await get(port, "/"))[0]));
  const [, bytesPerS = 0] = await get(port, `/bytes/${DOWNLOAD_BYTES}`);
  const medianS = median(times);
  return { mbps: (bytesPerS * 8) / 1e6, roundTrips: (medianS * 1000) / ROUND_TRIP_MS };
}
