// Routed networks: each host of a cluster has a range to itself, and sandboxes of all hosts reach each other by the kernels' routes.

import { beforeAll, describe, expect, it } from "vitest";
import { type Daemon, eventually } from "../support/daemon.ts";
import { warningsOn } from "../support/status.ts";
import { addressOf, clusterForFile } from "../support/topologies/cluster-hosts.ts";
import { fieldsOf, LinkCapture } from "../support/traffic/link-capture.ts";

let [a, b, c]: Daemon[] = [];
const cluster = clusterForFile(3, () => {
  [a, b, c] = cluster.daemons;
});

const subnets = ["--ipv6", "--subnet", "10.244.0.0/16", "--subnet", "fd44::/56"];

interface Attached {
  readonly IPAddress: string;
  readonly GlobalIPv6Address: string;
  readonly Gateway: string;
}
const addressesOf = async (daemon: Daemon, sandbox: string, network: string): Promise<Attached> =>
  (await daemon.json("sandbox", "inspect", sandbox))[0].NetworkSettings.Networks[network];

describe.each([
  ["pods", []],
  ["secret", ["--opt", "encrypted"]],
])("network %s", (network, flags) => {
  let capture: LinkCapture;
  beforeAll(async () => {
    capture = await LinkCapture.start(cluster.lab, cluster.link, "br0");
    const own = network === "pods" ? subnets : ["--ipv6", "--subnet", "10.245.0.0/16", "--subnet", "fd45::/56"];
    await a!.must("network", "create", "-d", "routed", ...own, ...flags, network);
    for (const daemon of cluster.daemons) {
      await eventually(
        "the network is there",
        async () => (await daemon.must("network", "ls", "-q", "--filter", `name=${network}`)) !== "",
      );
    }
  });

  it("has a range on each host, whose sandboxes and programs reach all others", async () => {
    for (const [n, daemon] of cluster.daemons.entries()) {
      await daemon.must("sandbox", "create", "--network", network, `${network}${n}`);
      // Answers from other hosts would be lost as long as one of these is 0.
      const forwarding = await cluster.hosts[n]!.must(["sh", "-c", "cat /proc/sys/net/ipv4/conf/rt-*/forwarding"]);
      expect(forwarding.trim().split("\n")).not.toContain("0");
    }
    const all = await Promise.all(cluster.daemons.map((daemon, n) => addressesOf(daemon, `${network}${n}`, network)));
    expect(new Set(all.map(({ IPAddress }) => IPAddress.replace(/\d+$/, ""))).size).toBe(3);
    for (const [n, daemon] of cluster.daemons.entries()) {
      const sandbox = await daemon.enter(`${network}${n}`);
      for (const { IPAddress, GlobalIPv6Address } of all) {
        for (const address of [IPAddress, GlobalIPv6Address]) {
          await eventually(`${n} reaches ${address}`, () => sandbox.reaches(address, [], 1));
          expect([n, address, await cluster.hosts[n]!.reaches(address, [], 1)]).toEqual([n, address, true]);
        }
      }
    }
    await a!.law();
    // In VXLAN, or plain where the hosts have found out by now that this works.
    const readable = await fieldsOf(await capture.stop(), `ip.dst == ${all[1]!.IPAddress}`, ["frame.number"]);
    expect(readable.length > 0).toBe(network === "pods");
  });

  it("has its routes back when another program has deleted them", async () => {
    const [host] = cluster.hosts;
    const { IPAddress } = await addressesOf(b!, `${network}1`, network);
    await host!.ip(`route flush root ${network === "pods" ? "10.244" : "10.245"}.0.0/16 proto 87`);
    await eventually("the host reaches the range again", () => host!.reaches(IPAddress, [], 1));
  });

  it("gives way to routes of other programs", async () => {
    const [host] = cluster.hosts;
    const { IPAddress, GlobalIPv6Address } = await addressesOf(b!, `${network}1`, network);
    const ranges = [`${IPAddress.replace(/\d+$/, "0")}/24`, `${GlobalIPv6Address.replace(/::.*/, "::")}/64`];
    const paths = async (): Promise<string[]> =>
      await Promise.all(
        [IPAddress, GlobalIPv6Address].map(async (to) =>
          / proto 87 /.test(await host!.must(["ip", "route", "get", "fibmatch", to])) ? "own" : "other",
        ),
      );
    expect(await paths()).toEqual(["own", "own"]);
    const link = (await host!.links()).find(({ ifname }) => !/^(lo|br-|rt-|ov-)/.test(ifname))!.ifname;
    await host!.ip(ranges.map((range) => `route add ${range} dev ${link} metric 1500`).join("\n"));
    expect(await paths()).toEqual(["other", "other"]);
    await host!.ip(ranges.map((range) => `route del ${range} dev ${link} metric 1500`).join("\n"));
    expect(await paths()).toEqual(["own", "own"]);
  });
});

describe("ranges", () => {
  beforeAll(async () => {
    // Each host has room for five sandboxes, and there are four ranges.
    await a!.must("network", "create", "-d", "routed", "--subnet", "10.246.0.0/27", "--host-prefix", "29", "small");
    for (const daemon of [b!, c!])
      await eventually("the network is there", async () => (await daemon.must("network", "ls")).includes("small"));
  });

  const rangesOn = async (daemon: Daemon, host: string): Promise<string[]> =>
    (await daemon.json("route", "ls")).flatMap((one: Record<string, string>) =>
      one.Network === "small" && one.Host === host ? [one.Subnet] : [],
    );

  it("grow, end, and are given back", async () => {
    const made = Array.from({ length: 16 }, (_, n) => `small${n}`);
    // All at once, so that several of them ask for a range at the same time.
    await Promise.all(made.slice(0, 10).map((name) => b!.must("sandbox", "create", "--network", "small", name)));
    expect(await rangesOn(a!, "b")).toHaveLength(2);
    await Promise.all(made.slice(10, 15).map((name) => c!.must("sandbox", "create", "--network", "small", name)));
    // Two ranges of one host reach each other, and those of others.
    const [first, last] = [await b!.enter("small0"), await c!.enter("small14")];
    const addresses = await Promise.all(made.slice(0, 10).map((name) => addressesOf(b!, name, "small")));
    for (const { IPAddress } of addresses) {
      for (const from of [first, last]) await eventually(`small reaches ${IPAddress}`, () => from.reaches(IPAddress, [], 1));
    }
    await b!.must("sandbox", "create", "--network", "small", "--name", "last0");
    expect(await rangesOn(a!, "b")).toHaveLength(3);
    const full = await c!.cli(["sandbox", "create", "--network", "small", made[15]!]);
    expect(full.stderr).toMatch(/network small has no range left for host c, because other hosts have all 4 in 10\.246\.0\.0\/27/);
    const [spare] = await rangesOn(b!, "b");
    expect((await c!.cli(["route", "rm", spare!])).stderr).toContain(`host b has the range ${spare}: run the command there`);
    expect((await b!.cli(["route", "rm", spare!])).stderr).toContain(`sandboxes on this host use addresses in ${spare}`);
    const { IPAddress: taken } = await addressesOf(b!, "last0", "small");
    const elsewhere = await c!.cli(["sandbox", "create", "--network", `small,ip=${taken}`, "x"]);
    expect(elsewhere.stderr).toMatch(
      new RegExp(`${taken} is in 10\\.246\\.0\\.\\d+/29, the range of host b on network small: choose an address in`),
    );
    await b!.must("sandbox", "rm", "last0");
    const own = (await rangesOn(b!, "b")).at(-1)!;
    expect(await b!.must("route", "rm", own)).toBe(own);
    await eventually(
      "host c gets the range",
      async () => (await c!.cli(["sandbox", "create", "--network", "small", made[15]!])).code === 0,
    );
    expect(await rangesOn(c!, "c")).toContain(own);
    for (const daemon of cluster.daemons) {
      await daemon.law();
      expect(await warningsOn(daemon)).toEqual([]);
    }
  });
});

describe("sandboxes without a default route by the network", () => {
  const shown = async (daemon: Daemon, name: string, network: string): Promise<string[]> => {
    const { IPAddress, GlobalIPv6Address } = await addressesOf(daemon, name, network);
    return [IPAddress, GlobalIPv6Address];
  };

  it("reach the ranges of other hosts from a further network", async () => {
    await a!.must("network", "create", "--ipv6", "apps");
    await a!.must("sandbox", "create", "--network", "apps", "--network", "pods", "both");
    const both = await a!.enter("both");
    for (const [n, daemon] of cluster.daemons.entries()) {
      for (const address of await shown(daemon, `pods${n}`, "pods"))
        expect([n, address, await both.reaches(address)]).toEqual([n, address, true]);
    }
    expect(await both.reaches(addressOf(1), [], 1)).toBe(true);
  });

  it("reach other hosts' ranges of an internal one, and nothing else", async () => {
    await a!.must(
      "network",
      "create",
      "-d",
      "routed",
      "--internal",
      "--ipv6",
      "--subnet",
      "10.248.0.0/16",
      "--subnet",
      "fd48::/56",
      "closed",
    );
    for (const [n, daemon] of cluster.daemons.entries()) {
      await eventually("the network is there", async () => (await daemon.must("network", "ls")).includes("closed"));
      await daemon.must("sandbox", "create", "--network", "closed", `closed${n}`);
    }
    const box = await a!.enter("closed0");
    for (const address of [...(await shown(b!, "closed1", "closed")), ...(await shown(c!, "closed2", "closed"))])
      await eventually(`it reaches ${address}`, () => box.reaches(address, [], 1));
    const others = [addressOf(1), ...(await shown(a!, "pods0", "pods")), ...(await shown(b!, "pods1", "pods"))];
    for (const address of others)
      expect([address, (await box.execute(["ping", "-n", "-c", "1", "-W", "1", address])).code]).toEqual([address, 2]);
    // A program with the right to do so adds the route that is missing.
    await box.ip("route add default via 10.248.0.1\nroute add ::/0 via fd48::1");
    for (const address of others)
      expect([address, (await box.execute(["ping", "-n", "-c", "2", "-i", "0.1", "-w", "1", address])).code]).toEqual([address, 1]);
    const [own] = await shown(a!, "closed0", "closed");
    expect((await (await a!.enter("pods0")).execute(["ping", "-n", "-c", "2", "-i", "0.1", "-w", "1", own!])).code).toBe(1);
  });
});

describe("other networks and the outside", () => {
  const server = `import socket
s = socket.create_server(("::", 9000), family=socket.AF_INET6, dualstack_ipv6=True)
print("up", flush=True)
while 1:
    c, (peer, *_) = s.accept(); c.sendall(peer.removeprefix("::ffff:").encode() + b" " * 1000000); c.close()`;
  const ask = (address: string): string[] => [
    "/usr/bin/python3",
    "-c",
    // Long enough for segments of full size.
    `import socket; print(socket.create_connection(("${address}", 9000), 10).makefile().read().strip())`,
  ];

  it("see the host's address, reach published ports alone, and between ranges nothing is translated", async () => {
    await a!.must("network", "create", "--ipv6", "bystanders");
    await a!.must("sandbox", "create", "--network", "bystanders", "bystander");
    await b!.must("sandbox", "create", "--network", "pods", "-p", "9001:9000", "web");
    const [web, client, bystander] = [await b!.enter("web"), await a!.enter("pods0"), await a!.enter("bystander")];
    const programs = [web, cluster.hosts[1]!].map((host) => cluster.lab.background(host, ["/usr/bin/python3", "-c", server]));
    for (const program of programs) await program.until(/up/);
    const [there, own] = [await addressesOf(b!, "web", "pods"), await addressesOf(a!, "pods0", "pods")];
    await eventually("the range is reached", () => client.reaches(there.IPAddress, [], 1));
    expect((await client.must(ask(there.IPAddress))).trim()).toBe(own.IPAddress);
    expect((await client.must(ask(there.GlobalIPv6Address))).trim()).toBe(own.GlobalIPv6Address);
    expect((await client.must(ask(addressOf(1)))).trim()).toBe(addressOf(0));
    for (const address of [there.IPAddress, there.GlobalIPv6Address, own.IPAddress]) {
      expect([address, (await bystander.execute(["ping", "-n", "-c", "2", "-i", "0.1", "-w", "1", address])).code]).toEqual([address, 1]);
    }
    expect(await bystander.must(["/usr/bin/python3", "-c", ask(addressOf(1))[2]!.replace("9000", "9001")])).toMatch(/\d/);
    // A sandbox that names another host's sandbox as its source gets nothing through.
    const forged = [
      "ping",
      "-n",
      "-c",
      "2",
      "-i",
      "0.1",
      "-w",
      "1",
      "-I",
      there.IPAddress,
      (await addressesOf(c!, "pods2", "pods")).IPAddress,
    ];
    await client.ip(`address add ${there.IPAddress}/32 dev lo`);
    expect((await client.execute(forged)).code).toBe(1);
    await client.ip(`address del ${there.IPAddress}/32 dev lo`);
    for (const program of programs) await program.end();
  });
});

describe("requests", () => {
  it.each([
    [
      ["--subnet", "10.1.0.0/24"],
      /can't give each host a \/24 of 10\.1\.0\.0\/24: use a larger subnet, let Weft choose one with --subnet 0\.0\.0\.0\/20,/,
    ],
    [["--subnet", "10.1.0.0/16", "--gateway", "10.1.0.1"], /--gateway and --aux-address of 10\.1\.0\.0\/16 can't be used/],
    [["--host-prefix", "31"], /invalid value "31" for weft\.range\.ipv4: use a number from 9 to 29/],
    [["--encapsulate", "sometimes"], /invalid value sometimes for weft\.encapsulate: use auto, always, never/],
    [
      ["--encapsulate", "never", "--opt", "encrypted"],
      /can't be encrypted with --encapsulate never, because only encapsulated packets are/,
    ],
    [["--subnet", "10.244.9.0/24", "--host-prefix", "28"], /overlaps 10\.244\.0\.0\/16 of network pods/],
  ])("%j are refused, and change nothing", async (flags, message) => {
    const before = await a!.state();
    expect((await a!.cli(["network", "create", "-d", "routed", ...flags, "bad"])).stderr).toMatch(message);
    expect(await a!.state()).toBe(before);
  });

  it("show by `network inspect` how packets travel", async () => {
    const shown = async (name: string): Promise<string> => (await a!.json("network", "inspect", name))[0].Options["weft.encapsulate"];
    await a!.must("network", "create", "-d", "routed", "--encapsulate", "never", "plain");
    expect([await shown("pods"), await shown("secret"), await shown("plain")]).toEqual(["auto", "always", "never"]);
    await a!.must("network", "rm", "plain");
  });

  it("for a sandbox on a paused host, for a service, and for a network on a worker are refused", async () => {
    await a!.must("node", "update", "--availability", "pause", "b");
    await eventually("the host knows it", async () => (await b!.must("node", "ls")).includes("Pause"));
    const { stderr } = await b!.cli(["sandbox", "create", "--network", "pods", "late"]);
    expect(stderr).toContain('host b accepts no new endpoints on the cluster\'s networks, because its availability is "pause"');
    await a!.must("node", "update", "--availability", "active", "b");
    expect((await a!.cli(["service", "create", "--network", "pods", "web"])).stderr).toMatch(/network pods can't have a service/);
    expect((await b!.cli(["network", "create", "-d", "routed", "mine"])).stderr).toMatch(/this host is a worker/);
  });
});

describe("without a manager", () => {
  it("hosts with a range start sandboxes, also after their own restart, and others are refused", async () => {
    await a!.must("network", "create", "-d", "routed", "--subnet", "10.247.0.0/16", "own");
    for (const daemon of [b!, c!])
      await eventually("the network is there", async () => (await daemon.must("network", "ls")).includes("own"));
    await b!.must("sandbox", "create", "--network", "own", "own0");
    await a!.killWeft();
    await b!.must("sandbox", "create", "--network", "own", "own1");
    await b!.killWeft();
    await b!.start();
    await b!.must("sandbox", "create", "--network", "own", "own2");
    const addresses = await Promise.all(["own0", "own1", "own2"].map((name) => addressesOf(b!, name, "own")));
    expect(new Set(addresses.map(({ IPAddress }) => IPAddress)).size).toBe(3);
    expect(await (await b!.enter("own2")).reaches(addresses[0]!.IPAddress, [], 1)).toBe(true);
    expect((await c!.cli(["sandbox", "create", "--network", "own", "own3"])).stderr).toMatch(/no manager of the cluster can be reached/);
    await a!.start();
    await eventually("host c has a range", async () => (await c!.cli(["sandbox", "create", "--network", "own", "own3"])).code === 0);
    await eventually("host c reaches host b", async () => await (await c!.enter("own3")).reaches(addresses[2]!.IPAddress, [], 1));
  });

  it("a host that leaves frees its ranges, and the others' routes go", async () => {
    const routes = async (): Promise<string> => await cluster.hosts[0]!.must(["ip", "route", "show", "proto", "87"]);
    const own = (await b!.json("route", "ls")).flatMap((one: Record<string, string>) => (one.Host === "c" ? [one.Subnet!] : []));
    await a!.must("sandbox", "create", "--network", "own", "own4");
    await eventually("host a has a route to host c", async () => (await routes()).includes("10.247."));
    await c!.must("cluster", "leave", "--force");
    await eventually("the routes are gone", async () => {
      const left = await routes();
      return own.every((range: string) => !left.includes(range));
    });
    const alone = await c!.cli(["network", "create", "-d", "routed", "alone"]);
    expect(alone.stderr).toMatch(/network alone can't be routed, because this host isn't in a cluster/);
  });
});
