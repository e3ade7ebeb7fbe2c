// The second port: when an engine asks, what it answers, and which flows it sends there. The test plays the receiver's nftables rule.
import { describe, expect, it } from "vitest";
import * as abi from "../../wasm/shared/abi.ts";
import { ACK, ethernet, ipv4, type L4, pattern, tcp, udp, vxlan } from "../support/engine/packet-builder.ts";
import { BUILDS, type Build, Engine, type Sent } from "../support/engine/wasm.ts";
import { takeKnown } from "../support/fast-path/fast-path.ts";

const [DOMAIN, VNI, UNDERLAY, TAP, COOKIE] = [1, 77, 1, 2, 0xabcdef];
const ADDRESSES = ["192.0.2.1", "192.0.2.2"] as const;
const MACS = ["02:00:00:00:00:01", "02:00:00:00:00:02"] as const;
const SEGMENT = tcp({ source: 40000, destination: 80, flags: ACK }, pattern(20));

const frameOf = (payload: L4): Uint8Array =>
  ethernet({ source: MACS[0], destination: MACS[1] }, ipv4({ source: "10.0.0.1", destination: "10.0.0.2" }, payload));

function host(build: Build, side: 0 | 1, isOn = true): Engine {
  const engine = new Engine(build);
  engine.exports.wholeFramesSet(0, side, 2, 3, 4);
  engine.exports.fastPathSet(1, isOn ? 1 : 0);
  engine.domain(DOMAIN, { vni: VNI });
  engine.underlay(UNDERLAY);
  engine.tap(TAP, DOMAIN);
  engine.vtep(1, ADDRESSES[1 - side]!, UNDERLAY, [DOMAIN]);
  engine.pin(DOMAIN, MACS[side], { port: TAP });
  engine.pin(DOMAIN, MACS[1 - side]!, { vtep: 1 });
  engine.exports.tick(0);
  return engine;
}

const receive = (engine: Engine, from: 0 | 1, datagram: Uint8Array): Sent[] =>
  engine.run([{ port: UNDERLAY, from: ADDRESSES[from], datagrams: [datagram] }]);

/** Returns the question that the packet has caused, and the cookies of its records. */
function send(engine: Engine, ms: number, payload = SEGMENT): { question: Uint8Array | undefined; cookies: number[] } {
  engine.exports.tick(ms);
  const sent = engine.run([{ port: TAP, frame: frameOf(payload) }]);
  expect(sent.filter(({ destinationPort }) => destinationPort === 4789)).toHaveLength(1);
  expect(engine.lawDifference()).toBe(0);
  const question = sent.find(({ destinationPort }) => destinationPort === 14789)?.datagrams[0]?.slice();
  return { question, cookies: takeKnown(engine).map(({ cookie }) => cookie) };
}

function withCookie(question: Uint8Array): Uint8Array {
  const changed = Buffer.from(question);
  changed[3] = abi.PIECE_ASKED_SECOND;
  changed.writeUInt32BE(COOKIE, 4);
  return changed;
}

const answerTo = (receiver: Engine, question: Uint8Array): Uint8Array =>
  receive(receiver, 0, withCookie(question))[0]!.datagrams[0]!.slice();

describe.each(BUILDS)("the second port (%s)", (build) => {
  it("is used while the other host answers, and again after it does", () => {
    const [a, b] = [host(build, 0), host(build, 1)];
    const cookies = [true, true, false, false, true, true].map((isOpen, second) => {
      const { question, cookies } = send(a, second * 1001);
      if (isOpen && question !== undefined) receive(a, 1, answerTo(b, question));
      return cookies[0];
    });
    expect(cookies).toEqual([0, COOKIE, COOKIE, abi.FAST_UNANSWERED, abi.FAST_UNANSWERED, abi.FAST_UNANSWERED]);
    expect(send(a, 5100).cookies).toEqual([COOKIE]);
  });

  it("keeps a flow after a pause until the answer comes, or half a second has passed", () => {
    const [a, b] = [host(build, 0), host(build, 1)];
    receive(a, 1, answerTo(b, send(a, 0).question!));
    const { question, cookies } = send(a, 60_000);
    expect(cookies).toEqual([]);
    receive(a, 1, answerTo(b, question!));
    expect([60_001, 120_000, 120_500].map((ms) => send(a, ms).cookies)).toEqual([[COOKIE], [], [0]]);
  });

  it("asks a silent host ever more rarely", () => {
    const a = host(build, 0);
    const seconds = Array.from({ length: 200 }, (_, second) => second).filter((second) => send(a, second * 1000).question !== undefined);
    expect(seconds).toEqual([0, 1, 3, 6, 12, 24, 48, 96, 144, 192]);
  });

  it("takes no answer to another question, and none twice", () => {
    const [a, b] = [host(build, 0), host(build, 1)];
    const answer = answerTo(b, send(a, 0).question!);
    receive(
      a,
      1,
      answer.map((byte, at) => (at === 12 ? byte ^ 1 : byte)),
    );
    expect(send(a, 1).cookies).toEqual([0]);
    receive(a, 1, answer);
    send(a, 10_000);
    receive(a, 1, answer);
    expect(send(a, 10_500).cookies).toEqual([0]);
  });

  it("answers no question that hasn't passed the host's rule, and none if it is switched off", () => {
    const question = send(host(build, 0), 0).question!;
    expect(receive(host(build, 1), 0, question)).toEqual([]);
    expect(receive(host(build, 1, false), 0, withCookie(question))).toEqual([]);
    expect(send(host(build, 0, false), 0)).toEqual({ question: undefined, cookies: [0] });
  });

  it("is only for TCP", () => {
    const [a, b] = [host(build, 0), host(build, 1)];
    receive(a, 1, answerTo(b, send(a, 0).question!));
    expect(send(a, 1000, udp({ source: 1, destination: 2 }, pattern(8)))).toEqual({ question: undefined, cookies: [0] });
  });

  it("gives the sandbox segments that GRO has merged as a super-frame", () => {
    const frame = frameOf(tcp({ source: 40000, destination: 80, flags: ACK, checksum: "partial" }, pattern(30_000)));
    const [arrived, ...more] = receive(host(build, 1), 0, vxlan(VNI, frame));
    expect([arrived!.vnet.gsoType, arrived!.vnet.gsoSize, more]).toEqual([abi.VNET_GSO_TCPV4, 1450 - 40, []]);
    expect(Buffer.from(arrived!.frame).equals(frame)).toBe(true);
  });
});
