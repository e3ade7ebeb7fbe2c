// The fastest other encrypted tunnels in user space, each between two hosts. Client and server run on the hosts themselves, so their
// packets cross no bridge, as those of Weft's sandboxes do. Go builds them into build/bench-tools, in the versions of tunnels/go.mod.
// Installed programs are never used, because an older version or one without offloads is several times slower.
//
//   client, tunnel device ── daemon ══ underlay veth, MTU 1500 ══ daemon ── tunnel device, server
import { generateKeyPairSync } from "node:crypto";
import { mkdirSync, writeFileSync } from "node:fs";
import { connect } from "node:net";
import { availableParallelism } from "node:os";
import { join } from "node:path";
import { text } from "node:stream/consumers";
import { ROOT, run, StepError } from "../scripts/steps.mjs";
import { soon } from "./time.ts";
import { at, ip, lab, type Subject, twoHosts } from "./topology.ts";

const MODULE = join(ROOT, "bench/tunnels");
const PROGRAMS = join(ROOT, "build/bench-tools");
/** The network inside each tunnel. */
const INNER = "10.220.0";
/** With each tunnel's headers, this fills the link's MTU. */
const MTU = 1440;

/** The name of a host's tunnel device. wireguard-go also gives it to a socket, which all namespaces share. */
const deviceOf = (host: string) => `weft-${host}`;

/** Creates a folder in the lab for keys, settings and logs. */
function folderOf(name: string) {
  const folder = join(lab.folder, name);
  mkdirSync(folder, { recursive: true, mode: 0o700 });
  return folder;
}

function wireguardKeys() {
  const { d = "", x = "" } = generateKeyPairSync("x25519").privateKey.export({ format: "jwk" });
  return { privateKey: Buffer.from(d, "base64url").toString("hex"), publicKey: Buffer.from(x, "base64url").toString("hex") };
}

/** Sends settings to the control socket of wireguard-go (https://www.wireguard.com/xplatform/). */
async function configureWireguard(device: string, settings: string[]) {
  const answer = await text(connect(`/var/run/wireguard/${device}.sock`).end(`set=1\n${settings.join("\n")}\n\n`));
  if (answer.trim() !== "errno=0") throw new StepError(`wireguard-go refuses the settings of ${device}`, answer);
}

async function startWireguard(hosts: string[], net: string) {
  // Tailscale has a TUN queue and a UDP socket for each core, and queues four batches per core for a peer.
  const queues = String(Math.min(16, availableParallelism()));
  const env = { WG_TUN_QUEUES: queues, WG_CONN_SOCKETS: queues, WG_QUEUE_SIZE: String(4 * availableParallelism()) };
  const keys = hosts.map(wireguardKeys);
  const pids = [];
  for (const [i, host] of hosts.entries()) {
    const device = deviceOf(host);
    const log = join(folderOf(host), "log");
    // It looks for its queues in /sys, which `ip netns exec` mounts for the namespace.
    const argv = ["ip", "netns", "exec", lab.namespaceName(host), join(PROGRAMS, "wireguard-go"), "-f", device];
    pids.push(lab.start(null, argv, { log, env }));
    const own = [`private_key=${keys[i]!.privateKey}`, "listen_port=51820"];
    const peer = [`public_key=${keys[1 - i]!.publicKey}`, `endpoint=${net}.${2 - i}:51820`, `allowed_ip=${INNER}.0/24`];
    await soon(() => configureWireguard(device, [...own, ...peer]));
    await ip(host, [`address add ${INNER}.${i + 1}/24 dev ${device}`, `link set ${device} mtu ${MTU} up`]);
  }
  return pids;
}

async function startNebula(hosts: string[], net: string) {
  const certify = (cwd: string, argv: string[]) => run([join(PROGRAMS, "nebula-cert"), ...argv], { cwd });
  const folder = folderOf(`${hosts[0]}-nebula`);
  await certify(folder, ["ca", "-name", "bench"]);
  const pids = [];
  for (const [i, host] of hosts.entries()) {
    await certify(folder, ["sign", "-name", host, "-networks", `${INNER}.${i + 1}/24`]);
    const file = join(folder, host);
    const everything = [{ port: "any", proto: "any", host: "any" }];
    const settings = {
      pki: { ca: join(folder, "ca.crt"), cert: `${file}.crt`, key: `${file}.key` },
      static_host_map: { [`${INNER}.${2 - i}`]: [`${net}.${2 - i}:4242`] },
      // The offloads are off by default. The buffers are those of nebula's example.
      listen: { host: `${net}.${i + 1}`, port: 4242, udp_offloads: true, read_buffer: 3412512, write_buffer: 3412512 },
      tun: { dev: deviceOf(host), mtu: MTU, use_offloads: true },
      firewall: { outbound: everything, inbound: everything },
      // All namespaces would share this socket.
      local_api: { control: { enabled: false } },
    };
    writeFileSync(`${file}.yml`, JSON.stringify(settings));
    pids.push(lab.start(lab.namespacePath(host), [join(PROGRAMS, "nebula"), "-config", `${file}.yml`], { log: `${file}.log` }));
  }
  return pids;
}

/** For each tunnel: its Go module, the folders of its programs in there, and a function that starts both ends and returns their pids. */
const TUNNELS = {
  nebula: { module: "github.com/slackhq/nebula", folders: ["/cmd/nebula", "/cmd/nebula-cert"], start: startNebula },
  "Tailscale's wireguard-go": { module: "github.com/tailscale/wireguard-go", folders: [""], start: startWireguard },
};

export type TunnelName = keyof typeof TUNNELS;

export const TUNNEL_NAMES = Object.keys(TUNNELS) as TunnelName[];

/** Builds a tunnel, and connects two new hosts with it. Throws if it can't be built, doesn't work or lacks its offloads. */
export async function tunnelPair(name: TunnelName, prefix: string, net: string, createHosts: typeof twoHosts = twoHosts): Promise<Subject> {
  const { module, folders, start } = TUNNELS[name];
  await run(["go", "build", "-o", `${PROGRAMS}/`, ...folders.map((folder) => module + folder)], { cwd: MODULE });
  const version = (await run(["go", "list", "-m", "-f", "{{.Version}}", module], { cwd: MODULE })).trim();
  const a = `${prefix}a`;
  const b = `${prefix}b`;
  const address = `${INNER}.2`;
  await createHosts(prefix, net);
  const daemons = await start([a, b], net);
  await soon(() => at(a, ["ping", "-q", "-c1", "-W1", address]));
  for (const host of [a, b]) {
    const features = await at(host, ["ethtool", "-k", deviceOf(host)]);
    if (!features.includes("tcp-segmentation-offload: on"))
      throw new StepError(`${name} ${version} has no TSO, which makes it several times slower: use a kernel with TUN offloads`, features);
  }
  return { key: name, title: name, version, client: lab.namespacePath(a), server: lab.namespacePath(b), address, daemons };
}
