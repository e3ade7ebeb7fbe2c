// Static peers that agree on their keys by a handshake, with each transport and family.
import { afterAll, afterEach, beforeAll, describe, expect, test } from "vitest";
import type { EspTransport } from "../../src/keys/key-service.ts";
import type { Daemon } from "../support/daemon.ts";
import { ADDRESSES, type EncryptedHosts, encryptedHosts, UNDERLAYS } from "../support/encryption/encrypted-hosts.ts";
import { keyDiagnostics, pairsOf, rotatePair } from "../support/encryption/pair-state.ts";
import { Lab } from "../support/hosts.ts";
import { fieldsOf, LinkCapture } from "../support/traffic/link-capture.ts";
import { servers, transfer } from "../support/traffic/traffic.ts";

interface Variant {
  readonly family: keyof typeof UNDERLAYS;
  readonly transport: EspTransport;
}

const VARIANTS: readonly Variant[] = [
  { family: "ipv4", transport: "udp" },
  { family: "ipv4", transport: "raw" },
  { family: "ipv6", transport: "udp" },
  { family: "ipv6", transport: "raw" },
];

async function expectNoLoss({ sandboxes }: EncryptedHosts): Promise<void> {
  expect(await sandboxes.sa.reaches(ADDRESSES.sb[0])).toBe(true);
  expect(await sandboxes.sa.pings(ADDRESSES.sb[0], 20, 0.01)).toEqual({ sent: 20, received: 20 });
  expect(await sandboxes.sb.pings(ADDRESSES.sa[0], 20, 0.01)).toEqual({ sent: 20, received: 20 });
}

describe.each(VARIANTS)("by $transport over $family", ({ family, transport }) => {
  const lab = new Lab();
  let all: EncryptedHosts;
  let a: Daemon;
  let b: Daemon;

  beforeAll(async () => {
    all = await encryptedHosts(lab, family, [], transport);
    a = all.a;
    b = all.b;
    await servers(lab, all.sandboxes.sb);
  });
  afterEach(async () => {
    for (const daemon of [a, b]) {
      expect(await daemon.drops()).toMatchObject({ "esp-forged": 0, "esp-replayed": 0, "esp-malformed": 0 });
      await daemon.law();
    }
  });
  afterAll(() => lab.dispose());

  test("the pair has forward secrecy, and only uses that transport, also for its handshakes", async () => {
    await expectNoLoss(all);
    const capture = await LinkCapture.start(lab, all.hostA, "up0");
    await rotatePair(a, b);
    await transfer(all.sandboxes.sa, ADDRESSES.sb[0], 2);
    const file = await capture.stop();
    const overUdp = await fieldsOf(file, "udp.port == 4500", ["frame.number"]);
    const raw = await fieldsOf(file, "ip.proto == 50 or ipv6.nxt == 50", ["frame.number"]);
    expect(transport === "udp" ? raw : overUdp).toEqual([]);
    expect(await fieldsOf(file, "esp.sequence == 0", ["frame.number"])).not.toEqual([]);
    for (const daemon of [a, b]) {
      expect(await pairsOf(daemon)).toMatchObject([{ ForwardSecrecy: true, Transport: transport, Heard: true }]);
      expect(await keyDiagnostics(daemon)).toEqual([]);
    }
  });

  test("rotations by either host, and by both at once, lose no packet", async () => {
    let isOver = false;
    const pinging = all.sandboxes.sa.pings(ADDRESSES.sb[0], 600, 0.005).finally(() => {
      isOver = true;
    });
    while (!isOver) {
      await rotatePair(a, b);
      await rotatePair(b, a);
      await Promise.all([rotatePair(a, b), rotatePair(b, a)]);
    }
    expect(await pinging).toEqual({ sent: 600, received: 600 });
  });

  test("traffic goes on after a stop, a replacement, a crash, and a crash of both", async () => {
    await a.sigterm();
    await a.start();
    await expectNoLoss(all);
    await b.replace();
    await expectNoLoss(all);
    await b.killWeft();
    await b.start();
    await expectNoLoss(all);
    await Promise.all([a.killWeft(), b.killWeft()]);
    await Promise.all([a.start(), b.start()]);
    await expectNoLoss(all);
    for (const daemon of [a, b]) expect(await pairsOf(daemon)).toMatchObject([{ ForwardSecrecy: true }]);
  });
});

describe("a pair", () => {
  let lab: Lab;
  afterEach(() => lab.dispose());

  test("rekeys by itself without loss", async () => {
    lab = new Lab();
    const all = await encryptedHosts(lab, "ipv4", ["--set", "keys.rekeyS=1"]);
    await expectNoLoss(all);
    const capture = await LinkCapture.start(lab, all.hostA, "up0", "udp port 4500");
    expect(await all.sandboxes.sa.pings(ADDRESSES.sb[0], 1200, 0.005)).toEqual({ sent: 1200, received: 1200 });
    const handshakes = await fieldsOf(await capture.stop(), "esp.sequence == 0", ["frame.number"]);
    expect(handshakes.length).toBeGreaterThanOrEqual(4);
  });

  test("with one seed in both kinds of file works", async () => {
    lab = new Lab();
    const all = await encryptedHosts(lab, "ipv4");
    await all.b.must("peer", "rm", UNDERLAYS.ipv4[0]);
    expect(await all.b.cli(["peer", "add", "--key-file", "-", UNDERLAYS.ipv4[0]], { input: all.seed })).toMatchObject({ code: 0 });
    await expectNoLoss(all);
  });
});
