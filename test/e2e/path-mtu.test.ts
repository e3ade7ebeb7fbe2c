// Path MTU of encrypted overlays on the wire, with a router whose second link is narrower, and an attacker who knows all addresses and
// ports, but not the content of datagrams.
//
//   a (10.9.0.1, fd09::1) ── r ── b (10.9.1.1, fd09:1::1)        sandboxes 10.0.0.1 and 10.0.0.2 behind them
//
// Linux's router reports packets that are too long, and scapy builds forged reports. The numbers in this test are those in ICMP.
import { afterAll, beforeAll, describe, expect, it } from "vitest";
import { eventually } from "../support/daemon.ts";
import { declared, drops, type TestAssociation, testAssociation } from "../support/encryption/esp-hosts.ts";
import { Lab } from "../support/hosts.ts";
import {
  expectInnerMtu,
  forgetPaths,
  INNER,
  NARROW,
  type NarrowPath,
  narrowPath,
  OUTER,
  passesWhole,
} from "../support/topologies/narrow-path.ts";
import { transfer } from "../support/traffic/traffic.ts";

const MTU = 1388; // fits 1500 with IPv6 and UDP
/** It leaves sandboxes more than 1280 bytes, because some kernels learn no smaller path MTU, even for IPv4. */
const FORGED = 1400;
const VARIANTS = [
  { family: "ipv4", transport: "udp" },
  { family: "ipv6", transport: "udp" },
  { family: "ipv4", transport: "raw" },
  { family: "ipv6", transport: "raw" },
] as const;

const lab = new Lab();
let path: NarrowPath;
let spi = 0xd0000000;

beforeAll(async () => {
  path = await narrowPath(lab, { mtuBytes: MTU });
});
afterAll(() => lab.dispose());

/** Makes the hosts each other's only peers, with new keys, and returns the association from a to b. */
async function key({ family, transport }: (typeof VARIANTS)[number]): Promise<TestAssociation> {
  const pair = [testAssociation(spi++, { transport }), testAssociation(spi++, { transport })];
  for (const i of [1, 0]) {
    const peer = OUTER[family][1 - i]!;
    const { datapath } = path.ends[i]!;
    await datapath.declare("keys", {}); // removing the peer also removes what was learned about its path
    await datapath.declare("keys", {
      vteps: [{ domain: "n1", address: peer, port: 4789 }],
      associations: [declared(pair[i]!, "out", peer), declared(pair[1 - i]!, "in", peer)],
    });
  }
  return pair[0]!;
}

const outbound = async () => (await path.ends[0].datapath.dumpAssociations()).find(({ direction }) => direction === "out")!;
const known = async (): Promise<number | null> => (await outbound()).pathMtuBytes;

const fits = (bytes: number): Promise<boolean> => passesWhole(path, bytes);
const forget = (): Promise<void> => forgetPaths(path);

describe.each(VARIANTS)("by $family, $transport", (variant) => {
  const [ours, theirs] = OUTER[variant.family];
  const overhead = (variant.family === "ipv4" ? 20 : 40) + (variant.transport === "udp" ? 8 : 0);
  /** Returns the length of the longest inner packet that fits into an outer one of this length. */
  const inner = (bytes: number): number => ((bytes - overhead - 32) & ~3) - 32;

  /** Sends a an error from the router's address about ESP with this SPI and sequence number. */
  async function forge(quotedSpi: number, sequence: number, mtuBytes: number): Promise<void> {
    const [from, to] = [(await path.router.link("ra")).address, (await path.hosts[0].link("up0")).address];
    const esp = `Raw(struct.pack("!II", ${quotedSpi}, ${sequence}) + bytes(64))`;
    const l4 = variant.transport === "udp" ? `UDP(sport=4500,dport=4500,len=1460)/${esp}` : esp;
    const protocol = variant.transport === "udp" ? 17 : 50;
    const packet =
      variant.family === "ipv4"
        ? `IP(src="10.9.0.254",dst="${ours}")/ICMP(type=3,code=4,nexthopmtu=${mtuBytes})/` +
          `IP(src="${ours}",dst="${theirs}",flags="DF",proto=${protocol},len=1480)/${l4}`
        : `IPv6(src="fd09::fe",dst="${ours}")/ICMPv6PacketTooBig(mtu=${mtuBytes})/` +
          `IPv6(src="${ours}",dst="${theirs}",nh=${protocol},plen=1440)/${l4}`;
    await path.forger.send("ra", `Ether(src="${from}",dst="${to}")/${packet}`);
  }

  /** Returns the growth of this drop counter during the work. */
  async function counted(name: string, work: () => Promise<void>): Promise<void> {
    const before = (await drops(path.ends[0].datapath))[name] ?? 0n;
    await work();
    await expect.poll(async () => (await drops(path.ends[0].datapath))[name] ?? 0n).toBe(before + 1n);
  }

  it("does not believe who quotes no datagram of ours, whatever the kernel believes; and believes who does", async () => {
    const { spi: sent } = await key(variant);
    await eventually("an answer to pings", () => fits(MTU));
    const { sequence } = await outbound();
    await counted("path-mtu-spi", () => forge(0xdeadbeef, 1, FORGED));
    await counted("path-mtu-sequence", () => forge(sent, Number(sequence) + 1000, FORGED));
    expect(await known()).toBeNull();
    expect(await fits(MTU)).toBe(true);
    await transfer(path.ends[0].sandbox, INNER[1], 2);
    await counted("path-mtu-learned", () => forge(sent, Number(sequence), FORGED));
    expect(await known()).toBe(FORGED);
    expect(await fits(inner(FORGED))).toBe(true);
    // The sandbox's kernel learns the MTU from the first error, and doesn't send the other packets.
    expect(await fits(inner(FORGED) + 1)).toBe(false);
    expect(await path.ends[0].sandbox.must(["ip", "route", "get", INNER[1]])).toContain(`mtu ${inner(FORGED)}`);
    await transfer(path.ends[0].sandbox, INNER[1], 2);
    const stats = await path.ends[0].datapath.stats();
    expect([stats.lawDifference, (await drops(path.ends[0].datapath))["send-refused"]]).toEqual([0n, undefined]);
    await forget();
  });

  it("finds out how much a narrow link of a router carries, and TCP goes on through it", async () => {
    await key(variant);
    await eventually("an answer to pings", () => fits(MTU));
    await path.router.ip(`link set rb mtu ${NARROW}`);
    try {
      await transfer(path.ends[0].sandbox, INNER[1], 5);
      expect(await known()).toBe(NARROW);
      await forget();
      await expectInnerMtu(path, inner(NARROW));
    } finally {
      await path.router.ip("link set rb mtu 1500");
    }
    const stats = await path.ends[0].datapath.stats();
    expect([stats.lawDifference, (await drops(path.ends[0].datapath))["send-refused"]]).toEqual([0n, undefined]);
    await forget();
  });
});
