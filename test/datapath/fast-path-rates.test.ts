// Flows with many datagrams return to the engine, which handles them in batches.
import { expect, it } from "vitest";
import { ACK, ethernet, ipv4, type L4, pattern, tcp, udp } from "../support/engine/packet-builder.ts";
import { Engine, type TapInput } from "../support/engine/wasm.ts";
import { KernelPrograms } from "../support/fast-path/kernel-programs.ts";

const MACS = ["", "02:00:00:00:00:01", "02:00:00:00:00:02"];
const datagram = udp({ source: 40000, destination: 53 }, pattern(64));
const segment = tcp({ source: 40000, destination: 80, flags: ACK }, pattern(64));

/** Sends packets at a rate, and returns how many the kernel forwards. `answered`: the receiver answers each. */
type Send = (payload: L4, perSecond: number, seconds: number, options?: { gsoSize?: number; answered?: boolean }) => number;

function connected(): { readonly programs: KernelPrograms; readonly send: Send } {
  const engine = new Engine("release");
  engine.domain(0);
  for (const port of [1, 2]) {
    engine.tap(port, 0);
    engine.pin(0, MACS[port]!, { port });
  }
  engine.exports.fastPathSet(1);
  const programs = new KernelPrograms();
  const inputOf = (payload: L4): TapInput => ({
    port: 1,
    frame: ethernet({ source: MACS[1]!, destination: MACS[2]! }, ipv4({ source: "10.0.0.1", destination: "10.0.0.2" }, payload)),
  });
  const answer: TapInput = {
    port: 2,
    frame: ethernet(
      { source: MACS[2]!, destination: MACS[1]! },
      ipv4({ source: "10.0.0.2", destination: "10.0.0.1" }, udp({ source: 53, destination: 40000 }, pattern(64))),
    ),
  };
  for (const input of [inputOf(datagram), inputOf(segment), answer]) {
    engine.run([input]);
    programs.learn(engine);
  }
  const send: Send = (payload, perSecond, seconds, { gsoSize = 0, answered = false } = {}) => {
    const input = { ...inputOf(payload), vnet: { gsoSize } } as TapInput;
    let known = 0;
    for (let i = 0; i < perSecond * seconds; i++) {
      if (programs.forward(input) !== null) known++;
      if (answered) programs.forward(answer);
      programs.wait(1 / perSecond);
    }
    return known;
  };
  return { programs, send };
}

it("15,000 datagrams a second stay with the kernel", () => {
  expect(connected().send(datagram, 15_000, 1)).toBe(15_000);
});

it("40,000 datagrams a second go to the engine, and return when there are fewer", () => {
  const { programs, send } = connected();
  expect(send(datagram, 40_000, 1)).toBe(200);
  expect(send(datagram, 100, 5)).toBe(0);
  programs.wait(5);
  expect(send(datagram, 100, 5)).toBe(500);
});

it("40,000 requests a second stay with the kernel if their sender waits for each answer", () => {
  expect(connected().send(datagram, 40_000, 1, { answered: true })).toBe(40_000);
});

it("neither segments of TCP nor trains of datagrams count", () => {
  const { send } = connected();
  expect(send(segment, 40_000, 1)).toBe(40_000);
  expect(send(datagram, 40_000, 0.5, { gsoSize: 32 })).toBe(20_000);
});
