// What happens to veths and gateways while the kernel forwards flows by them: interfaces are deleted, switched off and renamed, namespaces
// disappear, and networks are removed.
import { basename } from "node:path";
import { afterAll, afterEach, beforeAll, expect, test } from "vitest";
import { vethsPath } from "../../src/config/defaults.ts";
import { Daemon, eventually } from "../support/daemon.ts";
import { Host, Lab, must } from "../support/hosts.ts";
import { sequence, servers } from "../support/traffic/traffic.ts";

const lab = new Lab();
let daemon: Daemon;
let a: Host;
let b: Host;
let veths: Host;
/** The gateway of the network. */
let gateway = "";

beforeAll(async () => {
  const args = ["--set", "datapath.trustContainers=true"];
  daemon = await Daemon.start(lab, await lab.host("h"), { args });
  veths = new Host(vethsPath(daemon.stateDir));
  await daemon.must("network", "create", "--subnet", "10.84.0.0/24", "lab");
  for (const [i, name] of ["a", "b"].entries()) await daemon.must("sandbox", "create", "--network", `lab,ip=10.84.0.1${i + 1}`, name);
  [a, b] = (await daemon.enterAll("a", "b")) as [Host, Host];
  await servers(lab, b);
  gateway = (await daemon.host.links()).find(({ ifname }) => ifname.startsWith("br-"))!.ifname;
});
afterEach(() => daemon?.law());
afterAll(() => lab.dispose());

const byKernel = async (): Promise<number> => Number((await daemon.figures()).counters["kernel-forwarded"]);

/** Waits until datagrams to b come back, and the kernel forwards them. */
async function flows(datagrams: { readonly stdout: string }): Promise<void> {
  const [before, from] = [await byKernel(), datagrams.stdout.length];
  await eventually("datagrams come back", () => datagrams.stdout.length > from + 100, 10_000);
  await eventually("the kernel forwards them", async () => (await byKernel()) > before + 20, 10_000);
}

async function disturb(from: Host, command: string): Promise<void> {
  const datagrams = sequence(lab, from, "10.84.0.12", 2);
  await flows(datagrams);
  await from.must(["sh", "-ec", command]);
  await new Promise((resolve) => setTimeout(resolve, 100));
  // A renamed gateway works until the daemon replaces it, which may be a second later.
  await eventually("the gateway has its name", async () => (await daemon.host.links()).some(({ ifname }) => ifname === gateway), 10_000);
  await flows(datagrams);
  await datagrams.end();
}

test.each([
  ["deleted", () => "ip link delete eth0"],
  ["switched off and on", () => "ip link set eth0 down; sleep 0.1; ip link set eth0 up"],
  ["renamed", () => "ip link set eth0 down; ip link set eth0 name lan; ip link set lan up"],
])("the interface of a sandbox is %s", async (_what, command) => {
  await disturb(a, command());
  // The next daemon would look for it by its name.
  await a.execute(["sh", "-c", "ip link set lan down && ip link set lan name eth0 && ip link set eth0 up"]);
});

test.each([
  ["deleted", () => `ip link delete ${gateway}`],
  ["switched off", () => `ip link set ${gateway} down`],
  ["renamed", () => `ip link set ${gateway} down; ip link set ${gateway} name mine0 up`],
  [
    "in a bridge for a moment",
    () => `ip link add br0 type bridge; ip link set ${gateway} master br0; ip link set ${gateway} nomaster; ip link del br0`,
  ],
])("a gateway is %s", async (_what, command) => {
  await disturb(daemon.host, command());
});

const veth = "$(ip -o link | grep -o 'wfcable[0-9]*' | tail -1)";
test.each([
  ["deleted", `ip link delete ${veth}`],
  ["switched off", `ip link set ${veth} down`],
  ["renamed", `c=${veth}; ip link set $c down; ip link set $c name mine1 up`],
])("the veth of a gateway is %s", async (_what, command) => {
  await disturb(daemon.host, command);
});

/** The interfaces in the namespace of veths, and those that gateways have for them on the host. */
async function ends(): Promise<string[]> {
  const onHost = (await daemon.host.links()).filter(({ ifname }) => /^(wfcable|mine1)/.test(ifname));
  return [...(await veths.links()), ...onHost].map(({ ifname }) => ifname).sort();
}

test("nothing is left of a network that is removed with its sandboxes while datagrams flow", async () => {
  const before = await ends();
  for (let turn = 0; turn < 3; turn++) {
    await daemon.api.call("network", "Create", { name: "gone", ipam: [{ subnet: "10.85.0.0/24" }] });
    await daemon.api.call("sandbox", "Create", { name: "c", attachments: [{ network: "gone", ipv4: "10.85.0.2" }] });
    const c = await daemon.enter("c");
    await servers(lab, c);
    const datagrams = sequence(lab, daemon.host, "10.85.0.2", 1);
    await flows(datagrams);
    await daemon.api.call("sandbox", "Remove", { sandbox: "c", force: true });
    await daemon.api.call("network", "Remove", { network: "gone" });
    await datagrams.end();
  }
  await eventually("no veth is left", async () => (await ends()).join() === before.join());
});

test("a veth disappears with the namespace of its container, even if no daemon runs at that time", async () => {
  const before = await ends();
  const namespacePath = `/run/netns/${lab.prefix}-vanishing`;
  for (const isRunning of [true, false]) {
    await must(["ip", "netns", "add", basename(namespacePath)]);
    await daemon.api.call("sandbox", "Create", { name: "v", attachments: [{ network: "lab" }], namespacePath });
    expect(await ends()).toHaveLength(before.length + 2);
    if (!isRunning) await daemon.killWeft();
    await must(["ip", "netns", "delete", basename(namespacePath)]);
    // A running daemon has sockets there, for DNS.
    if (isRunning) await daemon.api.call("sandbox", "Remove", { sandbox: "v", force: true });
    else await daemon.start();
    await eventually("its veth is gone", async () => (await ends()).join() === before.join());
  }
  await daemon.api.call("sandbox", "Remove", { sandbox: "v", force: true });
  const datagrams = sequence(lab, a, "10.84.0.12", 2);
  await flows(datagrams);
  await datagrams.end();
});
