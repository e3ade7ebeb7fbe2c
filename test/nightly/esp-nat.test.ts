// An encrypted network through a NAT (RFC 3948). Host a is behind a router that changes its address and port, and can change them again at
// any time. Host b is outside, and must follow what a sends, and nothing else.
import { join } from "node:path";
import { afterAll, afterEach, beforeAll, describe, expect, test } from "vitest";
import { eventually } from "../support/daemon.ts";
import { ADDRESSES } from "../support/encryption/encrypted-hosts.ts";
import { Lab } from "../support/hosts.ts";
import { NAT_UNDERLAYS, type NatHosts, natHosts } from "../support/topologies/nat-hosts.ts";
import { fieldsOf, LinkCapture } from "../support/traffic/link-capture.ts";
import { servers, transfer } from "../support/traffic/traffic.ts";

const PORT = 61001;
/** The default of keys.keepaliveS. */
const KEEPALIVE_MS = 20_000;
const INNER = { sa: ADDRESSES.sa[0], sb: ADDRESSES.sb[0] };

describe.each(["ipv4", "ipv6"] as const)("over %s", (family) => {
  const lab = new Lab();
  const { b: addressB, router, second } = NAT_UNDERLAYS[family];
  const ipSource = family === "ipv4" ? "ip.src" : "ipv6.src";
  let hosts: NatHosts;

  beforeAll(async () => {
    hosts = await natHosts(lab, family, PORT);
    await Promise.all([servers(lab, hosts.sa), servers(lab, hosts.sb)]);
  });
  afterEach(async () => {
    await hosts?.a.law();
    await hosts?.b.law();
  });
  afterAll(() => lab.dispose());

  const at = (address: string, port: number): string => `${family === "ipv4" ? address : `[${address}]`}:${port}`;
  /** Returns where b sends to. */
  const remote = async (): Promise<string> => (await hosts.b.json("peer", "ls"))[0].Remote;
  const isAnswered = (from: "sa" | "sb", count = 3): Promise<boolean> =>
    hosts[from].reaches(INNER[from === "sa" ? "sb" : "sa"], ["-i", "0.02"], count);
  const works = async (from: "sa" | "sb", afterMs = 0): Promise<void> =>
    void (await eventually(`${from} is answered`, () => isAnswered(from, 1), afterMs + 8000));

  /** Returns the datagrams that b received from a, each without its UDP header. */
  async function caught(whileDoing: () => Promise<unknown>): Promise<{ file: string; datagrams: Buffer[] }> {
    const capture = await LinkCapture.start(lab, hosts.hostB, "up0", "udp port 4500");
    await whileDoing();
    const file = await capture.stop();
    const rows = await fieldsOf(file, `esp and udp.dstport == 4500 and ${ipSource} != ${addressB}`, ["udp.payload"]);
    return { file, datagrams: rows.map(([hex]) => Buffer.from(hex!, "hex")) };
  }

  test("the one inside speaks first, and traffic goes both ways", async () => {
    await works("sa");
    expect(await isAnswered("sb")).toBe(true);
    await transfer(hosts.sa, INNER.sb, 2);
    await transfer(hosts.sb, INNER.sa, 2);
    expect(await remote()).toBe(at(router[1], PORT));
    expect(await hosts.b.must("peer", "ls")).toContain(`key, udp at ${at(router[1], PORT)}`);
    expect((await hosts.a.json("peer", "ls"))[0].Remote).toBe(at(addressB, 4500));
  });

  test("captures of it: the NAT's port, and --decrypt", async () => {
    const { b } = hosts;
    const files = { wire: join(b.stateDir, "wire.pcapng"), opened: join(b.stateDir, "opened.pcapng") };
    const captures = Object.entries(files).map(([name, file]) => {
      const flags = name === "opened" ? ["--decrypt"] : [];
      return lab.background(b.host, [b.argv()[0]!, "--socket", b.socket, "capture", "underlay", "-w", file, ...flags]);
    });
    for (const capture of captures) await eventually("the capture has begun", () => capture.stderr.includes("ctrl-c to stop"));
    expect(await hosts.sa.pings(INNER.sb, 3, 0)).toEqual({ sent: 3, received: 3 });
    for (const capture of captures) await capture.end("SIGINT");

    const ends = await fieldsOf(files.wire, "esp", [ipSource, "udp.srcport", "udp.dstport"]);
    expect([...new Set(ends.map((row) => row.join()))].sort()).toEqual([`${router[1]},${PORT},4500`, `${addressB},4500,${PORT}`].sort());
    expect((await fieldsOf(files.opened, "icmp", ["icmp.type"])).map(([type]) => type)).toEqual(["8", "0", "8", "0", "8", "0"]);
    expect(await fieldsOf(files.opened, "esp", ["frame.number"])).toEqual([]);
  });

  test("nobody else moves the peer: not by a repeated datagram, a forged one, a keepalive, IKE or an unknown key", async () => {
    const before = await hosts.b.drops();
    const { datagrams } = await caught(() => isAnswered("sa"));
    const last = datagrams.at(-1)!;
    const forged = Buffer.from(last);
    forged.writeUInt32BE(last.readUInt32BE(4) + 50, 4); // newer than all others, and so not authentic
    const unknown = Buffer.from(last);
    unknown.writeUInt32BE(0x80000000 + 77, 0);
    const ike = Buffer.concat([Buffer.alloc(4), Buffer.alloc(28, 7)]);
    await hosts.spoof(...datagrams, forged, Uint8Array.of(0xff), ike, unknown);
    const grown = async (): Promise<Record<string, number>> => {
      const now = await hosts.b.drops();
      return Object.fromEntries(Object.keys(now).map((name) => [name, now[name]! - before[name]!]));
    };
    await eventually("all of it is counted", async () => (await grown())["esp-unknown-spi"]! >= 1);
    expect(await grown()).toMatchObject({ "esp-replayed": datagrams.length, "esp-forged": 1, "esp-not-esp": 1, "esp-unknown-spi": 1 });
    expect(await remote()).toBe(at(router[1], PORT));
    expect(await isAnswered("sb")).toBe(true);
  });

  test("another port: traffic goes on with the next packet from inside", async () => {
    await hosts.bind(PORT + 1);
    await works("sa"); // the first answers may be sent to the old place
    expect(await remote()).toBe(at(router[1], PORT + 1));
    expect(await isAnswered("sb")).toBe(true);
  });

  test("another address and port while nobody inside speaks: the pair's own datagrams tell", async () => {
    await hosts.bind(PORT + 2, second);
    await works("sb", KEEPALIVE_MS);
    expect(await remote()).toBe(at(second, PORT + 2));
    await transfer(hosts.sb, INNER.sa, 2);
    expect((await hosts.b.json("cluster", "keys", "ls"))[0]).toMatchObject({ Remote: at(second, PORT + 2), Heard: true });
  });

  if (family === "ipv6") return; // the rest doesn't depend on the family

  test("a keepalive comes each time it is due: one byte, from the port that the binding is of", async () => {
    const count = async (): Promise<number> => (await hosts.b.drops())["esp-keepalive"]!;
    const { file } = await caught(async () => {
      const before = await count(); // the capture has started by now
      await eventually("one came", async () => (await count()) > before);
    });
    const rows = await fieldsOf(file, `udp.length == 9 and ${ipSource} != ${addressB}`, ["udp.srcport", "udp.payload"]);
    expect(rows.length).toBeGreaterThanOrEqual(1);
    for (const row of rows) expect(row).toEqual([String(PORT + 2), "ff"]);
  });

  test("the one outside is killed, and the NAT has given the other another port meanwhile", async () => {
    await hosts.b.killWeft();
    await hosts.bind(PORT + 3, second);
    await hosts.b.start();
    await works("sa");
    expect(await remote()).toBe(at(second, PORT + 3));
    expect(await isAnswered("sb")).toBe(true);
  });

  test("the one inside starts anew, and the NAT has given it another address meanwhile", async () => {
    await hosts.a.killWeft();
    await hosts.bind(PORT + 4);
    await hosts.a.start();
    await works("sa");
    expect(await isAnswered("sb")).toBe(true);
    expect(await remote()).toBe(at(router[1], PORT + 4));
  });
});
