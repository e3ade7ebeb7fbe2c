// Published ports of the cluster's services: open on every host, with the client's address kept.

import { afterAll, beforeAll, describe, expect, it } from "vitest";
import { type Daemon, eventually } from "../support/daemon.ts";
import { type Host, Lab } from "../support/hosts.ts";
import { addressOf, type ClusterHosts, joined } from "../support/topologies/cluster-hosts.ts";
import { ask, echo, type Kind, PYTHON } from "../support/topologies/routed-host.ts";
import { answering } from "../support/traffic/members.ts";
import { wording } from "../support/wording.ts";

const NAME = 5000;
const CLIENT = 5001;
const OUTSIDE4 = "10.79.0.99";
const OUTSIDE6 = "fd79::99";
const KINDS = ["tcp", "udp"] as const satisfies readonly Kind[];
/** Greets each client, and says goodbye two seconds later. */
const SLOW = `import socket, threading, time
def serve(s): s.sendall(b"hello "); time.sleep(2); s.sendall(b"goodbye"); s.close()
t = socket.create_server(("", 80))
while True: threading.Thread(target=serve, args=t.accept()[:1]).start()`;
const HELLO = `import socket, sys
try: print(socket.create_connection((sys.argv[1], int(sys.argv[2])), 5).recv(6).decode(), end="")
except OSError: pass`;
const PATIENT = `import socket, sys
s = socket.create_connection((sys.argv[1], int(sys.argv[2])), 5)
while (part := s.recv(20)): print(part.decode(), flush=True)`;
const address6Of = (index: number): string => `fd79::${index + 1}`;

let lab: Lab;
let cluster: ClusterHosts;
let outside: Host;
let [a, b, c]: Daemon[] = [];

beforeAll(async () => {
  lab = new Lab();
  cluster = await joined(lab, 3);
  [a, b, c] = cluster.daemons;
  outside = await lab.host("outside");
  await lab.wire([outside, "up0", `${OUTSIDE4}/24`, `${OUTSIDE6}/64`], [cluster.link, "port9"]);
  await cluster.link.ip("link set port9 master br0");
  await a!.must("network", "create", "-d", "overlay", "front");
});
afterAll(() => lab.dispose());

/** Creates a service, and a member on host b that says its name at one port and the client's address at the other. */
async function service(name: string, network: string, ...flags: readonly string[]): Promise<void> {
  await a!.must("service", "create", "--network", network, ...flags, name);
  await eventually(`service ${name} is known`, async () => (await b!.cli(["service", "inspect", name])).code === 0);
  const created = await b!.cli(["sandbox", "create", "--service", name, `${name}-b`]);
  expect(created).toMatchObject({
    code: 0,
    stderr: expect.not.stringContaining(wording("src/controller/plan/service-ports.ts", "published ports")),
  });
  const inside = await b!.enter(`${name}-b`);
  for (const kind of KINDS) {
    await echo(lab, inside, NAME, kind, `${name}-b`);
    await echo(lab, inside, CLIENT, kind);
  }
  for (const daemon of cluster.daemons) {
    await eventually("all hosts know the member", async () => {
      const [{ Members, Warnings }] = await daemon.json("service", "inspect", name);
      expect(Warnings).toEqual([]);
      return Members.some(({ State }: { State: string }) => State === "serving");
    });
  }
}

const removeMember = (name: string): Promise<string> => b!.must("sandbox", "rm", "-f", `${name}-b`);

/** Reports whether a TCP client outside is refused at once. */
async function isRefused(address: string, port: number): Promise<boolean> {
  const program = `import socket, sys\ntry: socket.create_connection((sys.argv[1], int(sys.argv[2])), 5)\nexcept ConnectionRefusedError: print("refused")`;
  return (await outside.must([...PYTHON, program, address, String(port)])).trim() === "refused";
}

async function removeService(name: string): Promise<void> {
  await removeMember(name);
  await a!.must("service", "rm", name);
}

/** Publishes another port of the service, and sends a long stream and long datagrams through each host. */
async function expectMuchData(name: string): Promise<void> {
  const program = `
import socket, sys, threading
t = socket.create_server(("", 5002)); u = socket.socket(socket.AF_INET, socket.SOCK_DGRAM); u.bind(("", 5002))
def tcp():
    while True:
        s, _ = t.accept(); n = 0
        while (part := s.recv(65536)): n += len(part)
        s.sendall(b"x" * n); s.close()
def udp():
    while True:
        data, client = u.recvfrom(65536); u.sendto(data, client)
for f in (tcp, udp): threading.Thread(target=f).start()
print("serving", flush=True)`;
  await lab.background(await b!.enter(`${name}-b`), [...PYTHON, program]).until(/serving/);
  await a!.must("service", "update", "--publish-add", "8002:5002", "--publish-add", "8002:5002/udp", name);
  const client = `
import socket, sys
s = socket.create_connection((sys.argv[1], 8002), 10); s.sendall(b"x" * 3000000); s.shutdown(socket.SHUT_WR); n = 0
while (part := s.recv(65536)): n += len(part)
u = socket.socket(socket.AF_INET, socket.SOCK_DGRAM); u.settimeout(1); u.connect((sys.argv[1], 8002)); sizes = []
for size in (100, 1472, 5000):
    for _ in range(5):
        try: u.send(b"y" * size); sizes.append(len(u.recv(65536))); break
        except OSError: pass
print(n, sizes)`;
  for (const at of cluster.daemons.keys()) {
    const said = await outside.must([...PYTHON, client, addressOf(at)]);
    expect(said.trim(), `by host ${at}`).toBe("3000000 [100, 1472, 5000]");
  }
}

describe("a port that a service of the cluster publishes", () => {
  it("is open on every host, for clients of every kind", async () => {
    await service("web", "front", "-p", `8000:${NAME}`, "-p", `8001:${CLIENT}`, "-p", `8001:${CLIENT}/udp`);
    for (const at of cluster.daemons.keys()) {
      expect(await answering(outside, addressOf(at), 8000)).toEqual(["web-b"]);
      for (const kind of KINDS) {
        expect(await ask(outside, addressOf(at), 8001, kind), `IPv4 by ${kind} at host ${at}`).toBe(OUTSIDE4);
        expect(await ask(outside, address6Of(at), 8001, kind), `IPv6 by ${kind} at host ${at}`).toBe(OUTSIDE6);
      }
    }
  });

  it("counts connections with members, which finish them before they end", async () => {
    const [{ Members }] = await b!.json("service", "inspect", "web");
    expect(Members[0].Connections).toBeGreaterThan(0);
    await a!.must("service", "create", "--network", "front", "-p", "8400:80", "slow");
    await eventually("service slow is known", async () => (await b!.cli(["service", "inspect", "slow"])).code === 0);
    await b!.must("run", "-d", "--name", "slow-b", "--service", "slow", "--", ...PYTHON, SLOW);
    for (const at of [0, 1]) {
      await eventually(
        `host ${at} leads to the member`,
        async () => (await outside.must([...PYTHON, HELLO, addressOf(at), "8400"])) !== "",
      );
    }
    const clients = [0, 1].map((at) => lab.background(outside, [...PYTHON, PATIENT, addressOf(at), "8400"]));
    await Promise.all(clients.map((client) => client.until(/hello/)));
    await b!.must("sandbox", "stop", "slow-b");
    await Promise.all(clients.map((client) => client.until(/goodbye/)));
    await b!.must("sandbox", "rm", "slow-b");
    await a!.must("service", "rm", "slow");
  });

  it("serves the hosts themselves and their sandboxes, which have the host's address there", async () => {
    for (const [at, daemon] of cluster.daemons.entries()) {
      const host = cluster.hosts[at]!;
      const own = addressOf(at);
      expect(await ask(host, own, 8001), `host ${at} asks itself`).toBe(own);
      expect(await ask(host, "127.0.0.1", 8001), `host ${at} asks by its loopback`).toBe(own);
      expect(await ask(host, addressOf((at + 1) % 3), 8001), `host ${at} asks the next one`).toBe(own);
      await daemon.must("sandbox", "create", `local-${at}`);
      expect(await ask(await daemon.enter(`local-${at}`), own, 8001), `a sandbox asks its host ${at}`).toBe(own);
    }
    // The member itself asks, and gets itself.
    expect(await ask(await b!.enter("web-b"), addressOf(1), 8001)).toBe(addressOf(1));
  });

  it("carries much data both ways, and datagrams longer than the way between hosts lets pass", async () => {
    await expectMuchData("web");
  });

  it("is refused if other hosts have it, and says who", async () => {
    for (const daemon of [b!, c!]) await daemon.must("sandbox", "create", "-p", "8100:80", "mine");
    const taken = await a!.cli(["service", "create", "--network", "front", "-p", "8100:80", "late"]);
    expect(taken.stderr).toMatch(
      /port 8100\/tcp can't be published on all hosts of the cluster: hosts b, c: sandbox mine uses it\. Choose/,
    );
    // The daemon itself chooses ports that are free on all hosts.
    for (const [at, mode] of ["ingress", "host"].entries()) {
      const spec = `published=${8100 + at * 100}-${8101 + at * 100},target=80,mode=${mode}`;
      if (at === 1) await c!.must("sandbox", "update", "--publish-add", "8200:81", "mine");
      await a!.must("service", "create", "--network", "front", "-p", spec, "late");
      const [{ Endpoint }] = await a!.json("service", "inspect", "late");
      expect(Endpoint.Ports).toMatchObject([{ PublishedPort: 8101 + at * 100, TargetPort: 80 }]);
      await a!.must("service", "rm", "late");
    }
    await echo(lab, cluster.hosts[1]!, 8101, "tcp", "a program on the host");
    const bound = await a!.cli(["service", "update", "--publish-add", "8101:80", "web"]);
    expect(bound.stderr).toMatch(/port 8101\/tcp can't .*: host b: .*address already in use/);
    // A host that was away leaves the port to the program that has it, and says so.
    await b!.sigterm();
    // Until then, its row may say that the port is in use.
    await eventually("host b is down", async () =>
      (await a!.must("node", "ls", "--format", "{{.Hostname}} {{.Status}}")).includes("b Down"),
    );
    await a!.must("service", "update", "--publish-add", `8101:${NAME}`, "web");
    await b!.start();
    await eventually("host b warns", async () =>
      (await b!.must("status")).includes("port 8101/tcp of service web can't be opened on this host"),
    );
    expect(await ask(outside, addressOf(1), 8101)).toBe("a program on the host");
    expect(await ask(outside, addressOf(2), 8101)).toBe("web-b");
  });

  it("is open at one address, which another host may have", async () => {
    const nobodys = await a!.cli(["service", "update", "--publish-add", `10.79.0.77:8300:${CLIENT}`, "web"]);
    expect(nobodys.stderr).toMatch(/10\.79\.0\.77:8300\/tcp: no reachable host has this address/);
    await a!.must("service", "update", "--publish-add", `${addressOf(2)}:8300:${CLIENT}`, "web");
    await eventually("host c opens the port", async () => (await ask(outside, addressOf(2), 8300)) === OUTSIDE4);
    expect(await isRefused(addressOf(0), 8300)).toBe(true);
    expect(await a!.must("status")).not.toContain("8300");
  });

  it("is open only where a member runs with mode=host", async () => {
    await a!.must("service", "update", "--publish-add", `published=8200,target=${CLIENT},mode=host`, "web");
    await eventually("host b opens the port", async () => (await ask(outside, addressOf(1), 8200)) === OUTSIDE4);
    expect(await isRefused(addressOf(2), 8200)).toBe(true);
    await b!.must("sandbox", "update", "--availability", "drain", "web-b");
    await eventually("host b closes the port", () => isRefused(addressOf(1), 8200));
    await b!.must("sandbox", "update", "--availability", "active", "web-b");
  });

  it("is open with mode=host from a member's start to its end, also without a VIP", async () => {
    await service("plain", "front", "--endpoint-mode", "dnsrr", "-p", `published=8201,target=${CLIENT},mode=host`);
    expect(await ask(outside, addressOf(1), 8201)).toBe(OUTSIDE4);
    expect(await ask(outside, address6Of(1), 8201)).toBe(OUTSIDE6);
    await removeMember("plain");
    expect(await isRefused(addressOf(1), 8201)).toBe(true);
    await a!.must("service", "rm", "plain");
  });

  it("uses an ingress network that the user has made, also a plain one", async () => {
    expect((await a!.cli(["network", "rm", "ingress"])).stderr).toMatch(
      /network ingress has active endpoints.*service web publishes ports through it/,
    );
    await removeService("web");
    await a!.must("network", "rm", "ingress");
    await a!.must("network", "create", "-d", "overlay", "--ingress", "--subnet", "10.200.0.0/24", "--opt", "encrypted=false", "entrance");
    await a!.must("network", "create", "-d", "overlay", "--opt", "encrypted=false", "bulk");
    await service("other", "bulk", "-p", `8001:${CLIENT}`);
    for (const at of cluster.daemons.keys()) expect(await ask(outside, addressOf(at), 8001), `host ${at}`).toBe(OUTSIDE4);
    expect((await a!.json("network", "inspect", "entrance"))[0].IPAM.Config[0].Subnet).toBe("10.200.0.0/24");
    await expectMuchData("other");
    await removeService("other");
    await a!.must("network", "rm", "entrance");
  });

  it("crosses an encrypted ingress network by default, even if that of its service is plain", async () => {
    await a!.must("service", "create", "--network", "bulk", "-p", "8401:80", "open");
    expect((await a!.json("network", "inspect", "ingress"))[0].Options).toHaveProperty("encrypted", "");
    expect(await a!.cli(["service", "create", "--network", "front", "-p", "8400:80", "sealed"])).toMatchObject({
      code: 0,
      stderr: expect.not.stringContaining(wording("src/controller/views/plain-networks.ts", "between hosts unencrypted")),
    });
  });

  it("warns if the user's own ingress network is plain, and that of the service isn't", async () => {
    await a!.must("service", "rm", "open", "sealed");
    await a!.must("network", "rm", "ingress");
    await a!.must("network", "create", "-d", "overlay", "--ingress", "--opt", "encrypted=false", "ingress");
    expect(await a!.cli(["service", "create", "--network", "front", "-p", "8400:80", "sealed"])).toMatchObject({
      code: 0,
      stderr: expect.stringMatching(/service sealed cross network ingress between hosts unencrypted/),
    });
  });
});
