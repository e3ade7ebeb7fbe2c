// Messages of handshakes between two data paths with real sockets.
import { randomBytes } from "node:crypto";
import { afterEach, expect, test } from "vitest";
import type { EspEvent, EspTransport } from "../../src/datapath/datapath-api.ts";
import { BODY_BYTES, type HandshakeMessage, type HandshakeSender, sealEnvelope } from "../../src/datapath/handshakes/envelope.ts";
import { eventually } from "../support/daemon.ts";
import { declared, testAssociation } from "../support/encryption/esp-hosts.ts";
import { EspPair, OUTER } from "../support/encryption/esp-pair.ts";
import { Lab } from "../support/hosts.ts";

const SENDER: HandshakeSender = { id: "0123456789abcdef", macKey: randomBytes(32) };
const SESSION_SPI = 0x8123_4567;

const messageAt = (timeMs: number): HandshakeMessage => ({ type: "initiation", timeMs, body: new Uint8Array(BODY_BYTES).fill(7) });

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
  const forger: HandshakeSender = { ...SENDER, macKey: randomBytes(32) };
  const stranger: HandshakeSender = { ...SENDER, id: "fedcba9876543210" };
  for (const sender of [forger, stranger, SENDER]) {
    expect(await from!.sendHandshake(sealEnvelope(sender, SESSION_SPI, messageAt(1)), { address: peer, port })).toBe(true);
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
  await from!.sendHandshake(sealEnvelope(SENDER, SESSION_SPI, messageAt(1)), { address: peer, port: 4500 });
  await eventually("the message is reported", () => events.some(({ kind }) => kind === "handshake"));
  expect(await to!.audit()).toMatchObject({ mended: 0 });
});
