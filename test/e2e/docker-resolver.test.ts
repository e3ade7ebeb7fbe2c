// Weft answers in place of Docker's resolver in containers with weft.egress, with the real kernel. The test plays Docker: its requests, its
// API, and its resolver, which listens at ports of its own behind NAT. test/nightly/docker-dns.test.ts has the real one.
import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { createServer, request } from "node:http";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { json } from "node:stream/consumers";
import { afterAll, beforeAll, expect, test } from "vitest";
import { ROOT } from "../../src/base/paths.ts";
import { endHelpers, findHelpers } from "../../src/dns/helper/processes.ts";
import { Daemon, eventually } from "../support/daemon.ts";
import { type Background, type Host, Lab } from "../support/hosts.ts";

const lab = new Lab();
const folder = mkdtempSync(join(tmpdir(), `${lab.prefix}-resolver-`));
let host: Host;
let daemon: Daemon;
let stub: Background;
/** What Docker's API answers, by path. */
const known: Record<string, object> = {};

const [LIMITED, OPEN, OWN] = ["a", "b", "c"].map((digit) => digit.repeat(64)) as [string, string, string];
known["/containers/json?all=1"] = [];
known["/networks"] = Object.entries({ agents: LIMITED, open: OPEN }).map(([Name, Id]) => ({ Id, Name, Driver: "weft" }));
const DOCKER_PORT = 40053;
const DOCKER_NAT = `add table ip nat; add chain ip nat out { type nat hook output priority -100; };
add rule ip nat out ip daddr 127.0.0.11 meta l4proto { udp, tcp } th dport 53 dnat to 127.0.0.11:${DOCKER_PORT}`;
/** Answers everything with an address that the client prints as "docker". */
const DOCKER_RESOLVER = `
import socket, threading
udp = socket.socket(type=socket.SOCK_DGRAM); udp.bind(("127.0.0.11", ${DOCKER_PORT}))
tcp = socket.create_server(("127.0.0.11", ${DOCKER_PORT}))
def answer(query):
    return query[:2] + bytes.fromhex("81800001000100000000") + query[12:] + bytes.fromhex("c00c00010001000002580004") + b"dock"
def streams():
    while True:
        with tcp.accept()[0] as client:
            said = answer(client.recv(512)[2:])
            client.sendall(len(said).to_bytes(2, "big") + said)
threading.Thread(target=streams, daemon=True).start()
print("ready", flush=True)
while True:
    query, client = udp.recvfrom(512)
    udp.sendto(answer(query), client)`;
/** Asks by UDP and TCP at each port, all at once. UDP always has the same source port, as with a program that keeps its socket. */
const CLIENT = `
import socket, sys
from concurrent.futures import ThreadPoolExecutor
name, seconds, *ports = sys.argv[1:]
query = bytes([0, 1, 1, 0, 0, 1] + 6 * [0]) + b"".join(bytes([len(one)]) + one.encode() for one in name.split(".")) + bytes([0, 0, 1, 0, 1])
def ask(kind, port):
    try:
        with socket.socket(type=kind) as s:
            s.settimeout(float(seconds))
            if kind == socket.SOCK_DGRAM: s.bind(("127.0.0.1", 4000 + port % 1000 + port // 1000))
            s.connect(("127.0.0.11", port))
            s.send(query if kind == socket.SOCK_DGRAM else len(query).to_bytes(2, "big") + query)
            answer = s.recv(512)
    except OSError: return "-"
    if answer.endswith(b"dock"): return "docker"
    return socket.inet_ntoa(answer[-4:]) if answer[7 if kind == socket.SOCK_DGRAM else 9] else "unknown"
jobs = [(kind, int(port)) for port in ports for kind in (socket.SOCK_DGRAM, socket.SOCK_STREAM)]
print(*ThreadPoolExecutor().map(lambda job: ask(*job), jobs), end="")`;

const ask = (from: Host, name: string): Promise<string> => from.must(["python3", "-c", CLIENT, name, "10", "53"]);
const askInVain = (from: Host, ...ports: number[]): Promise<string> =>
  from.must(["python3", "-c", CLIENT, "secret.test", "0.5", ...ports.map(String)]);

/** Docker's files don't exist here, so a container gets no answers until the API has described it. */
const listsKnown = (container: Host): Promise<void> =>
  expect.poll(() => askInVain(container, 53), { timeout: 45_000 }).toBe("unknown unknown");

async function double(address: string, ...table: string[]): Promise<Background> {
  const server = lab.background(host, ["python3", join(ROOT, "test/support/dns/dns-double.py"), address, ...table]);
  await server.until(/^ready$/m);
  return server;
}

async function driver(method: string, message: object): Promise<{ InterfaceName: { SrcName: string } }> {
  const options = { socketPath: join(folder, "weft.sock"), path: `/NetworkDriver.${method}`, method: "POST", agent: false };
  const answer = await new Promise((resolve, reject) => {
    request(options, (response) => resolve(json(response)))
      .on("error", reject)
      .end(JSON.stringify(message));
  });
  expect(answer).not.toHaveProperty("Err");
  return answer as never;
}

let count = 1;

/** Returns the request that ends it, and the interface's name. */
async function joinNetwork(NetworkID: string, SandboxKey: string): Promise<{ place: { EndpointID: string }; name: string }> {
  const place = { NetworkID, EndpointID: (++count).toString(16).repeat(64) };
  await driver("CreateEndpoint", { ...place, Interface: { Address: `10.${NetworkID === LIMITED ? 74 : 75}.0.${count}/24` } });
  return { place, name: (await driver("Join", { ...place, SandboxKey })).InterfaceName.SrcName };
}

async function withDockersResolver(container: Host): Promise<Host> {
  await container.must(["nft", DOCKER_NAT]);
  await lab.background(container, ["python3", "-c", DOCKER_RESOLVER]).until(/ready/);
  return container;
}

/** Makes Docker's API describe a container on the limited network, with a link to `cache` on a network of Docker's own. */
function describe(EndpointID: string, { Internal = true, Dns = [] as string[] } = {}): void {
  known[`/networks/${LIMITED}`] = { Name: "agents", Containers: { app: { Name: "app", EndpointID, IPv4Address: "10.74.0.99/24" } } };
  known[`/networks/${OWN}`] = {
    Name: "own",
    Internal,
    Containers: { c2: { Name: "cache", EndpointID: "e2", IPv4Address: "172.30.0.2/16" } },
  };
  known["/containers/c2/json"] = {
    Config: { Hostname: "c2" },
    NetworkSettings: { Networks: { own: { NetworkID: OWN, EndpointID: "e2", Aliases: ["redis"] } } },
  };
  const Networks = { agents: { NetworkID: LIMITED, EndpointID }, own: { NetworkID: OWN, EndpointID: "e1", Links: ["cache:linked"] } };
  const [Name, app] = [`/app${count}`, { Id: "app", HostConfig: { Dns }, NetworkSettings: { Networks } }];
  known["/containers/app/json"] = { ...app, Name, Config: { Hostname: "app" }, State: { Running: true } };
  known["/containers/json?all=1"] = [{ ...app, Names: [Name], State: "running" }];
}

beforeAll(async () => {
  lab.defer(() => rmSync(folder, { recursive: true }));
  const api = createServer(({ url = "" }, response) => {
    if (url.startsWith("/events?")) return response.flushHeaders();
    response.statusCode = url in known ? 200 : 404;
    response.end(JSON.stringify(known[url] ?? {}));
  });
  await new Promise<void>((done) => api.listen(join(folder, "api.sock"), done));
  lab.defer(() => api.close().closeAllConnections());
  host = await lab.host("h");
  writeFileSync(join(folder, "resolv.conf"), "nameserver 127.0.0.53\n");
  stub = await double("127.0.0.53", "*=198.51.100.7");
  const settings = [`resolvConf=${folder}/resolv.conf`, `docker.plugin=${folder}/weft.sock`, `docker.api=${folder}/api.sock`];
  daemon = await Daemon.start(lab, host, { args: settings.flatMap((one) => ["--set", one]) });
  for (const [NetworkID, subnet, more] of [
    [LIMITED, "10.74.0", { "weft.egress": "allowed.test,db,nas" }],
    [OPEN, "10.75.0", {}],
  ] as const) {
    const Options = { "com.docker.network.generic": { "weft.driver": "bridge", ...more } };
    await driver("CreateNetwork", { NetworkID, Options, IPv4Data: [{ Pool: `${subnet}.0/24`, Gateway: `${subnet}.1/24` }] });
  }
});
afterAll(() => lab.dispose());

test("no other name leaves a container, from Join on, and also while the daemon is dead", async () => {
  const container = await withDockersResolver(await lab.host("one"));
  expect(await ask(container, "secret.test")).toBe("docker docker");
  const { place, name } = await joinNetwork(LIMITED, container.path);
  expect(await container.must(["nft", "list", "tables"])).toContain("weft_dns_only");
  describe(place.EndpointID);
  await listsKnown(container);
  expect(await ask(container, "allowed.test")).toBe("198.51.100.7 198.51.100.7");
  expect(await ask(container, "secret.test")).toBe("unknown unknown");
  expect(await askInVain(container, DOCKER_PORT)).toBe("- -");
  for (const one of ["cache", "redis.own", "linked"]) expect(await ask(container, one), one).toBe("172.30.0.2 172.30.0.2");
  await host.ip(`link set ${name} netns ${container.path}`);
  await container.ip(`link set ${name} name eth0`);
  await eventually("the container has its name", async () => (await daemon.must("ps")).includes("app"));

  await daemon.killWeft();
  expect(await askInVain(container, 53, DOCKER_PORT)).toBe("- - - -");
  await daemon.start();
  expect(await ask(container, "allowed.test")).toBe("198.51.100.7 198.51.100.7");
  expect(stub.stdout).not.toContain("secret");

  await driver("DeleteEndpoint", place);
  expect(await ask(container, "secret.test")).toBe("docker docker");
});

test("the resolver is closed as soon as Docker mounts the namespace, as versions before 28 do after Join", async () => {
  const path = `/run/netns/${lab.prefix}-late`;
  const { place } = await joinNetwork(LIMITED, path);
  const container = await lab.host("late");
  // The interface is still on the host, so the daemon hasn't noticed the container in any other way.
  await eventually("the table is there", async () => (await container.must(["nft", "list", "tables"])).includes("weft_dns_only"));
  await withDockersResolver(container);
  expect(await askInVain(container, 53, DOCKER_PORT), "until its own lists are known").toBe("- - - -");
  describe(place.EndpointID);
  await listsKnown(container);
  expect([await ask(container, "secret.test"), await askInVain(container, DOCKER_PORT)]).toEqual(["unknown unknown", "- -"]);
  await driver("DeleteEndpoint", place);
});

test("a container keeps its --dns, and gets no other names because of a second network", async () => {
  await host.ip("address add 198.51.100.53/32 dev lo");
  await double("198.51.100.53", "*=198.51.100.8");
  const container = await lab.host("three");
  const { place } = await joinNetwork(LIMITED, container.path);
  describe(place.EndpointID, { Internal: false, Dns: ["198.51.100.53"] });
  await listsKnown(container);
  expect([await ask(container, "allowed.test"), await ask(container, "other.test")]).toEqual([
    "198.51.100.8 198.51.100.8",
    "unknown unknown",
  ]);
  await driver("DeleteEndpoint", place);
});

test("a listed name that the network has had isn't looked up outside", async () => {
  const container = await lab.host("later");
  const { place } = await joinNetwork(LIMITED, container.path);
  describe(place.EndpointID);
  await listsKnown(container);
  await daemon.must("sandbox", "create", "--network", `docker-${LIMITED.slice(0, 12)}`, "db");
  await daemon.must("sandbox", "rm", "db");
  expect([await ask(container, "db"), await ask(container, "nas")]).toEqual(["unknown unknown", "198.51.100.7 198.51.100.7"]);
  await driver("DeleteEndpoint", place);
});

test("a container without a list gets Docker's answers and Weft's names, also while the daemon is hung or dead", async () => {
  const container = await withDockersResolver(await lab.host("four"));
  const { place, name } = await joinNetwork(OPEN, container.path);
  await host.ip(`link set ${name} netns ${container.path}`);
  await container.ip(`link set ${name} name eth0`);
  const { EndpointID } = place;
  known[`/networks/${OPEN}`] = { Name: "open", Containers: { plain: { Name: "plain", EndpointID } } };
  const NetworkSettings = { Networks: { open: { NetworkID: OPEN, EndpointID } } };
  known["/containers/plain/json"] = {
    Id: "plain",
    Name: "/plain",
    Config: { Hostname: "plain" },
    State: { Running: true },
    NetworkSettings,
  };
  known["/containers/json?all=1"] = [{ Id: "plain", Names: ["/plain"], State: "running", NetworkSettings }];
  // Without Docker's files, it counts as having a list until the API has described it.
  await eventually("it has no list", async () => (await container.must(["nft", "list", "tables"])).includes("weft_names"), 45_000);
  const network = (await daemon.must("network", "ls", "--format", "{{.Name}}")).match(/^docker-b+$/m)![0];
  await daemon.must("sandbox", "create", "--network", `${network},ip=10.75.0.200`, "box");
  const both = async (): Promise<string[]> => [await ask(container, "other.test"), await ask(container, "box")];
  const tables = async (): Promise<number> => (await container.must(["nft", "list", "tables"])).match(/weft_names/g)?.length ?? 0;
  const expected = ["docker docker", "10.75.0.200 10.75.0.200"];
  expect(await ask(container, "other.test")).toBe("docker docker");
  process.kill(daemon.pid, "SIGSTOP");
  try {
    expect(await both()).toEqual(expected);
  } finally {
    await daemon.killWeft();
  }
  expect(await both()).toEqual(expected);

  const [previous] = findHelpers(daemon.stateDir);
  await daemon.start();
  await eventually("the previous table is gone", async () => !findHelpers(daemon.stateDir).includes(previous!) && (await tables()) === 1);
  await daemon.killWeft();
  expect(await both()).toEqual(expected);

  // As after `systemctl kill weft`.
  await endHelpers(daemon.stateDir);
  await eventually("no table is left", async () => (await tables()) === 0);
  expect(await both()).toEqual(["docker docker", "docker docker"]);
  await daemon.start();
  await driver("DeleteEndpoint", place);
});
