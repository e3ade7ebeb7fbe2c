// The fast path to a host whose path has a smaller MTU than the network, as between a cloud and a home server behind PPPoE.
//
//   a (10.9.0.1) ── ra, r, rb ── b (10.9.1.1)
import { afterAll, beforeAll, describe, expect, test } from "vitest";
import { Daemon, eventually } from "../support/daemon.ts";
import { expectFastPath } from "../support/fast-path/forwarded.ts";
import { type Host, Lab } from "../support/hosts.ts";
import { servers, transfer } from "../support/traffic/traffic.ts";

const NARROW = 1400;
/** What VXLAN over IPv4 leaves of that. */
const INNER_MTU = NARROW - 50;
const SERVER = "10.84.0.12";
/** Sends datagrams of one flow that just fit. Then it prints the MTU that it learns from one that is a byte longer. */
const PROBE = `
import socket, time
IP_MTU_DISCOVER, IP_MTU, IP_PMTUDISC_PROBE = 10, 14, 3
s = socket.socket(socket.AF_INET, socket.SOCK_DGRAM)
s.setsockopt(socket.IPPROTO_IP, IP_MTU_DISCOVER, IP_PMTUDISC_PROBE)
s.connect(("${SERVER}", 7100))
s.settimeout(5)
for _ in range(100):
    s.send(bytes(${INNER_MTU - 28}))
    s.recv(9)
s.send(bytes(${INNER_MTU - 27}))
try:
    s.recv(9)
except OSError:
    print(s.getsockopt(socket.IPPROTO_IP, IP_MTU))
`;
const ANSWER = `
import socket
s = socket.socket(socket.AF_INET, socket.SOCK_DGRAM)
s.bind(("", 7100))
print("listening", flush=True)
while True:
    s.sendto(b"x", s.recvfrom(9999)[1])
`;

describe.each([
  ["the other host's own link", NARROW],
  ["a router's link", 1500],
])("if the narrowest is %s", (_link, mtuOfB) => {
  const lab = new Lab();
  let [a, b]: Daemon[] = [];
  let client: Host;

  beforeAll(async () => {
    const [hostA, router, hostB] = [await lab.host("a"), await lab.host("r"), await lab.host("b")];
    await lab.wire([hostA, "up0", "10.9.0.1/24"], [router, "ra", "10.9.0.254/24"], 1500);
    await lab.wire([hostB, "up0", "10.9.1.1/24"], [router, "rb", "10.9.1.254/24"], mtuOfB);
    await router.ip(`link set rb mtu ${NARROW}`);
    await router.must(["sysctl", "-w", "net.ipv4.ip_forward=1"]);
    [a, b] = await Promise.all(
      [hostA, hostB].map(async (host, i) => {
        await host.ip(`route add default via 10.9.${i}.254`);
        return await Daemon.start(lab, host, { nodeName: `n${i}` });
      }),
    );
    await a!.must("cluster", "init");
    const options = ["--opt", "encrypted=false", "-o", "com.docker.network.driver.mtu=1450"];
    await a!.must("network", "create", "-d", "overlay", "--subnet", "10.84.0.0/24", ...options, "lab");
    await b!.must("cluster", "join", "--token", (await a!.must("cluster", "token", "worker", "-q")).trim(), "10.9.0.1");
    await a!.must("sandbox", "create", "--network", "lab,ip=10.84.0.11", "client");
    await eventually("the other host knows the network", async () => (await b!.cli(["network", "inspect", "lab"])).code === 0);
    await b!.must("sandbox", "create", "--network", `lab,ip=${SERVER}`, "server");
    client = await a!.enter("client");
    const server = await b!.enter("server");
    await servers(lab, server);
    await lab.background(server, ["python3", "-c", ANSWER]).until(/listening/);
    await eventually("the server answers", () => client.reaches(SERVER));
    await transfer(client, SERVER, 1);
  });
  afterAll(() => lab.dispose());

  test("the kernels forward TCP", () => expectFastPath([a!, b!], () => transfer(client, SERVER, 100)));

  test("a packet that is too long goes to the engine, which tells its sender", async () => {
    await client.ip("route flush cache");
    const [before, dropsBefore] = [await a!.figures(), await a!.drops()];
    expect((await client.must(["python3", "-c", PROBE])).trim()).toBe(String(INNER_MTU));
    const after = await a!.figures();
    expect(after.counters["kernel-forwarded"]! - before.counters["kernel-forwarded"]!).toBeGreaterThan(100n);
    expect((await a!.drops())["mtu-exceeded"]! - (dropsBefore["mtu-exceeded"] ?? 0)).toBe(1);
  });
});
