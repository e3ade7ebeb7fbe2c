// `weft trace` has words for whatever the engine notes: a number of an event is of no use to anybody.
import { describe, expect, it } from "vitest";
import { decodeTrace } from "../../../../src/datapath/trace/trace.ts";
import * as abi from "../../../../wasm/shared/abi.ts";

const EVENTS = Object.entries(abi).filter(([name]) => name.startsWith("EVENT_")) as [string, number][];
const NAMES = { port: (i: number) => `p${i}`, domain: () => "n", vtep: (i: number) => `v${i}`, backend: (i: number) => `b${i}` };

function inWords(event: number, a: number, b: number, c = 0n): { event: string; text: string } {
  const view = new DataView(new ArrayBuffer(abi.TRACE_ENTRY_LENGTH));
  view.setUint16(abi.TRACE_EVENT, event, true);
  view.setUint32(abi.TRACE_A, a, true);
  view.setUint32(abi.TRACE_B, b, true);
  view.setBigUint64(abi.TRACE_C, c, true);
  const [line] = decodeTrace(new Uint8Array(view.buffer), 0, 1, NAMES).lines;
  return { event: line!.event, text: line!.text };
}

describe("a trace's words", () => {
  it.each(EVENTS)("are there for %s", (name, event) => {
    expect(inWords(event, 1, 2).event).toBe(name.slice("EVENT_".length).toLowerCase().replaceAll("_", "-"));
  });

  it("say by which association an encrypted packet went, and how many datagrams it became", () => {
    expect(inWords(abi.EVENT_SEALED, 5, 10, 77n).text).toBe("10 datagrams with security association 5, up to sequence number 77");
    expect(inWords(abi.EVENT_OPENED, 5, 2, 77n).text).toBe("with security association 5 of VTEP v2, sequence number 77");
    expect(inWords(abi.EVENT_SENT, 3, 1).text).toBe("1 datagram through port p3");
  });

  it("say to which domain or host a packet for a VIP crosses, and why it has this member", () => {
    const gateway = (BigInt(abi.GATEWAY_MAC_HIGH) << 32n) | BigInt(abi.GATEWAY_MAC_LOW + 5);
    expect(inWords(abi.EVENT_BALANCED, 3, abi.BALANCED_BY_FLOW).text).toBe("to member b3, which has this flow");
    expect(inWords(abi.EVENT_BALANCED, 3, abi.BALANCED_BY_HASH, 7n).text).toBe(
      "to member b3 in bridge domain n, chosen by the flow's hash",
    );
    expect(inWords(abi.EVENT_BALANCED, 3, abi.BALANCED_AFTER_SILENCE, gateway).text).toBe(
      "to the members of b3, because another member didn't answer",
    );
    expect(inWords(abi.EVENT_BALANCED, 3, abi.BALANCED_AFTER_REFUSAL, 0n).text).toBe(
      "to member b3, because another member refused the connection",
    );
    expect(inWords(abi.EVENT_FROM_BACKEND, 3, 0).text).toBe("the reply from member b3 gets the VIP's address");
    expect(inWords(abi.EVENT_FROM_BACKEND, 3, 0, gateway).text).toBe(
      "the reply from member b3 gets the VIP's address, and goes to the gateway of host 5",
    );
  });
});
