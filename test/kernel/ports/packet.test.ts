// Packet sockets of macvlan parents: which frames their filters accept, with the real kernel. A TAP is the wire.
import { closeSync, readSync, writeSync } from "node:fs";
import { afterAll, beforeAll, describe, expect, it } from "vitest";
import { native } from "../../../src/ports/native.ts";
import { DEAF, filtersVlans, type Listening, listenPacketPort } from "../../../src/ports/packet.ts";
import { testNamespaces } from "../../support/namespaces.ts";

const VNET_HEADER_BYTES = 10;
const HOST = "02:42:0a:00:00:01";
const STRANGER = "02:42:0b:00:00:01";
const GROUP = "33:33:00:00:00:01";
const stations = (count: number): string[] =>
  Array.from(
    { length: count },
    (_, i) => `02:42:0a:01:${(i >> 8).toString(16).padStart(2, "0")}:${(i & 255).toString(16).padStart(2, "0")}`,
  );

const namespaces = testNamespaces();
let namespace: string;
let wire: number;
let socket: number;
let now: Listening = DEAF;

beforeAll(async () => {
  namespace = await namespaces.create("p");
  wire = await native().openTap({ namespace, name: "eth0", persist: false, offloads: false }, { mac: HOST });
  await native().configureInterface(namespace, { name: "eth0", up: true });
  socket = await native().openPacket({ namespace, name: "eth0", receiveBufferBytes: 0, sendBufferBytes: 0 });
});
afterAll(async () => {
  for (const fd of [socket, wire]) closeSync(fd);
  await namespaces.removeAll();
});

/** Returns which of these frames the socket accepts, by their destination MAC addresses. */
function letIn(...macs: readonly string[]): string[] {
  const frame = Buffer.alloc(VNET_HEADER_BYTES + 60);
  frame.writeUInt16BE(0x88b5, VNET_HEADER_BYTES + 12);
  for (const mac of macs) {
    frame.write(mac.replaceAll(":", ""), VNET_HEADER_BYTES, "hex");
    writeSync(wire, frame);
  }
  const found: string[] = [];
  for (;;) {
    try {
      readSync(socket, frame);
    } catch {
      return found;
    }
    const type = frame.readUInt16BE(VNET_HEADER_BYTES + 12);
    if (type === 0x88b5) found.push(frame.toString("hex", VNET_HEADER_BYTES, VNET_HEADER_BYTES + 6).replace(/..(?!$)/g, "$&:"));
  }
}

function listen(wanted: Partial<Listening>): void {
  const shall = { ...DEAF, ...wanted };
  listenPacketPort(socket, now, shall);
  now = shall;
}

describe("a packet socket lets in", () => {
  it("groups and no unicast at first", () => expect(letIn(HOST, STRANGER, GROUP)).toEqual([GROUP]));

  // 256 is the limit of addresses in a filter. 5000 exceeds the kernel's limit for any filter.
  it.each([1, 256, 257, 5000, 3])("frames for each of %d stations and none for the host", (count) => {
    const macs = stations(count);
    listen({ macs: new Set(macs) });
    const asked = [...new Set([macs[0]!, macs.at(-1)!])];
    expect(letIn(HOST, ...asked, GROUP)).toEqual([...asked, GROUP]);
    if (count <= 256) expect(letIn(STRANGER)).toEqual([]);
  });

  it("frames for each where the kernel has no room for the filter that names them", async () => {
    // Before Linux 6.8, the limit belongs to the host and isn't changed.
    await native()
      .writeSysctls(namespace, { "net.core.optmem_max": "1024" })
      .catch(() => {});
    const macs = stations(200);
    listen({ macs: new Set(macs) });
    expect(letIn(HOST, macs[0]!, macs.at(-1)!, GROUP)).toEqual([macs[0], macs.at(-1), GROUP]);
  });

  it("everything, where it is to", () => {
    listen({ everything: true, promiscuous: true });
    expect(letIn(HOST, STRANGER, GROUP)).toEqual([HOST, STRANGER, GROUP]);
  });
});

it("a TAP filters no VLANs", () => expect(filtersVlans(socket)).toBe(false));
