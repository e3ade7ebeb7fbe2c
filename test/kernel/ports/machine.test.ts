// The packet sockets at which virtual machines ask for their addresses: which frames they get, with the real kernel. A TAP is the wire.
import { closeSync, readSync, writeSync } from "node:fs";
import { afterEach, beforeEach, describe, expect, it } from "vitest";
import { native } from "../../../src/ports/native.ts";
import { concat, ethernet, extension, icmpv6, ipv4, ipv6, udp } from "../../support/engine/packet-builder.ts";
import { ASKS_FOR_DNS, dhcpv4, dhcpv6, RECORDED, routerSolicitation } from "../../support/machines/machine-frames.ts";
import { testNamespaces } from "../../support/namespaces.ts";

const VNET_HEADER = Buffer.alloc(10);
const MACS = { source: "02:42:0a:02:00:05", destination: "0a:57:53:56:43:00" };

const namespaces = testNamespaces();
let namespace: string;
let wire: number;
let socket: number;
let calls: number;
let called: () => void;

beforeEach(async () => {
  namespace = await namespaces.create("r");
  wire = await native().openTap({ namespace, name: "eth0", persist: false, offloads: false }, { mac: MACS.destination });
  await native().configureInterface(namespace, { name: "eth0", up: true });
  [calls, called] = [0, () => {}];
  socket = await native().openRequests(namespace, "eth0", () => {
    calls++;
    called();
  });
});
afterEach(async () => {
  await native().closeRequests(socket);
  closeSync(wire);
  await namespaces.removeAll();
});

const arrive = (frame: Uint8Array): void => void writeSync(wire, concat(VNET_HEADER, frame));
const nextCall = (): Promise<void> => new Promise((resolve) => (called = resolve));

function taken(): string[] {
  const frames: string[] = [];
  for (let frame = native().takeRequest(socket); frame !== null; frame = native().takeRequest(socket)) frames.push(frame.toString("hex"));
  return frames;
}

const hex = (frame: Uint8Array): string => Buffer.from(frame).toString("hex");
const toPort = (port: number) => udp({ source: 68, destination: port }, new Uint8Array(300));
const [IPV4, IPV6] = [
  { source: "10.2.0.5", destination: "169.254.53.53" },
  { source: "fe80::5", destination: "fe80::53" },
];

describe("a socket for requests", () => {
  it("gets what clients send", () => {
    const options = new Uint8Array(8).fill(1);
    const frames = [dhcpv4([]), dhcpv6(11, [ASKS_FOR_DNS]), routerSolicitation(), ethernet(MACS, ipv4({ ...IPV4, options }, toPort(67)))];
    for (const frame of frames) arrive(frame);
    expect(taken()).toEqual(frames.map(hex));
    for (const { frame } of RECORDED) {
      arrive(Buffer.from(frame, "hex"));
      expect(taken()).toEqual([frame]);
    }
  });

  it("gets nothing else", () => {
    const others = [
      ethernet(MACS, ipv4(IPV4, toPort(68))),
      ethernet(MACS, ipv4(IPV4, toPort(53))),
      ethernet({ ...MACS, tags: [{ vid: 5 }] }, ipv4(IPV4, toPort(67))),
      ethernet(MACS, ipv4({ ...IPV4, moreFragments: true }, toPort(67))),
      ethernet(MACS, ipv4({ ...IPV4, fragmentOffset: 8 }, toPort(67))),
      ethernet(MACS, ipv6(IPV6, toPort(67))),
      ethernet(MACS, ipv6(IPV6, toPort(546))),
      ethernet(MACS, ipv6({ ...IPV6, extensions: [extension(0)] }, toPort(547))),
      ethernet(MACS, ipv6(IPV6, icmpv6(135, 0, new Uint8Array(20)))),
      ethernet(MACS, ipv4(IPV4, udp({ source: 68, destination: 67 }, new Uint8Array(3000)))),
      Buffer.alloc(14),
    ];
    for (const frame of others) arrive(frame);
    expect(taken()).toEqual([]);
  });

  it("reports the next frame once after each time that there was none", async () => {
    for (const expected of [1, 2, 3]) {
      expect(taken()).toEqual([]);
      const call = nextCall();
      arrive(routerSolicitation());
      await call;
      arrive(routerSolicitation());
      expect(taken().length).toBe(2);
      expect(calls).toBe(expected);
    }
  });

  it("keeps some frames of a flood, and no more", () => {
    for (let n = 0; n < 1000; n++) arrive(dhcpv4([]));
    const kept = taken().length;
    expect(kept).toBeGreaterThanOrEqual(5);
    expect(kept).toBeLessThanOrEqual(30);
  });

  it("sends whole frames, and works again when its interface is up again", async () => {
    const frame = concat(routerSolicitation());
    await native().configureInterface(namespace, { name: "eth0", up: false });
    expect(() => native().sendFrame(socket, frame)).toThrow(expect.objectContaining({ code: "ENETDOWN", syscall: "send" }));
    await native().configureInterface(namespace, { name: "eth0", up: true });
    expect(taken()).toEqual([]);
    native().sendFrame(socket, frame);
    const read = Buffer.alloc(2000);
    let found = "";
    // The kernel sends frames of its own.
    while (found !== hex(frame)) found = read.toString("hex", VNET_HEADER.length, readSync(wire, read));
    arrive(frame);
    expect(taken()).toEqual([hex(frame)]);
  });

  it("needs an interface, and is closed once", async () => {
    await expect(native().openRequests(namespace, "eth9", () => {})).rejects.toMatchObject({ code: "ENODEV" });
    await native().closeRequests(socket);
    await native().closeRequests(socket);
    expect(() => native().takeRequest(socket)).toThrow(/EBADF/);
  });
});
