import { afterAll, afterEach, beforeAll, expect, test } from "vitest";
import { Daemon, eventually, WITHOUT_BPF } from "../support/daemon.ts";
import { type Host, Lab } from "../support/hosts.ts";
import { sequence, servers, TCP_PORT, transfer, UDP_PORT } from "../support/traffic/traffic.ts";

/** Uses each of its ports with two addresses in turn, over UDP and TCP, and prints how often the right one has answered. */
const BY_TURNS = `
import socket, sys
first, second, udp, tcp = sys.argv[1:]
answers = 0
# Below the ephemeral range, where earlier connections wait in TIME_WAIT.
for port in range(21000, 21025):
  for address in (first, second):
    with socket.socket(socket.AF_INET, socket.SOCK_DGRAM) as sock:
      sock.settimeout(5)
      sock.bind(("", port))
      sock.sendto(b"x", (address, int(udp)))
      answers += sock.recvfrom(100)[1][0] == address
    with socket.socket() as sock:
      sock.settimeout(5)
      sock.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
      sock.bind(("", port))
      sock.connect((address, int(tcp)))
      sock.sendall(bytes(100000))
      sock.shutdown(socket.SHUT_WR)
      answers += len(sock.recv(100)) > 0
print(answers)
`;

const lab = new Lab();
const ADDRESSES = { a: ["10.84.0.11", "fd84::11"], b: ["10.84.0.12", "fd84::12"] } as const;
let daemon: Daemon;
let a: Host;
let b: Host;

beforeAll(async () => {
  daemon = await Daemon.start(lab, await lab.host("h"));
  await daemon.must("network", "create", "--subnet", "10.84.0.0/24", "--ipv6", "--subnet", "fd84::/64", "lab");
  for (const [name, [ip, ip6]] of Object.entries(ADDRESSES)) {
    await daemon.must("sandbox", "create", "--network", `lab,ip=${ip},ip6=${ip6}`, name);
  }
  [a, b] = (await daemon.enterAll("a", "b")) as [Host, Host];
  await servers(lab, b);
});
afterEach(() => daemon?.law());
afterAll(() => lab.dispose());

const byKernel = async (): Promise<number> => Number((await daemon.figures()).counters["kernel-forwarded"]);

/** How many packets the kernel and the engine have forwarded during this. */
async function forwarded(during: () => Promise<unknown>): Promise<{ readonly kernel: number; readonly engine: number }> {
  const before = await daemon.figures();
  await during();
  const after = await daemon.figures();
  const count = (name: string): number => Number(after.counters[name]! - before.counters[name]!);
  return { kernel: count("kernel-forwarded"), engine: count("tx") };
}

const sendAll = async (): Promise<void> => {
  for (const address of ADDRESSES.b) await transfer(a, address, 50);
};

test("the kernel forwards nearly all packets, and ports count them", async () => {
  expect(await daemon.must("info")).toMatch(/^known flows +in the kernel$/m);
  const { kernel, engine } = await forwarded(sendAll);
  expect(kernel).toBeGreaterThan(1000);
  expect(engine).toBeLessThan(100);
  const { ports } = await daemon.figures();
  const port = ports.find(({ name }) => name === "a/eth0")!;
  expect(Number(port.rx + port.tx)).toBeGreaterThan(kernel);
});

test("a published port leads to a sandbox without the engine", async () => {
  await daemon.must("network", "create", "--subnet", "10.85.0.0/24", "web");
  await daemon.must("sandbox", "create", "--network", "web", "-p", "5001:5001", "c");
  const c = await daemon.enter("c");
  await servers(lab, c);
  const { kernel, engine } = await forwarded(() => transfer(daemon.host, "127.0.0.1", 50));
  expect(kernel).toBeGreaterThan(500);
  expect(engine).toBeLessThan(100);
  await daemon.must("sandbox", "rm", "c");
  await daemon.must("network", "rm", "web");
  // The gateway's veth is deleted with it.
  await eventually("only the other networks have veths", async () => {
    const names = (await daemon.host.links()).map(({ ifname }) => ifname);
    return names.filter((name) => name.startsWith("wfcable")).length === names.filter((name) => /^(br-|weft0$)/.test(name)).length;
  });
});

test("the kernel also forwards between the host and sandboxes, through a gateway that is still a TAP", async () => {
  const { host } = daemon;
  await servers(lab, host);
  const fromHost = await forwarded(async () => {
    for (const address of ADDRESSES.b) await transfer(host, address, 50);
  });
  const toHost = await forwarded(async () => {
    for (const address of ["10.84.0.1", "fd84::1"]) await transfer(a, address, 50);
  });
  for (const { kernel, engine } of [fromHost, toHost]) {
    expect(kernel).toBeGreaterThan(1000);
    expect(engine).toBeLessThan(100);
  }
  const gateway = JSON.parse(await host.must(["ip", "-j", "-d", "link"])).filter(
    ({ linkinfo }: { linkinfo?: { info_kind: string } }) => linkinfo?.info_kind === "tun",
  );
  expect(gateway.length).toBeGreaterThan(0);
});

/** Waits until the engine has counted some more packets under this name. */
async function engineCounts(name: "rx" | "ingress-denied"): Promise<void> {
  const count = async (): Promise<number> =>
    name === "rx" ? Number((await daemon.figures()).counters.rx) : ((await daemon.drops())[name] ?? 0);
  const before = await count();
  await eventually(`${name} grows`, async () => (await count()) > before + 20);
}

async function kernelForwards(): Promise<void> {
  const before = await byKernel();
  await eventually("the kernel forwards", async () => (await byKernel()) > before + 20);
}

test("a capture gets all packets of a connection that began before it", async () => {
  const datagrams = sequence(lab, a, ADDRESSES.b[0], 2);
  await kernelForwards();
  const done = new AbortController();
  const capture = daemon.api.stream("diagnostics", "Capture", { target: "sandbox", sandbox: "a" }, done.signal)[Symbol.asyncIterator]();
  await capture.next(); // the file begins when the engine captures
  const before = await byKernel();
  await engineCounts("rx");
  expect(await byKernel()).toBe(before);
  done.abort();
  await kernelForwards();
  await datagrams.end();
});

test("a policy ends known flows before its command returns", async () => {
  const datagrams = sequence(lab, a, ADDRESSES.b[1], 2);
  await kernelForwards();
  await daemon.must("policy", "allow", "--network", "lab", "--from", "other", "--to", "b:80", "--name", "closed", "-y");
  const before = await byKernel();
  await engineCounts("ingress-denied");
  expect(await byKernel()).toBe(before);
  await daemon.must("policy", "rm", "closed");
  await kernelForwards();
  await datagrams.end();
});

test("the kernel forwards what a policy allows, until it doesn't", async () => {
  await daemon.must("policy", "allow", "--network", "lab", "--from", "a", "--to", "b", "--name", "open", "-y");
  const { kernel, engine } = await forwarded(sendAll);
  expect(kernel).toBeGreaterThan(1000);
  expect(engine).toBeLessThan(100);
  const stream = transfer(a, ADDRESSES.b[0], 100_000).catch((error: unknown) => error);
  await kernelForwards(); // the stream is connected
  const datagrams = sequence(lab, a, ADDRESSES.b[1], 2);
  await datagrams.until(/\d+\n/);
  await daemon.must("policy", "allow", "--network", "lab", "--from", "other", "--to", "b", "--name", "closed", "-y");
  await daemon.must("policy", "rm", "open");
  const before = await byKernel();
  expect(String(await stream)).toMatch(/reset/i);
  await engineCounts("ingress-denied");
  expect(await byKernel()).toBe(before);
  await daemon.must("policy", "rm", "closed");
  await kernelForwards();
  await datagrams.end();
});

test("the kernel forwards what has nothing to do with a service in the network", async () => {
  await daemon.must("service", "create", "--network", "lab", "web");
  await daemon.must("sandbox", "create", "--network", "lab,ip=10.84.0.13", "--service", "web", "member");
  const member = await daemon.enter("member");
  await servers(lab, member);
  for (const connections of [sendAll, () => transfer(member, ADDRESSES.b[0], 100)]) {
    const { kernel, engine } = await forwarded(connections);
    expect(kernel).toBeGreaterThan(1000);
    expect(engine).toBeLessThan(100);
  }
  const [service] = await daemon.json("service", "inspect", "web");
  const turns = ["10.84.0.13", service.Endpoint.VirtualIPs[0].Addr, String(UDP_PORT), String(TCP_PORT)];
  expect((await a.must(["python3", "-c", BY_TURNS, ...turns])).trim()).toBe("100");
  await daemon.must("service", "rm", "web");
  await daemon.must("sandbox", "rm", "member");
});

test("sandboxes keep their network when the setting is switched off", async () => {
  await daemon.sigterm();
  await daemon.start(["--set", "datapath.kernel=false"]);
  expect(await daemon.must("info")).toMatch(/^known flows +by the engine: switched off by datapath.kernel$/m);
  expect((await forwarded(sendAll)).kernel).toBe(0);
});

test("the engine forwards everything if the kernel has no BPF, and `weft info` says why", async () => {
  const plain = await Daemon.start(lab, await lab.host("plain"), { by: WITHOUT_BPF });
  expect(await plain.must("info")).toMatch(/^known flows +by the engine: .*bpf/im);
  await plain.must("sandbox", "create", "one");
  expect(await (await plain.enter("one")).reaches("10.56.0.1")).toBe(true);
});
