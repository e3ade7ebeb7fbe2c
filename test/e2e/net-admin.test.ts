// A program with NET_ADMIN must not reach other sandboxes' interfaces through its own, so namespaces that Weft knows nothing about get TAPs.
// test/nightly/docker-net-admin.test.ts has Docker's containers, and kubernetes.test.ts has pods.
import { afterAll, beforeAll, expect, test } from "vitest";
import { vethsPath } from "../../src/config/defaults.ts";
import { CniRuntime } from "../support/containers/cni.ts";
import { Daemon, eventually } from "../support/daemon.ts";
import { expectRemedy } from "../support/diagnostics.ts";
import { type Exposure, exposureOf, ONE_TAP, ONE_VETH } from "../support/fast-path/net-admin.ts";
import { Host, Lab } from "../support/hosts.ts";

const lab = new Lab();
let daemon: Daemon;
let agent: Host;
/** Got its veth while containers were trusted. */
let old: Host;

beforeAll(async () => {
  daemon = await Daemon.start(lab, await lab.host("h"));
  await daemon.api.call("network", "Create", { name: "jail", ipam: [{ subnet: "10.86.0.0/24" }] });
  await daemon.api.call("network", "Create", { name: "vault", ipam: [{ subnet: "10.87.0.0/24" }] });
  await daemon.api.call("sandbox", "Create", { name: "db", attachments: [{ network: "vault" }] });
});
afterAll(() => lab.dispose());

const exposure = (host: Host): Promise<Exposure> => exposureOf((argv) => host.must(argv));
const limitedTo = (capability: string): string[] => ["setpriv", "--inh-caps=-all", `--bounding-set=-all,+${capability}`];
const warnings = async (): Promise<string[]> =>
  (await daemon.api.call("node", "Status", {})).warnings.filter((text) => text.includes("NET_ADMIN"));

async function given(name: string): Promise<Host> {
  const host = await lab.host(name);
  await daemon.api.call("sandbox", "Create", { name, attachments: [{ network: "jail" }], namespacePath: host.path });
  return host;
}

/** Returns the interfaces beside the engine on which a program with only NET_ADMIN can stack one of its own. */
async function reached(from: Host): Promise<string[]> {
  const ends = (await new Host(vethsPath(daemon.stateDir)).links()).filter(({ ifname }) => ifname !== "lo");
  expect(ends.length).toBeGreaterThan(3);
  const script = `for end; do ip link add side link if$end link-netnsid 0 type macvlan && ip link delete side && echo $end; done; true`;
  const output = await from.must([...limitedTo("net_admin"), "sh", "-c", script, "sh", ...ends.map(({ ifindex }) => String(ifindex))]);
  return output.split("\n").filter(Boolean);
}

/** Starts a program that stays. `by`: the programs that limit its capabilities. */
async function resident(host: Host, ...by: string[]): Promise<void> {
  const program = lab.background(host, [...by, "sh", "-c", "echo ready; exec sleep 600"]);
  await program.until(/ready/);
}

test("a given namespace gets a TAP, which leads to no other namespace, and `weft inspect` says why", async () => {
  agent = await given("agent");
  expect(await exposure(agent)).toEqual(ONE_TAP);
  expect(await reached(agent)).toEqual([]);
  expect(await agent.reaches("10.86.0.1", [], 1)).toBe(true);
  const [shown, own] = await daemon.json("inspect", "agent", "db");
  expect(shown.NoFastPath).toMatch(/^Weft can't tell whether its programs have NET_ADMIN\. .* set datapath\.trustContainers$/);
  expect(own).not.toHaveProperty("NoFastPath");
  expect(await exposure(await daemon.enter("db"))).toEqual(ONE_VETH);
});

test("so do the containers of CNI runtimes and of podman", async () => {
  const runtime = new CniRuntime(daemon.socket);
  const [ofCni, ofPodman] = [await lab.host("cni"), await lab.host("podman")];
  await runtime.add({ id: "c1", container: ofCni, config: { network: "jail" } });
  const network = { name: "jail", options: { "weft.network": "jail" } };
  await runtime.netavark(["setup", ofPodman.path], { container_id: "c2", network, network_options: { interface_name: "eth0" } });
  expect([await exposure(ofCni), await exposure(ofPodman)]).toEqual([ONE_TAP, ONE_TAP]);
});

test("it gets TAPs for a second network, for an interface that it has deleted, and from the next daemon", async () => {
  const hasBoth = async (): Promise<void> => {
    await eventually("both interfaces are there", async () => (await exposure(agent)).kinds.length === 2);
    expect(await exposure(agent)).toEqual({ kinds: ["tun", "tun"], ids: 0 });
  };
  await daemon.must("network", "connect", "vault", "agent");
  await hasBoth();
  await agent.must([...limitedTo("net_admin"), "ip", "link", "delete", "eth0"]);
  await hasBoth();
  await daemon.killWeft();
  await agent.must([...limitedTo("net_admin"), "ip", "link", "delete", "eth1"]);
  await daemon.start();
  await hasBoth();
});

test("with datapath.trustContainers it gets a veth, through which NET_ADMIN does reach the others", async () => {
  await daemon.sigterm();
  await daemon.start(["--set", "datapath.trustContainers=true"]);
  old = await given("old");
  expect(await exposure(old)).toEqual(ONE_VETH);
  expect((await reached(old)).length).toBeGreaterThan(3);
  expect((await daemon.sandbox("old")).fastPathObstacle).toBe("");
  expect((await daemon.sandbox("agent")).fastPathObstacle).toMatch(/when it was connected: restart it$/);
  await resident(old, ...limitedTo("net_admin"));
  expect(await warnings()).toEqual([]);
  await lab.endPrograms();
});

test("`weft status` warns while a program with NET_ADMIN has a veth, and the remedy works", async () => {
  await daemon.sigterm();
  await daemon.start();
  expect((await daemon.sandbox("old")).fastPathObstacle).toBe("");
  await resident(old, ...limitedTo("net_raw"));
  await resident(old); // root of the host
  await resident(old, "unshare", "--map-root-user", ...limitedTo("net_admin"));
  await resident(agent, ...limitedTo("net_admin"));
  expect(await warnings()).toEqual([]);
  await resident(old, ...limitedTo("net_admin"));
  expect(await warnings()).toEqual([
    expect.stringMatching(
      /^process \d+ in sandbox old has NET_ADMIN, .* the sandbox's veth: remove the sandbox and its namespace, and create/,
    ),
  ]);
  const renewed = await lab.host("new");
  await expectRemedy(
    "net-admin-veth",
    async () => (await daemon.api.call("node", "Status", {})).diagnostics,
    async () => {
      await lab.endPrograms();
      await daemon.api.call("sandbox", "Remove", { sandbox: "old", force: true });
      await daemon.api.call("sandbox", "Create", { name: "old", attachments: [{ network: "jail" }], namespacePath: renewed.path });
      await resident(renewed, ...limitedTo("net_admin"));
    },
  );
  expect([await warnings(), await exposure(renewed)]).toEqual([[], ONE_TAP]);
  await lab.wire([renewed, "other"], [await lab.host("engine"), "other"]);
  expect(await warnings()).toEqual([expect.stringMatching(/in sandbox old has NET_ADMIN, .* a veth that isn't Weft's: create it again/)]);
});

test("it also warns after an interface was moved from there to the host, as Docker does when it disconnects a container", async () => {
  await lab.endPrograms();
  const left = await given("left");
  await resident(left, ...limitedTo("net_admin"));
  expect(await warnings()).toEqual([]);
  await left.ip(`tuntap add back mode tap\nlink set back netns ${daemon.pid}`);
  expect(await warnings()).toEqual([expect.stringMatching(/in sandbox left has NET_ADMIN, .* an interface that it had earlier: remove/)]);
});
