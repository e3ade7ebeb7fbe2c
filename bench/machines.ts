// How fast are virtual machines without root, and how soon do they get their addresses? `weft gvproxy` beside gvproxy, with the same QEMU.
//
//   machine ─ switch ─ machine                  one has the socket of -listen-qemu, the other one what the switch has for more
//   machine ─ switch ─ 127.0.0.1 of the host
//   machine ─ machine                           what QEMU itself allows: no switch can be faster
//
// The processor is emulated and there are two cores, so QEMU takes most of the time in all cases.
import { existsSync, mkdirSync } from "node:fs";
import { connect, type Socket } from "node:net";
import { join } from "node:path";
import { setTimeout as wait } from "node:timers/promises";
import { inNamespace } from "../scripts/lab/netns.ts";
import { ROOT, run, StepError } from "../scripts/steps.mjs";
import { guestKernel } from "../test/support/machines/guest-kernel.ts";
import { GVPROXY as GVPROXY_PATH, gvproxy } from "../test/support/programs/gvproxy.ts";
import { serve } from "./child.ts";
import { Guest } from "./guest.ts";
import { median } from "./statistics.ts";
import { ip, lab, namespace, veth } from "./topology.ts";

export const WEFT = "weft gvproxy";
export const DATAGRAMS = "weft gvproxy, datagrams";
export const GVPROXY = "gvproxy";
export const DIRECT = "without a switch";
export const subjects = [WEFT, DATAGRAMS, GVPROXY, DIRECT];

export const metrics = {
  gbps: { title: "TCP between two virtual machines", unit: "Gbit/s", digits: 3 },
  hostGbps: { title: "TCP to the host", unit: "Gbit/s", digits: 3 },
  rttMs: { title: "ping between them, median", unit: "ms", digits: 2 },
  dhcpMs: { title: "from DHCPDISCOVER to the offer, median", unit: "ms", digits: 2 },
};

const MAC = "5a:94:ef:e4:0c:ee";
const OTHER_MAC = "5a:94:ef:e4:0c:02";
const PROBE_MAC = "5a:94:ef:e4:0c:03";
const [FIRST, HOST] = ["192.168.127.2", "192.168.127.254"];
const READY_MS = 20_000;
const DISCOVERS = 15;
/** What precedes a DHCP message: the frame's length, Ethernet, IPv4 and UDP. */
const LENGTH_AND_HEADERS_BYTES = 4 + 14 + 20 + 8;
const PORT = 5201;

/** Gives QEMU a connection on which gvproxy was asked for /connect, as descriptor 3. */
const CONNECT = `import os, socket, sys
s = socket.socket(socket.AF_UNIX); s.connect(sys.argv[1])
s.sendall(b"POST /connect HTTP/1.1\\r\\nHost: gvproxy\\r\\nContent-Length: 0\\r\\n\\r\\n")
s.fileno() == 3 or os.dup2(s.fileno(), 3)
os.set_inheritable(3, True)
os.execvp(sys.argv[2], sys.argv[2:])`;

async function appears(path: string) {
  for (const deadline = Date.now() + READY_MS; Date.now() < deadline; await wait(20)) if (existsSync(path)) return;
  throw new StepError(`${path} doesn't appear within ${READY_MS / 1000} s`);
}

const card = (mac: string) => ["-device", `virtio-net-pci,netdev=n,mac=${mac},romfile=`];
const stream = (path: string, mac: string, isServer = false) => [
  ...["-netdev", `stream,id=n,server=${isServer ? "on" : "off"},addr.type=unix,addr.path=${path}`],
  ...card(mac),
];

async function prepare(subject: string) {
  const key = `vm${subjects.indexOf(subject)}`;
  const [folder, place] = [join(lab.folder, key), lab.namespacePath(key)];
  mkdirSync(folder, { recursive: true });
  await namespace(key);
  await namespace(`${key}o`);
  await veth(key, "eth0", `${key}o`, "eth0");
  // The value that systemd sets. A new namespace only has room for 11 datagrams.
  await run(inNamespace(place, ["sysctl", "-qw", "net.unix.max_dgram_qlen=512"]));
  await ip(key, ["address add 192.0.2.1/24 dev eth0", "link set eth0 up", "route add default via 192.0.2.2"]);
  await ip(`${key}o`, ["address add 192.0.2.2/24 dev eth0", "link set eth0 up"]);
  const at = (name: string) => join(folder, name);
  const program = subject === GVPROXY ? [GVPROXY_PATH] : [join(ROOT, "bin/weft"), "gvproxy", "--socket", at("weft.sock")];
  lab.start(place, [...program, "-listen", `unix://${at("api")}`, "-listen-qemu", `unix://${at("qemu")}`], { log: at("log") });
  await appears(at("api"));

  /** Creates a machine with Weft, and returns its card. */
  const create = async (name: string, mac: string) => {
    const argv = ["vm", "create", "--network", `gvproxy,mac=${mac}`, "--format", "json", name];
    return JSON.parse(await run(inNamespace(place, [join(ROOT, "bin/weft"), "--socket", at("weft.sock"), ...argv]))).Cards[0];
  };
  const isWeft = subject !== GVPROXY;
  if (isWeft) await appears(at("weft.sock"));
  const probe = isWeft ? (await create("probe", PROBE_MAC)).Stream : null;
  const discover = () => (probe === null ? openApi(at("api")) : connect(probe));

  let first = stream(at("qemu"), MAC);
  let second: [string[], string[], string];
  if (isWeft) {
    const other = await create("other", OTHER_MAC);
    if (subject === DATAGRAMS) {
      const datagrams = ({ Machine, Datagram }: { Machine: string; Datagram: string }, mac: string) => [
        ...["-netdev", `dgram,id=n,local.type=unix,local.path=${Machine},remote.type=unix,remote.path=${Datagram}`],
        ...card(mac),
      ];
      const guest = JSON.parse(await run([join(ROOT, "bin/weft"), "--socket", at("weft.sock"), "vm", "show", "--format", "json", "guest"]));
      first = datagrams(guest.Cards[0], MAC);
      second = [datagrams(other, OTHER_MAC), [], other.Addresses[0]];
    } else second = [stream(other.Stream, OTHER_MAC), [], other.Addresses[0]];
  } else {
    const netdev = ["-netdev", "stream,id=n,server=off,addr.type=fd,addr.str=3", ...card(OTHER_MAC)];
    second = [netdev, ["python3", "-c", CONNECT, at("api")], "192.168.127.3"];
  }
  const [network, launcher, address] = second;
  const [a, b] = [await Guest.boot(place, at("a"), first), await Guest.boot(place, at("b"), network, launcher)];
  await connectGuests(a, b, address);
  return { place, a, address, discover };
}

/** @param address of b */
async function connectGuests(a: Guest, b: Guest, address: string) {
  await a.run(`ip address add ${FIRST}/24 dev eth0; ip link set eth0 up`);
  await b.run(`ip address add ${address}/24 dev eth0; ip link set eth0 up; TMPDIR=/run iperf3 -s -p ${PORT} > /run/iperf &`);
}

async function prepareDirect() {
  const folder = join(lab.folder, "direct");
  mkdirSync(folder, { recursive: true });
  await namespace("direct");
  const [place, socket, address] = [lab.namespacePath("direct"), join(folder, "socket"), "192.168.127.3"];
  const a = await Guest.boot(place, join(folder, "a"), stream(socket, MAC, true));
  await connectGuests(a, await Guest.boot(place, join(folder, "b"), stream(socket, OTHER_MAC)), address);
  return { a, address };
}

function openApi(path: string) {
  const socket = connect(path);
  socket.write("POST /connect HTTP/1.1\r\nHost: gvproxy\r\nContent-Length: 0\r\n\r\n");
  return socket;
}

/** RFC 2131: an Ethernet frame after its length, as QEMU sends it. */
function discoverFrame(xid: number) {
  const mac = Buffer.from(PROBE_MAC.replaceAll(":", ""), "hex");
  const message = Buffer.alloc(300);
  message.set([1, 1, 6, 0]);
  message.writeUInt32BE(xid, 4);
  message.set(mac, 28);
  message.set([0x63, 0x82, 0x53, 0x63, 53, 1, 1, 255], 236);
  const udp = Buffer.from([0, 68, 0, 67, 0, 0, 0, 0]);
  udp.writeUInt16BE(8 + message.length, 4);
  const header = Buffer.from([0x45, 0, 0, 0, 0, 0, 0, 0, 64, 17, 0, 0, 0, 0, 0, 0, 255, 255, 255, 255]);
  header.writeUInt16BE(20 + udp.length + message.length, 2);
  let sum = 0;
  for (let at = 0; at < 20; at += 2) sum += header.readUInt16BE(at);
  header.writeUInt16BE(~((sum & 0xffff) + (sum >> 16)) & 0xffff, 10);
  const frame = Buffer.concat([Buffer.alloc(6, 255), mac, Buffer.from([8, 0]), header, udp, message]);
  return Buffer.concat([Buffer.from([0, 0, frame.length >> 8, frame.length & 255]), frame]);
}

/** Returns the time from the last request until an offer arrives. gvproxy loses data that arrives together with /connect. */
async function offer(socket: Socket, xid: number) {
  const answer = discoverFrame(xid).subarray(LENGTH_AND_HEADERS_BYTES + 4, LENGTH_AND_HEADERS_BYTES + 8);
  let sent = 0;
  const send = () => {
    sent = performance.now();
    socket.write(discoverFrame(xid));
  };
  const timer = setInterval(send, 1000);
  try {
    send();
    return await new Promise((resolve: (ms: number) => void) => {
      const look = (chunk: Buffer) => {
        if (!chunk.includes(answer)) return;
        socket.off("data", look);
        resolve(performance.now() - sent);
      };
      socket.on("data", look);
    });
  } finally {
    clearInterval(timer);
  }
}

async function dhcp(socket: Socket) {
  const times = [];
  for (let n = 1; n <= DISCOVERS; n++) times.push(await offer(socket, 0x5eed0000 + n));
  socket.destroy();
  return median(times);
}

async function throughput(guest: Guest, address: string, seconds: number) {
  const output = await guest.run(`TMPDIR=/run iperf3 -c ${address} -p ${PORT} -t ${seconds} -f m`, (seconds + 30) * 1000);
  const [, mbps] = /([\d.]+) Mbits\/sec[^\n]*receiver/.exec(output) ?? [];
  if (mbps === undefined) throw new StepError("iperf3 gives no result", output);
  return Number(mbps) / 1000;
}

const prepared = new Map<string, ReturnType<typeof prepare>>();
let direct: ReturnType<typeof prepareDirect> | undefined;

async function between(a: Guest, address: string, seconds: number) {
  const pings = await a.run(`ping -c 20 -i 0.1 ${address}`);
  const times = [...pings.matchAll(/time=([\d.]+)/g)].map(([, ms]) => Number(ms));
  return { gbps: await throughput(a, address, seconds), rttMs: median(times) };
}

export async function measure(subject: string, { seconds }: { seconds: number }): Promise<Record<string, number>> {
  await guestKernel();
  if (subject === DIRECT) {
    direct ??= prepareDirect();
    const { a, address } = await direct;
    return await between(a, address, seconds);
  }
  if (subject === GVPROXY) await gvproxy();
  if (!prepared.has(subject)) prepared.set(subject, prepare(subject));
  const { place, a, address, discover } = await (prepared.get(subject) as ReturnType<typeof prepare>);
  const guests = await between(a, address, seconds);
  const host = await serve(place, ["iperf3", "-s", "--forceflush", "-p", String(PORT)], /Server listening.*\n/);
  try {
    return { ...guests, hostGbps: await throughput(a, HOST, seconds), dhcpMs: await dhcp(discover()) };
  } finally {
    await host.end("SIGTERM");
  }
}
