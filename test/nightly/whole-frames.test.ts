// TCP in whole frames between two daemons, over links as they are between machines: NICs cut messages into datagrams, the receiving
// kernel joins them as they come, and some are lost. Every byte of the streams is compared.
import { afterAll, afterEach, beforeAll, expect, test } from "vitest";
import { type Daemon, eventually } from "../support/daemon.ts";
import { type Host, Lab } from "../support/hosts.ts";
import { ADDRESSES, twoHosts } from "../support/topologies/two-hosts.ts";
import { servers, transfer } from "../support/traffic/traffic.ts";

const lab = new Lab();
let a: Daemon;
let b: Daemon;
let hostA: Host;
let hostB: Host;
let sandboxes: Readonly<Record<string, Host>>;

beforeAll(async () => {
  // The kernel sends known flows as VXLAN.
  ({ a, b, hostA, hostB, sandboxes } = await twoHosts(lab, ["--set", "datapath.kernel=false"]));
  await servers(lab, sandboxes.b1!);
});
afterEach(async () => {
  await a?.law();
  await b?.law();
});
afterAll(() => lab.dispose());

const wholeFrames = async (): Promise<bigint> => (await a.figures()).counters["whole-frames"]!;

/** Sends megabytes by IPv4 and IPv6. Returns how many whole frames that took. */
async function transfers(megabytes: number): Promise<number> {
  const before = await wholeFrames();
  for (const address of ADDRESSES.b1!) await transfer(sandboxes.a1!, address, megabytes);
  return Number((await wholeFrames()) - before);
}

/** Lets host b's firewall drop some datagrams of the underlay, as long as `during` takes. */
async function dropping<T>(which: string, during: () => Promise<T>): Promise<T> {
  const rules = [
    "add table inet lossy",
    "add chain inet lossy arriving { type filter hook prerouting priority -300; }",
    `add rule inet lossy arriving udp dport 4789 ${which} drop`,
  ];
  await hostB.must(["nft", "-f", "-"], { input: rules.join("\n") });
  try {
    return await during();
  } finally {
    await hostB.must(["nft", "delete", "table", "inet", "lossy"]);
  }
}

const beginningsLost = async (): Promise<number> => (await b.drops())["beginning-lost"]!;

test("a virtual link carries messages uncut", async () => {
  expect(await transfers(100)).toBeGreaterThan(1000);
  expect(await beginningsLost()).toBe(0);
});

test("the receiving kernel joins datagrams as they come", async () => {
  await hostA.ethtool("up0", { "tx-udp-segmentation": "off" });
  await hostB.ethtool("up0", { gro: "on" });
  expect(await transfers(100)).toBeGreaterThan(1000);
  expect(await beginningsLost()).toBe(0);
});

test("datagrams arrive one by one, and some don't", async () => {
  await hostB.ethtool("up0", { gro: "off" });
  expect(await dropping("numgen inc mod 101 0", () => transfers(20))).toBeGreaterThan(100);
  expect(await beginningsLost()).toBeGreaterThan(0);
});

test("a peer that doesn't understand them any more gets VXLAN within seconds", async () => {
  // All datagrams without the I flag, as an earlier version would.
  await dropping("@th,64,8 0x40", async () => {
    await eventually("VXLAN is sent", async () => (await transfers(0.1)) === 0);
    expect(await transfers(10)).toBe(0);
  });
});
