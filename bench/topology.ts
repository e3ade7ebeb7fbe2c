// The paths that are compared, each between a pair of namespaces. All exist at the same time, so that a run can change between them within
// a second. There is traffic on one at a time.
//
//   overlay:  client ── host a ══ underlay veth, MTU 1500 ══ host b ── server        containers have MTU 1450
//   bridge:   client ── host a ── server                                             MTU 1500
//   published: client ══ veth ══ host, nftables ── server                            MTU 1500
//
// Each exists for Weft, with TAPs and a daemon in each host, and for the kernel, with veths, a bridge and VXLAN. The kernel's overlay
// exists a second time without offloads. It then works on packets of the MTU's size, as with a NIC that can't offload tunnels.
import { mkdirSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { Lab } from "../scripts/lab/lab.ts";
import { inNamespace } from "../scripts/lab/netns.ts";
import { ROOT, run, StepError } from "../scripts/steps.mjs";
import { balancerSubjects } from "./balancers.ts";
import { relaySubject } from "./relay.ts";
import { soon } from "./time.ts";

export interface Subject {
  key: string;
  title: string;
  /** path of the namespace that sends */
  client: string;
  /** path of the namespace that is sent to */
  server: string;
  /** that the client sends to */
  address: string;
  /** of the small HTTP server */
  httpPort?: number;
  /** of other tunnels' programs */
  version?: string;
  /** the server's own address, if different */
  serverAddress?: string;
  /** pids of the forwarding daemons; none for the kernel */
  daemons: number[];
}

const VNI = 4242;
const OVERLAY_MTU = 1450;
const KERNEL_VXLAN_PORT = 8472; // a different port, to tell captures of the two apart
const OFFLOADS = ["tso", "gso", "gro", "tx", "rx", "sg", "tx-udp-segmentation"];

export const lab = new Lab("weft-bench");

export const at: Lab["run"] = lab.run.bind(lab);
export const ip: Lab["ip"] = lab.ip.bind(lab);

const SYSCTLS = {
  // Without IPv6, interfaces send no router solicitations and listener reports, which would disturb measurements of idle subjects.
  "net/ipv6/conf/all/disable_ipv6": "1",
  "net/ipv6/conf/default/disable_ipv6": "1",
  // With br_netfilter, bridged frames would pass through the host's firewall, which costs the kernel a tenth of its rate.
  "net/bridge/bridge-nf-call-iptables": "0",
  "net/bridge/bridge-nf-call-ip6tables": "0",
  "net/bridge/bridge-nf-call-arptables": "0",
};

/** Creates a namespace in the lab. */
export async function namespace(short: string): Promise<void> {
  await useCubic(await lab.addNamespace(short, SYSCTLS));
}

const CONGESTION = "net.ipv4.tcp_congestion_control";
const ALLOWED = "net.ipv4.tcp_allowed_congestion_control";

/** Resolves when the host's allowed algorithms have been restored. */
let allowing = Promise.resolve();

/**
 * Makes every connection in the namespace start with cubic. Choosing cubic later, as iperf3 does after connecting, isn't enough: if the
 * host's default is BBR, its timer, which paces each frame, stays. A namespace may only use what the host allows everyone, so cubic is
 * allowed for a moment.
 */
async function useCubic(path: string) {
  if ((await run(inNamespace(path, ["sysctl", "-n", CONGESTION]))).trim() === "cubic") return;
  // Namespaces are also created in parallel. Each would revoke what the next one needs.
  const turn = allowing.then(() => allowCubic(path));
  allowing = turn.catch(() => {});
  await turn;
}

async function allowCubic(path: string) {
  const allowed = (await run(["sysctl", "-n", ALLOWED])).trim();
  await run(["sysctl", "-qw", `${ALLOWED}=${allowed} cubic`]);
  try {
    await run(inNamespace(path, ["sysctl", "-qw", `${CONGESTION}=cubic`]));
  } finally {
    await run(["sysctl", "-qw", `${ALLOWED}=${allowed}`]);
  }
}

/** Creates a veth between two namespaces. */
export async function veth(a: string, aName: string, b: string, bName: string): Promise<void> {
  await ip(a, [`link add name ${aName} type veth peer name ${bName} netns ${lab.namespaceName(b)}`]);
}

/**
 * Creates two connected hosts: `<prefix>a` at .1 and `<prefix>b` at .2 of `net`.
 * @param net "10.210.0"
 */
export async function twoHosts(prefix: string, net: string): Promise<void> {
  const [a, b] = [`${prefix}a`, `${prefix}b`];
  await namespace(a);
  await namespace(b);
  await veth(a, "underlay", b, "underlay");
  await ip(a, [`address add ${net}.1/24 dev underlay`, "link set underlay up"]);
  await ip(b, [`address add ${net}.2/24 dev underlay`, "link set underlay up"]);
}

const SEGMENTATION = ["tso", "tx-udp-segmentation", "tx-udp_tnl-segmentation", "tx-udp_tnl-csum-segmentation", "tx-gso-list"];

/**
 * Makes the link of `twoHosts` a plain NIC, as in most clouds: it segments neither UDP nor tunnels, and its receiver merges segments (GRO).
 * TSO is off too, because a veth only merges what comes from a device without it.
 */
export async function usePlainNics(prefix: string): Promise<void> {
  const features = [...SEGMENTATION.flatMap((feature) => [feature, "off"]), "gro", "on"];
  for (const side of ["a", "b"]) await at(prefix + side, ["ethtool", "-K", "underlay", ...features]);
}

/** Creates a container on the kernel's bridge. */
async function kernelContainer(host: string, name: string, address: string, mtu: number) {
  await namespace(name);
  await veth(host, `to-${name}`, name, "eth0");
  await ip(host, [`link set to-${name} master bridge0 mtu ${mtu} up`]);
  await ip(name, [`address add ${address}/24 dev eth0`, `link set eth0 mtu ${mtu} up`]);
}

export async function kernelOverlay(prefix: string, net: string, offloads: boolean): Promise<Subject> {
  await twoHosts(prefix, net);
  for (const [side, own, other] of [
    ["a", 1, 2],
    ["b", 2, 1],
  ]) {
    const host = `${prefix}${side}`;
    await ip(host, [
      "link add bridge0 type bridge",
      "link set bridge0 up",
      `link add vxlan0 type vxlan id ${VNI} local ${net}.${own} remote ${net}.${other} dstport ${KERNEL_VXLAN_PORT} dev underlay`,
      `link set vxlan0 master bridge0 mtu ${OVERLAY_MTU} up`,
    ]);
    await kernelContainer(host, `${host}1`, `10.211.0.${own}`, OVERLAY_MTU);
    if (!offloads) {
      await offloadsOff(host, ["underlay", "vxlan0", `to-${host}1`]);
      await offloadsOff(`${host}1`, ["eth0"]);
    }
  }
  const path = (side: string) => lab.namespacePath(`${prefix}${side}1`);
  const names = offloads
    ? { key: "kernel-vxlan", title: "kernel VXLAN" }
    : { key: "kernel-vxlan-plain", title: "kernel VXLAN, offloads off" };
  return { ...names, client: path("a"), server: path("b"), address: "10.211.0.2", daemons: [] };
}

async function offloadsOff(short: string, interfaces: string[]) {
  for (const name of interfaces) {
    // Sets features one at a time, because an interface rejects the whole command if it lacks one of them.
    for (const feature of OFFLOADS) await at(short, ["ethtool", "-K", name, feature, "off"]).catch(() => {});
    const features = await at(short, ["ethtool", "-k", name]);
    if (/^(tcp-segmentation-offload|generic-segmentation-offload|generic-receive-offload): on/m.test(features)) {
      throw new StepError(`the offloads of ${name} can't be switched off`, features);
    }
  }
}

export async function kernelBridge(): Promise<Subject> {
  await namespace("kl");
  await ip("kl", ["link add bridge0 type bridge", "link set bridge0 up"]);
  await kernelContainer("kl", "kl1", "10.212.0.1", 1500);
  await kernelContainer("kl", "kl2", "10.212.0.2", 1500);
  const [client, server] = [lab.namespacePath("kl1"), lab.namespacePath("kl2")];
  return { key: "kernel-bridge", title: "kernel bridge", client, server, address: "10.212.0.2", daemons: [] };
}

/** The checkouts of hosts that run another build. */
const checkouts = new Map<string, string>();

const programOf = (host: string) => join(checkouts.get(host) ?? ROOT, "bin/weft");

/** Runs the CLI against a host's daemon. */
export const weft = (host: string, argv: string[]): Promise<string> => run([programOf(host), "--socket", socketOf(host), ...argv]);

export const socketOf = (host: string): string => join(lab.folder, host, "weft.sock");

/**
 * Starts a daemon whose sandboxes get the fast path in the lab's namespaces, as Docker's containers do by default.
 * @param underlay its address, null: none
 * @param more flags
 */
export const startDaemon = (host: string, underlay: string | null, more: string[] = []): Promise<number> =>
  startDefaultDaemon(host, underlay, [...more, "--set", "datapath.trustContainers=true"]);

/** Starts a daemon with no other settings than those in `more`, and waits until it is ready. */
export async function startDefaultDaemon(host: string, underlay: string | null, more: string[] = []): Promise<number> {
  const folder = join(lab.folder, host);
  mkdirSync(folder, { recursive: true });
  const log = join(folder, "daemon.log");
  const argv = [programOf(host), "daemon", "--state-dir", join(folder, "state"), "--socket", socketOf(host), "--node-name", host, ...more];
  if (underlay !== null) argv.push("--underlay-address", underlay);
  const pid = lab.start(lab.namespacePath(host), argv, { log });
  try {
    await weft(host, ["status", "--wait", "15s"]);
  } catch (error) {
    throw new StepError(`the daemon of ${host} does not serve: ${(error as Error).message}`, readFileSync(log, "utf8"));
  }
  return pid;
}

/** Starts the daemons of `twoHosts`, with the first as the manager of their cluster. Returns their pids. */
export async function startCluster(prefix: string, net: string, start: typeof startDaemon = startDaemon): Promise<number[]> {
  const manager = `${prefix}a`;
  const worker = `${prefix}b`;
  const daemons = [await start(manager, `${net}.1`), await start(worker, `${net}.2`)];
  await weft(manager, ["cluster", "init"]);
  const token = (await weft(manager, ["cluster", "token", "worker", "-q"])).trim();
  await weft(worker, ["cluster", "join", "--token", token, `${net}.1`]);
  return daemons;
}

/** Creates a sandbox in a namespace of its own. Returns the path of that namespace, and its address. */
async function ownSandbox(host: string, network: string, name: string) {
  await soon(() => weft(host, ["sandbox", "create", "--network", network, name]));
  const [{ NetworkSettings }] = JSON.parse(await weft(host, ["sandbox", "inspect", name]));
  const path: string = NetworkSettings.SandboxKey;
  const address: string = NetworkSettings.Networks[network].IPAddress;
  await useCubic(path);
  return { path, address };
}

/** Creates an overlay with a client on the first host, and a server on the second unless `serverSide` is "a". */
type CreateOverlay = (name: string, options?: string[], serverSide?: "a" | "b") => Promise<Subject>;

/** Creates a cluster of two hosts with the default settings. */
export async function defaultCluster(prefix: string, net: string, createHosts: typeof twoHosts = twoHosts): Promise<CreateOverlay> {
  await createHosts(prefix, net);
  const daemons = await startCluster(prefix, net, startDefaultDaemon);
  return async (name, options = [], serverSide = "b") => {
    await weft(`${prefix}a`, ["network", "create", "-d", "overlay", ...options, name]);
    const client = await ownSandbox(`${prefix}a`, name, `${name}-client`);
    const server = await ownSandbox(prefix + serverSide, name, `${name}-server`);
    await soon(() => run(inNamespace(client.path, ["ping", "-c1", "-W1", server.address])));
    return { key: name, title: name, client: client.path, server: server.path, address: server.address, daemons };
  };
}

/** The options of a network without encryption. */
export const PLAIN = ["--opt", "encrypted=false"];

/**
 * Creates a cluster with the default settings. Returns the path on a plain and on an encrypted overlay.
 * @param checkout of another build
 */
export async function weftPair(prefix: string, net: string, checkout?: string, createHosts?: typeof twoHosts): Promise<Subject[]> {
  if (checkout !== undefined) for (const side of ["a", "b"]) checkouts.set(`${prefix}${side}`, checkout);
  const overlay = await defaultCluster(prefix, net, createHosts);
  // Earlier builds don't encrypt by default.
  return [await overlay("plain", PLAIN), await overlay("encrypted", ["--opt", "encrypted"])];
}

/**
 * Creates two static peers with the default settings. Returns the path on their encrypted overlay.
 * @param checkout of another build
 */
export async function staticPair(prefix: string, net: string, checkout?: string): Promise<Subject> {
  const hosts = [`${prefix}a`, `${prefix}b`] as const;
  if (checkout !== undefined) for (const host of hosts) checkouts.set(host, checkout);
  await twoHosts(prefix, net);
  const daemons = [await startDefaultDaemon(hosts[0], `${net}.1`), await startDefaultDaemon(hosts[1], `${net}.2`)];
  const keyFile = join(lab.folder, `${prefix}.key`);
  // The flag is for comparisons with 0.7.0, which makes no handshakes without it.
  writeFileSync(keyFile, await weft(hosts[0], ["cluster", "keys", "new", "--handshake"]), { mode: 0o600 });
  const options = ["--opt", "encrypted", "-o", `com.docker.network.driver.overlay.vxlanid_list=${VNI}`];
  for (const [index, host] of hosts.entries()) {
    const addresses = ["--subnet", "10.213.1.0/24", "--ip-range", `10.213.1.${128 * index}/25`];
    await weft(host, ["network", "create", "-d", "overlay", ...addresses, ...options, "bench"]);
    await weft(host, ["peer", "add", "--key-file", keyFile, `${net}.${2 - index}`]);
  }
  const client = await ownSandbox(hosts[0], "bench", "client");
  const server = await ownSandbox(hosts[1], "bench", "server");
  await soon(() => run(inNamespace(client.path, ["ping", "-c1", "-W1", server.address])));
  return { key: prefix, title: "Weft", client: client.path, server: server.path, address: server.address, daemons };
}

async function engineSubjects(): Promise<Subject[]> {
  const daemons = await staticPeers("w", "10.210.0", ENGINE);
  await localPair("wa");
  const path = lab.namespacePath.bind(lab);
  return [
    {
      key: "engine-overlay",
      title: "Weft overlay, engine alone",
      client: path("wa1"),
      server: path("wb1"),
      address: "10.213.0.12",
      daemons,
    },
    {
      key: "engine-bridge",
      title: "Weft bridge, engine alone",
      client: path("wa2"),
      server: path("wa3"),
      address: "10.214.0.12",
      daemons: daemons.slice(0, 1),
    },
  ];
}

/** Creates two sandboxes on a bridge network of the host: `<host>2` and `<host>3`. */
async function localPair(host: string) {
  await weft(host, ["network", "create", "-d", "bridge", "--subnet", "10.214.0.0/24", "bench-local"]);
  for (const [name, last] of [
    [`${host}2`, 11],
    [`${host}3`, 12],
  ] as const) {
    await namespace(name);
    const path = lab.namespacePath(name);
    await weft(host, ["sandbox", "create", "--netns", path, "--network", `bench-local,ip=10.214.0.${last}`, name]);
  }
}

/** The engine forwards all packets. */
const ENGINE = ["--set", "datapath.kernel=false"];

/** The paths of ordinary hosts, where the kernel forwards known flows. */
async function weftSubjects(): Promise<Subject[]> {
  const daemons = await staticPeers("n", "10.224.0", []);
  await localPair("na");
  const path = lab.namespacePath.bind(lab);
  const [overlay, bridge] = [
    { key: "weft-overlay", title: "Weft overlay", address: "10.213.0.12" },
    { key: "weft-bridge", title: "Weft bridge", address: "10.214.0.12" },
  ];
  return [
    { ...overlay, client: path("na1"), server: path("nb1"), daemons },
    { ...bridge, client: path("na2"), server: path("na3"), daemons: daemons.slice(0, 1) },
  ];
}

/**
 * Creates two hosts without a cluster, each with a daemon and a sandbox on a plain overlay. Returns the daemons' pids.
 * @param more arguments for the daemons
 */
async function staticPeers(prefix: string, net: string, more: string[]) {
  await twoHosts(prefix, net);
  const daemons = [await startDaemon(`${prefix}a`, `${net}.1`, more), await startDaemon(`${prefix}b`, `${net}.2`, more)];
  for (const [side, other] of [
    ["a", 2],
    ["b", 1],
  ]) {
    const host = `${prefix}${side}`;
    const options = [...PLAIN, "-o", `com.docker.network.driver.overlay.vxlanid_list=${VNI}`];
    await weft(host, ["network", "create", "-d", "overlay", "--subnet", "10.213.0.0/24", ...options, "bench"]);
    await weft(host, ["peer", "add", `${net}.${other}`]);
    await namespace(`${host}1`);
    const attach = `bench,ip=10.213.0.${side === "a" ? 11 : 12}`;
    await weft(host, ["sandbox", "create", "--netns", lab.namespacePath(`${host}1`), "--network", attach, `${host}1`]);
  }
  return daemons;
}

/** The overlay between two daemons that only send VXLAN. */
async function withoutWholeFrames(): Promise<Subject> {
  const daemons = await staticPeers("x", "10.223.0", [...ENGINE, "--set", "datapath.wholeFrames=false"]);
  const [client, server] = [lab.namespacePath("xa1"), lab.namespacePath("xb1")];
  return { key: "weft-vxlan", title: "Weft overlay, VXLAN alone", client, server, address: "10.213.0.12", daemons };
}

const PUBLISHED = "5201"; // iperf3's
const BRIDGE = "bridge0";

/**
 * Starts a daemon that publishes a port of a sandbox. Returns its pid.
 * @param more arguments
 */
async function publisher(host: string, more: string[]) {
  const pid = await startDaemon(host, null, more);
  const name = `com.docker.network.bridge.name=${BRIDGE}`;
  await weft(host, ["network", "create", "--subnet", "10.218.0.0/24", "--ipv6=false", "-o", name, "bench"]);
  await namespace(`${host}1`);
  const attach = ["--network", "bench,ip=10.218.0.2", "-p", `${PUBLISHED}:${PUBLISHED}`];
  await weft(host, ["sandbox", "create", "--netns", lab.namespacePath(`${host}1`), ...attach, `${host}1`]);
  return pid;
}

/**
 * Creates a client outside, a host that publishes a port, and a server on its bridge. The host for the kernel gets a copy of the rules that
 * Weft created on its own host. They work because the bridge has the same name and addresses.
 */
async function published(): Promise<Subject[]> {
  for (const [host, out] of [
    ["wp", "wpo"],
    ["np", "npo"],
    ["kp", "kpo"],
  ] as const) {
    await namespace(host);
    await namespace(out);
    await veth(host, "outside", out, "eth0");
    await ip(host, ["address add 10.217.0.1/24 dev outside", "link set outside up"]);
    await ip(out, ["address add 10.217.0.2/24 dev eth0", "link set eth0 up"]);
  }
  const daemons = [await publisher("wp", ENGINE), await publisher("np", [])];

  await ip("kp", [`link add ${BRIDGE} type bridge`, `address add 10.218.0.1/24 dev ${BRIDGE}`, `link set ${BRIDGE} up`]);
  await kernelContainer("kp", "kp1", "10.218.0.2", 1500);
  await ip("kp1", ["route add default via 10.218.0.1"]);
  const rules = await at("wp", ["nft", "list", "table", "inet", "weft"]);
  await lab.run("kp", ["nft", "-f", "-"], { input: rules });
  await at("kp", ["sysctl", "-qw", "net.ipv4.ip_forward=1"]);
  const path = lab.namespacePath.bind(lab);
  const each = [
    {
      key: "engine-published",
      title: "Weft, published port, engine alone",
      client: path("wpo"),
      server: path("wp1"),
      daemons: daemons.slice(0, 1),
    },
    {
      key: "weft-published",
      title: "Weft, published port",
      client: path("npo"),
      server: path("np1"),
      daemons: daemons.slice(1),
    },
    { key: "kernel-published", title: "kernel bridge, same rules", client: path("kpo"), server: path("kp1"), daemons: [] },
  ];
  return each.map((one) => ({ ...one, address: "10.217.0.1" }));
}

/** The subjects that share their hosts, and the function that creates them. */
const GROUPS: [keys: string[], create: () => Promise<Subject | Subject[]>][] = [
  [["engine-overlay", "engine-bridge"], engineSubjects],
  [["kernel-vxlan"], () => kernelOverlay("k", "10.215.0", true)],
  [["kernel-vxlan-plain"], () => kernelOverlay("p", "10.216.0", false)],
  [["kernel-bridge"], kernelBridge],
  [["weft-vxlan"], withoutWholeFrames],
  [["weft-overlay", "weft-bridge"], weftSubjects],
  [["bare-relay"], () => relaySubject({ lab, namespace, twoHosts, ip })],
  [["engine-published", "weft-published", "kernel-published"], published],
  [["service", "direct", "nftables", "haproxy"], () => balancerSubjects({ lab, namespace, ip, at, kernelContainer, startDaemon, weft })],
];

/** The subjects that need no daemon of Weft. */
export const KERNEL_SUBJECTS = ["kernel-vxlan", "kernel-vxlan-plain", "kernel-bridge"];

/** Creates the subjects with these keys, and checks that each path works. */
export async function buildSubjects(wanted: string[]): Promise<Subject[]> {
  const created = [];
  for (const [keys, create] of GROUPS) if (keys.some((key) => wanted.includes(key))) created.push(await create());
  const subjects = created.flat().filter(({ key }) => wanted.includes(key));
  for (const subject of subjects) {
    await run(inNamespace(subject.client, ["ping", "-q", "-c", "2", "-i", "0.2", "-W", "2", subject.address])).catch((error) => {
      throw new StepError(`${subject.title}: ${subject.address} does not answer to ping`, error instanceof StepError ? error.output : "");
    });
  }
  return subjects;
}
