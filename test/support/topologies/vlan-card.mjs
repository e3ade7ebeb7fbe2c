// Listens for a sandbox on VLAN 100 of eth0, as the data path does for a macvlan network, and prints what arrives. It runs in a virtual
// machine with the built code.
import { readSync } from "node:fs";
import { setTimeout as pause } from "node:timers/promises";
import { ParentFilters } from "../../../src/datapath/macvlan-parents.ts";
import { openPacketPort } from "../../../src/ports/packet.ts";

const VNET_HEADER_BYTES = 10;
const ports = [
  { kind: "packet", id: "parent/eth0", interfaceName: "eth0" },
  { kind: "uplink", id: "parent/eth0.100", domain: "d", parent: "parent/eth0", vid: 100, passthru: false },
  { kind: "tap", id: "e", domain: "d", namespacePath: null, interfaceName: "t", mac: process.argv[2], mtuBytes: 1500, isolated: false },
];
const fd = await openPacketPort("eth0");
new ParentFilters().update(ports, [{ port: ports[0], fd, opening: 1 }], (_, message) => console.log(message));
console.log("listening");

const frame = Buffer.alloc(2048);
for (;;) {
  try {
    const bytes = readSync(fd, frame);
    console.log(`got ${frame.toString("latin1", VNET_HEADER_BYTES + 14, bytes)}`);
  } catch {
    await pause(10);
  }
}
