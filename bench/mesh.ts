// What does it cost that a client comes by another host than the one that has the member? A service of a cluster publishes its ports, and
// the client asks either host. TCP and new connections, both ways in turn, with the CPU time of each daemon:
//
//   through the mesh   client ══ host a ══ VXLAN ══ host b ── member
//   straight           client ═══════════════════ host b ── member
//
// The kernel does the same with its own address translation, routes and VXLAN, and one member that never changes. All share the cores of
// this machine, so the way through two hosts is slower wherever it needs all of them. Therefore there are two more figures. Where
// host a and the client have one core, and host b and the member the other, none takes the other's time. At a limited rate none is short of
// time. Then the rate that arrives tells what the way itself can carry, and the CPU time is what two hosts would pay.
import { inNamespace } from "../scripts/lab/netns.ts";
import { run } from "../scripts/steps.mjs";
import { DIRECT_PORT, HTTP_PORT, IPERF_PORT, serveHttp } from "./balancers.ts";
import { processSeconds } from "./cpu.ts";
import { newConnections } from "./service.ts";
import { throughput } from "./tcp.ts";
import { soon } from "./time.ts";
import { ip, lab, namespace, type Subject, startCluster, twoHosts, veth, weft } from "./topology.ts";

export const MESH = "by another host";
export const STRAIGHT = "by the member's host";
export const KERNEL_MESH = "kernel, by another host";
export const KERNEL_STRAIGHT = "kernel, by the member's host";
export const subjects = [MESH, STRAIGHT, KERNEL_MESH, KERNEL_STRAIGHT];

export const metrics = {
  gbps1: { title: "TCP to a port of the cluster, 1 stream", unit: "Gbit/s", digits: 2 },
  machineSecondsPerGb: { title: "CPU time per GB, whole machine", unit: "s", digits: 3 },
  nearSecondsPerGb: { title: "... of it the daemon of host a", unit: "s", digits: 3 },
  farSecondsPerGb: { title: "... of it the daemon of host b, which has the member", unit: "s", digits: 3 },
  ownCoreGbps: { title: "TCP to a port of the cluster, where each host has a core of its own", unit: "Gbit/s", digits: 2 },
  pacedGbps: { title: "TCP to a port of the cluster at 1 Gbit/s", unit: "Gbit/s", digits: 3 },
  requests: { title: "HTTP requests to a port of the cluster, each by a new connection", unit: "1/s", digits: 0 },
  nearMicroseconds: { title: "CPU time for each, the daemon of host a", unit: "us", digits: 1 },
  farMicroseconds: { title: "CPU time for each, the daemon of host b", unit: "us", digits: 1 },
};

const CLIENT = "mo";
const MEMBER = "mb1";
const PACE = ["--bitrate", "1G"];
/** The client's core and the member's. */
const CORES = ["--affinity", "0,1"];

let prepared: Promise<Record<string, Subject>> | undefined;

async function prepare() {
  await twoHosts("m", "10.222.0");
  await namespace(CLIENT);
  for (const [host, net] of Object.entries({ ma: "10.222.1", mb: "10.222.2" })) {
    await veth(host, "outside", CLIENT, host);
    await ip(host, [`address add ${net}.1/24 dev outside`, "link set outside up"]);
    await ip(CLIENT, [`address add ${net}.2/24 dev ${host}`, `link set dev ${host} up`]);
  }
  const daemons = await startCluster("m", "10.222.0");
  // The kernel's VXLAN is plain too.
  const plain = ["network", "create", "-d", "overlay", "--opt", "encrypted=false"];
  await weft("ma", [...plain, "front"]);
  await weft("ma", [...plain, "--ingress", "--ipv6", "ingress"]);
  // Each path has its own HTTP port, because the member's kernel remembers the client's ports at the others for a while.
  const ports = [IPERF_PORT, HTTP_PORT, DIRECT_PORT].flatMap((port) => ["-p", `${port}:${port}`]);
  await weft("ma", ["service", "create", "--network", "front", ...ports, "web"]);
  await namespace(MEMBER);
  await soon(() => weft("mb", ["sandbox", "create", "--netns", lab.namespacePath(MEMBER), "--service", "web", MEMBER]));
  serveHttp(lab, MEMBER);
  const path = { client: lab.namespacePath(CLIENT), server: lab.namespacePath(MEMBER), daemons };
  const both = {
    [MESH]: { ...path, key: MESH, title: MESH, address: "10.222.1.1", httpPort: HTTP_PORT },
    [STRAIGHT]: { ...path, key: STRAIGHT, title: STRAIGHT, address: "10.222.2.1", httpPort: DIRECT_PORT },
  };
  for (const { client, address, httpPort } of Object.values(both)) {
    await soon(() => run(inNamespace(client, ["curl", "-sf", "-m", "1", `http://${address}:${httpPort}/`])));
  }
  return both;
}

/**
 * The kernel's counterpart. Each host translates the address of its port to the member's. The client has a separate address for each host,
 * which brings the answers back.
 */
async function prepareKernel(): Promise<Record<string, Subject>> {
  const [client, member] = ["no", "nb1"];
  await twoHosts("n", "10.223.0");
  await namespace(client);
  await namespace(member);
  await veth("nb", "to-member", member, "eth0");
  await ip("nb", ["address add 10.223.4.1/24 dev to-member", "link set to-member up"]);
  await ip(member, ["address add 10.223.4.2/24 dev eth0", "link set eth0 up", "route add default via 10.223.4.1"]);
  for (const [host, own, other, behind] of [
    ["na", 1, 2, "10.223.4.0/24"],
    ["nb", 2, 1, "10.223.1.0/24"],
  ] as const) {
    await veth(host, "outside", client, host);
    await ip(client, [`address add 10.223.${own}.2/24 dev ${host}`, `link set ${host} up`]);
    await ip(host, [
      `address add 10.223.${own}.1/24 dev outside`,
      "link set outside up",
      `link add vxlan0 type vxlan id 4244 local 10.223.0.${own} remote 10.223.0.${other} dstport 8473 dev underlay`,
      `address add 10.223.3.${own}/24 dev vxlan0`,
      "link set vxlan0 up",
      `route add ${behind} via 10.223.3.${other}`,
    ]);
    const path = lab.namespacePath(host);
    await run(inNamespace(path, ["sysctl", "-qw", "net.ipv4.ip_forward=1"]));
    const published = [IPERF_PORT, HTTP_PORT, DIRECT_PORT].join(", ");
    const rules = `table ip bench {
  chain prerouting { type nat hook prerouting priority dstnat; iifname "outside" tcp dport { ${published} } dnat to 10.223.4.2; }
  chain forward { type filter hook forward priority filter; tcp flags syn tcp option maxseg size set rt mtu; }
}`;
    await run(inNamespace(path, ["nft", "-f", "-"]), { input: rules });
  }
  serveHttp(lab, member);
  const path = { client: lab.namespacePath(client), server: lab.namespacePath(member), daemons: [] };
  return {
    [KERNEL_MESH]: { ...path, key: KERNEL_MESH, title: KERNEL_MESH, address: "10.223.1.1", httpPort: HTTP_PORT },
    [KERNEL_STRAIGHT]: { ...path, key: KERNEL_STRAIGHT, title: KERNEL_STRAIGHT, address: "10.223.2.1", httpPort: DIRECT_PORT },
  };
}

/** Pins each daemon to these cores. */
const pin = (daemons: readonly number[], cores: readonly string[]) =>
  Promise.all(daemons.map((pid, n) => run(["taskset", "--all-tasks", "--pid", "--cpu-list", cores[n] ?? "", String(pid)])));

/** Creates them once. */
export function paths(): Promise<Record<string, Subject>> {
  prepared ??= Promise.all([prepare(), prepareKernel()]).then(([weft, kernel]) => ({ ...weft, ...kernel }));
  return prepared;
}

export async function measure(subject: string, { seconds }: { seconds: number }): Promise<Record<string, number>> {
  const path = (await paths())[subject]!;
  const full = await throughput(path, 1, seconds);
  const paced = await throughput(path, 1, seconds, PACE);
  await pin(path.daemons, ["0", "1"]);
  const apart = await throughput(path, 1, seconds, CORES).finally(() => pin(path.daemons, ["0-1", "0-1"]));
  const before = path.daemons.map(processSeconds);
  const requests = await newConnections(path, seconds);
  const common = {
    gbps1: full.gbps,
    machineSecondsPerGb: full.machineSecondsPerGb,
    ownCoreGbps: apart.gbps,
    pacedGbps: paced.gbps,
    requests,
  };
  if (path.daemons.length === 0) return common;
  const [near, far] = path.daemons.map((pid, n) => ((processSeconds(pid) - (before[n] ?? 0)) * 1e6) / (requests * seconds));
  return {
    ...common,
    nearSecondsPerGb: full.eachSecondsPerGb[0] ?? Number.NaN,
    farSecondsPerGb: full.eachSecondsPerGb[1] ?? Number.NaN,
    nearMicroseconds: near ?? Number.NaN,
    farMicroseconds: far ?? Number.NaN,
  };
}
