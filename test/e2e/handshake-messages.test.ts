// Messages of handshakes between two data paths with real sockets.
import { randomBytes } from "node:crypto";
import { join } from "node:path";
import { afterEach, expect, test } from "vitest";
import { ROOT } from "../../src/base/paths.ts";
import type { EspEvent, EspTransport } from "../../src/datapath/datapath-api.ts";
import { EARLIER_PER_SENDER_S, REPEATS_PER_SENDER_S } from "../../src/datapath/handshakes/filter.ts";
import { EVENTS_AT_ONCE, EVENTS_MS } from "../../src/datapath/shard/shard-events.ts";
import { UNKNOWN_SPIS_MAX } from "../../wasm/shared/limits.ts";
import { eventually } from "../support/daemon.ts";
import { declared, drops, testAssociation } from "../support/encryption/esp-hosts.ts";
import { EspPair, INNER, OUTER } from "../support/encryption/esp-pair.ts";
import { datagramAt, forgerOf, messageAt, SESSION_SPI, senderOf } from "../support/encryption/handshake-messages.ts";
import { Host, Lab } from "../support/hosts.ts";

const SENDER = senderOf(1);
const FORGER = forgerOf(SENDER);
const STRANGER = senderOf(2);
const FLOOD = join(ROOT, "test/support/encryption/esp-flood.py");
const FLOOD_SOURCE = "10.9.0.3";
const FLOOD_PER_S = 200_000;

let lab: Lab;
afterEach(() => lab.dispose());

async function pair(family: "ipv4" | "ipv6", transport: EspTransport): Promise<{ hosts: EspPair; events: EspEvent[] }> {
  lab = new Lab();
  const hosts = new EspPair("hsk");
  lab.defer(() => hosts.stop());
  await hosts.start({ family, transport });
  const events: EspEvent[] = [];
  hosts.datapaths[1]!.onEspEvent((event) => events.push(event));
  return { hosts, events };
}

test.each([
  { family: "ipv4", transport: "udp" },
  { family: "ipv4", transport: "raw" },
  { family: "ipv6", transport: "udp" },
  { family: "ipv6", transport: "raw" },
] as const)("a message needs no association over $family and $transport", async ({ family, transport }) => {
  const { hosts, events } = await pair(family, transport);
  const [from, to] = hosts.datapaths;
  const [own, peer] = OUTER[family];
  const port = transport === "udp" ? 4500 : 0;
  await to!.awaitPeer(own, transport);
  await to!.expectHandshakes(own, SENDER);
  for (const sender of [FORGER, STRANGER, SENDER]) {
    expect(await from!.sendHandshake(datagramAt(sender, 1), { address: peer, port })).toBe(true);
  }
  await eventually("the message is reported", () => events.length > 0);
  expect(events).toEqual([{ kind: "handshake", peer: own, message: messageAt(1), sender: own, senderPort: port }]);
  expect((await from!.stats()).lawDifference).toBe(0n);
  expect((await to!.stats()).lawDifference).toBe(0n);
});

test("an inbound association passes its SPI to another in one declaration, and the port outlasts both", async () => {
  const { hosts, events } = await pair("ipv4", "udp");
  const [from, to] = hosts.datapaths;
  const [own, peer] = OUTER.ipv4;
  const first = testAssociation(SESSION_SPI);
  const second = { ...first, key: Uint8Array.from(randomBytes(first.key.length)) };
  for (const [id, association] of Object.entries({ first, second })) {
    await to!.declare("keys", { associations: [declared(association, "in", own, { id })] });
    await from!.declare("keys", { associations: [declared(association, "out", peer, { id })] });
    await from!.probe(peer, "dummy");
    await eventually(`the ${id} key is used`, () => events.some((event) => event.kind === "first-use" && event.association === id));
  }
  await to!.declare("keys", { associations: [] });
  await to!.expectHandshakes(own, SENDER);
  await from!.sendHandshake(datagramAt(SENDER, 1), { address: peer, port: 4500 });
  await eventually("the message is reported", () => events.some(({ kind }) => kind === "handshake"));
  expect(await to!.audit()).toMatchObject({ mended: 0 });
});

test.each(["trapEngine", "killWorker"] as const)("senders are still expected after %s", async (end) => {
  const { hosts, events } = await pair("ipv4", "udp");
  const [from, to] = hosts.datapaths;
  const [own, peer] = OUTER.ipv4;
  await to!.expectHandshakes(own, SENDER);
  await to![end]();
  await to!.awaitPeer(own);
  await from!.sendHandshake(datagramAt(SENDER, 1), { address: peer, port: 4500 });
  await eventually("the message is reported", () => events.some(({ kind }) => kind === "handshake"));
});

test("a flood keeps out neither traffic, nor real handshakes, nor the events of keys", async () => {
  const { hosts, events } = await pair("ipv4", "udp");
  const [from, to] = hosts.datapaths;
  const [own, peer] = OUTER.ipv4;
  const host = new Host(hosts.namespaces.path("h0"));
  await host.ip(`address add ${FLOOD_SOURCE}/24 dev u0`);
  await to!.awaitPeer(own);
  await to!.expectHandshakes(own, SENDER);
  const junk = [
    Buffer.alloc(32, 0x90),
    datagramAt(STRANGER, 2 ** 50),
    datagramAt(FORGER, 2 ** 50),
    datagramAt(SENDER, 1), // a replay
  ];
  const texts = junk.map((datagram) => Buffer.from(datagram).toString("hex"));
  const startMs = performance.now();
  const flood = lab.background(host, ["python3", FLOOD, FLOOD_SOURCE, peer, hosts.namespaces.path("h1"), `${FLOOD_PER_S}`, ...texts]);
  await eventually("the flood has begun", async () => ((await drops(to!))["esp-unknown-spi"] ?? 0n) > 10_000n);

  await hosts.key({ family: "ipv4", transport: "udp" });
  const ping = lab.background(new Host(hosts.namespaces.path("s0")), ["ping", "-n", "-c", "100", "-i", "0.01", INNER[1]]);
  const ofPeer = (kind: EspEvent["kind"]): EspEvent[] =>
    events.filter((event) => event.kind === kind && "sender" in event && event.sender === own);
  const rounds = 30;
  for (let round = 1; round <= rounds; round++) {
    await from!.sendHandshake(datagramAt(SENDER, 1 + round), { address: peer, port: 4500 });
    await from!.tell(peer, Uint8Array.of(round));
    await eventually(`message ${round} is reported`, () => ofPeer("handshake").length === round);
    await eventually(`note ${round} is reported`, () => ofPeer("told").length === round);
  }
  await ping.until(/100 packets transmitted, 100 received/);
  expect(flood.child.exitCode, "the flood has lasted").toBeNull();
  await flood.end();
  const elapsedS = (performance.now() - startMs) / 1000;

  expect(ofPeer("moved")).toHaveLength(1);
  expect(events.filter(({ kind }) => kind === "first-use")).toHaveLength(1);
  const replaysMax = 1 + (EARLIER_PER_SENDER_S + REPEATS_PER_SENDER_S) * (1 + elapsedS);
  expect(events.filter(({ kind }) => kind === "handshake").length).toBeLessThan(rounds + replaysMax);
  const readsMax = EVENTS_AT_ONCE + 1 + (1000 * elapsedS) / EVENTS_MS;
  expect(events.filter(({ kind }) => kind === "unknown-spi").length).toBeLessThan(UNKNOWN_SPIS_MAX * readsMax);
  expect((await to!.stats()).lawDifference).toBe(0n);
});
