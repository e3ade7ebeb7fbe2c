// How fast is TCP between sandboxes of two hosts on a routed network, directly over the hosts' link and inside VXLAN? The kernel does the
// same with a veth for each TAP, and the same routes. On the third way, the same client calls a program of the other host, so its packets
// cross one engine instead of two.
//
//   client ── host a ══ underlay veth, MTU 1500 ══ host b ── server
import { inNamespace } from "../scripts/lab/netns.ts";
import { run, StepError } from "../scripts/steps.mjs";
import { throughput } from "./tcp.ts";
import { soon } from "./time.ts";
import { ip, lab, namespace, type Subject, startCluster, twoHosts, veth, weft } from "./topology.ts";

export const DIRECT = "directly";
export const WRAPPED = "by VXLAN";
export const PROGRAM = "to a program of the host";
export const KERNEL_DIRECT = "kernel, directly";
export const KERNEL_WRAPPED = "kernel, by VXLAN";
export const KERNEL_PROGRAM = "kernel, to a program of the host";
export const subjects = [DIRECT, KERNEL_DIRECT, WRAPPED, KERNEL_WRAPPED, PROGRAM, KERNEL_PROGRAM];

export const metrics = {
  gbps1: { title: "TCP between ranges, 1 stream", unit: "Gbit/s", digits: 2 },
  machineSecondsPerGb: { title: "CPU time per GB, whole machine", unit: "s", digits: 3 },
  daemonSecondsPerGb: { title: "... of it the daemons", unit: "s", digits: 3 },
};

let prepared: Promise<Record<string, Subject>> | undefined;

async function prepare() {
  await twoHosts("r", "10.224.0");
  const daemons = await startCluster("r", "10.224.0");
  const networks = { plain: "auto", wrapped: "always" };
  for (const [name, encapsulate] of Object.entries(networks))
    await weft("ra", ["network", "create", "-d", "routed", "--encapsulate", encapsulate, name]);
  for (const host of ["ra", "rb"]) {
    const box = `${host}1`;
    await namespace(box);
    const all = Object.keys(networks).flatMap((name) => ["--network", name]);
    await soon(() => weft(host, ["sandbox", "create", "--netns", lab.namespacePath(box), ...all, box]));
  }
  const [server] = JSON.parse(await weft("rb", ["sandbox", "inspect", "rb1"]));
  const address = (name: string) => server.NetworkSettings.Networks[name].IPAddress;
  await soon(async () => {
    const route = await lab.run("ra", ["ip", "route", "get", address("plain")]);
    if (!route.includes(" dev underlay ")) throw new StepError("the hosts don't go directly", route);
  });
  const path = { client: lab.namespacePath("ra1"), server: lab.namespacePath("rb1"), daemons };
  return {
    [DIRECT]: { ...path, key: DIRECT, title: DIRECT, address: address("plain") },
    [WRAPPED]: { ...path, key: WRAPPED, title: WRAPPED, address: address("wrapped") },
    [PROGRAM]: { ...path, key: PROGRAM, title: PROGRAM, address: "10.224.0.2", server: lab.namespacePath("rb") },
  };
}

/** The client and the server have a separate address for each path. */
async function prepareKernel(): Promise<Record<string, Subject>> {
  await twoHosts("s", "10.225.0");
  for (const [host, own, other] of [
    ["sa", 1, 2],
    ["sb", 2, 1],
  ] as const) {
    const box = `${host}1`;
    await namespace(box);
    await veth(host, "to-box", box, "eth0");
    await ip(host, [
      `address add 10.226.${own}.1/24 dev to-box`,
      `address add 10.227.${own}.1/24 dev to-box`,
      "link set to-box up",
      `route add 10.226.${other}.0/24 via 10.225.0.${other}`,
      `link add vxlan0 type vxlan id 4245 local 10.225.0.${own} remote 10.225.0.${other} dstport 8474 dev underlay`,
      `address add 10.227.0.${own}/24 dev vxlan0`,
      "link set vxlan0 mtu 1450 up",
      `route add 10.227.${other}.0/24 via 10.227.0.${other}`,
    ]);
    await ip(box, [
      `address add 10.226.${own}.2/24 dev eth0`,
      `address add 10.227.${own}.2/24 dev eth0`,
      "link set eth0 up",
      `route add default via 10.226.${own}.1`,
      `route add 10.227.0.0/16 via 10.227.${own}.1 src 10.227.${own}.2`,
    ]);
    const rules = `table ip bench {
  chain forward { type filter hook forward priority filter; tcp flags syn tcp option maxseg size set rt mtu; }
  chain postrouting { type nat hook postrouting priority srcnat; ip daddr 10.225.0.0/24 oifname "underlay" masquerade; }
}`;
    const at = lab.namespacePath(host);
    await run(inNamespace(at, ["sysctl", "-qw", "net.ipv4.ip_forward=1"]));
    await run(inNamespace(at, ["nft", "-f", "-"]), { input: rules });
  }
  const path = { client: lab.namespacePath("sa1"), server: lab.namespacePath("sb1"), daemons: [] };
  return {
    [KERNEL_DIRECT]: { ...path, key: KERNEL_DIRECT, title: KERNEL_DIRECT, address: "10.226.2.2" },
    [KERNEL_WRAPPED]: { ...path, key: KERNEL_WRAPPED, title: KERNEL_WRAPPED, address: "10.227.2.2" },
    [KERNEL_PROGRAM]: { ...path, key: KERNEL_PROGRAM, title: KERNEL_PROGRAM, address: "10.225.0.2", server: lab.namespacePath("sb") },
  };
}

/** Creates them once. */
export function paths(): Promise<Record<string, Subject>> {
  prepared ??= Promise.all([prepare(), prepareKernel()]).then(([weft, kernel]) => ({ ...weft, ...kernel }));
  return prepared;
}

export async function measure(subject: string, { seconds }: { seconds: number }): Promise<Record<string, number>> {
  const route = (await paths())[subject]!;
  const { gbps, machineSecondsPerGb, daemonSecondsPerGb } = await throughput(route, 1, seconds);
  return { gbps1: gbps, machineSecondsPerGb, ...(route.daemons.length > 0 ? { daemonSecondsPerGb } : {}) };
}
