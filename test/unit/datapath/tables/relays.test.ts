// Sessions of ESP that a host passes on between others: what can be declared, and how it gets into the engine and back.
import { expect, it } from "vitest";
import type { AssociationDeclaration, RelayDeclaration } from "../../../../src/datapath/declarations.ts";
import { KeyMaterial } from "../../../../src/datapath/key-material.ts";
import { readRegions, readTables } from "../../../../src/datapath/sync/read-back.ts";
import { checkSpis, RELAY_REGION, relayFigures } from "../../../../src/datapath/tables/relays.ts";
import { ESP_UDP_PORT } from "../../../../wasm/shared/protocol.ts";
import { mappedAddress } from "../../../support/engine/packet-builder.ts";
import { desiredState, TestShard } from "../../../support/engine/shard.ts";

const [LAPTOP, SERVER, OTHER] = ["240.0.0.7", "192.0.2.2", "fd09::3"];
const SPI = 0x80123456;

const to = (peer: string, spi: number, more: Partial<AssociationDeclaration> = {}): AssociationDeclaration => ({
  id: `${peer}/${spi}`,
  direction: "out",
  peer,
  vxlanPort: 4789,
  spi,
  algorithm: "aes-128-gcm",
  icvBytes: 16,
  esn: true,
  udpPort: ESP_UDP_PORT,
  innerChecksum: false,
  marksChecksums: true,
  packetLimit: 1000,
  byteLimit: 1e6,
  firstSequence: 0,
  notify: false,
  current: true,
  key: new KeyMaterial(new Uint8Array(20)),
  ...more,
});

it.each<[string, RelayDeclaration[], string]>([
  ["a key's index in the SPI", [{ spi: SPI + 2 ** 30, sender: LAPTOP!, receiver: SERVER! }], "clear bits 29 and 30"],
  ["a reserved SPI", [{ spi: 255, sender: LAPTOP!, receiver: SERVER! }], "SPI 255 is not a whole number from 256"],
  ["a peer and itself", [{ spi: SPI, sender: LAPTOP!, receiver: LAPTOP! }], "name two peers"],
  ["something else than addresses", [{ spi: SPI, sender: "laptop", receiver: SERVER! }], '"laptop" is not an IP address'],
  [
    "one SPI for two sessions",
    [
      { spi: SPI, sender: LAPTOP!, receiver: SERVER! },
      { spi: SPI, sender: OTHER!, receiver: SERVER! },
    ],
    `SPI ${SPI} is taken by the session from ${LAPTOP} to ${SERVER}; ${OTHER} needs another`,
  ],
])("refuses %s", (_, relays, reason) => {
  expect(() => desiredState({ relays: { relays } })).toThrow(reason);
});

it("refuses new sessions with the SPI of a key of this host, and leaves others as they are", () => {
  const [session, free] = [SPI, SPI + 1].map((spi) => ({ spi, sender: LAPTOP!, receiver: SERVER! }));
  const keys = { associations: [to(OTHER!, SPI + 2 ** 29, { direction: "in", current: false }), to(SERVER!, SPI + 1)] };
  const taken = `SPI ${SPI} is taken by security association ${OTHER}/${SPI + 2 ** 29}; ${LAPTOP} needs another`;
  expect(() => checkSpis([free!, session!], desiredState({ keys }))).toThrow(taken);
  checkSpis([free!], desiredState({ keys }));
  checkSpis([session!], desiredState({ keys, relays: { relays: [session!] } }));
});

it("lets a key's ESP go to an address of the other family, except with checksums of one inside", () => {
  const declare = (innerChecksum: boolean): unknown =>
    desiredState({ keys: { associations: [to(LAPTOP!, 1000, { remote: OTHER!, innerChecksum })] } });
  declare(false);
  expect(() => declare(true)).toThrow(`need an address of the family of ${LAPTOP}: leave out innerChecksum`);
});

it("is in the engine what was declared, also after a trap, and needs none of the peers", async () => {
  const shard = new TestShard();
  shard.openEsp();
  const { requester, rows } = shard;
  const relays = [
    { spi: SPI, sender: LAPTOP!, receiver: SERVER! },
    { spi: 0x9fffffff, sender: OTHER!, receiver: LAPTOP! },
    { spi: 256, sender: SERVER!, receiver: OTHER! },
  ];
  shard.declare({ relays });
  expect(await readTables(requester, rows.indexes, 1)).toEqual(shard.image);
  shard.declare({ relays, associations: [to(LAPTOP!, 1000), to(SERVER!, 2000)] });
  shard.execute({ kind: "trap" });
  shard.replay();
  expect(await readTables(requester, rows.indexes, 2)).toEqual(shard.image);

  const sender = { address: mappedAddress(LAPTOP!), port: ESP_UDP_PORT };
  const datagram = new Uint8Array(100);
  new DataView(datagram.buffer).setUint32(0, SPI + 2 ** 29);
  shard.poller.deliver({ port: shard.port("esp"), bytes: datagram, sender });
  shard.run();
  expect(shard.poller.sent).toMatchObject([{ bytes: datagram, destination: { address: mappedAddress(SERVER!), port: ESP_UDP_PORT } }]);
  const { views } = await readRegions(requester, rows.indexes, [RELAY_REGION]);
  expect([...relayFigures(views[0]!)].map(({ packets, bytes }) => [packets, bytes])).toEqual([
    [1n, 100n],
    [0n, 0n],
    [0n, 0n],
  ]);
  shard.declare({});
  expect(await readTables(requester, rows.indexes, 2)).toEqual(shard.image);
});
