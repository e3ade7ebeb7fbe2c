// Damaged frames of the protocols that anybody on a LAN can send: ARP and neighbour discovery on ipvlan, IGMP, MLD, DHCP and mDNS.
import { encode } from "dns-packet";
import { describe, expect, it } from "vitest";
import { generalQuery, readMessage, routerAdvertisement } from "../../src/datapath/multicast/messages.ts";
import { ShardGroups } from "../../src/datapath/shard/shard-groups.ts";
import { readAnswer, requestFrame } from "../../src/dhcp/messages.ts";
import { MDNS } from "../../src/discovery/mdns.ts";
import { readClaim } from "../../src/ipam/probe/frames.ts";
import { TYPE } from "../../src/net/dhcp.ts";
import { HEARD_MESSAGE } from "../../wasm/shared/abi.ts";
import {
  address,
  arpRequest,
  concat,
  ethernet,
  extension,
  icmpv6,
  ipv6,
  mac,
  neighborSolicitation,
} from "../support/engine/packet-builder.ts";
import { BUILDS, Engine, macWords } from "../support/engine/wasm.ts";
import { type Random, random } from "../support/random.ts";

const INPUTS = Number(process.env.WEFT_FUZZ ?? 100_000);
const SEED = Number(process.env.WEFT_FUZZ_SEED ?? 1);
const TIMEOUT = { timeout: 60_000 + INPUTS };
const [PARENT, UPLINK, SENDER, OTHER] = [1, 2, 3, 4];
const [OWN, SHARED] = ["02:00:00:00:00:05", "02:00:00:00:00:09"];

function damaged(frame: Uint8Array, r: Random): Buffer {
  const copy = Buffer.from(frame.subarray(0, r.chance(0.2) ? 1 + r.below(frame.length) : frame.length));
  for (let left = r.below(4); left > 0; left--) copy[r.below(copy.length)] = r.pick([0, 1, 0xff, r.below(256)]);
  return copy;
}

function toGroup(type: number, rest: Uint8Array, extensions = [extension(0)]): Uint8Array {
  const packet = ipv6({ source: "fe80::5", destination: "ff02::16", extensions }, icmpv6(type, 0, rest));
  return ethernet({ source: OWN, destination: "33:33:00:00:00:16" }, packet);
}

const FRAMES = [
  arpRequest(OWN, "10.0.0.5", "10.0.0.1"),
  neighborSolicitation(OWN, "fd00::5", "fd00::1"),
  toGroup(133, concat(Uint8Array.of(0, 0, 0, 0, 1, 1), mac(OWN)), []),
  toGroup(131, concat(new Uint8Array(4), address("ff15::1"))),
  toGroup(143, concat(Uint8Array.of(0, 0, 0, 1, 4, 0, 0, 0), address("ff15::1"))),
  ...([4, 6] as const).flatMap((family) => [generalQuery(family, 1000), routerAdvertisement(family)]),
];

describe.each(BUILDS)("the engine (%s)", (build) => {
  it(`sends only the shared MAC to the parent, and no byte more than it got, ${INPUTS} frames, seed ${SEED}`, TIMEOUT, () => {
    const [engine, r] = [new Engine(build), random(SEED)];
    engine.domain(1);
    engine.packetPort(PARENT);
    engine.uplink(UPLINK, 1, PARENT, 0);
    engine.exports.sharedMacSet(UPLINK, ...macWords(SHARED));
    for (const port of [SENDER, OTHER]) engine.tap(port, 1);
    const seen = { sent: 0, messages: 0 };
    for (let done = 0; done < INPUTS; done += 10) {
      const frame = damaged(r.pick(FRAMES), r);
      for (const sent of engine.run([{ port: r.pick([SENDER, PARENT]), frame }])) {
        expect(sent.frame.length).toBeLessThanOrEqual(frame.length);
        if (sent.port === PARENT && ++seen.sent) expect(sent.frame.subarray(6, 12)).toEqual(mac(SHARED));
      }
      for (const heard of new ShardGroups().take(
        { bytes: engine.bytes, data: new DataView(engine.bytes.buffer) },
        engine.exports.groupsHeard(),
        0,
      ))
        if (heard.kind === HEARD_MESSAGE && readMessage(heard.frame, heard.isIpv6 ? 6 : 4) !== null) seen.messages++;
    }
    expect([engine.lawDifference(), seen.sent > 0, seen.messages > 0]).toEqual([0, true, true]);
  });
});

it(`reads or ignores answers of DHCP servers, seed ${SEED}`, TIMEOUT, () => {
  const r = random(SEED);
  const request = requestFrame({ type: TYPE.REQUEST, id: 1, mac: OWN, from: OWN, vid: 0, hostname: "nas", server: "10.0.0.1" });
  const answer = Buffer.concat([request, Buffer.alloc(32)]); // room for more options
  for (const lengthAt of [16, 38]) answer.writeUInt16BE(answer.readUInt16BE(lengthAt) + 32, lengthAt); // IPv4 and UDP
  answer[42] = 2; // BOOTREPLY
  answer.set([121, 13, 0, 10, 0, 0, 1, 24, 10, 1, 0, 10, 0, 0, 2, 255], answer.lastIndexOf(255)); // classless routes
  answer.set([119, 9, 1, 97, 1, 98, 0, 1, 99, 0xc0, 2, 6, 4, 10, 0, 0, 1, 26, 2, 5, 120, 255], answer.lastIndexOf(255)); // names and MTU
  const read = Array.from({ length: INPUTS / 10 }, () => readAnswer(damaged(answer, r)) !== null);
  expect(new Set(read)).toEqual(new Set([true, false]));
});

it(`reads or ignores ARP and neighbour advertisements, seed ${SEED}`, TIMEOUT, () => {
  const r = random(SEED);
  const advertisement = toGroup(136, concat(new Uint8Array(4), address("fd00::5"), Uint8Array.of(2, 1), mac(OWN)), []);
  advertisement[21] = 255; // the hop limit
  for (const frame of [FRAMES[0]!, advertisement]) {
    const read = Array.from({ length: INPUTS / 10 }, () => readClaim(damaged(frame, r)) !== null);
    expect(new Set(read)).toEqual(new Set([true, false]));
  }
});

it(`never advertises a sandbox's own address by mDNS, seed ${SEED}`, TIMEOUT, () => {
  const r = random(SEED);
  const announcement = encode({
    type: "response",
    answers: [
      { type: "PTR", name: "_http._tcp.local", data: "web._http._tcp.local" },
      { type: "SRV", name: "web._http._tcp.local", data: { target: "web.local", port: 80 } },
      { type: "A", name: "web.local", data: "10.0.0.5" },
    ],
  });
  const translation = {
    owns: (text: string) => text === "10.0.0.5",
    address: () => "192.0.2.1",
    port: () => 8080,
    instances: new Map(),
    hold: () => {},
  };
  let translated = 0;
  for (let done = 0; done < INPUTS; done += 10) {
    const passed = MDNS.advertised(damaged(announcement, r), translation);
    if (passed?.includes(Buffer.of(192, 0, 2, 1))) translated++;
    // An A record ends with the length of its address, and the address.
    expect(passed?.subarray(-6).equals(concat(Uint8Array.of(0, 4), address("10.0.0.5"))) ?? false).toBe(false);
  }
  expect(translated).toBeGreaterThan(0);
});
