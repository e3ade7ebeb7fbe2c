// Messages of handshakes between two portable data paths on the loopback link.
import { expect, it, onTestFinished } from "vitest";
import { WeftDatapath } from "../../src/datapath/datapath.ts";
import type { EspEvent } from "../../src/datapath/datapath-api.ts";
import { PortableIo } from "../../src/portable/datapath-io.ts";
import { MemoryNamespaces } from "../../src/portable/stations/namespaces.ts";
import { LoopbackLink } from "../../src/portable/underlay/loopback.ts";
import { UdpPorts } from "../../src/portable/underlay/udp-ports.ts";
import { datagramAt, forgerOf, messageAt, senderOf } from "../support/encryption/handshake-messages.ts";
import { temporaryFolder } from "../support/folders.ts";

const SENDER = senderOf(1);

async function start(): Promise<{ datapath: WeftDatapath; address: string }> {
  const link = new LoopbackLink();
  const address = await link.join();
  const datapath = new WeftDatapath(new PortableIo(new UdpPorts(link, false), new MemoryNamespaces(1500)));
  onTestFinished(async () => {
    await datapath.stop({ keepInterfaces: false });
    await link.close();
  });
  await datapath.start({ stateDir: temporaryFolder(), underlayAddresses: [address], crypto: "wasm", auditIntervalS: 0 });
  return { datapath, address };
}

it("reports a valid message, and no forged one", async () => {
  const from = await start();
  const to = await start();
  const events: EspEvent[] = [];
  to.datapath.onEspEvent((event) => events.push(event));
  await to.datapath.awaitPeer(from.address);
  await to.datapath.expectHandshakes(from.address, SENDER);
  for (const sender of [forgerOf(SENDER), SENDER]) {
    expect(await from.datapath.sendHandshake(datagramAt(sender, 1), { address: to.address, port: 4500 })).toBe(true);
  }
  await expect
    .poll(() => events)
    .toEqual([{ kind: "handshake", peer: from.address, message: messageAt(1), sender: from.address, senderPort: 4500 }]);
});

it("sends nothing to a family that it lacks, and refuses IP protocol 50", async () => {
  const { datapath, address } = await start();
  expect(await datapath.sendHandshake(datagramAt(SENDER, 1), { address: "::1", port: 4500 })).toBe(false);
  await expect(datapath.sendHandshake(datagramAt(SENDER, 1), { address, port: 0 })).rejects.toThrow("--esp-transport udp");
});
