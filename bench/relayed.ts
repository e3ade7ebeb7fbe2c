// How fast is TCP between two laptops that reach each other by a manager only, against the slower of the two ways of which theirs consists?
// And what do laptops send that have nothing to do?
//
//   laptop ── NAT ══ link ══ NAT ── laptop
//                     ║
//                  manager
import { setTimeout as wait } from "node:timers/promises";
import { connect } from "../scripts/lab/link.ts";
import { inNamespace } from "../scripts/lab/netns.ts";
import { run, StepError } from "../scripts/steps.mjs";
import { throughput } from "./tcp.ts";
import { soon } from "./time.ts";
import { ip, lab, namespace, type Subject, startDaemon, veth, weft } from "./topology.ts";

export const RELAYED = "by a manager";
export const HALF = "between laptop and manager, the slower direction";
const IDLE = "idle laptops";
export const subjects = [IDLE, RELAYED, HALF];

export const metrics = {
  gbps1: { title: "TCP of laptops, 1 stream", unit: "Gbit/s", digits: 2 },
  machineSecondsPerGb: { title: "CPU time per GB, whole machine", unit: "s", digits: 3 },
  datagrams: { title: "UDP datagrams of a laptop, both directions", unit: "1/s", digits: 2 },
};

const MANAGER = { name: "ym", address: "10.229.0.1" };
/** The first two have traffic; the others are idle. */
const LAPTOPS = Array.from({ length: 6 }, (_, n) => ({ name: `y${n}`, router: { name: `y${n}r`, address: `10.229.0.${n + 11}` } }));
const NETWORK = "bench-laptops";
/** More than the machine forwards. */
const LIMIT = ["--set", "relay.mbit=100000"];
const IDLE_MS = 40_000;

/** Uses a different port for each destination, which prevents a direct path between the laptops. */
const RULES = `table ip bench {
  counter datagrams { }
  chain forward { type filter hook forward priority filter; meta l4proto udp counter name datagrams; }
  chain postrouting { type nat hook postrouting priority srcnat; oifname "eth0" meta l4proto { tcp, udp } masquerade fully-random; }
}`;

let prepared: Promise<Subject[]> | undefined;

/** Returns the path between the laptops, and its two halves. */
async function prepare() {
  const hosts = [MANAGER, ...LAPTOPS.map(({ router }) => router)];
  for (const { name } of hosts) await namespace(name);
  await connect(lab, "ylink", hosts);
  const daemons = [await startDaemon(MANAGER.name, MANAGER.address, LIMIT)];
  await weft(MANAGER.name, ["cluster", "init"]);
  await weft(MANAGER.name, ["network", "create", "-d", "overlay", "--opt", "encrypted", "--subnet", "10.230.0.0/24", NETWORK]);
  const token = (await weft(MANAGER.name, ["cluster", "token", "worker", "-q"])).trim();
  const boxes = [await box(MANAGER.name)];
  for (const { name, router } of LAPTOPS) {
    await namespace(name);
    await veth(name, "eth0", router.name, "inside");
    await ip(router.name, ["address add 10.0.2.2/24 dev inside", "link set inside up"]);
    await ip(name, ["address add 10.0.2.15/24 dev eth0", "link set eth0 up", "route add default via 10.0.2.2"]);
    await lab.run(router.name, ["sysctl", "-qw", "net.ipv4.ip_forward=1"]);
    await lab.run(router.name, ["nft", "-f", "-"], { input: RULES });
    daemons.push(await startDaemon(name, null));
    await weft(name, ["cluster", "join", "--token", token, MANAGER.address]);
    boxes.push(await box(name));
  }
  const [manager, one, two] = boxes as [Box, Box, Box];
  return [
    [one, two],
    [one, manager],
    [manager, two],
  ].map(([from, to]) => {
    const [client, server] = [from, to] as [Box, Box];
    const title = `${client.name} to ${server.name}`;
    return { key: title, title, client: client.path, server: server.path, address: server.address, daemons };
  });
}

export type Box = Awaited<ReturnType<typeof box>>;

/** Creates a sandbox on a host. */
async function box(host: string) {
  const name = `${host}1`;
  await namespace(name);
  const path = lab.namespacePath(name);
  await soon(() => weft(host, ["sandbox", "create", "--netns", path, "--network", NETWORK, name]));
  const [{ NetworkSettings }] = JSON.parse(await weft(host, ["sandbox", "inspect", name]));
  return { name, path, address: NetworkSettings.Networks[NETWORK].IPAddress as string };
}

/** How many datagrams the routers of idle laptops have forwarded. */
async function forwarded() {
  const texts = await Promise.all(
    LAPTOPS.slice(2).map(({ router }) => lab.run(router.name, ["nft", "list", "counter", "ip", "bench", "datagrams"])),
  );
  return texts.reduce((sum, text) => sum + Number(/packets (\d+)/.exec(text)?.[1]), 0);
}

export async function measure(subject: string, { seconds }: { seconds: number }): Promise<Record<string, number>> {
  prepared ??= prepare();
  const [relayed, ...halves] = await prepared;
  if (relayed === undefined) throw new StepError("there is no way to measure");
  if (subject === IDLE) {
    await wait(IDLE_MS / 4); // the work that follows a join
    const before = await forwarded();
    await wait(IDLE_MS);
    return { datagrams: ((await forwarded()) - before) / (LAPTOPS.length - 2) / (IDLE_MS / 1000) };
  }
  const figures = [];
  for (const path of subject === RELAYED ? [relayed] : halves) {
    await soon(() => run(inNamespace(path.client, ["ping", "-c", "1", "-W", "1", path.address])));
    const { gbps, machineSecondsPerGb } = await throughput(path, 1, seconds);
    figures.push({ gbps1: gbps, machineSecondsPerGb });
  }
  return figures.sort((a, b) => a.gbps1 - b.gbps1)[0]!;
}
