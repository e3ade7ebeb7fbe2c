// Hosts with IPv4, with IPv6, and with both share a cluster. On encrypted networks all of them reach each other, and on others those with a family in common.
import { afterAll, beforeAll, expect, it } from "vitest";
import { Daemon, eventually } from "../support/daemon.ts";
import { type Host, Lab } from "../support/hosts.ts";
import { clusterHosts } from "../support/topologies/cluster-hosts.ts";

const lab = new Lab();
let link: Host;
beforeAll(async () => {
  ({ link } = await clusterHosts(lab, 0));
});
afterAll(() => lab.dispose());

const BOTH = (n: number) => [`10.79.0.${n}/24`, `fd79::${n}/64`];

async function start(n: number, addresses: readonly string[], args: readonly string[] = [], mtuBytes = 1500): Promise<Daemon> {
  const host = await lab.host(`h${n}`);
  // The world's MTU isn't used, because a port that is narrower than its host drops long packets without notice.
  await lab.wire([host, "up0", ...addresses], [link, `port${n}`], 1500);
  await host.ip(`link set up0 mtu ${mtuBytes}`);
  await link.ip(`link set port${n} master br0`);
  return await Daemon.start(lab, host, { nodeName: `h${n}`, args });
}

async function joined(daemon: Daemon, ...args: readonly string[]): Promise<void> {
  expect(await daemon.cli(["cluster", "join", ...args])).toMatchObject({ code: 0, stderr: "" });
}

it("reach each other, also if both have both families and name another one first", async () => {
  const manager = await start(1, BOTH(1));
  const token = await manager.must("cluster", "init", "-q", "--advertise-address", "10.79.0.1");
  const [six, four, turned] = await Promise.all([start(2, ["fd79::2/64"]), start(3, ["10.79.0.3/24"]), start(4, BOTH(4))]);
  // Its IPv4 leads to another network, where nobody answers for the manager's address.
  await lab.wire([six.host, "wan0", "198.51.100.2/24"], [await lab.host("elsewhere"), "wan0", "198.51.100.1/24"]);
  await six.host.ip("route add default via 198.51.100.1");
  await joined(six, "--token", token, "fd79::1");
  await joined(four, "--token", token, "10.79.0.1");
  await joined(turned, "--token", token, "--advertise-address", "fd79::4", "10.79.0.1");
  const daemons = [manager, six, four, turned];
  for (const network of ["plain", "secret"]) {
    await manager.must("network", "create", "-d", "overlay", "--opt", `encrypted=${network === "secret"}`, network);
    for (const [n, daemon] of daemons.entries()) await daemon.must("sandbox", "create", "--network", network, `${network}${n}`);
    for (const [from, to] of [
      ...[0, 1, 2].map((n) => [n, 3]),
      ...[0, 1, 2].map((n) => [3, n]),
      ...[1, 2].flatMap((n) => [
        [0, n],
        [n, 0],
      ]),
      // By the manager, which has both families.
      ...(network === "plain"
        ? []
        : [
            [1, 2],
            [2, 1],
          ]),
    ] as [number, number][]) {
      const ping = ["ping", "-n", "-c", "1", "-w", "10", "-i", "0.2", `${network}${to}`];
      const { code, stdout } = await daemons[from]!.cli(["sandbox", "exec", `${network}${from}`, "--", ...ping]);
      expect(code, `${network}${from} to ${network}${to}: ${stdout}`).toBe(0);
    }
  }
});

it("say what is missing if they have no family in common", async () => {
  const manager = await start(5, BOTH(5), ["--underlay-address", "10.79.0.5"]);
  const token = await manager.must("cluster", "init", "-q");
  const six = await start(6, ["fd79::6/64"]);
  const refusal = async (daemon: Daemon, place: string) => (await daemon.cli(["cluster", "join", "--token", token, place])).stderr;
  expect(await refusal(six, "10.79.0.5")).toMatch(
    /has no route to 10\.79\.0\.5: .*need addresses of the same family, .*--advertise-address/,
  );
  expect(await refusal(six, "fd79::5")).toMatch(
    /refuses connections: .*address that `weft cluster token worker` prints there.*underlayAddresses/,
  );
  const named = await start(7, BOTH(7), ["--underlay-address", "fd79::7"]);
  expect(await refusal(named, "10.79.0.5")).toMatch(
    /the manager is at 10\.79\.0\.5 and this host is at fd79::7, .* set an IPv4 address of this host/,
  );
});

it.each([
  ["encrypted=false", 8, 9],
  ["encrypted=true", 13, 14],
])("keep IPv6 with a host whose link is too narrow for the packets of an overlay with %s", async (option, first, second) => {
  const [wide, narrow] = await Promise.all([start(first, BOTH(first)), start(second, BOTH(second), [], 1280)]);
  const token = await wide.must("cluster", "init", "-q", "--advertise-address", `10.79.0.${first}`);
  await joined(narrow, "--token", token, `10.79.0.${first}`);
  await wide.must("network", "create", "-d", "overlay", "--opt", option, "--ipv6", "six");
  const serve = ["python3", "-m", "http.server", "--bind", "::", "--directory", "/usr/share/common-licenses", "80"];
  await wide.must("run", "-d", "--name", "wide", "--network", "six", "--", ...serve);
  await narrow.must("run", "-d", "--name", "narrow", "--network", "six", "--", ...serve);
  for (const [from, name, to] of [
    [wide, "wide", "narrow"],
    [narrow, "narrow", "wide"],
  ] as const) {
    const fetch = ["curl", "-6", "-sf", "-m", "10", "--retry", "20", "--retry-connrefused", "-w", "%{size_download}", "-o", "/dev/null"];
    expect(Number(await from.must("sandbox", "exec", name, "--", ...fetch, `http://${to}/GPL-3`))).toBeGreaterThan(30_000);
  }
});

it("encapsulate a routed network's IPv6 if one of them is only known by IPv4, although its link has both", async () => {
  const [four, both] = await Promise.all([start(11, BOTH(11), ["--underlay-address", "10.79.0.11"]), start(12, BOTH(12))]);
  await joined(both, "--token", await four.must("cluster", "init", "-q"), "10.79.0.11");
  await four.must("network", "create", "-d", "routed", "--ipv6", "--subnet", "10.244.0.0/16", "--subnet", "fd44::/56", "pods");
  await four.must("sandbox", "create", "--network", "pods", "near");
  await both.must("sandbox", "create", "--network", "pods", "far");
  await eventually("IPv4 goes directly", async () => /^10\.244\S+ .* direct/m.test(await four.must("route", "ls")));
  expect(await four.must("route", "ls")).toMatch(/^fd44\S+ .* overlay/m);
  const [{ NetworkSettings }] = await both.json("sandbox", "inspect", "far");
  expect(await (await four.enter("near")).reaches(NetworkSettings.Networks.pods.GlobalIPv6Address)).toBe(true);
});
