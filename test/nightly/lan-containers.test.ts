// Containers of Docker and podman on the LAN. The machine's uplink leads to 192.0.2.2.

import { afterAll, beforeAll, describe, expect, it } from "vitest";
import { type PodmanHost, type PodmanHosts, podmanHosts } from "../support/containers/podman-hosts.ts";
import { list, WEFT } from "../support/containers/podman-steps.ts";
import { type DockerHost, type DockerHosts, dockerHosts } from "../support/docker/docker-hosts.ts";
import { Host, Lab } from "../support/hosts.ts";
import { EDITION } from "../support/packages/partners.ts";
import { diagnosticsOn } from "../support/status.ts";
import { DhcpServer } from "../support/topologies/lan.ts";

const SOON = { timeout: 30_000, interval: 200 };
const PING = ["ping", "-c", "1", "-W", "3", "192.0.2.2"];
const outsideOf = ({ machine }: DockerHost | PodmanHost): Host => new Host(machine.lab.namespacePath(`${machine.short}-out`));

describe("Docker", () => {
  let world: DockerHosts;
  let host: DockerHost;

  beforeAll(async () => {
    world = await dockerHosts(1);
    [host] = world.hosts as [DockerHost];
    await host.startWeft();
    await host.startDocker();
  }, 900_000);
  afterAll(() => world?.end());

  it("puts containers on the LAN with the host's MAC", async () => {
    const lan = ["-o", "parent=uplink", "--subnet", "192.0.2.0/24", "--gateway", "192.0.2.2", "--ip-range", "192.0.2.64/26"];
    await host.docker("network", "create", "-d", "weft", "-o", "weft.driver=ipvlan", ...lan, "lan");
    await host.docker("start", "web", "--network", "lan", "--ip", "192.0.2.70");
    await host.docker("exec", "web", ...PING);
    expect(await host.docker("exec", "web", "ip", "route")).toContain("default via 192.0.2.2");
    const macs = await outsideOf(host).must(["sh", "-c", "ping -c 1 192.0.2.1 >/dev/null; ip -brief neighbour show to 192.0.2.0/24"]);
    expect(macs.trim().split("\n")).toHaveLength(2);
    expect(new Set(macs.match(/(\w\w:){5}\w\w/g)).size).toBe(1);
    await host.docker("remove", "web");
    await host.docker("network", "rm", "lan");
  });

  it("keeps them from the addresses of the host and its neighbours", async () => {
    const [, wire] = (await outsideOf(host).must(["ip", "-oneline", "address", "show", "to", "192.0.2.2"])).split(" ");
    await outsideOf(host).ip(`address add 192.0.2.3/24 dev ${wire}`);
    const lan = ["-o", "parent=uplink", "--subnet", "192.0.2.0/24", "--gateway", "192.0.2.2"];
    await host.docker("network", "create", "-d", "weft", "-o", "weft.driver=ipvlan", ...lan, "lan");
    expect((await host.try("start", "own", "--network", "lan")).stderr).toMatch(
      /192\.0\.2\.1 on network \S+ is taken by this host, on uplink; give the container another/,
    );
    expect((await host.try("start", "twin", "--network", "lan", "--ip", "192.0.2.3")).stderr).toContain("is taken by another machine");
    await host.docker("network", "rm", "lan");

    await host.weft("network", "create", "-d", "ipvlan", ...lan, "lan");
    const shared = ["--ipam-driver", "weft", "--ipam-opt", "weft.network=lan", "-o", "weft.network=lan", "--subnet", "192.0.2.0/24"];
    await host.docker("network", "create", "-d", "weft", ...shared, "--aux-address", "printer=192.0.2.3", "lan");
    await host.docker("start", "web", "--network", "lan");
    expect(await host.docker("exec", "web", "ip", "address")).toContain("192.0.2.4/24");
    await host.docker("remove", "web");
    await host.docker("network", "rm", "lan");
    await host.weft("network", "rm", "lan");
  });

  it("routes their own addresses in mode l3, past Docker's firewall", async () => {
    const options = ["-o", "weft.driver=ipvlan", "-o", "parent=uplink", "-o", "ipvlan_mode=l3", "--subnet", "10.71.0.0/24"];
    await host.docker("network", "create", "-d", "weft", ...options, "routed");
    await host.docker("start", "web", "--network", "routed", "--ip", "10.71.0.5");
    await outsideOf(host).ip("route add 10.71.0.0/24 via 192.0.2.1");
    expect(await host.docker("exec", "web", "ip", "route")).toContain("default via 10.71.0.1");
    expect(await outsideOf(host).reaches("10.71.0.5")).toBe(true);
    await host.docker("remove", "web");
    await host.docker("network", "rm", "routed");
  });

  it.each(["ipvlan_mode=l4", "parent=lo"])("refuses %s in the words of its own driver", async (option) => {
    const refusal = async (...driver: string[]): Promise<string> =>
      (await host.try("network", "create", ...driver, "-o", option, "--subnet", "10.79.0.0/24", "bad")).stderr;
    const [words] = /requested ipvlan \w+ '\w+' is not valid|loopback interface is not a valid ipvlan/.exec(
      await refusal("-d", "weft", "-o", "weft.driver=ipvlan"),
    )!;
    expect(await refusal("-d", "ipvlan")).toContain(words);
  });

  it("applies labels for bandwidth and egress address", async () => {
    await host.machine.do(["sh", "-c", "ip address add 192.0.2.7/24 dev uplink; iptables -P FORWARD ACCEPT"]);
    await host.docker("network", "create", "-d", "weft", "-o", "weft.driver=bridge", "shop");
    await host.docker("start", "mail", "--network", "shop", "--label", "weft.bandwidth=8mbit", "--label", "weft.egress-address=192.0.2.7");
    await expect.poll(() => host.weft("exec", "mail", "nft", "list", "ruleset").catch(String), SOON).toContain("rate over 1000000 bytes");
    await outsideOf(host).must(["nft", "table ip only { chain in { type filter hook input priority 0; ip saddr != 192.0.2.7 drop; }; }"]);
    expect((await host.try("exec", "mail", ...PING)).code).toBe(0);
    expect(await host.weft("status")).toContain(
      "the first connections of container mail after each start might not use the source address 192.0.2.7",
    );
    await host.docker("start", "job", "--network", "name=shop,driver-opt=weft.egress-address=192.0.2.7");
    await expect.poll(() => host.weft("ps"), SOON).toContain("job");
    expect((await diagnosticsOn(host)).filter(({ Subject }) => Subject.Name === "job")).toEqual([]);
    await host.docker("network", "create", "-d", "weft", "--internal", "cell");
    await host.docker("start", "other", "--network", "cell", "--label", "weft.egress-address=192.0.2.7");
    await host.command("network", "connect", "bridge", "other");
    await host.command("restart", "-t", "0", "other");
    await expect.poll(() => host.weft("status"), SOON).toContain("isn't on a Weft network, so its source address isn't 192.0.2.7");
  });

  it("refuses options that its containers would ignore", async () => {
    const create = async (...options: string[]): Promise<string> =>
      (await host.try("network", "create", "-d", "weft", ...options, "x")).stderr;
    expect(await create("-o", "weft.driver=macvlan", "-o", "parent=uplink", "-o", "weft.dhcp=true")).toContain(
      "Docker assigns the addresses",
    );
  });
});

describe("podman", () => {
  const edition = EDITION ?? "debian12";
  const lab = new Lab();
  let world: PodmanHosts;

  beforeAll(async () => {
    world = await podmanHosts(edition);
  }, 900_000);
  afterAll(async () => {
    await lab.dispose();
    await world?.end();
  });

  it("gets addresses from the LAN's server on an ipvlan network, keeps them across restarts, and gives them back", async () => {
    const [host] = world.hosts;
    const server = new DhcpServer(lab, outsideOf(host));
    await server.start("192.0.2.100,192.0.2.120");
    await host.startWeft();
    const config = { ...WEFT, driver: "ipvlan", options: { parent: "uplink", "weft.dhcp": "true" } };
    if (edition === "debian12") await host.write("/etc/cni/net.d/lan.conflist", list("lan", config));
    else
      await host.podman(
        "network",
        "create",
        "-d",
        "weft",
        "-o",
        "weft.driver=ipvlan",
        "-o",
        "parent=uplink",
        "--ipam-driver",
        "dhcp",
        "lan",
      );
    await host.start("nas", ["--network", "lan", "--stop-signal", "KILL"]);
    await host.podman("exec", "nas", ...PING);
    const shown = await host.podman("inspect", "--format", "{{.NetworkSettings.Networks.lan.IPAddress}}", "nas");
    expect(server.leases()).toEqual({ nas: shown.trim() });
    const card = (): Promise<string> =>
      host.podman("inspect", "--format", "{{.NetworkSettings.Networks.lan.MacAddress}} {{.NetworkSettings.Networks.lan.IPAddress}}", "nas");
    const before = await card();
    await host.podman("restart", "nas");
    expect(await card()).toBe(before);
    await host.podman("rm", "-f", "nas");
    await expect.poll(() => server.leases(), SOON).toEqual({});
  });
});
