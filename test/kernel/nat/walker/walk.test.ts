// The kernel as the oracle: it gets random rule sets and real packets. Each definite verdict has to be the kernel's, also if the walker is
// only told some of a packet's fields. The test's own table notes the packets before and after the hook's other chains.
// @needs docker python3
import { spawnSync } from "node:child_process";
import { afterEach, beforeEach, expect, it } from "vitest";
import { parseFilter } from "../../../../src/nat/iptables.ts";
import { firewallsOf, isForFamily } from "../../../../src/nat/walker/firewalls.ts";
import { addressIs, firstPacket, interfaceIs, numberIs, oneOf, type Packet } from "../../../../src/nat/walker/packet.ts";
import { walk } from "../../../../src/nat/walker/walk.ts";
import {
  DESTINATIONS,
  type Family,
  type Hook,
  iptablesRuleSet,
  nftRuleSet,
  PORTS,
  SOURCES,
} from "../../../support/firewalls/random-rules.ts";
import { testNamespaces } from "../../../support/namespaces.ts";
import { programEnvironment } from "../../../support/oracle/packages.ts";
import { random } from "../../../support/random.ts";
import { sampleRuns } from "../../../support/sample.ts";

const SEED = Number(process.env.WEFT_FUZZ_SEED ?? 1);
const ROUNDS = sampleRuns(24);
const MAC = "02:00:00:00:00:01";

/** A veth delivers a packet before the call returns. Closing a socket that is still connecting sends nothing. */
const SEND = `import json, socket, sys
for one in json.load(sys.stdin):
    family = socket.AF_INET if one["family"] == 4 else socket.AF_INET6
    with socket.socket(family, socket.SOCK_STREAM if one["protocol"] == "tcp" else socket.SOCK_DGRAM) as sender:
        sender.setblocking(False)
        sender.bind((one["from"], one["sourcePort"]))
        sender.connect_ex((one["to"], one["port"]))
        if one["protocol"] == "udp": sender.send(b"x")`;

interface Sent {
  readonly family: Family;
  readonly protocol: "tcp" | "udp";
  readonly from: string;
  readonly to: string;
  readonly port: number;
  /** It identifies the packet. */
  readonly sourcePort: number;
}

const namespaces = testNamespaces();
let host: string;
let client: string;
let nextPort = 10_000;

function run(namespace: string, argv: readonly string[], input = ""): string {
  const env = { ...process.env, ...programEnvironment() };
  const { status, stdout, stderr } = spawnSync("nsenter", [`--net=${namespace}`, ...argv], { input, env, encoding: "utf8" });
  expect(status, `${stderr}\n${input}`).toBe(0);
  return stdout;
}

beforeEach(async () => {
  host = await namespaces.create("host");
  client = await namespaces.create("client");
  const ofHost = `link add in0 address ${MAC} type veth peer name eth0 netns ${client}
    link add out0 type veth peer name out1
    link set in0 up\nlink set out0 up\nlink set out1 up
    address add 192.0.2.1/24 dev in0\naddress add 2001:db8::1/64 dev in0 nodad
    route add 198.51.100.0/24 dev out0\nroute add 2001:db8:1::/64 dev out0\n`;
  run(host, ["ip", "-batch", "-"], ofHost);
  run(host, ["sysctl", "net.ipv4.ip_forward=1", "net.ipv6.conf.all.forwarding=1"]);
  const ofClient = ([4, 6] as const).flatMap((family) => [
    ...SOURCES[family].map((address) => `address add ${address}${family === 4 ? "/24" : "/64 nodad"} dev eth0`),
    `neighbour add ${DESTINATIONS.input[family]} lladdr ${MAC} dev eth0`,
    `route add ${DESTINATIONS.forward[family]} via ${DESTINATIONS.input[family]}`,
  ]);
  run(client, ["ip", "-batch", "-"], ["link set eth0 up", ...ofClient, ""].join("\n"));
  const noting = (set: string, priority: number): string[] => [
    `set ${set} { type inet_service; flags dynamic; }`,
    ...["input", "forward"].map(
      (hook) =>
        `chain ${set}_${hook} { type filter hook ${hook} priority ${priority}; meta l4proto { tcp, udp } ct state new add @${set} { th sport }; }`,
    ),
  ];
  run(host, ["nft", "-f", "-"], ["table inet weft {", ...noting("arrived", -10), ...noting("passed", 10), "}"].join("\n"));
});
afterEach(() => namespaces.removeAll());

function packetsFor(hook: Hook, family: Family): Sent[] {
  const to = DESTINATIONS[hook][family];
  return SOURCES[family].flatMap((from) =>
    PORTS.flatMap((port) => (["tcp", "udp"] as const).map((protocol) => ({ family, protocol, from, to, port, sourcePort: nextPort++ }))),
  );
}

/** Returns the source ports of the packets that the kernel has accepted. */
function send(packets: readonly Sent[]): number[] {
  run(client, ["python3", "-S", "-c", SEND], JSON.stringify(packets));
  const listed: { set?: { name: string; elem?: number[] } }[] = JSON.parse(run(host, ["nft", "-j", "list table inet weft"])).nftables;
  const portsIn = (name: string): number[] => listed.find(({ set }) => set?.name === name)!.set!.elem ?? [];
  expect(portsIn("arrived")).toEqual(expect.arrayContaining(packets.map(({ sourcePort }) => sourcePort)));
  return portsIn("passed");
}

const described = ({ family, protocol, from, to, port }: Sent, hook: Hook): Packet => ({
  ...firstPacket(family, protocol),
  in: interfaceIs("in0"),
  ...(hook === "forward" && { out: interfaceIs("out0") }),
  source: addressIs(from),
  destination: addressIs(to),
  destinationType: oneOf(hook === "input" ? "local" : "unicast"),
  port: numberIs(port),
});

it.each(["nft", "iptables-nft", "iptables-legacy"])("agrees with the kernel about rules of %s", { timeout: 300_000 }, async (program) => {
  const generator = random(SEED);
  const counts = { accept: 0, drop: 0, unknown: 0 };
  for (let round = 0; round < ROUNDS; round++) {
    const hook = round % 2 === 0 ? "input" : "forward";
    const family = round % 4 < 2 ? 4 : 6;
    const iptables = family === 4 ? program : program.replace("ip", "ip6");
    const rules = program === "nft" ? nftRuleSet(generator, hook) : iptablesRuleSet(generator, hook, family);
    run(host, program === "nft" ? ["nft", "-f", "-"] : [`${iptables}-restore`], rules);
    const saved = program === "iptables-legacy" ? run(host, [`${iptables}-save`, "-t", "filter"]) : null;
    const legacy = new Map(saved === null ? [] : [[{ family, backend: "legacy" } as const, parseFilter(saved)]]);
    const firewalls = firewallsOf(async (what) => run(host, ["nft", `list ${what}`]), legacy);
    const chains = (await firewalls(hook)).filter((chain) => isForFamily(chain, family));
    expect(chains).toHaveLength(1);

    const packets = packetsFor(hook, family);
    const passed = send(packets);
    for (const sent of packets) {
      const whole = described(sent, hook);
      const partial = Object.fromEntries(Object.entries(whole).filter(() => generator.chance(0.7)));
      for (const packet of [whole, partial]) {
        const { verdict } = await walk(chains[0]!, packet);
        counts[verdict]++;
        const story = `seed ${SEED}: ${JSON.stringify(sent)}, of which it knows ${Object.keys(packet)}\n${rules}`;
        if (verdict !== "unknown") expect(verdict, story).toBe(passed.includes(sent.sourcePort) ? "accept" : "drop");
      }
    }
  }
  expect(Math.min(counts.accept, counts.drop)).toBeGreaterThan(ROUNDS);
  expect(counts.accept + counts.drop).toBeGreaterThan(counts.unknown);
});
