// Known flows between hosts pass the uplinks, which belong to the host: other programs' filters there see every packet, Weft's program returns
// after it was removed, and nothing is left afterwards.
import { setTimeout as pause } from "node:timers/promises";
import { afterAll, beforeAll, beforeEach, describe, expect, test } from "vitest";
import { Daemon, eventually } from "../support/daemon.ts";
import { type Host, Lab } from "../support/hosts.ts";
import { addressOf, type ClusterHosts, clusterHosts, join } from "../support/topologies/cluster-hosts.ts";
import { sequence, servers } from "../support/traffic/traffic.ts";
import { world } from "../support/worlds/choice.ts";

const SERVER = "10.84.0.12";
const OURS = /weft-uplink/;
/** Matches everything, ends the search for filters, and counts. */
const COUNTER = "protocol ip u32 match u32 0 0 flowid 1:1 action mirred egress mirror dev lo";

const lab = new Lab();
let cluster: ClusterHosts;
let [a, b]: Daemon[] = [];
let uplink: Host;

const tc = (command: string): Promise<string> => uplink.must(["tc", ...command.split(" ")]);
const filters = (): Promise<string> => tc("-s filter show dev up0 ingress");

beforeAll(async () => {
  cluster = await clusterHosts(lab, 2);
  await join(cluster);
  [a, b] = cluster.daemons;
  uplink = cluster.hosts[1]!;
  await a!.must("network", "create", "-d", "overlay", "--opt", "encrypted=false", "--subnet", "10.84.0.0/24", "lab");
  await a!.must("sandbox", "create", "--network", "lab,ip=10.84.0.11", "client");
  await eventually("the other host knows the network", async () => (await b!.cli(["network", "inspect", "lab"])).code === 0);
  await b!.must("sandbox", "create", "--network", `lab,ip=${SERVER}`, "server");
  await servers(lab, await b!.enter("server"));
  sequence(lab, await a!.enter("client"), SERVER, 5);
});
afterAll(() => lab.dispose());

/** Resolves when the kernel forwards in both directions. */
async function known(): Promise<void> {
  await eventually("the engine sees hardly anything", async () => {
    const { counters: before } = await b!.figures();
    await pause(500);
    const { counters: after } = await b!.figures();
    const more = (name: string): bigint => after[name]! - before[name]!;
    return more("kernel-forwarded") > 50n && more("rx") < 10n;
  });
}

// Between hosts that reach each other by IPv6, the engine forwards everything.
describe.skipIf(world().underlay === "ipv6")("on an uplink", () => {
  beforeEach(known);

  test("other programs' filters see all packets, and get the numbers that they always had", async () => {
    await tc("qdisc add dev up0 clsact");
    await tc(`filter add dev up0 ingress ${COUNTER}`);
    const seen = async (): Promise<number> => Number(/Sent \d+ bytes (\d+) pkt/.exec(await filters())?.[1] ?? 0);
    await eventually("Weft's program is behind the others", async () => /pref 49152 u32[\s\S]*weft-uplink/.test(await filters()));
    const before = await seen();
    await eventually("the filter sees the flow", async () => (await seen()) > before + 100);
    await tc("filter del dev up0 ingress pref 49152");
    await eventually("Weft's program has left their hook", async () => (await filters()) === "");
    await tc("qdisc del dev up0 clsact");
  });

  test("others can add and remove any hook", async () => {
    for (const hook of ["ingress", "clsact"]) {
      await tc(`qdisc add dev up0 ${hook}`);
      await tc("filter add dev up0 ingress prio 7 protocol ip u32 match ip protocol 1 0xff flowid 1:1");
      await eventually("Weft's program is behind the others", async () => OURS.test(await filters()));
      await known();
      await tc(`qdisc del dev up0 ${hook}`);
      await known();
    }
  });

  test("flows leave as the host's routing rules say for its address", async () => {
    const arrived = async (): Promise<bigint> => (await a!.figures()).ports.find(({ name }) => name === "client/eth0")!.tx;
    const [from, to] = [addressOf(1), addressOf(0)];
    await uplink.ip(`link add nowhere0 type veth peer name nowhere1\nlink set nowhere0 up\nlink set nowhere1 up
      address add 10.78.0.1/24 dev nowhere0\nneighbor add 10.78.0.2 lladdr 02:00:00:00:00:01 dev nowhere0
      route add 10.79.0.0/24 dev up0 table 100\nrule add from ${from} lookup 100\nroute add ${to}/32 via 10.78.0.2`);
    // Known flows keep their way for up to two seconds.
    await pause(2000);
    const before = await arrived();
    await eventually("answers arrive", async () => (await arrived()) > before + 200n, 10_000);
    await uplink.ip(`rule del from ${from} lookup 100\nlink del nowhere0`);
  });

  test.each(["link set wftrunk down", "link delete wftrunk"])("flows go on after `ip %s`", async (command) => {
    await uplink.ip(command);
    await known();
  });

  test("another daemon of the host leaves them alone, and says so", async () => {
    const other = await Daemon.start(lab, uplink, { underlayAddress: addressOf(1), vxlanPort: 4790 });
    expect(await other.must("info")).toMatch(/^known flows +in the kernel, but not between hosts: another daemon of this host does that$/m);
    await known();
    await other.sigterm();
    await known();
  });

  test("nothing but other programs' filters is left, also after a crash", async () => {
    await tc("qdisc add dev up0 clsact");
    await tc(`filter add dev up0 ingress prio 7 ${COUNTER}`);
    await eventually("Weft's program is behind the others", async () => OURS.test(await filters()));
    await b!.killWeft();
    await b!.start(["--set", "datapath.outageS=0"]);
    await b!.sigterm();
    expect(await filters()).toMatch(/^filter protocol ip pref 7 u32/);
    expect(await filters()).not.toMatch(OURS);
  });
});
