// Multicast snooping, side by side with the kernel's bridge. Members are real kernels, which speak IGMPv2 and v3, and MLDv1 and v2.
import { afterAll, beforeAll, describe, expect, test } from "vitest";
import { Daemon, TRAPS } from "../support/daemon.ts";
import { type Host, Lab } from "../support/hosts.ts";
import { hostOnLan, LAN, LAN6 } from "../support/topologies/lan.ts";
import { NETWORK, type TwoHosts, twoHosts } from "../support/topologies/two-hosts.ts";
import { Stations } from "../support/traffic/groups.ts";
import { expertWarnings, fieldsOf, LinkCapture } from "../support/traffic/link-capture.ts";

const SOON = { timeout: 20_000, interval: 200 };
const [FILM, RADIO, UNWANTED] = [
  ["239.1.1.1", "ff15::101"],
  ["239.1.1.2", "ff15::102"],
  ["239.1.1.3", "ff15::103"],
];
const ALL = [...FILM, ...RADIO, ...UNWANTED];
const NAMES = ["sender", "modern", "old", "older", "idle"];

/** As ufw's default rules do. */
const dropQueries = (host: Host): Promise<unknown> =>
  host.must([
    "nft",
    "table inet own { chain in { type filter hook input priority 0; meta l4proto igmp drop; icmpv6 type mld-listener-query drop; }; }",
  ]);

/** Each returns the stations of NAMES. */
const SWITCHES: Readonly<Record<string, (lab: Lab) => Promise<Host[]>>> = {
  async "the kernel's bridge"(lab) {
    const host = await lab.host("k");
    const timers = "mcast_query_response_interval 100 mcast_startup_query_interval 100";
    await host.ip(`link add br0 type bridge mcast_querier 1 mcast_igmp_version 3 mcast_mld_version 2 ${timers}`);
    const stations: Host[] = [];
    for (const [at, name] of NAMES.entries()) {
      stations.push(await lab.host(name));
      await lab.wire([host, name], [stations[at]!, "eth0", `10.70.0.${at + 2}/24`, `fd70::${at + 2}/64`], 1500);
      await host.ip(`link set ${name} master br0\nlink set ${name} type bridge_slave fastleave on`);
    }
    await host.ip("link set br0 up");
    return stations;
  },
  "a bridge network": (lab) => sandboxesOn(lab, ["--ipv6"]),
  "a macvlan network": (lab) => sandboxesOn(lab, ["-d", "macvlan", "-o", "parent=eth0", ...LAN, ...LAN6]),
};

async function sandboxesOn(lab: Lab, options: readonly string[]): Promise<Host[]> {
  const daemon = await Daemon.start(lab, (await hostOnLan(lab)).host);
  await daemon.must("network", "create", ...options, "net");
  for (const name of NAMES) await daemon.must("sandbox", "create", "--network", "net", name);
  return await daemon.enterAll(...NAMES);
}

describe.each(Object.keys(SWITCHES))("%s", (kind) => {
  const lab = new Lab();
  const stations = new Stations();
  let sender: Host;

  beforeAll(async () => {
    const hosts = await SWITCHES[kind]!(lab);
    sender = hosts[0]!;
    for (const [at, name] of NAMES.entries()) {
      const versions = ["net.ipv4.conf.eth0.force_igmp_version=2", "net.ipv6.conf.eth0.force_mld_version=1"];
      if (name.startsWith("old")) await hosts[at]!.must(["sysctl", ...versions]);
      if (at > 0) await stations.add(lab, name, hosts[at]!);
    }
  });
  afterAll(() => lab.dispose());

  test("sends groups to their members, and link-local ones to all", async () => {
    await stations.tell("modern", "join", ...FILM);
    // Until the kernel's bridge snoops, old members hear each other's reports, and then don't say that they leave.
    await expect.poll(() => stations.reached(sender, ALL), SOON).toEqual({ modern: FILM, old: [], older: [], idle: [] });
    for (const name of ["old", "older"]) await stations.tell(name, "join", ...RADIO);
    await expect.poll(() => stations.reached(sender, ALL), SOON).toEqual({ modern: FILM, old: RADIO, older: RADIO, idle: [] });
    expect((await stations.reached(sender, ["224.0.0.251", "ff02::1"])).idle).toEqual(["224.0.0.251", "ff02::1"]);
  });

  test("stops when a member leaves, and goes on for the others", async () => {
    await stations.tell("modern", "leave", ...FILM);
    await stations.tell("older", "leave", ...RADIO);
    await expect.poll(() => stations.reached(sender, ALL), SOON).toEqual({ modern: [], old: RADIO, older: [], idle: [] });
  });
});

describe("an overlay", () => {
  const lab = new Lab();
  const stations = new Stations();
  let world: TwoHosts;
  const reached = (): Promise<Record<string, string[]>> => stations.reached(world.sandboxes.a1!, ALL);

  beforeAll(async () => {
    world = await twoHosts(lab, TRAPS);
    for (const name of ["a2", "b1", "b2"]) await stations.add(lab, name, world.sandboxes[name]!);
    // Its host has to remember its groups, and to answer for it.
    await dropQueries(world.sandboxes.b1!);
  });
  afterAll(() => lab.dispose());

  test("sends a group only to hosts with members, after queries that tshark finds sound", async () => {
    const queries = await LinkCapture.start(lab, world.hostB, "up0");
    await stations.tell("b1", "join", ...FILM);
    await stations.tell("a2", "join", ...RADIO);
    await expect.poll(reached, SOON).toEqual({ a2: RADIO, b1: FILM, b2: [] });
    const file = await queries.stop();
    const checked = await fieldsOf(file, "igmp.type==0x11 or icmpv6.type==130", ["igmp.checksum.status", "icmpv6.checksum.status"]);
    expect(new Set(checked.map(String))).toEqual(new Set(["1,", ",1"]));
    // A veth leaves the tunnel's checksums unfinished.
    expect((await expertWarnings(file)).filter((text) => !text.includes("checksum"))).toEqual([]);

    const data = await LinkCapture.start(lab, world.hostB, "up0");
    await reached();
    expect(await fieldsOf(await data.stop(), "udp.dstport==5005", ["frame.number"])).toHaveLength(FILM.length + 1);
    expect(await world.a.must("fdb", NETWORK)).toMatch(/vtep \S+ +group ff15::101/);
    await Promise.all([world.a.law(), world.b.law()]);
  });

  test.each([
    ["is killed", () => world.b.killWeft().then(() => world.b.start())],
    ["is replaced", () => world.a.replace()],
    ["gets a new engine", () => world.a.trap().then(() => expect.poll(async () => (await world.a.figures()).rebuilds, SOON).toBe(1))],
  ])("loses no member when a daemon %s, and snoops again", async (_, disturb) => {
    await disturb();
    const first = await reached();
    expect(first).toMatchObject({ a2: expect.arrayContaining(RADIO), b1: expect.arrayContaining(FILM) });
    await expect.poll(reached, SOON).toEqual({ a2: RADIO, b1: FILM, b2: [] });
    await expect.poll(() => world.a.must("fdb", NETWORK), SOON).toMatch(/vtep \S+ +group 239.1.1.1/);
    await expect.poll(() => world.a.must("fdb", NETWORK), SOON).toMatch(/vtep \S+ +group ff15::101/);
  });

  test("serves a member whose --egress drops its reports", async () => {
    await world.b.must("sandbox", "update", "--egress", "192.0.2.1", "b2");
    await stations.tell("b2", "join", ...UNWANTED);
    await expect.poll(reached, SOON).toEqual({ a2: RADIO, b1: FILM, b2: ALL });
  });
});

describe("on one host", () => {
  const lab = new Lab();
  let daemon: Daemon;

  beforeAll(async () => {
    daemon = await Daemon.start(lab, await lab.host("h"));
  });
  afterAll(() => lab.dispose());

  /** Returns a sender and another sandbox on a new network. */
  async function pairOn(network: string, ...options: string[]): Promise<Host[]> {
    await daemon.must("network", "create", "--ipv6", ...options, network);
    const names = [`${network}-sender`, `${network}-other`];
    for (const name of names) await daemon.must("sandbox", "create", "--network", network, name);
    return await daemon.enterAll(...names);
  }

  test("a member whose firewall drops queries keeps its groups after a crash of the daemon", async () => {
    const [sender, member] = await pairOn("walled");
    const stations = new Stations();
    await dropQueries(member!);
    await stations.add(lab, "member", member!);
    await stations.tell("member", "join", ...FILM);
    await expect.poll(() => stations.reached(sender!, ALL), SOON).toEqual({ member: FILM });
    await daemon.killWeft();
    await daemon.start();
    await expect.poll(() => stations.reached(sender!, ALL), SOON).toEqual({ member: FILM });
  });

  test("after a leave of IGMPv2 or MLDv1, the group's other members are asked, and their kernels answer", async () => {
    const [stays, leaves] = await pairOn("old");
    const stations = new Stations();
    for (const [name, host] of Object.entries({ stays: stays!, leaves: leaves! })) {
      const versions = ["net.ipv4.conf.eth0.force_igmp_version=2", "net.ipv6.conf.eth0.force_mld_version=1"];
      const once = ["net.ipv4.conf.eth0.igmpv2_unsolicited_report_interval=1", "net.ipv6.conf.eth0.mldv1_unsolicited_report_interval=1"];
      await host.must(["sysctl", ...versions, ...once]);
      await stations.add(lab, name, host);
      await stations.tell(name, "join", ...FILM);
    }
    // Once it snoops, the first queries are over, and the next is two minutes away.
    const receiver = new Stations();
    await receiver.add(lab, "leaves", leaves!);
    await expect.poll(() => receiver.reached(stays!, ALL), SOON).toEqual({ leaves: FILM });
    const reports = "meta l4proto igmp ip daddr 239.1.1.1 counter; icmpv6 type mld-listener-report ip6 daddr ff15::101 counter;";
    await stays!.must(["nft", `table inet own { chain out { type filter hook output priority 0; ${reports} }; }`]);
    await stations.tell("leaves", "leave", ...FILM);
    await expect.poll(() => stays!.must(["nft", "list ruleset"]), SOON).not.toContain("packets 0");
    await expect.poll(() => receiver.reached(stays!, ALL), SOON).toEqual({ leaves: [] });
  });

  test("weft.multicast.snooping=false sends all groups to all", async () => {
    const [sender, member] = await pairOn("open", "-o", "weft.multicast.snooping=false");
    const [control] = await pairOn("control");
    const stations = new Stations();
    await stations.add(lab, "member", member!);
    await stations.tell("member", "join", ...FILM);
    await stations.reached(sender!, ALL);
    // A network that began later snoops by now.
    const others = new Stations();
    await others.add(lab, "idle", await daemon.enter("control-other"));
    await expect.poll(() => others.reached(control!, ALL), SOON).toEqual({ idle: [] });
    expect(await stations.reached(sender!, ALL)).toEqual({ member: ALL });
    expect(await daemon.must("fdb", "open")).not.toContain("group");
  });
});

test("1,000 groups reach those of 100 sandboxes that have joined them, and cost a copy for each", async () => {
  const lab = new Lab();
  try {
    const daemon = await Daemon.start(lab, await lab.host("h"));
    const stations = new Stations();
    const groups = Array.from({ length: 1000 }, (_, at) => `239.2.${at >> 8}.${at & 255}`);
    const wanted: Record<string, string[]> = {};
    await daemon.must("network", "create", "net");
    await daemon.must("sandbox", "create", "--network", "net", "sender");
    for (let at = 0; at < 100; at++) {
      const name = `s${at}`;
      await daemon.api.call("sandbox", "Create", { name, attachments: [{ network: "net" }] });
      await stations.add(lab, name, await daemon.enter(name));
      wanted[name] = groups.filter((_, number) => number % 50 === at % 50);
      await stations.tell(name, "join", ...wanted[name]);
    }
    const sender = await daemon.enter("sender");
    await expect.poll(() => stations.reached(sender, groups), SOON).toEqual(wanted);
    const before = (await daemon.figures()).counters.cloned!;
    await stations.reached(sender, groups);
    // Each group has two members, and the host. Flooding would need 100,000 copies.
    expect((await daemon.figures()).counters.cloned! - before).toBeLessThan(5000n);
    await daemon.law();
  } finally {
    await lab.dispose();
  }
}, 180_000);
