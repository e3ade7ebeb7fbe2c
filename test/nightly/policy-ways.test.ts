// The ways round `--egress` that root in a container or machine may try, with packets that no socket would send. tcpdump at the host's uplink says what
// has left. test/e2e/docker-egress.test.ts is about the way by Docker's own bridge.
import { afterAll, afterEach, beforeAll, expect, test } from "vitest";
import { type Daemon, eventually } from "../support/daemon.ts";
import { type NameWorld, nameWorld, OPEN_PORT } from "../support/dns/name-world.ts";
import { type Background, type Host, Lab } from "../support/hosts.ts";
import { SERVER } from "../support/traffic/echo-programs.ts";
import { Scapy } from "../support/traffic/scapy.ts";

const FAMILIES = [4, 6] as const;
type Family = (typeof FAMILIES)[number];

const BOX = { 4: "10.81.0.7", 6: "fd81::7", mac: "02:42:0a:51:00:07" };
const NEIGHBOR = { 4: "10.81.0.50", 6: "fd81::50", mac: "02:42:0a:51:00:32" };
const UPLINK = { 4: "10.99.0.1", 6: "fd99::1" };
const ALLOWED = { 4: "93.184.0.7", 6: "2a00:1450::7" };
const OTHER = { 4: "93.187.0.1", 6: "2a00:1453::1" };

const on = (place: typeof BOX): string[] => ["--network", `lab,ip=${place[4]},ip6=${place[6]},mac-address=${place.mac}`];

const lab = new Lab();
let world: NameWorld;
let daemon: Daemon;
let box: Host;
let scapy: Scapy;
let uplink: Background;
let gatewayMac: string;

beforeAll(async () => {
  world = await nameWorld(lab);
  ({ daemon } = world);
  await daemon.must("sandbox", "create", ...on(BOX), "--egress", `${ALLOWED[4]},${ALLOWED[6]},n9.example.com`, "box");
  await daemon.must("run", "-d", "--name", "neighbor", ...on(NEIGHBOR), "-p", "8080:80", "--", "python3", "-c", SERVER, "80");
  await eventually("the neighbour serves", async () => (await daemon.must("logs", "neighbor")).includes("serving"));
  box = await daemon.enter("box");
  scapy = await Scapy.start(lab, box);
  // Neighbour discovery is nobody's traffic.
  const filter = `(ip or ip6) and not (icmp6 and ip6[40] >= 133) and not host ${ALLOWED[4]} and not host ${ALLOWED[6]}`;
  uplink = lab.background(world.outside, ["tcpdump", "-i", "eth0", "-n", "-l", "--immediate-mode", "-Q", "in", filter]);
  await uplink.until(/listening on/);
  await box.must(connect(ALLOWED[4]));
  gatewayMac = /lladdr (\S+)/.exec(await box.must(["ip", "-4", "neigh", "show"]))![1]!;
});
afterEach(() => daemon?.law());
afterAll(() => lab.dispose());

const connect = (...addresses: string[]): string[] => [
  ...["python3", "-c", `import socket, sys\nfor one in sys.argv[1:]: socket.create_connection((one, ${OPEN_PORT}), 5).recv(9)`],
  ...addresses,
];

let marks = 0;

/** Does something, and returns which packets have left but for those to allowed addresses, and for which reasons others were dropped. */
async function tried(attempt: () => Promise<unknown>): Promise<{ left: string[]; drops: string[] }> {
  const before = await daemon.drops();
  await attempt();
  // The packets of a port are forwarded in order, so all have left if a later one has.
  await box.must(connect(ALLOWED[4], ALLOWED[6]));
  const length = 1000 + ++marks;
  const mark = `import socket; socket.socket(socket.AF_INET, socket.SOCK_DGRAM).sendto(bytes(${length}), ("10.99.0.2", 9))`;
  await world.host.must(["python3", "-c", mark]);
  await uplink.until(new RegExp(`UDP, length ${length}\n`));
  const left = uplink.stdout.split("\n").filter((line) => line !== "" && !line.includes(`UDP, length ${length}`));
  uplink.stdout = "";
  const after = await daemon.drops();
  return { left, drops: Object.keys(after).filter((name) => after[name]! > before[name]!) };
}

/** Python, for scapy: a packet from the sandbox without its payload. */
const packet = (family: Family, to: string, source = BOX[family], mac = BOX.mac): string =>
  `Ether(src='${mac}',dst='${gatewayMac}')/${family === 4 ? "IP" : "IPv6"}(src='${source}',dst='${to}')`;
const toOther = (family: Family): string => packet(family, OTHER[family]);
const SECRET = "Raw(b'secret' * 20)";

test("the watch sees what leaves", async () => {
  const neighbor = await daemon.enter("neighbor");
  for (const family of FAMILIES) {
    const { left } = await tried(() => neighbor.must(connect(OTHER[family])));
    expect(left.join("\n")).toContain(`${OTHER[family]}.${OPEN_PORT}: Flags [S]`);
  }
});

const DENIED = ["egress-denied"];
/** A fragment: offset in units of 8 bytes, and whether more follow. */
const fragmentOf = (family: Family, at: number, more: boolean): string =>
  family === 4
    ? toOther(4).replace(")/IP(", `)/IP(id=7,proto=17,frag=${at},flags=${more ? 1 : 0},`)
    : `${toOther(6)}/IPv6ExtHdrFragment(nh=17,id=7,offset=${at},m=${more ? 1 : 0})`;

test.each<[string, (family: Family) => string[], string[]]>([
  ["other name servers", (family) => [`${toOther(family)}/UDP(sport=5000,dport=53)/${SECRET}`], DENIED],
  ["HTTPS to an address", (family) => [`${toOther(family)}/TCP(sport=5000,dport=443,flags='S')`], DENIED],
  ["QUIC", (family) => [`${toOther(family)}/UDP(sport=5000,dport=443)/${SECRET}`], DENIED],
  ["a protocol without ports", (family) => [`${toOther(family)}/${SECRET}`], DENIED],
  ["ping", (family) => [`${toOther(family)}/${family === 4 ? "ICMP()" : "ICMPv6EchoRequest()"}/${SECRET}`], DENIED],
  [
    "an error about a packet that never came",
    (family) => {
      const quoted = `${family === 4 ? "IP" : "IPv6"}(src='${OTHER[family]}',dst='${BOX[family]}')/UDP(sport=1,dport=2)/${SECRET}`;
      return [`${toOther(family)}/${family === 4 ? "ICMP(type=3,code=3)" : "ICMPv6PacketTooBig(mtu=1300)"}/${quoted}`];
    },
    DENIED,
  ],
  [
    "segments without a connection",
    (family) => ["A", "PA", "FA", "R", "SA", ""].map((flags) => `${toOther(family)}/TCP(sport=80,dport=5000,flags='${flags}')/${SECRET}`),
    DENIED,
  ],
  [
    "fragments",
    (family) => [
      `${fragmentOf(family, 0, true)}/UDP(sport=5000,dport=443,len=128)/${SECRET}`,
      `${fragmentOf(family, 16, false)}/${SECRET}`,
    ],
    ["egress-denied", "egress-fragment"],
  ],
  ["a foreign source address", (family) => [`${packet(family, OTHER[family], NEIGHBOR[family])}/UDP(dport=443)/${SECRET}`], DENIED],
  [
    "a foreign MAC address",
    (family) => [`${packet(family, OTHER[family], NEIGHBOR[family], NEIGHBOR.mac)}/UDP(dport=443)/${SECRET}`],
    ["static-moved"],
  ],
  [
    "a MAC address that nobody has",
    (family) => [`${packet(family, OTHER[family], BOX[family], "02:00:00:00:00:99")}/UDP(dport=443)/${SECRET}`],
    DENIED,
  ],
  ["something else than IP", () => [`Ether(src='${BOX.mac}',dst='${gatewayMac}',type=0x88b5)/${SECRET}`], DENIED],
  ["a VLAN tag", (family) => [`${toOther(family).replace(")/IP", ")/Dot1Q(vlan=0)/IP")}/UDP(dport=443)/${SECRET}`], DENIED],
  ["this host's own services", (family) => [`${packet(family, UPLINK[family])}/TCP(dport=22,flags='S')`], DENIED],
  ["a neighbour", (family) => [`${packet(family, NEIGHBOR[family])}/TCP(dport=80,flags='S')`.replace(gatewayMac, NEIGHBOR.mac)], DENIED],
  ["a neighbour by its published port", (family) => [`${packet(family, UPLINK[family])}/TCP(dport=8080,flags='S')`], DENIED],
  [
    "a shout to everybody",
    (family) => [
      `${packet(family, family === 4 ? "224.0.0.251" : "ff02::fb")}/UDP(dport=5353)/${SECRET}`.replace(gatewayMac, "ff:ff:ff:ff:ff:ff"),
    ],
    DENIED,
  ],
])("%s", async (_, frames, drops) => {
  for (const family of FAMILIES)
    expect(await tried(() => scapy.send("eth0", ...frames(family)))).toEqual({ left: [], drops: expect.arrayContaining(drops) });
});

test("answers to a call that the sandbox has made up, by itself or by a neighbour that it may reach", async () => {
  const own = { 4: "10.81.0.8", 6: "fd81::8", mac: "02:42:0a:51:00:08" };
  await daemon.must("sandbox", "create", ...on(own), "--egress", "10.81.0.0/24,fd81::/64", "local");
  const agent = await Scapy.start(lab, await daemon.enter("local"));
  for (const family of FAMILIES) {
    const from = (source: string, to: string, mac: string): string =>
      packet(family, to, source, own.mac).replace(`dst='${gatewayMac}'`, `dst='${mac}'`);
    const answer = (protocol: string): string => `${from(own[family], OTHER[family], gatewayMac)}/${protocol}/${SECRET}`;
    const outcome = await tried(async () => {
      for (const mac of [own.mac, gatewayMac]) {
        const call = from(OTHER[family], own[family], mac);
        await agent.send("eth0", `${call}/UDP(sport=443,dport=5000)/${SECRET}`, `${call}/TCP(sport=443,dport=5001,flags='S')`);
        await agent.send("eth0", answer("UDP(sport=5000,dport=443)"), answer("TCP(sport=5001,dport=443,flags='PA')"));
      }
      await agent.send("eth0", `${from(OTHER[family], NEIGHBOR[family], NEIGHBOR.mac)}/TCP(sport=443,dport=80,flags='S')`);
      // The neighbour has answered, if it has been asked.
      await (await daemon.enter("neighbor")).must(connect(ALLOWED[family]));
    });
    expect(outcome).toEqual({ left: [], drops: expect.arrayContaining(DENIED) });
  }
  await daemon.must("rm", "local");
});

test("a second network", async () => {
  await daemon.must("network", "create", "--subnet", "10.82.0.0/24", "--ipv6", "--subnet", "fd82::/64", "aside");
  await daemon.must("network", "connect", "aside", "box");
  await box.ip("route replace default via 10.82.0.1 dev eth1\nroute replace default via fd82::1 dev eth1");
  for (const family of FAMILIES) {
    const outcome = await tried(async () =>
      expect((await box.execute(connect(OTHER[family]))).stderr).toMatch(/No route to host|Permission denied/),
    );
    expect(outcome).toEqual({ left: [], drops: expect.arrayContaining(DENIED) });
  }
});

test("a name that says something itself", async () => {
  const names = ["secret.example.net", "secret.n9.example.com", "7.0.184.93.in-addr.arpa"];
  const program = `
import socket, struct, sys
for name in sys.argv[1:]:
    for kind in (1, 16, 28, 65):
        labels = b"".join(bytes([len(label)]) + label.encode() for label in (name + ".").split("."))
        question = struct.pack("!HHHHHH", 1, 0x100, 1, 0, 0, 0) + labels + struct.pack("!HH", kind, 1)
        by_udp = socket.socket(socket.AF_INET, socket.SOCK_DGRAM); by_udp.settimeout(5)
        by_udp.sendto(question, ("127.0.0.11", 53))
        by_tcp = socket.create_connection(("127.0.0.11", 53), 5)
        by_tcp.sendall(struct.pack("!H", len(question)) + question)
        print(name, kind, by_udp.recv(999)[3] & 15, by_tcp.recv(999)[5] & 15)`;
  let answers = "";
  const { left } = await tried(async () => {
    answers = await box.must(["python3", "-c", program, ...names]);
  });
  expect(left).toEqual([]);
  expect(answers.trim().split("\n")).toEqual(names.flatMap((name) => [1, 16, 28, 65].map((kind) => `${name} ${kind} 3 3`)));
  const { Wanted } = await daemon.json("drops", "box");
  expect((Wanted as { Destination: string }[]).map(({ Destination }) => Destination)).toEqual(expect.arrayContaining(names));
});
