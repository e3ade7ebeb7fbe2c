// However a worker or its engine ends, the next one never seals with a nonce that was used under the same key. tshark reads the nonces off the
// link, and node:crypto finds the key of each datagram.
import { randomBytes } from "node:crypto";
import { afterEach, expect, test } from "vitest";
import { systemClock } from "../../src/base/clock.ts";
import { job } from "../../src/base/jobs.ts";
import type { WeftDatapath } from "../../src/datapath/datapath.ts";
import { senderIdOf } from "../../src/datapath/handshakes/envelope.ts";
import { KeyMaterial } from "../../src/datapath/key-material.ts";
import type { ManualAssociation, PeerSecret, SeedSecret } from "../../src/keys/key-service.ts";
import { Keys } from "../../src/keys/service.ts";
import { eventually } from "../support/daemon.ts";
import { EspPair, INNER, OUTER, SPI } from "../support/encryption/esp-pair.ts";
import { isSealedBy } from "../support/encryption/sealed.ts";
import { MemoryStore } from "../support/fakes/memory-store.ts";
import { Host, Lab } from "../support/hosts.ts";
import { fieldsOf, LinkCapture } from "../support/traffic/link-capture.ts";

const [OWN, PEER] = OUTER.ipv4;
const OWN6 = OUTER.ipv6[0];
const SEED = randomBytes(32);
const HAND_KEYS = [randomBytes(36), randomBytes(36)] as const;
const ABSENT = "10.9.0.99";

const byHand = (from: number): ManualAssociation => ({
  ...{ spi: SPI[from]!, algorithm: "aes-256-gcm", key: new KeyMaterial(new Uint8Array(HAND_KEYS[from]!)) },
  ...{ esn: true, icvBytes: 16, transport: "udp", port: 4500 },
});

/** Copies of the keys that the first host has declared for sending. Keys from a handshake can't be known otherwise. */
const declaredKeys: { readonly spi: number; readonly key: Uint8Array }[] = [];

/** Returns the datapath with a `declare` that also fills `declaredKeys`. */
function recording(datapath: WeftDatapath): WeftDatapath {
  const declare: WeftDatapath["declare"] = (owner, declaration) => {
    for (const { direction, spi, key } of declaration.associations ?? []) {
      if (direction === "out") declaredKeys.push({ spi, key: key.copy() });
    }
    return datapath.declare(owner, declaration);
  };
  return new Proxy(datapath, {
    get(target, name) {
      const value = Reflect.get(target, name);
      if (name === "declare") return declare;
      return typeof value === "function" ? value.bind(target) : value;
    },
  });
}

const withSeed = (): SeedSecret => ({
  kind: "seed",
  seed: new KeyMaterial(new Uint8Array(SEED)),
  transport: "udp",
  localId: null,
  peerId: null,
});

const KEYINGS: readonly { readonly name: string; secret(at: number): PeerSecret }[] = [
  { name: "from handshakes", secret: withSeed },
  { name: "set by hand", secret: (at) => ({ kind: "hand", out: byHand(at), in: byHand(1 - at) }) },
];

/** The key with which the first host has sealed a datagram. */
const keyOf = (datagram: Buffer): Uint8Array | undefined =>
  declaredKeys.find(({ spi, key }) => spi === datagram.readUInt32BE() && isSealedBy(datagram, key))?.key;

const ENDS: Readonly<Record<string, (datapath: WeftDatapath, keys: Keys) => Promise<unknown>>> = {
  "another address": (datapath) => datapath.setUnderlay([OWN, OWN6]),
  "the first address again": (datapath) => datapath.setUnderlay([OWN]),
  "an address that can't be used": (datapath) => expect(datapath.setUnderlay([ABSENT])).rejects.toThrow(ABSENT),
  "two changes in a row": (datapath) => Promise.all([datapath.setUnderlay([OWN, OWN6]), datapath.setUnderlay([OWN])]),
  "a change while keys rotate": (datapath, keys) => Promise.allSettled([datapath.setUnderlay([OWN]), keys.rotate()]),
  "a crash": (datapath) => datapath.killWorker(),
  "a crash during a change": (datapath) => Promise.all([datapath.setUnderlay([OWN]), datapath.killWorker()]),
  "a trap": (datapath) => datapath.trapEngine(),
};

let lab: Lab;
afterEach(() => lab.dispose());

async function pair(): Promise<{ hosts: EspPair; host: Host }> {
  lab = new Lab();
  const hosts = new EspPair("non");
  lab.defer(() => hosts.stop());
  await hosts.start({ family: "ipv4", transport: "udp" });
  return { hosts, host: new Host(hosts.namespaces.path("h0")) };
}

async function startKeys(hosts: EspPair, at: number, secret: PeerSecret): Promise<Keys> {
  const datapath = at === 0 ? recording(hosts.datapaths[at]!) : hosts.datapaths[at]!;
  const keys = new Keys({
    ...{ store: new MemoryStore(), datapath, clock: systemClock, randomBytes, log: () => {} },
    ...{ underlayAddresses: [OUTER.ipv4[at]!], relay: { mbit: 0, avoid: false } },
    limits: { rekeyS: 43200, packetLimit: 2 ** 32, byteLimit: 2 ** 38, keepaliveS: 20 },
  });
  await keys.start();
  const ticks = job("keys", () => keys.tick(), { everyMs: 100 });
  lab.defer(() => ticks.end().then(() => keys.stop()));
  await keys.setPeer(OUTER.ipv4[1 - at]!, 4789, secret);
  return keys;
}

/** The host's sockets at ESP's port. */
const sockets = async (host: Host): Promise<string[]> =>
  (await host.must(["ss", "-Hlun", "sport = 4500"])).split("\n").flatMap((line) => line.split(/\s+/)[3] ?? []);

test.each(KEYINGS)("with keys $name, traffic goes on and no nonce repeats", async ({ secret }) => {
  const { hosts, host } = await pair();
  // Otherwise several datagrams are captured as one.
  await host.ethtool("u0", { "tx-udp-segmentation": "off" });
  const capture = await LinkCapture.start(lab, host, "u0", `src ${OWN} and udp port 4500`);
  const keys = await startKeys(hosts, 0, secret(0));
  await startKeys(hosts, 1, secret(1));
  const ping = lab.background(new Host(hosts.namespaces.path("s0")), ["ping", "-n", "-i", "0.01", INNER[1]]);
  const answers = (): number => ping.stdout.split("bytes from").length - 1;
  const goesOn = async (after: string): Promise<void> => {
    const before = answers();
    await eventually(`pings are answered after ${after}`, () => answers() >= before + 20);
  };
  await goesOn("the start");
  for (const [name, end] of Object.entries(ENDS)) {
    await end(hosts.datapaths[0]!, keys);
    await goesOn(name);
    expect([name, await sockets(host)]).toEqual([name, [`${OWN}:4500`]]);
  }
  await ping.end();
  const rows = await fieldsOf(await capture.stop(), "esp", ["udp.payload"]);
  const datagrams = rows.map(([payload]) => Buffer.from(payload!, "hex")).filter((datagram) => senderIdOf(datagram) === null);
  expect(datagrams.length).toBeGreaterThan(20 * Object.keys(ENDS).length);
  // The nonce is the key's salt and the IV, which follows the SPI and the sequence number (RFC 4106).
  const uses = datagrams.map((datagram) => `${Buffer.from(keyOf(datagram)!).toString("hex")} ${datagram.toString("hex", 8, 16)}`);
  expect(uses.filter((use, at) => uses.indexOf(use) !== at)).toEqual([]);
});

test.each(["another address", "a crash"])(
  "after %s, the key service learns that it has to open the port for silent peers",
  async (name) => {
    const { hosts, host } = await pair();
    await hosts.datapaths[0]!.awaitPeer(PEER);
    await ENDS[name]!(hosts.datapaths[0]!, undefined as never);
    await eventually("the loss is reported", () => hosts.events.some(({ kind }) => kind === "lost"));
    await hosts.datapaths[0]!.awaitPeer(PEER);
    expect(await sockets(host)).toEqual([`${OWN}:4500`]);
  },
);

test("a data path whose old and new addresses are both gone keeps its workers", async () => {
  const { hosts, host } = await pair();
  const datapath = hosts.datapaths[0]!;
  await host.ip(`address del ${OWN}/24 dev u0`);
  await expect(datapath.setUnderlay([ABSENT])).rejects.toThrow(ABSENT);
  expect(datapath.info().underlay).toEqual([]);
  await host.ip(`address add ${OWN}/24 dev u0`);
  await datapath.setUnderlay([OWN]);
  await hosts.key({ family: "ipv4", transport: "udp" });
  expect(await new Host(hosts.namespaces.path("s0")).reaches(INNER[1])).toBe(true);
});
