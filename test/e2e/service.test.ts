// Services on the real kernel: who reaches which member, from where, and what the member sees.
// @needs namespaces bind9-dnsutils
import { fileURLToPath } from "node:url";
import { describe, expect, it } from "vitest";
import type { Host } from "../support/hosts.ts";
import {
  allowPeers,
  ask,
  askBriefly,
  dual,
  echo,
  HOST4,
  HOST6,
  OUTSIDE4,
  OUTSIDE6,
  PYTHON,
  useRoutedHost,
} from "../support/topologies/routed-host.ts";
import { answering } from "../support/traffic/members.ts";

const world = useRoutedHost("file");

const STREAM = ["/usr/bin/python3", fileURLToPath(new URL("../support/traffic/stream.py", import.meta.url))];

/** The port at which a member says its name, and the one at which it says the client's address. */
const NAME = 5000;
const CLIENT = 5001;

/** Creates members of a service. Each serves by TCP and UDP. */
async function members(names: readonly string[], ...flags: readonly string[]): Promise<Host[]> {
  const { daemon, lab } = world;
  const hosts: Host[] = [];
  for (const name of names) {
    await daemon.must("sandbox", "create", ...flags, name);
    const host = await daemon.enter(name);
    for (const kind of ["tcp", "udp"] as const) {
      await echo(lab, host, NAME, kind, name);
      await echo(lab, host, CLIENT, kind);
    }
    hosts.push(host);
  }
  return hosts;
}

/** Returns the service's addresses, IPv4 first. */
async function vips(service: string): Promise<string[]> {
  const [document] = await world.daemon.json("service", "inspect", service);
  return document.Endpoint.VirtualIPs.flatMap(({ Addr, Addr6 }: { Addr: string; Addr6: string }) => [Addr, Addr6]);
}

describe("a service", () => {
  it("is reached from sandboxes, the host and outside, and its members see the client", async () => {
    const { daemon, host, outside } = world;
    await daemon.must("network", "create", ...dual(1), "shop");
    await daemon.must(
      "service",
      "create",
      "--network",
      "shop",
      "-p",
      `8000:${NAME}`,
      "-p",
      `8001:${CLIENT}`,
      "-p",
      `8001:${CLIENT}/udp`,
      "web",
    );
    const names = ["web1", "web2", "web3"];
    const [first] = await members(names, "--service", "web");
    await daemon.must("sandbox", "create", "--network", "shop", "caller");
    const caller = await daemon.enter("caller");
    const own = (await daemon.sandbox("caller")).endpoints[0]!.endpoint!;
    const [vip4, vip6] = await vips("web");

    for (const kind of ["tcp", "udp"] as const) {
      expect(await answering(caller, vip4!, NAME, kind)).toEqual(names);
      expect(await answering(caller, vip6!, NAME, kind)).toEqual(names);
      expect(`${await ask(caller, vip4!, CLIENT, kind)}/24`).toBe(own.ipv4);
      expect(`${await ask(caller, vip6!, CLIENT, kind)}/64`).toBe(own.ipv6);
      expect(await ask(outside, HOST4, 8001, kind)).toBe(OUTSIDE4);
      expect(await ask(outside, HOST6, 8001, kind)).toBe(OUTSIDE6);
    }
    expect(await answering(outside, HOST4, 8000)).toEqual(names);
    expect(await answering(outside, HOST6, 8000)).toEqual(names);
    expect(await answering(host, "127.0.0.1", 8000)).toEqual(names);
    expect(await answering(host, "::1", 8000)).toEqual(names);
    expect(await answering(host, vip4!, NAME)).toEqual(names);
    expect(await answering(caller, HOST4, 8000)).toEqual(names);
    // A member may get itself.
    expect(await answering(first!, vip4!, NAME)).toEqual(names);
    expect(await answering(first!, vip6!, NAME, "udp")).toEqual(names);
    const trace = daemon.cli(["trace", "caller", "--address", vip4!, "--packets", "8"]);
    let isOver = false;
    void trace.finally(() => {
      isOver = true;
    });
    while (!isOver) await ask(caller, vip4!, NAME);
    expect((await trace).stdout).toMatch(
      /lb\s+balanced\s+to member 10\.80\.1\.\d+ behind .* of bridge domain shop, chosen by the flow's hash/,
    );
    expect(await caller.reaches(vip4!)).toBe(true);
    expect(await caller.reaches(vip6!)).toBe(true);
    await daemon.law();
  });

  it("without a VIP publishes ports with mode=host, which lead to a member that serves", async () => {
    const { daemon, outside } = world;
    await daemon.must("network", "create", ...dual(1), "shop");
    const port = `published=8000,target=${NAME},mode=host`;
    await daemon.must("service", "create", "--network", "shop", "--endpoint-mode", "dnsrr", "-p", port, "workers");
    await members(["one", "two"], "--service", "workers");
    for (const address of [HOST4, HOST6]) expect(await answering(outside, address, 8000)).toEqual(["one"]);
    await daemon.must("sandbox", "update", "--availability", "drain", "one");
    for (const address of [HOST4, HOST6]) expect(await answering(outside, address, 8000)).toEqual(["two"]);
  });

  it("has names, which exist as long as the service", async () => {
    const { daemon } = world;
    await daemon.must("network", "create", ...dual(1), "shop");
    await daemon.must("service", "create", "--network", "shop", "--alias", "store", "web");
    await daemon.must("service", "create", "--network", "shop", "--endpoint-mode", "dnsrr", "workers");
    await daemon.must("sandbox", "create", "--network", "shop", "caller");
    const caller = await daemon.enter("caller");
    const dig = async (...question: string[]): Promise<string[]> => {
      const text = await caller.must(["dig", "@127.0.0.11", "+short", "+time=6", "+tries=1", ...question]);
      return text.split("\n").filter(Boolean).sort();
    };
    const [vip4, vip6] = await vips("web");
    for (const name of ["web", "store", "web.shop"]) expect(await dig(name)).toEqual([vip4]);
    expect(await dig("web", "AAAA")).toEqual([vip6]);
    expect(await dig("-x", vip4!)).toEqual(["web.shop."]);
    const empty = await caller.must(["dig", "@127.0.0.11", "+tries=1", "workers"]);
    expect(empty).toMatch(/status: NOERROR/);
    expect(empty).toMatch(/ANSWER: 0/);

    for (const service of ["web", "workers"])
      for (const n of [1, 2]) await daemon.must("sandbox", "create", "--service", service, `${service}${n}`);
    const addresses = async (...names: string[]): Promise<string[]> =>
      (await Promise.all(names.map((name) => daemon.sandbox(name))))
        .map(({ endpoints }) => endpoints[0]!.endpoint!.ipv4.split("/")[0]!)
        .sort();
    expect(await dig("tasks.web")).toEqual(await addresses("web1", "web2"));
    expect(await dig("tasks.store")).toEqual(await addresses("web1", "web2"));
    expect(await dig("workers")).toEqual(await addresses("workers1", "workers2"));
    await daemon.must("sandbox", "update", "--availability", "drain", "workers1");
    expect(await dig("workers")).toEqual(await addresses("workers2"));
    await daemon.must("service", "rm", "web");
    expect(await dig("tasks.web")).toEqual([]);
  });

  it("publishes the ports of members on an overlay, which see the client too", async () => {
    const { daemon, outside } = world;
    await allowPeers(daemon, HOST4);
    await daemon.must("network", "create", "-d", "overlay", ...dual(3), "wide");
    await daemon.must("service", "create", "--network", "wide", "-p", `${HOST4}:8000:${NAME}`, "-p", `8001:${CLIENT}`, "web");
    await members(["web1", "web2"], "--service", "web");
    await daemon.must("sandbox", "create", "--network", "wide", "caller");
    const caller = await daemon.enter("caller");
    const [vip4, vip6] = await vips("web");
    expect(await answering(caller, vip4!, NAME)).toEqual(["web1", "web2"]);
    expect(await answering(caller, vip6!, NAME)).toEqual(["web1", "web2"]);
    expect(await answering(outside, HOST4, 8000)).toEqual(["web1", "web2"]);
    expect(await ask(outside, HOST4, 8001)).toBe(OUTSIDE4);
    expect(await ask(outside, HOST6, 8001)).toBe(OUTSIDE6);
    const tracked = async (): Promise<boolean> => /dport=800[01] /.test(await world.host.must(["cat", "/proc/net/nf_conntrack"]));
    expect(await tracked()).toBe(true);
    await daemon.must("service", "rm", "web");
    expect(await askBriefly(outside, HOST4, 8000)).toBe("");
    expect(await tracked()).toBe(false);
    await daemon.law();
  });

  it("serves sandboxes on macvlan networks", async () => {
    const { daemon } = world;
    await daemon.must("network", "create", "-d", "macvlan", "-o", "parent=eth0", "--subnet", "10.80.4.0/24", "lan");
    await daemon.must("service", "create", "--network", "lan,ip=10.80.4.100", "web");
    await members(["web1", "web2"], "--service", "web");
    await daemon.must("sandbox", "create", "--network", "lan", "caller");
    expect(await answering(await daemon.enter("caller"), "10.80.4.100", NAME)).toEqual(["web1", "web2"]);
  });

  it("gives a client one member by affinity, and members their weight", async () => {
    const { daemon } = world;
    await daemon.must("network", "create", ...dual(1), "shop");
    await daemon.must("service", "create", "--network", "shop", "--affinity", "client", "sticky");
    await daemon.must("service", "create", "--network", "shop", "web");
    await members(["s1", "s2", "s3"], "--service", "sticky");
    await members(["web1"], "--service", "web", "--service-weight", "0");
    await members(["web2"], "--service", "web");
    await daemon.must("sandbox", "create", "--network", "shop", "caller");
    const caller = await daemon.enter("caller");
    expect(await answering(caller, (await vips("sticky"))[0]!, NAME)).toHaveLength(1);
    const [vip] = await vips("web");
    expect(await answering(caller, vip!, NAME)).toEqual(["web2"]);
    await daemon.must("sandbox", "update", "--service-weight", "1", "web1");
    expect(await answering(caller, vip!, NAME)).toEqual(["web1", "web2"]);
  });

  it("passes path MTU errors on to the member, and fragments to the client", async () => {
    const { daemon, host, outside } = world;
    await daemon.must("network", "create", ...dual(1), "shop");
    await daemon.must("service", "create", "--network", "shop", "-p", "7000:7000/udp", "web");
    await daemon.must("sandbox", "create", "--service", "web", "web1");
    const server = world.lab.background(await daemon.enter("web1"), [...STREAM, "echo", "4", "7000"]);
    await server.until(/listening/);
    await host.ip("route replace 192.0.2.0/24 dev eth0 src 192.0.2.1 mtu 1300");
    // The first long answers are lost. The member's kernel then learns the MTU, and sends fragments.
    const program = `
import socket, sys
s = socket.socket(socket.AF_INET, socket.SOCK_DGRAM); s.settimeout(0.3); s.connect((sys.argv[1], 7000))
for attempt in range(20):
    s.send(b"x" * 1400)
    try:
        if len(s.recv(2000)) == 1400: print("whole", attempt); break
    except TimeoutError: pass`;
    expect(await outside.must([...PYTHON, program, HOST4])).toMatch(/^whole [1-9]/);
    await host.ip("route replace 192.0.2.0/24 dev eth0 src 192.0.2.1");
  });

  it("keeps connections while the daemon is killed and replaced", async () => {
    const { daemon, outside } = world;
    await daemon.must("network", "create", ...dual(1), "shop");
    await daemon.must("service", "create", "--network", "shop", "-p", "8000:7001", "web");
    const lines = `
import socketserver
class H(socketserver.StreamRequestHandler):
    def handle(self):
        for line in self.rfile: self.wfile.write(line)
class S(socketserver.ThreadingTCPServer): allow_reuse_address = True; daemon_threads = True
s = S(("", 7001), H); print("serving", flush=True); s.serve_forever()`;
    for (const name of ["web1", "web2", "web3"]) {
      await daemon.must("sandbox", "create", "--service", "web", name);
      await world.lab.background(await daemon.enter(name), [...PYTHON, lines]).until(/serving/);
    }
    await daemon.must("sandbox", "create", "--network", "shop", "caller");
    const [vip] = await vips("web");
    // Six connections from inside and six from outside, which most probably have different members.
    const talk = `
import socket, sys
all = [socket.create_connection((sys.argv[1], int(sys.argv[2])), 10) for _ in range(6)]
def exchange():
    for s in all:
        s.sendall(b"hello\\n")
        if s.recv(9) != b"hello\\n": sys.exit("another answer")
    print("exchanged", flush=True)
exchange()
for line in sys.stdin: exchange()`;
    const clients = [
      world.lab.background(await daemon.enter("caller"), [...PYTHON, talk, vip!, "7001"]),
      world.lab.background(outside, [...PYTHON, talk, HOST4, "8000"]),
    ];
    const exchanges = async (count: number): Promise<void> => {
      for (const client of clients) await client.until(new RegExp(`(exchanged\\s+){${count}}`));
    };
    await exchanges(1);
    // With these, half of the connections would have another member, if the engine had to choose again.
    for (const name of ["web4", "web5", "web6"]) await daemon.must("sandbox", "create", "--service", "web", name);
    await daemon.killWeft();
    await daemon.start();
    for (const { child } of clients) child.stdin!.write("\n");
    await exchanges(2);
    expect(await daemon.replace()).toBe(0);
    for (const { child } of clients) child.stdin!.write("\n");
    await exchanges(3);
  });
});
