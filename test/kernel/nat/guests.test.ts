// Which VXLAN datagrams the kernel delivers under Weft's rules, by their source address and the interface on which they arrive.
//
//   far ─ up0 ┬ host ┬ guests0 (bridge) ─ guest, neighbour
//   far ─ up1 ┘      ├ bare0 (veth) ─ pod
//                    └ tap0, tun0
import { afterAll, beforeAll, describe, expect, it } from "vitest";
import { changeSet, reduced } from "../../../src/nat/change-set.ts";
import { uplinksAmong } from "../../../src/nat/guests.ts";
import { replacement, rulesOf } from "../../../src/nat/rules.ts";
import type { NatPlan, Opened, Uplinks } from "../../../src/nat/types.ts";
import type { LinkInfo } from "../../../src/ports/network-info.ts";
import { type Background, type Host, Lab } from "../../support/hosts.ts";

const [VXLAN, SECOND, OTHER, LAST, TRANSLATED] = [4789, 14789, 8472, 9, 5000];
const COOKIE = 0x123456;
/** The first word of the payload. */
const [PLAIN, WITH_COOKIE, QUESTION] = [0x08000000, 0x08000000 + COOKIE, 0x40000003];

type Family = 4 | 6;
/** The address of a machine on a link. Links: 0 up0, 1 up1, 2 guests0, 3 bare0, 4 tap0, 5 tun0. The host is machine 1 on each. */
const at = (family: Family, link: number, machine: number): string =>
  family === 4 ? `10.77.${link}.${machine}` : `fd77:${link}::${machine}`;
const both = (link: number, machine: number): [string, string] => [`${at(4, link, machine)}/24`, `${at(6, link, machine)}/64`];

const LISTEN = `
import select, socket, sys
sockets = [socket.socket(socket.AF_INET6, socket.SOCK_DGRAM) for _ in sys.argv[1:]]
for one, port in zip(sockets, sys.argv[1:]): one.bind(("::", int(port)))
print("listening", flush=True)
while True: print(select.select(sockets, [], [])[0][0].recv(99)[16:].decode(), flush=True)
`;

/** Sends a datagram, and then one to the port LAST, which no rule matches. One CPU keeps them in order. */
const SEND = `
import fcntl, os, socket, struct, sys
source, target, port, word, text, device, user = sys.argv[1:]
os.sched_setaffinity(0, [min(os.sched_getaffinity(0))])
family = socket.AF_INET6 if ":" in source else socket.AF_INET
def checksum(data): return struct.pack("!H", 0xFFFF - int.from_bytes(data + bytes(len(data) % 2), "big") % 0xFFFF)
def packet(port, data):
    ends, head = socket.inet_pton(family, source) + socket.inet_pton(family, target), struct.pack("!3H", 50000, port, 8 + len(data))
    udp = head + checksum(ends + struct.pack("!2H", 17, 8 + len(data)) + head + data) + data
    if family == socket.AF_INET6: return struct.pack("!IHBB", 6 << 28, len(udp), 17, 64) + ends + udp
    head = struct.pack("!BBHIBB", 0x45, 0, 20 + len(udp), 0, 64, 17)
    return head + checksum(head + ends) + ends + udp
if device:
    tun = os.open("/dev/net/tun", os.O_RDWR)
    fcntl.ioctl(tun, 0x400454CA, struct.pack("16sH", device.encode(), 0x1002 if device == "tap0" else 0x1001))
    ethernet = bytes.fromhex("020000000001020000000002" + ("86dd" if family == socket.AF_INET6 else "0800")) if device == "tap0" else b""
    send = lambda port, data: os.write(tun, ethernet + packet(port, data))
elif user:
    os.setuid(int(user))
    plain = socket.socket(family, socket.SOCK_DGRAM)
    plain.setsockopt(socket.SOL_IP, 15, 1) # IP_FREEBIND
    plain.bind((source, 0))
    send = lambda port, data: plain.sendto(data, (target, port))
else:
    raw = socket.socket(family, socket.SOCK_RAW, socket.IPPROTO_RAW)
    send = lambda port, data: raw.sendto(packet(port, data), (target, 0))
try: send(int(port), struct.pack("!I12x", int(word)) + f"got {text};".encode())
except PermissionError: pass
send(${LAST}, bytes(16) + f"end {text};".encode())
`;

const FAMILIES = [4, 6] as const;
const PLAN: NatPlan = {
  ...{ networks: [], publications: [], relays: [] },
  tunnelEnds: FAMILIES.map((family) => ({ address: at(family, 0, 1), port: VXLAN })),
  tunnels: FAMILIES.flatMap((family) =>
    [at(family, 0, 2), at(family, 0, 3), at(family, 2, 3)].map((address) => ({ address, port: VXLAN })),
  ),
  secondPort: { port: SECOND, first: VXLAN, cookie: COOKIE },
  secondPorts: [2, 3].map((machine) => ({ address: at(4, 0, machine), port: SECOND })),
};
const SERVER: Uplinks = { bridges: [], areVeths: false };
const opened = (uplinks: Uplinks): Opened => ({ ipv4: [], ipv6: [], bridges: [], uplinks });

const lab = new Lab();
let [host, far, guest, neighbour, pod]: Host[] = [];
const listeners = new Map<Host, Background>();

const apply = (uplinks = SERVER, plan = PLAN): Promise<string> =>
  host!.must(["nft", "-f", "-"], { input: replacement(rulesOf(plan, opened(uplinks))) });

interface Datagram {
  readonly by: Host;
  readonly from: string;
  readonly to: string;
  readonly receiver: Host;
  readonly port?: number;
  readonly word?: number;
  /** The TAP or TUN device that it is written to. */
  readonly device?: string;
  /** Sends it through an ordinary socket, as this user. */
  readonly user?: number;
}

let sent = 0;

async function arrives({ by, from, to, receiver, port = VXLAN, word = PLAIN, device = "", user }: Datagram): Promise<boolean> {
  const text = String(++sent);
  await by.must(["python3", "-S", "-c", SEND, from, to, String(port), String(word), text, device, String(user ?? "")]);
  const listener = listeners.get(receiver)!;
  await listener.until(new RegExp(`end ${text};`), 10_000);
  return listener.stdout.includes(`got ${text};`);
}

beforeAll(async () => {
  [host, far, guest, neighbour, pod] = await Promise.all(["host", "far", "guest", "neighbour", "pod"].map((name) => lab.host(name)));
  const loose = "for file in ipv4/conf/*/rp_filter; do echo 0 >$file; done";
  for (const one of [host!, far!, neighbour!]) await one.must(["sh", "-c", `cd /proc/sys/net; ${loose}`]);
  await host!.must(["sh", "-c", "cd /proc/sys/net; echo 1 >ipv4/ip_forward; echo 1 >ipv6/conf/all/forwarding"]);
  await lab.wire([host!, "up0", ...both(0, 1)], [far!, "eth0", ...both(0, 3)]);
  await lab.wire([host!, "up1", ...both(1, 1)], [far!, "eth1", ...both(1, 3)]);
  await lab.wire([host!, "port0"], [guest!, "eth0", ...both(2, 2)]);
  await lab.wire([host!, "port1"], [neighbour!, "eth0", ...both(2, 3)]);
  await lab.wire([host!, "bare0", ...both(3, 1)], [pod!, "eth0", ...both(3, 2)]);
  await host!.ip(`link add guests0 type bridge\nlink set port0 master guests0\nlink set port1 master guests0
    tuntap add tap0 mode tap\nlink set tap0 address 02:00:00:00:00:01\ntuntap add tun0 mode tun`);
  for (const [name, link] of Object.entries({ guests0: 2, tap0: 4, tun0: 5 }))
    await host!.ip([...both(link, 1).map((address) => `address add ${address} dev ${name} nodad`), `link set ${name} up`].join("\n"));
  for (const family of FAMILIES) {
    await guest!.ip(`route add default via ${at(family, 2, 1)}`);
    await pod!.ip(`route add default via ${at(family, 3, 1)}`);
    // The host replies through up0.
    await far!.ip(`route add ${at(family, 0, 1)} via ${at(family, 1, 1)}`);
  }
  for (const one of [host!, far!, neighbour!]) {
    listeners.set(one, lab.background(one, ["python3", "-S", "-c", LISTEN, ...[VXLAN, SECOND, OTHER, LAST].map(String)]));
    await listeners.get(one)!.until(/listening/);
  }
});
afterAll(() => lab.dispose());

/** Datagrams with a peer's address as their source. */
const toHost = (family: Family, by: Host): Datagram => ({ by, from: at(family, 0, 2), to: at(family, 0, 1), receiver: host! });
const toThird = (family: Family, by: Host): Datagram => ({ ...toHost(family, by), to: at(family, 0, 3), receiver: far! });

describe.each(FAMILIES)("over IPv%i", (family) => {
  it("a guest can't send as a peer, to this host or through it", async () => {
    await apply();
    for (const datagram of [toHost, toThird]) {
      expect(await arrives(datagram(family, guest!)), "behind a bridge").toBe(false);
      expect(await arrives(datagram(family, pod!)), "behind a veth").toBe(false);
      expect(await arrives({ ...datagram(family, host!), device: "tap0" }), "behind a TAP").toBe(false);
    }
  });

  it("nor through a port that another program translates", async () => {
    await apply();
    const [ip, to] = family === 4 ? ["ip", at(4, 0, 3)] : ["ip6", `[${at(6, 0, 3)}]`];
    const rule = `udp dport ${TRANSLATED} dnat to ${to}:${VXLAN}`;
    await host!.must(["nft", `table ${ip} other { chain c { type nat hook prerouting priority -100; ${rule}; }; }`]);
    const datagram = { ...toThird(family, guest!), port: TRANSLATED };
    expect(await arrives(datagram)).toBe(false);
    expect(await arrives({ ...datagram, from: at(family, 2, 2) })).toBe(true);
  });

  it("a program on the host can't send to it as a peer", async () => {
    await apply();
    expect(await arrives(toHost(family, host!))).toBe(false);
    expect(await arrives({ ...toHost(family, host!), from: at(family, 0, 1) })).toBe(true);
  });

  it("a peer may be a guest", async () => {
    await apply();
    for (const datagram of [toHost, toThird]) expect(await arrives({ ...datagram(family, guest!), from: at(family, 2, 2) })).toBe(true);
  });

  it("routes may be asymmetric", async () => {
    await apply({ bridges: ["guests0"], areVeths: true });
    expect(await arrives(toHost(family, far!)), "a container's second veth").toBe(true);
    expect(await arrives(toHost(family, guest!)), "a bridge with a NIC").toBe(true);
    await apply(SERVER, { ...PLAN, tunnelEnds: [0, 2].map((link) => ({ address: at(family, link, 1), port: VXLAN })) });
    expect(await arrives({ ...toHost(family, host!), device: "tun0" }), "a VPN").toBe(true);
    expect(await arrives({ ...toHost(family, guest!), to: at(family, 2, 1) }), "the interface with the underlay address").toBe(true);
  });

  it("other programs' VXLAN, and frames that only cross a bridge, pass", async () => {
    await apply();
    expect(await arrives({ ...toHost(family, guest!), port: OTHER })).toBe(true);
    expect(await arrives({ ...toHost(family, guest!), to: at(family, 1, 1) })).toBe(true);
    expect(await arrives({ ...toThird(family, guest!), to: at(family, 1, 3) })).toBe(true);
    expect(await arrives({ ...toHost(family, guest!), to: at(family, 2, 3), receiver: neighbour! })).toBe(true);
  });
});

it("a user without root can't send as a peer over IPv6", async () => {
  await apply();
  expect(await arrives({ ...toThird(6, host!), user: 65534 })).toBe(false);
  expect(await arrives({ ...toHost(6, host!), user: 65534 })).toBe(false);
  expect(await arrives({ ...toThird(6, host!), from: at(6, 0, 1), user: 0 })).toBe(true);
});

it("the second port takes neither frames nor questions that a guest sends as a peer, but other programs' datagrams", async () => {
  await apply();
  for (const datagram of [toHost, toThird]) {
    const passes = (word: number): Promise<boolean> => arrives({ ...datagram(4, guest!), port: SECOND, word });
    expect([await passes(WITH_COOKIE), await passes(QUESTION), await passes(PLAIN)]).toEqual([false, false, true]);
  }
});

it("the rules follow a new underlay address on a host without networks", async () => {
  await apply();
  const moved = { ...PLAN, tunnelEnds: [{ address: at(4, 1, 1), port: VXLAN }] };
  const [before, now] = reduced(PLAN, moved).map((plan) => rulesOf(plan, opened(SERVER)));
  await host!.must(["nft", "-f", "-"], { input: changeSet(before!, now!)! });
  expect(await arrives({ ...toHost(4, guest!), to: at(4, 1, 1) })).toBe(false);
});

it("a bridge is an uplink if it contains a link to other machines, and veths are if the host has no NIC", () => {
  const link = (index: number, name: string, kind: string, master?: number): LinkInfo => ({
    ...{ index, name, kind, mac: "", mtuBytes: 1500, txQueueLength: 0, up: true, running: true },
    ...(master !== undefined && { master }),
  });
  const guests = [
    ...[link(1, "lo", ""), link(2, "docker0", "bridge"), link(3, "veth1", "veth", 2)],
    ...[link(4, "virbr0", "bridge"), link(5, "vnet0", "tun", 4), link(6, "virbr0-mtu", "dummy", 4)],
  ];
  expect(uplinksAmong(guests)).toEqual({ bridges: [], areVeths: true });
  const lans = [
    ...[link(7, "br0", "bridge"), link(8, "eno1", "", 7), link(9, "vnet1", "tun", 7)],
    ...[link(10, "br1", "bridge"), link(11, "bond0", "bond", 10), link(12, "eno2", "", 11)],
  ];
  expect(uplinksAmong([...guests, ...lans])).toEqual({ bridges: ["br0", "br1"], areVeths: false });
});
