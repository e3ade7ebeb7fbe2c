// Encrypted traffic on real hosts, over a link that starts to drop large datagrams without an ICMP error: open connections go on, the
// commands report what happened, and packets grow again. test/sim/path-mtus.test.ts has the time limits.
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { afterEach, beforeEach, describe, expect, it, onTestFinished, vi } from "vitest";
import { Daemon, eventually } from "../support/daemon.ts";
import { diagnosticsOf, pathBecomes, reaches } from "../support/encryption/fallback-hosts.ts";
import { temporaryFolder } from "../support/folders.ts";
import { type Host, Lab } from "../support/hosts.ts";
import { machine } from "../support/portable/hosts.ts";
import { PortableDaemon, WITHOUT_CAPABILITIES } from "../support/portable/portable-daemon.ts";
import { hostOnLink } from "../support/topologies/cluster-hosts.ts";
import { dropOnLink, type Lift } from "../support/topologies/link-firewall.ts";

vi.setConfig({ testTimeout: 400_000 });
const WAIT_MS = 90_000;

const ECHO = `import socket
server = socket.create_server(("::", 0), family=socket.AF_INET6, dualstack_ipv6=True)
print("port", server.getsockname()[1], flush=True)
client = server.accept()[0]
while data := client.recv(65536):
    client.sendall(data)`;
const CLIENT = `import itertools, signal, socket, sys
signal.pthread_sigmask(signal.SIG_BLOCK, [signal.SIGUSR1])
client = socket.create_connection((sys.argv[1], int(sys.argv[2])))
for turn in itertools.count():
    client.sendall(bytes(50000))
    assert len(client.makefile("rb").read(50000)) == 50000
    print("turn", turn, "done", flush=True)
    signal.sigwait([signal.SIGUSR1])`;

const UNDERLAYS = { IPv4: { prefix: "10.79.0.", bits: 24, headerBytes: 92 }, IPv6: { prefix: "fd79::", bits: 64, headerBytes: 112 } };
type Underlay = (typeof UNDERLAYS)[keyof typeof UNDERLAYS];

let lab: Lab;
let link: Host;
beforeEach(async () => {
  lab = new Lab();
  link = await lab.host("link");
  await link.ip("link add br0 type bridge forward_delay 0\nlink set br0 up");
});
afterEach(() => lab.dispose());

async function hostAt({ prefix, bits }: Underlay, index: number, name: string): Promise<Host> {
  const host = await hostOnLink(lab, link, index, name, [`${prefix}${index + 1}/${bits}`]);
  // A veth passes on batches of datagrams whole, and a wire doesn't.
  await host.ip("link set up0 gso_max_segs 1");
  return host;
}

const startDaemons = (underlay: Underlay, names: readonly string[]): Promise<Daemon[]> =>
  Promise.all(
    names.map(async (nodeName, index) => {
      const args = ["--underlay-address", `${underlay.prefix}${index + 1}`];
      return await Daemon.start(lab, await hostAt(underlay, index, nodeName), { nodeName, args });
    }),
  );

const createNetwork = (daemon: Daemon, ...flags: readonly string[]): Promise<string> =>
  daemon.must("network", "create", "-d", "overlay", "--opt", "encrypted=true", "--ipv6", ...flags, "safe");

/** Each host has the sandbox "on-NAME". */
async function startCluster(underlay: Underlay, names: readonly string[]): Promise<Daemon[]> {
  const daemons = await startDaemons(underlay, names);
  const manager = `${underlay.prefix}1`;
  const token = await daemons[0]!.must("cluster", "init", "-q", "--advertise-address", manager);
  for (const daemon of daemons.slice(1)) await daemon.must("cluster", "join", "--token", token, manager);
  await createNetwork(daemons[0]!);
  for (const [index, daemon] of daemons.entries()) {
    await eventually("it has the network", async () => (await daemon.cli(["network", "inspect", "safe"])).code === 0);
    await daemon.must("sandbox", "create", "--network", "safe", `on-${names[index]}`);
  }
  return daemons;
}

/** Drops the UDP of this host whose IP packets are longer. */
function narrow({ headerBytes }: Underlay, index: number, mtuBytes: number): Promise<Lift> {
  const udpBytes = mtuBytes - (headerBytes === UNDERLAYS.IPv4.headerBytes ? 20 : 40);
  return dropOnLink({ link }, [`iifname port${index} udp length > ${udpBytes}`, `oifname port${index} udp length > ${udpBytes}`]);
}

type Sandbox = readonly [daemon: Daemon, name: string];

/** Opens a connection. Returns the function that sends 50 kB there and back on it. */
async function connect(from: Sandbox, to: Sandbox, field: "IPAddress" | "GlobalIPv6Address"): Promise<() => Promise<unknown>> {
  const address = await to[0].must("inspect", "--format", `{{.NetworkSettings.Networks.safe.${field}}}`, to[1]);
  const [, port] = await lab.background(await to[0].enter(to[1]), ["python3", "-c", ECHO]).until(/port (\d+)\n/, WAIT_MS);
  const client = lab.background(await from[0].enter(from[1]), ["python3", "-c", CLIENT, address, port!]);
  await client.until(/turn 0 done/, WAIT_MS);
  let turn = 0;
  return () => {
    process.kill(client.pid, "SIGUSR1");
    return client.until(new RegExp(`turn ${++turn} done`), WAIT_MS);
  };
}

interface Listed {
  readonly Hostname: string;
  readonly Transport: string;
  readonly Mtu: number | null;
}

/** `host`: empty for a static peer. */
const listed = async (daemon: Daemon, host: string): Promise<Listed | undefined> =>
  ((await daemon.json("cluster", "keys", "ls", "--format", "json")) as Listed[]).find(({ Hostname }) => Hostname === host);

const codesOf = async (daemon: Daemon): Promise<string[]> =>
  (await diagnosticsOf(daemon)).map(({ code }) => code).filter((code) => /^(path|traffic|cluster)-/.test(code));

async function growsTo(mtuBytes: number, daemon: Daemon, host: string, exchange: () => Promise<unknown>): Promise<void> {
  const hasGrown = async (): Promise<boolean> => {
    await exchange();
    return (await listed(daemon, host))?.Mtu === mtuBytes;
  };
  await eventually(`the MTU is ${mtuBytes}`, hasGrown, WAIT_MS);
}

describe.each(Object.entries(UNDERLAYS))("over %s", (_, underlay) => {
  const inside = (mtuBytes: number): number => mtuBytes - underlay.headerBytes;

  it("a cluster's pair shrinks its packets, moves to TCP for IPv6, and comes back", async () => {
    const [a, b] = (await startCluster(underlay, ["a", "b"])) as [Daemon, Daemon];
    await reaches(a, "on-a", "on-b");
    const overIpv4 = await connect([a, "on-a"], [b, "on-b"], "IPAddress");
    const lift = await narrow(underlay, 1, 1300);
    await overIpv4();
    expect(await listed(a, "b")).toMatchObject({ Transport: "udp", Mtu: inside(1300) });
    expect(await codesOf(a)).toEqual(["path-narrow"]);
    const findings: { Level: string; Finding: string }[] = JSON.parse((await a.cli(["doctor", "--format", "json"])).stdout);
    const text = `large packets are lost on the path to b, so encrypted traffic has an MTU of ${inside(1300)}`;
    expect(findings.filter(({ Finding }) => /packets/.test(Finding))).toMatchObject([{ Level: "note", Finding: text }]);
    await lift();
    await growsTo(inside(1500), a, "b", overIpv4);
    await growsTo(inside(1500), b, "a", overIpv4);

    const overIpv6 = await connect([a, "on-a"], [b, "on-b"], "GlobalIPv6Address");
    const liftAgain = await narrow(underlay, 1, 1300);
    await overIpv6();
    await pathBecomes(b, "a", "direct (TCP)");
    expect(await listed(a, "b")).toMatchObject({ Transport: "tcp" });
    expect(await codesOf(a)).toEqual(["traffic-over-tcp"]);
    expect(await codesOf(b)).toEqual(["traffic-over-tcp"]);
    await liftAgain();
    await growsTo(inside(1500), a, "b", overIpv6);
    await pathBecomes(a, "b", "direct");
    for (const daemon of [a, b]) await daemon.law();
  });

  it("static peers shrink their packets, and grow them again", async () => {
    const daemons = await startDaemons(underlay, ["a", "b"]);
    const [a, b] = daemons as [Daemon, Daemon];
    const keyFile = join(temporaryFolder(), "pair.key");
    writeFileSync(keyFile, await a.must("cluster", "keys", "new"), { mode: 0o600 });
    for (const [index, daemon] of daemons.entries()) {
      await daemon.must("peer", "add", "--key-file", keyFile, `${underlay.prefix}${2 - index}`);
      await createNetwork(
        daemon,
        "--subnet",
        "10.90.0.0/24",
        "--subnet",
        "fd90::/64",
        "--opt",
        "com.docker.network.driver.overlay.vxlanid_list=4242",
      );
      const addresses = ["--ip", `10.90.0.${index + 11}`, "--ip6", `fd90::${index + 11}`];
      await daemon.must("sandbox", "create", "--network", "safe", ...addresses, "box");
    }
    const exchange = await connect([a, "box"], [b, "box"], "GlobalIPv6Address");
    const lift = await narrow(underlay, 1, 1400);
    await exchange();
    expect(await listed(a, "")).toMatchObject({ Transport: "udp", Mtu: inside(1400) });
    await lift();
    await growsTo(inside(1500), a, "", exchange);
  });
});

it("a relayed pair shrinks its packets, and reaches its relay over TCP for IPv6", async () => {
  const underlay = UNDERLAYS.IPv4;
  const [, b, c] = (await startCluster(underlay, ["a", "b", "c"])) as [Daemon, Daemon, Daemon];
  await dropOnLink({ link }, ["iifname port1 oifname port2", "iifname port2 oifname port1"]);
  await reaches(b, "on-b", "on-c");
  await pathBecomes(b, "c", "by a");
  const exchange = await connect([b, "on-b"], [c, "on-c"], "GlobalIPv6Address");
  await narrow(underlay, 2, 1400);
  await exchange();
  expect(await listed(b, "c")).toMatchObject({ Transport: "udp", Mtu: 1308 });
  await narrow(underlay, 2, 1300);
  await exchange();
  await pathBecomes(c, "b", "by a (TCP)");
});

it("a portable host and its peer shrink their packets", async () => {
  const underlay = UNDERLAYS.IPv4;
  const [a] = (await startCluster(underlay, ["a"])) as [Daemon];
  const laptop = new PortableDaemon("laptop", (await hostAt(underlay, 1, "laptop")).argv(WITHOUT_CAPABILITIES), []);
  onTestFinished(() => laptop.remove());
  await laptop.start();
  const token = await a.must("cluster", "token", "worker", "-q");
  expect(await laptop.cli("cluster", "join", "--roaming", "--token", token, `${underlay.prefix}1`)).toMatchObject({ code: 0 });
  await machine(laptop.api, "guest", "safe");
  const ping = async (bytes: number): Promise<string> => {
    const { stdout, stderr } = await a.cli([
      "exec",
      "on-a",
      "ping",
      "-4",
      "-c",
      "2",
      "-W",
      "1",
      "-M",
      "do",
      "-s",
      `${bytes - 28}`,
      "guest",
    ]);
    return stdout + stderr;
  };
  await eventually("the guest answers", async () => (await ping(100)).includes("2 received"), WAIT_MS);
  await narrow(underlay, 1, 1300);
  await eventually("the sandbox is told the MTU", async () => /mtu ?[=:] ?1208/i.test(await ping(1408)), WAIT_MS);
  const hasShrunk = async (): Promise<boolean> =>
    (await ping(1208)).includes("2 received") && (await laptop.api.key.list()).peers[0]?.mtuBytes === 1208;
  await eventually("the portable host has found it too", hasShrunk, WAIT_MS);
});
