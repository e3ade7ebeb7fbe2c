// The second UDP port between two hosts whose NICs segment nothing and merge what they receive. It is only for speed: whatever happens to
// it, data arrives, and nothing gets in by it.
import { afterAll, afterEach, beforeAll, describe, expect, test } from "vitest";
import { type Daemon, eventually, WEFT } from "../support/daemon.ts";
import { ethernet, ipv4, udp, vxlan } from "../support/engine/packet-builder.ts";
import { kernelForwards } from "../support/fast-path/forwarded.ts";
import { type Host, Lab } from "../support/hosts.ts";
import { addressOf, type ClusterHosts, joined } from "../support/topologies/cluster-hosts.ts";
import { servers, transfer } from "../support/traffic/traffic.ts";
import { world } from "../support/worlds/choice.ts";

const BY_KERNEL = world().underlay !== "ipv6";
const [VNI, SERVER, SERVER6, MAC] = [4300, "10.84.0.12", "fd84::12", "02:00:00:00:00:12"];
const SEND = `
import socket, sys
socket.socket(socket.AF_INET, socket.SOCK_DGRAM).sendto(bytes.fromhex(sys.argv[3]), (sys.argv[1], int(sys.argv[2])))
`;
const LISTEN = `
import socket, sys
s = socket.socket(socket.AF_INET, socket.SOCK_DGRAM)
s.bind(("", int(sys.argv[1])))
print("listening", flush=True)
while True:
    print(s.recv(99)[:8], flush=True)
`;

describe.runIf(BY_KERNEL)("the second port", () => {
  const lab = new Lab();
  let cluster: ClusterHosts;
  let [a, b]: Daemon[] = [];
  let [client, server]: Host[] = [];

  beforeAll(async () => {
    cluster = await joined(lab, 2);
    [a, b] = cluster.daemons;
    const cuts = {
      tso: "off",
      "tx-udp-segmentation": "off",
      "tx-udp_tnl-segmentation": "off",
      "tx-udp_tnl-csum-segmentation": "off",
    } as const;
    for (const [i, host] of cluster.hosts.entries()) {
      await host.ethtool("up0", { ...cuts, gro: "on" });
      await cluster.link.ethtool(`port${i}`, cuts);
    }
    const vni = `com.docker.network.driver.overlay.vxlanid_list=${VNI}`;
    const subnets = ["--subnet", "10.84.0.0/24", "--ipv6", "--subnet", "fd84::/64"];
    await a!.must("network", "create", "-d", "overlay", "--opt", "encrypted=false", "-o", vni, ...subnets, "lab");
    await a!.must("sandbox", "create", "--network", "lab", "client");
    await eventually("the other host knows the network", async () => (await b!.cli(["network", "inspect", "lab"])).code === 0);
    await b!.must("sandbox", "create", "--network", `lab,ip=${SERVER},ip6=${SERVER6},mac=${MAC}`, "server");
    [client, server] = [await a!.enter("client"), await b!.enter("server")];
    await servers(lab, server);
    await eventually("the sandboxes reach each other", async () => (await client!.execute(["ping", "-c1", "-W1", SERVER])).code === 0);
  });
  afterEach(async () => {
    for (const daemon of cluster?.daemons ?? []) await daemon.law();
  });
  afterAll(() => lab.dispose());

  /** Sends data, and reports whether the server got it in packets that are longer than the MTU. */
  async function isMerged(address = SERVER): Promise<boolean> {
    const received = async () => JSON.parse(await server!.must(["ip", "-j", "-s", "link", "show", "eth0"]))[0].stats64.rx;
    const before = await received();
    await transfer(client!, address, 50);
    const after = await received();
    return (after.bytes - before.bytes) / (after.packets - before.packets) > 3 * (await server!.link("eth0")).mtu;
  }

  /** Returns the function that removes the rule. */
  async function drop(host: Host, chain: string, family = "inet"): Promise<() => Promise<unknown>> {
    await host.must(["nft", "-f", "-"], { input: `table ${family} closed { chain c { type filter hook ${chain} drop; }; }` });
    return () => host.must(["nft", "delete", "table", family, "closed"]);
  }

  const unanswered = async (): Promise<string[]> => (await a!.api.call("node", "Info", {})).secondPortUnanswered;

  /** The engine asks a host that was silent only rarely. */
  async function askAgain(): Promise<void> {
    await a!.replace();
    await eventually("segments are merged", isMerged);
  }

  test("lets the receiver merge segments", async () => {
    await eventually("segments are merged", isMerged);
    expect([await isMerged(SERVER6), await unanswered()]).toEqual([true, []]);
  });

  test("brings merged segments to the engine, when the receiver takes a flow back or restarts", async () => {
    const stream = transfer(client!, SERVER, 600);
    await kernelForwards(b!);
    await b!.must("trace", "server", "--packets", "20");
    await b!.replace();
    await stream;
  });

  test("lets only datagrams with the cookie in, and no other program send them", async () => {
    const listener = lab.background(server!, ["python3", "-c", LISTEN, "7100"]);
    await listener.until(/listening/);
    const rules = await cluster.hosts[1]!.must(["nft", "list", "chain", "inet", "weft", "weft_second"]);
    const cookie = Number(/@th,64,32 (\w+)/.exec(rules)![1]) & 0xffffff;
    const send = (text: string, bits: number, vni = VNI, by: readonly string[] = []) => {
      const packet = ipv4({ source: "10.84.0.99", destination: SERVER }, udp({ source: 7101, destination: 7100 }, Buffer.from(text)));
      const datagram = Buffer.from(vxlan(vni, ethernet({ source: "02:00:00:00:00:99", destination: MAC }, packet)));
      datagram.writeUIntBE(bits, 1, 3);
      return cluster.hosts[0]!.execute([...by, "python3", "-c", SEND, addressOf(1), "14789", datagram.toString("hex")]);
    };
    await send("none", 0);
    await send("device", 0, 0);
    await send("wrong", cookie ^ 1);
    const reopen = await drop(cluster.hosts[1]!, "input priority 0; udp dport 4789");
    await send("closed", cookie);
    await reopen();
    expect((await send("user", cookie, VNI, ["setpriv", "--reuid=65534"])).stderr).toContain("not permitted");
    await send("right", cookie);
    await listener.until(/right/);
    expect(listener.stdout).toBe("listening\nb'right'\n");
  });

  test.each([
    ["the receiver's firewall", () => drop(cluster.hosts[1]!, "input priority 0; udp dport 14789")],
    ["a security group", () => drop(cluster.link, "forward priority 0; udp dport 14789", "bridge")],
  ])("is given up when %s closes it under a connection, and `weft doctor` says so", async (_, close) => {
    const stream = transfer(client!, SERVER, 600);
    await kernelForwards(b!);
    const reopen = await close();
    await stream;
    await eventually("the first port is used", async () => !(await isMerged()) && (await unanswered()).length > 0);
    expect((await cluster.hosts[0]!.execute([WEFT, "--socket", a!.socket, "doctor"])).stdout.replaceAll(/\s+/g, " ")).toContain(
      `host b (${addressOf(1)}) doesn't answer on UDP port 14789`,
    );
    await reopen();
    await askAgain();
  });

  test("is free when the daemon has ended, and another program that has it gets none of the traffic", async () => {
    await b!.sigterm();
    const other = lab.background(cluster.hosts[1]!, ["python3", "-c", LISTEN, "14789"]);
    await other.until(/listening/);
    await b!.start();
    await eventually("the sandboxes reach each other", async () => (await client!.execute(["ping", "-c1", "-W1", SERVER])).code === 0);
    await transfer(client!, SERVER, 200);
    await cluster.hosts[0]!.must(["python3", "-c", SEND, addressOf(1), "14789", Buffer.from("its own").toString("hex")]);
    await other.until(/its own/);
    expect(other.stdout).not.toContain("\\x08");
    await other.end();
    // It can restart.
    await transfer(client!, SERVER, 600);
    expect(await cluster.hosts[1]!.must(["ss", "-Hlun", "sport = :14789"])).toBe("");
  });

  test("isn't taken or used with datapath.secondPort=false", async () => {
    await b!.sigterm();
    await b!.start(["--set", "datapath.secondPort=false"]);
    await eventually("the host is silent", async () => !(await isMerged()) && (await unanswered()).length > 0);
    expect(await cluster.hosts[1]!.must(["ss", "-Hlun", "sport = :14789"])).toBe("");
  });
});
