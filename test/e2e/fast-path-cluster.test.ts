// The fast path on the other paths of a cluster: routed networks inside VXLAN, the routing mesh, pings, and encrypted networks. What is
// forbidden or secret stays so.
import { release } from "node:os";
import { afterAll, afterEach, beforeAll, describe, expect, onTestFinished, test } from "vitest";
import { type Daemon, eventually } from "../support/daemon.ts";
import { ethernet, ipv4, udp, vxlan } from "../support/engine/packet-builder.ts";
import { expectFastPath, forwarded, kernelForwards } from "../support/fast-path/forwarded.ts";
import { type Host, Lab } from "../support/hosts.ts";
import { addressOf, type ClusterHosts, joined } from "../support/topologies/cluster-hosts.ts";
import { byKernel, NumberedFlow } from "../support/traffic/arrivals.ts";
import { meanFrameBytes, STREAM, servers, TCP_PORT, transfer } from "../support/traffic/traffic.ts";
import { world } from "../support/worlds/choice.ts";

/** The engine keeps flows between hosts that reach each other by IPv6. */
const BY_KERNEL = world().underlay !== "ipv6";
/** On older kernels, the engine gets whole frames that would leave the host with the mark of a tunnel (native/bpf/forward.c). */
const CAN_UNMARK = release().localeCompare("7.3", "en", { numeric: true }) >= 0;
const SECRET_VNI = 4300;
const LISTEN = `
import socket, sys
s = socket.socket(socket.AF_INET, socket.SOCK_DGRAM)
s.bind(("", 7100))
print("listening", flush=True)
while True:
    print(s.recv(99).decode(), flush=True)
`;
const SEND = `
import socket, sys
s = socket.socket(socket.AF_INET, socket.SOCK_DGRAM)
s.bind(("", int(sys.argv[1])))
for data in sys.argv[4:]:
    s.sendto(bytes.fromhex(data), (sys.argv[2], int(sys.argv[3])))
`;

const lab = new Lab();
let cluster: ClusterHosts;
let a: Daemon;
let b: Daemon;

beforeAll(async () => {
  cluster = await joined(lab, 2, ["--set", "faults.allowed=true"]);
  [a, b] = cluster.daemons as [Daemon, Daemon];
});
afterEach(async () => {
  for (const daemon of cluster?.daemons ?? []) await daemon.law();
});
afterAll(() => lab.dispose());

interface Box {
  readonly host: Host;
  readonly mac: string;
  readonly addresses: readonly [ipv4: string, ipv6: string];
}

/** Creates a sandbox with servers. */
async function box(daemon: Daemon, network: string, name: string, ...flags: readonly string[]): Promise<Box> {
  await eventually("the host knows the network", async () => (await daemon.cli(["network", "inspect", network])).code === 0);
  await daemon.must("sandbox", "create", "--network", network, ...flags, name);
  const [{ NetworkSettings }] = await daemon.json("sandbox", "inspect", name);
  const { IPAddress, GlobalIPv6Address, MacAddress } = NetworkSettings.Networks[network];
  const host = await daemon.enter(name);
  await servers(lab, host);
  return { host, mac: MacAddress, addresses: [IPAddress, GlobalIPv6Address] };
}

async function reach(from: Host, { addresses }: Box): Promise<void> {
  for (const address of addresses)
    await eventually(`${address} answers`, async () => (await from.execute(["ping", "-c1", "-W1", address])).code === 0);
}

async function sendTo(from: Host, addresses: readonly string[]): Promise<void> {
  for (const address of addresses) await transfer(from, address, 50);
}

/** Resolves when the sandbox refuses all callers of the tests. */
const close = (daemon: Daemon, sandbox: string): Promise<unknown> =>
  daemon.api.call("sandbox", "Update", { sandbox, ingress: ["192.0.2.1"] });
const open = (daemon: Daemon, sandbox: string): Promise<unknown> => daemon.api.call("sandbox", "Update", { sandbox, noIngress: true });

/** tcpdump finds no TCP and no ping in any VXLAN on the link during this. */
async function expectAllEncrypted(during: () => Promise<unknown>): Promise<void> {
  const capture = lab.background(cluster.link, ["tcpdump", "-ln", "--immediate-mode", "-i", "port0", "udp and not port 4500"]);
  await capture.until(/listening on/);
  await during();
  // This marks the end.
  await cluster.hosts[0]!.must(["python3", "-c", SEND, "0", addressOf(1), "9", "00"]);
  await capture.until(/\.9: UDP/);
  await capture.end();
  expect(capture.stdout).not.toMatch(/Flags \[|echo re|\.14789/);
}

describe.runIf(BY_KERNEL)("a routed network inside VXLAN", () => {
  let [client, server]: Box[] = [];
  beforeAll(async () => {
    await a.must("network", "create", "-d", "routed", "--encapsulate", "always", "--ipv6", "--subnet", "::/56", "pods");
    [client, server] = [await box(a, "pods", "pod-a"), await box(b, "pods", "pod-b")];
    await reach(client.host, server);
  });

  test("is forwarded by the kernels", () => expectFastPath([a, b], () => sendTo(client!.host, server!.addresses)));

  test("is forwarded by them if the host routes marked packets elsewhere, as VPNs do", async () => {
    const host = cluster.hosts[0]!;
    await host.must([
      "nft",
      "table inet vpn { chain marks { type filter hook postrouting priority 0; fib saddr type unicast meta mark set 7; }; }",
    ]);
    await host.ip("route add default via 192.0.2.99 dev up0 onlink table 7\nrule add fwmark 7 lookup 7");
    onTestFinished(async () => {
      await host.must(["nft", "delete table inet vpn"]);
      await host.ip("rule del fwmark 7 lookup 7\nroute flush table 7");
    });
    await expectFastPath([a, b], () => sendTo(client!.host, server!.addresses));
  });

  test("lets no datagram arrive after a call has forbidden it", async () => {
    const flow = await NumberedFlow.start(b, client!.host, server!.host, server!.addresses[0], 10_000);
    const forbidden: [bigint, bigint][] = [];
    for (let turn = 0; turn < 10; turn++) {
      await kernelForwards(b);
      await close(b, "pod-b");
      const returned = process.hrtime.bigint();
      await kernelForwards(a);
      forbidden.push([returned, process.hrtime.bigint()]);
      await open(b, "pod-b");
    }
    const { late, received } = await flow.end(forbidden);
    expect([late, received > 0]).toEqual([0, true]);
  });
});

describe.runIf(BY_KERNEL)("pings between hosts", () => {
  let [client, server]: Box[] = [];
  beforeAll(async () => {
    await a.must("network", "create", "-d", "overlay", "--opt", "encrypted=false", "--ipv6", "lab");
    [client, server] = [await box(a, "lab", "lab-a"), await box(b, "lab", "lab-b")];
    await reach(client.host, server);
  });

  test.each([0, 1])("are forwarded by the kernels (address %i)", async (family) => {
    const ping = async (): Promise<void> => expect((await client!.host.pings(server!.addresses[family]!, 100, 0.002)).received).toBe(100);
    for (const packets of (await forwarded([a, b], ping)).kernel) expect(packets).toBeGreaterThan(150);
  });

  test("that are running end with an allowlist and with a fault, and show in a trace", async () => {
    const ping = lab.background(client!.host, ["ping", "-q", "-i", "0.002", server!.addresses[0]]);
    onTestFinished(async () => void (await ping.end()));
    const arrived = async (): Promise<number> =>
      Number(/InEchos +(\d+)/.exec(await server!.host.must(["nstat", "-az", "IcmpInEchos"]))![1]);
    // The receiver's host applies both allowlists and faults.
    const expectEnded = async (): Promise<void> => {
      const dropped = async (): Promise<number> => Object.values(await b.drops()).reduce((sum, one) => sum + one, 0);
      const [echoes, drops] = [await arrived(), await dropped()];
      await eventually("pings are dropped", async () => (await dropped()) > drops + 10);
      expect(await arrived()).toBe(echoes);
    };
    await kernelForwards(b);
    await close(b, "lab-b");
    await expectEnded();
    await open(b, "lab-b");
    await kernelForwards(b);
    await a.must("fault", "add", "--from", "lab-a", "--to", "lab-b", "--cut", "--for", "1m");
    await expectEnded();
    await a.must("fault", "rm", "--all");
    await kernelForwards(a);
    expect(await a.must("trace", "lab-a")).toMatch(/98 bytes from port lab-a/);
  });
});

describe.runIf(BY_KERNEL)("the routing mesh", () => {
  const outsideOf = (index: number): string[] => [`10.77.${index}.1`, `fd77:${index}::1`];
  let client: Host;
  let member: Box;
  beforeAll(async () => {
    client = await lab.host("out");
    for (const [i, host] of cluster.hosts.entries())
      await lab.wire([host, "out0", `10.77.${i}.1/24`, `fd77:${i}::1/64`], [client, `to${i}`, `10.77.${i}.2/24`, `fd77:${i}::2/64`], 1500);
    await a.must("network", "create", "-d", "overlay", "--ingress", "--opt", "encrypted=false", "--ipv6", "ingress");
    await a.must("network", "create", "-d", "overlay", "--opt", "encrypted=false", "--ipv6", "front");
    await a.must(
      "service",
      "create",
      "--network",
      "front",
      ...[TCP_PORT, TCP_PORT + 10].flatMap((port) => ["-p", `${port}:${port}`]),
      "web",
    );
    await eventually("the host knows the service", async () => (await b.cli(["service", "inspect", "web"])).code === 0);
    member = await box(b, "front", "member", "--service", "web");
    for (const address of [0, 1].flatMap(outsideOf)) await leadsToMember(address);
  });

  async function leadsToMember(address: string): Promise<void> {
    const isOpen = async (): Promise<boolean> =>
      (await client.execute(["timeout", "1", "bash", "-c", `: </dev/tcp/${address}/${TCP_PORT + (address.includes(":") ? 10 : 0)}`]))
        .code === 0;
    await eventually(`${address} leads to the member`, isOpen);
  }

  test("is forwarded by the kernels of both hosts", () => expectFastPath([a, b], () => sendTo(client, outsideOf(0))));

  test("is forwarded by the kernel of the member's host", () => expectFastPath([b], () => sendTo(client, outsideOf(1))));

  test("carries downloads too", async () => {
    const download = async (): Promise<void> => {
      const server = lab.background(member.host, ["iperf3", "-s", "-1", "--forceflush", "-p", "5201"]);
      await server.until(/listening/);
      await client.must(["iperf3", "-c", outsideOf(0)[0]!, "-R", "-n", "200M"]);
    };
    await a.must("service", "update", "--publish-add", "5201:5201", "web");
    await eventually("the member's host has the port", async () => (await b.must("service", "inspect", "web")).includes("5201"));
    await expectFastPath(CAN_UNMARK ? [a, b] : [b], download);
  });

  test.each([0, 1])("sends no download to a NIC as a tunnel's frames (address %i)", async (family) => {
    const BYTES = 50_000_000;
    const port = String(5202 + family);
    const offer = lab.background(member.host, [...STREAM, "offer", ["4", "6"][family]!, port, String(BYTES)]);
    await offer.until(/listening/);
    await a.must("service", "update", "--publish-add", `${port}:${port}`, "web");
    const fetch = [...STREAM, "fetch", outsideOf(0)[family]!, port, String(BYTES)];
    await eventually("the port leads to the member", async () => (await client.execute(fetch)).code === 0);
    // The kernel now segments frames that are marked as tunnelled, and only those.
    await cluster.hosts[0]!.ethtool("out0", { "tx-udp_tnl-segmentation": "off", "tx-udp_tnl-csum-segmentation": "off" });
    expect(await meanFrameBytes(client, "to0", () => client.must(fetch))).toBeGreaterThan(3 * 1500);
    await offer.end();
  });

  test.each([0, 1])("through host %i brings the member nothing after a call has forbidden it", async (entry) => {
    const stream = transfer(client, outsideOf(entry)[0]!, 100_000).catch((error: unknown) => error);
    await kernelForwards(b);
    await close(b, "member");
    const before = await byKernel(b);
    expect(String(await stream)).toMatch(/reset|pipe/i);
    expect(await byKernel(b)).toBe(before);
    await open(b, "member");
  });

  test("that is encrypted has no plaintext on the link, and is still forwarded by the kernel of the member's host", async () => {
    await a.must(
      "service",
      "update",
      ...[TCP_PORT, TCP_PORT + 10, 5201, 5202, 5203].flatMap((port) => ["--publish-rm", String(port)]),
      "web",
    );
    await a.must("network", "rm", "ingress");
    await a.must("network", "create", "-d", "overlay", "--ingress", "--opt", "encrypted", "ingress");
    await a.must("service", "update", "--publish-add", `${TCP_PORT}:${TCP_PORT}`, "web");
    const [far, near] = [outsideOf(0)[0]!, outsideOf(1)[0]!];
    for (const address of [near, far]) await leadsToMember(address);
    await expectAllEncrypted(() => transfer(client, far, 50));
    await expectFastPath([b], () => transfer(client, near, 100));
  });
});

describe("an encrypted network", () => {
  let [client, near, far]: Box[] = [];
  beforeAll(async () => {
    const vni = `com.docker.network.driver.overlay.vxlanid_list=${SECRET_VNI}`;
    await a.must("network", "create", "-d", "overlay", "--opt", "encrypted", "-o", vni, "--ipv6", "secret");
    [client, near, far] = [await box(a, "secret", "one"), await box(a, "secret", "two"), await box(b, "secret", "three")];
    await reach(client.host, far);
  });

  test("is forwarded by the kernel on one host", () => expectFastPath([a], () => sendTo(client!.host, near!.addresses)));

  test("has no plaintext on the link", () =>
    expectAllEncrypted(async () => {
      await sendTo(client!.host, far!.addresses);
      for (const address of far!.addresses) expect((await client!.host.pings(address, 20, 0.002)).received).toBe(20);
    }));

  test("that is routed has none either", async () => {
    await a.must("network", "create", "-d", "routed", "--opt", "encrypted", "--ipv6", "--subnet", "::/56", "vault");
    const [from, to] = [await box(a, "vault", "vault-a"), await box(b, "vault", "vault-b")];
    await reach(from.host, to);
    await expectAllEncrypted(() => sendTo(from.host, to.addresses));
  });

  test("accepts no plain VXLAN for a flow that is in use", async () => {
    const listener = lab.background(far!.host, ["python3", "-c", LISTEN]);
    await listener.until(/listening/);
    const hex = (text: string): string => Buffer.from(text).toString("hex");
    const send = (...texts: string[]) => client!.host.must(["python3", "-c", SEND, "7101", far!.addresses[0], "7100", ...texts.map(hex)]);
    await send("first", "second");
    await listener.until(/second/);
    const datagram = udp({ source: 7101, destination: 7100 }, Buffer.from("forged"));
    const packet = ipv4({ source: client!.addresses[0], destination: far!.addresses[0] }, datagram);
    const forged = Buffer.from(vxlan(SECRET_VNI, ethernet({ source: client!.mac, destination: far!.mac }, packet))).toString("hex");
    const dropped = async (): Promise<number> => (await b.drops())["esp-plaintext"]!;
    const before = await dropped();
    await cluster.hosts[0]!.must(["python3", "-c", SEND, "0", addressOf(1), "4789", forged]);
    await eventually("it is dropped", async () => (await dropped()) > before);
    await send("last");
    await listener.until(/last/);
    expect(listener.stdout).not.toContain("forged");
  });
});
