// Hosts on overlays: their own programs reach all sandboxes, new sandboxes leave by them, and sandboxes of other hosts open no connection to them.

import { afterAll, afterEach, beforeAll, describe, expect, it } from "vitest";
import { type Daemon, eventually } from "../support/daemon.ts";
import { type Host, Lab } from "../support/hosts.ts";
import { diagnosed } from "../support/status.ts";
import { type ClusterHosts, joined } from "../support/topologies/cluster-hosts.ts";
import { ask, askBriefly, echo, PYTHON } from "../support/topologies/routed-host.ts";

const OUTSIDE = ["10.79.0.99", "fd79::99"] as const;
const NETWORKS = ["plain", "secret"] as const;
const NAMES = ["a", "b", "c"] as const;

let lab: Lab;
let cluster: ClusterHosts;
let outside: Host;
let [a, b]: Daemon[] = [];

/** The addresses of a host's sandbox on a network, by their numbers. */
const placeOf = (network: number, host: number): [string, string] => [
  `10.${80 + network}.0.${10 + host}`,
  `fd${80 + network}::${10 + host}`,
];
const underlayOf = (host: number): [string, string] => [`10.79.0.${host + 1}`, `fd79::${host + 1}`];

interface Interface {
  readonly ifname: string;
  readonly addr_info: readonly { readonly local: string; readonly family: string; readonly scope: string }[];
}

/** The addresses that the host has on the network: IPv4, IPv6. */
async function ownAddresses(daemon: Daemon, network: string): Promise<string[]> {
  const [{ Id }] = await daemon.json("network", "inspect", network);
  const interfaces = JSON.parse(await daemon.host.must(["ip", "-json", "addr"])) as Interface[];
  const found = interfaces.find(({ ifname }) => ifname === `ov-${Id.slice(0, 12)}`);
  return (found?.addr_info ?? []).filter(({ scope }) => scope === "global").map(({ local }) => local);
}

/** All addresses of the host. Where it has temporary ones, the kernel prefers these. */
const addressesOf = async (host: Host): Promise<string[]> =>
  (JSON.parse(await host.must(["ip", "-json", "addr"])) as Interface[]).flatMap(({ addr_info }) => addr_info.map(({ local }) => local));

const routes = async (where: Host): Promise<string[]> => {
  const both = await Promise.all(["-4", "-6"].map((family) => where.must(["ip", family, "route", "show", "default"])));
  return both.map((text) => /via (\S+)/.exec(text)?.[1] ?? "");
};

async function createNetwork(name: string, ...flags: readonly string[]): Promise<void> {
  await a!.must("network", "create", "-d", "overlay", ...flags, name);
  for (const daemon of cluster.daemons) {
    await eventually("the host has the network", async () => (await daemon.cli(["network", "inspect", name])).code === 0);
  }
}

beforeAll(async () => {
  lab = new Lab();
  cluster = await joined(lab, 3);
  [a, b] = cluster.daemons;
  outside = await lab.host("outside");
  await lab.wire([outside, "up0", `${OUTSIDE[0]}/24`, `${OUTSIDE[1]}/64`], [cluster.link, "port9"]);
  await cluster.link.ip("link set port9 master br0");
  await echo(lab, outside, 7000);
  for (const [index, name] of NETWORKS.entries()) {
    const subnets = ["--subnet", `10.${80 + index}.0.0/24`, "--subnet", `fd${80 + index}::/64`];
    await createNetwork(name, ...subnets, "--opt", `encrypted=${name === "secret"}`);
  }
  for (const [at, daemon] of cluster.daemons.entries()) {
    for (const [index, name] of NETWORKS.entries()) {
      const [ipv4, ipv6] = placeOf(index, at);
      await daemon.must(
        "sandbox",
        "create",
        "--network",
        `${name},ip=${ipv4},ip6=${ipv6}`,
        "-p",
        `${8000 + index}:80`,
        `${name}-${NAMES[at]}`,
      );
    }
  }
  await echo(lab, await b!.enter("plain-b"), 80);
});
afterEach(async () => {
  for (const daemon of cluster.daemons) await daemon.law();
});
afterAll(() => lab.dispose());

describe("programs of a host", () => {
  it("reach the sandboxes of all hosts, IPv4 and IPv6, plain and encrypted", async () => {
    const reached = new Set<string>();
    for (const [at, host] of cluster.hosts.entries()) {
      for (const index of NETWORKS.keys()) {
        for (const address of [0, 1, 2].flatMap((to) => placeOf(index, to))) {
          await eventually(`host ${NAMES[at]} reaches ${address}`, () => host.reaches(address, [], 1));
          reached.add(`${at} ${address}`);
        }
      }
    }
    expect(reached.size).toBe(36);
  });

  it("are seen with the host's address there, also if they have chosen another one", async () => {
    for (const [family, own] of (await ownAddresses(a!, "plain")).entries()) {
      const there = placeOf(0, 1)[family]!;
      expect(await ask(a!.host, there, 80)).toBe(own);
      const program = `import socket, sys\nprint(socket.create_connection((sys.argv[2], 80), 6, (sys.argv[1], 0)).recv(99).decode())`;
      const answer = await a!.host.must(["python3", "-c", program, underlayOf(0)[family]!, there]);
      expect(answer.trim()).toBe(own);
    }
  });
});

describe("a sandbox", () => {
  it("leaves by its host's address, without a second interface", async () => {
    for (const daemon of [a!, b!]) {
      const at = cluster.daemons.indexOf(daemon);
      for (const network of NETWORKS) {
        const inside = await daemon.enter(`${network}-${NAMES[at]}`);
        expect(await routes(inside)).toEqual(await ownAddresses(daemon, network));
        expect((await inside.links()).map(({ ifname }) => ifname).sort()).toEqual(["eth0", "lo"]);
        for (const address of OUTSIDE) expect(await addressesOf(daemon.host)).toContain(await ask(inside, address, 7000));
      }
    }
    expect(await a!.must("network", "ls", "--format", "{{.Name}}")).not.toContain("weft_gwbridge");
  });

  it("on an overlay with IPv4 alone has the other family by weft_gwbridge", async () => {
    await createNetwork("four", "--subnet", "10.86.0.0/24");
    await a!.must("sandbox", "create", "--network", "four", "-p", "8002:80", "half");
    const inside = await a!.enter("half");
    const [{ IPAM }] = await a!.json("network", "inspect", "weft_gwbridge");
    expect(await routes(inside)).toEqual([(await ownAddresses(a!, "four"))[0], IPAM.Config[1].Gateway]);
    await echo(lab, inside, 80);
    for (const [family, address] of OUTSIDE.entries()) {
      expect(await addressesOf(a!.host)).toContain(await ask(inside, address, 7000));
      // IPv6 clients are relayed.
      const seen = family === 0 ? address : (await ownAddresses(a!, "four"))[0];
      expect(await ask(outside, underlayOf(0)[family]!, 8002)).toBe(seen);
    }
    await a!.must("sandbox", "rm", "half");
    await a!.must("network", "rm", "four", "weft_gwbridge");
  });

  it("gets clients of its published ports by its host, and sees who they are", async () => {
    for (const [family, address] of underlayOf(1).entries()) expect(await ask(outside, address, 8000)).toBe(OUTSIDE[family]);
    expect(await ask(b!.host, "127.0.0.1", 8000)).toBe((await ownAddresses(b!, "plain"))[0]);
  });

  it("keeps the gateway of a bridge network, whatever its name and priority", async () => {
    await a!.must("network", "create", "--subnet", "10.90.0.0/24", "zone");
    await a!.must("sandbox", "create", "--network", "plain,gw-priority=5", "--network", "zone", "both");
    expect(await routes(await a!.enter("both"))).toEqual(["10.90.0.1", (await ownAddresses(a!, "plain"))[1]]);
    await a!.must("network", "disconnect", "zone", "both");
    expect(await routes(await a!.enter("both"))).toEqual(await ownAddresses(a!, "plain"));
    await a!.must("sandbox", "rm", "both");
    await a!.must("network", "rm", "zone");
  });
});

describe("a host", () => {
  it("serves its own sandboxes, and answers only pings of others", async () => {
    await echo(lab, a!.host, 7001);
    const [own, other] = [await a!.enter("plain-a"), await b!.enter("plain-b")];
    for (const address of await ownAddresses(a!, "plain")) {
      expect(await ask(own, address, 7001)).not.toBe("");
      expect(await other.reaches(address)).toBe(true);
      expect(await askBriefly(other, address, 7001)).toBe("");
      expect(await askBriefly(b!.host, address, 7001)).toBe("");
    }
  });

  it("gets nothing from a sandbox elsewhere that has taken the address of one of its own", async () => {
    const program = `
import socket
s = socket.socket(socket.AF_INET6, socket.SOCK_DGRAM); s.setsockopt(socket.IPPROTO_IPV6, socket.IPV6_V6ONLY, 0); s.bind(("::", 7002))
print("listening", flush=True)
while True: print(s.recv(99).decode(), flush=True)`;
    const server = lab.background(a!.host, [...PYTHON, program]);
    await server.until(/listening/);
    const send = `
import socket, sys
word, source, to = sys.argv[1:]
s = socket.socket(socket.AF_INET6 if ":" in to else socket.AF_INET, socket.SOCK_DGRAM); s.bind((source, 0)); s.sendto(word.encode(), (to, 7002))`;
    const forged = async (): Promise<number> => (await a!.drops())["source-forged"] ?? 0;
    const [own, other] = [await a!.enter("plain-a"), await b!.enter("plain-b")];
    for (const [family, address] of (await ownAddresses(a!, "plain")).entries()) {
      const taken = placeOf(0, 0)[family]!;
      expect(await other.reaches(address)).toBe(true);
      await other.ip(`addr add ${taken}/${family === 0 ? 32 : "128 nodad"} dev eth0`);
      const before = await forged();
      await other.must([...PYTHON, send, "forged", taken, address]);
      await eventually("the datagram is dropped", async () => (await forged()) > before);
      await other.ip(`addr del ${taken}/${family === 0 ? 32 : 128} dev eth0`);
      await own.must([...PYTHON, send, `own${family}`, taken, address]);
      await server.until(new RegExp(`own${family}`));
    }
    expect(server.stdout.trim().split("\n")).toEqual(["listening", "own0", "own1"]);
    await server.end();
  });

  it("leads nobody else's sandboxes to the outside", async () => {
    const other = await b!.enter("plain-b");
    const capture = lab.background(outside, [
      "tcpdump",
      "-n",
      "-i",
      "up0",
      "--immediate-mode",
      "-l",
      "port 7000 or icmp or (icmp6 and ip6[40] == 128)",
    ]);
    await capture.until(/listening on/);
    const [ipv4, ipv6] = await ownAddresses(a!, "plain");
    await other.ip(`route add ${OUTSIDE[0]} via ${ipv4}\nroute add ${OUTSIDE[1]} via ${ipv6}`);
    for (const address of OUTSIDE) {
      expect(await askBriefly(other, address, 7000)).toBe("");
      expect(await other.reaches(address, ["-w", "2"], 1)).toBe(false);
    }
    await other.ip(`route del ${OUTSIDE[0]}\nroute del ${OUTSIDE[1]}`);
    // What the capture has seen by then is in order.
    expect(await ask(other, OUTSIDE[0], 7000)).toBe(underlayOf(1)[0]);
    await capture.until(/ > /);
    await capture.end();
    expect(capture.stdout).not.toContain(`${underlayOf(0)[0]}.`);
    expect(capture.stdout).not.toMatch(/ICMP|icmp6/);
  });

  it("has no name on the network", async () => {
    const inside = await a!.enter("plain-a");
    const [ipv4] = await ownAddresses(b!, "plain");
    expect((await a!.cli(["sandbox", "exec", "plain-a", "--", "getent", "hosts", ipv4!])).stdout).toBe("");
    const [{ ID }] = (await a!.json("node", "ls")).filter(({ Hostname }: { Hostname: string }) => Hostname === "b");
    expect((await a!.cli(["sandbox", "exec", "plain-a", "--", "getent", "hosts", ID])).code).not.toBe(0);
    expect(await inside.reaches(ipv4!)).toBe(true);
  });

  it("keeps its address through kill -9", async () => {
    const look = async (): Promise<unknown[]> => [
      await a!.json("sandbox", "inspect", "plain-a", "secret-a"),
      await a!.host.must(["ip", "route"]),
      await ownAddresses(a!, "secret"),
    ];
    const before = await look();
    await a!.killWeft();
    await a!.start();
    expect(await look()).toEqual(before);
    expect(await ask(a!.host, placeOf(0, 1)[0], 80)).toBe((await ownAddresses(a!, "plain"))[0]);
    expect(await ask(await a!.enter("secret-a"), OUTSIDE[0], 7000)).toBe(underlayOf(0)[0]);
  });

  it("comes with its first sandbox and goes with the last, and the network can be removed", async () => {
    await createNetwork("short", "--subnet", "10.83.0.0/24");
    expect(await ownAddresses(b!, "short")).toEqual([]);
    for (const name of ["one", "two"]) await b!.must("sandbox", "create", "--network", "short", name);
    expect(await ownAddresses(b!, "short")).toEqual(["10.83.0.254"]);
    await b!.must("sandbox", "rm", "one");
    expect(await ownAddresses(b!, "short")).toEqual(["10.83.0.254"]);
    await b!.must("network", "disconnect", "short", "two");
    expect(await ownAddresses(b!, "short")).toEqual([]);
    await b!.must("sandbox", "rm", "two");
    await eventually("no host is on the network", async () => (await a!.cli(["network", "rm", "short"])).code === 0);
  });

  it("stays off internal networks, and off subnets that it uses already, with a warning", async () => {
    await createNetwork("closed", "--internal", "--subnet", "10.84.0.0/24");
    await b!.must("sandbox", "create", "--network", "closed", "shut");
    expect(await ownAddresses(b!, "closed")).toEqual([]);
    expect(await routes(await b!.enter("shut"))).toEqual(["", ""]);

    await createNetwork("taken", "--subnet", "10.85.0.0/24");
    await b!.host.ip(`route add 10.85.0.0/16 via ${OUTSIDE[0]}`);
    const before = await b!.host.must(["ip", "route"]);
    await b!.must("sandbox", "create", "--network", "taken", "out");
    expect(await ownAddresses(b!, "taken")).toEqual([]);
    expect(await b!.must("status")).toMatch(/no address on network taken.*10\.85\.0\.0\/24 overlaps 10\.85\.0\.0\/16/);
    expect(await b!.host.must(["ip", "route", "show", "to", "10.85.0.0/16"])).toBe(`10.85.0.0/16 via ${OUTSIDE[0]} dev up0 \n`);
    const added = (await b!.host.must(["ip", "route"])).split("\n").filter((line) => !before.includes(line));
    expect(added.filter((line) => !line.includes(" dev weft_gwbridge "))).toEqual([]);
    expect(await ask(await b!.enter("out"), OUTSIDE[0], 7000)).toBe(underlayOf(1)[0]);
    // That bridge is for this network only.
    await b!.must("sandbox", "create", "--network", "plain", "next");
    expect(await routes(await b!.enter("next"))).toEqual(await ownAddresses(b!, "plain"));
    await b!.must("sandbox", "rm", "shut", "out", "next");
    expect(await diagnosed(b!, "host-without-address")).toEqual([]);
  });

  it("is asked first whether it uses the subnet of a new network, and only it is named that does", async () => {
    await b!.host.ip(
      [
        "link add docker0 type bridge",
        "address add 10.87.0.1/24 dev docker0",
        "address add fd87::1/64 dev docker0 nodad",
        "link set docker0 up",
        "tuntap add mode tun name vpn0",
        "link set vpn0 up",
        "route add 10.88.1.0/24 dev vpn0",
        "route add 10.92.0.0/15 dev vpn0",
      ].join("\n"),
    );
    const create = (driver: string, subnet: string) => a!.cli(["network", "create", "-d", driver, "--subnet", subnet, "asked"]);
    for (const [driver, subnet, reason] of [
      ["overlay", "10.87.0.0/16", "10.87.0.0/16 overlaps 10.87.0.0/24, which host b is attached to"],
      ["routed", "10.87.0.0/16", "10.87.0.0/16 overlaps 10.87.0.0/24, which host b is attached to"],
      ["overlay", "fd87::/64", "fd87::/64 overlaps fd87::/64, which host b is attached to"],
      ["overlay", "10.88.0.0/16", "10.88.0.0/16 overlaps 10.88.1.0/24, which host b reaches through a tunnel"],
    ] as const) {
      const { code, stderr } = await create(driver, subnet);
      expect(stderr).toContain(`${reason}; choose another --subnet`);
      expect(code).not.toBe(0);
    }
    expect(await a!.must("network", "ls", "--format", "{{.Name}}")).not.toContain("asked");
    // A wide route doesn't say that anything is there.
    expect((await create("overlay", "10.92.1.0/24")).code).toBe(0);
    await a!.must("network", "rm", "asked");
    // Nobody waits for a host that hangs.
    const c = cluster.daemons[2]!;
    process.kill(c.pid, "SIGSTOP");
    try {
      expect((await create("overlay", "10.89.0.0/16")).code).toBe(0);
    } finally {
      process.kill(c.pid, "SIGCONT");
    }
    await a!.must("network", "rm", "asked");
    await b!.host.ip("link del docker0\nlink del vpn0");
    for (const daemon of [b!, c])
      await eventually("the network is gone", async () => (await daemon.cli(["network", "inspect", "asked"])).code !== 0);
  });

  it("keeps a weft_gwbridge that it has, until that is removed", async () => {
    const c = cluster.daemons[2]!;
    await c.must("sandbox", "rm", "plain-c", "secret-c");
    await c.must("network", "create", "--subnet", "10.91.0.0/24", "weft_gwbridge");
    await c.must("sandbox", "create", "--network", "plain", "as-before");
    expect(await ownAddresses(c, "plain")).toEqual([]);
    expect((await routes(await c.enter("as-before")))[0]).toBe("10.91.0.1");
    await c.must("sandbox", "rm", "as-before");
    await c.must("network", "rm", "weft_gwbridge");
    await c.must("sandbox", "create", "--network", "plain", "anew");
    expect(await routes(await c.enter("anew"))).toEqual(await ownAddresses(c, "plain"));
  });
});
