// The probe for addresses in use and the DHCP client, on a LAN whose stations are functions.
import { afterEach, beforeEach, describe, expect, it, vi } from "vitest";
import { systemClock } from "../../../src/base/clock.ts";
import { LanDhcp } from "../../../src/dhcp/client.ts";
import type { IsInUse, Leased } from "../../../src/dhcp/types.ts";
import { LanProber } from "../../../src/ipam/probe/prober.ts";
import { optionsOf, TYPE } from "../../../src/net/dhcp.ts";
import type { LinkInfo } from "../../../src/ports/native.ts";
import { address, arpRequest, mac } from "../../support/engine/packet-builder.ts";

const [PARENT, LOWER, HIGHER] = ["02:00:00:00:00:05", "02:00:00:00:00:01", "02:00:00:00:00:09"];

/** The sockets of a host on a LAN that answers each frame with `answer`. */
function lan(
  answer: (frame: Buffer) => readonly Uint8Array[],
): ConstructorParameters<typeof LanProber>[0] & ConstructorParameters<typeof LanDhcp>[0] {
  const waiting: Buffer[] = [];
  let ready = (): void => {};
  const open = async (onFrame: () => void): Promise<number> => {
    ready = onFrame;
    return 7;
  };
  return {
    links: async () => [{ name: "eth0", mac: PARENT, running: true } as LinkInfo],
    openNeighbors: (_name, onFrame) => open(onFrame),
    openRequests: (_namespace, _name, onFrame) => open(onFrame),
    closeRequests: async () => {},
    takeRequest: () => waiting.shift() ?? null,
    sendFrame(_socket, frame) {
      waiting.push(...answer(Buffer.from(frame)).map((one) => Buffer.from(one)));
      queueMicrotask(ready);
    },
  };
}

beforeEach(() => void vi.useFakeTimers());
afterEach(() => void vi.useRealTimers());

async function finished<T>(work: Promise<T>): Promise<T> {
  const [result] = await Promise.all([work, vi.runAllTimersAsync()]);
  return result;
}

describe("a probe", () => {
  const targetOf = (frame: Buffer): string => frame.subarray(38, 42).join(".");
  const station = (own: string) => (frame: Buffer) => (targetOf(frame) === "10.0.0.7" ? [arpRequest(own, "10.0.0.7", "0.0.0.0")] : []);
  const holder = async (prober: LanProber, text = "10.0.0.7/24", isPatient = false): Promise<string | undefined> =>
    (await finished(prober.holders({ interfaceName: "eth0", vid: 0, addresses: [text], ownMacs: new Set([HIGHER]), isPatient })))!.get(
      text,
    );

  it("doesn't count this host's sandboxes, nor one that has left and for which a switch still answers", async () => {
    for (const own of [PARENT, HIGHER]) expect(await holder(new LanProber(lan(station(own))))).toBeUndefined();
    const prober = new LanProber(lan(station(LOWER)));
    expect(await holder(prober)).toBe(LOWER);
    prober.left(LOWER);
    expect(await holder(prober)).toBeUndefined();
  });

  it.each(["10.0.0.7/24", "10.0.0.7/32"])("doesn't believe a router that answers for every address, with %s", async (text) => {
    const router = (frame: Buffer): Uint8Array[] => [arpRequest("12:34:56:78:9a:bc", targetOf(frame), "0.0.0.0")];
    expect(await holder(new LanProber(lan(router)), text)).toBeUndefined();
    expect(await holder(new LanProber(lan((frame) => [...router(frame), ...station(LOWER)(frame)])), text)).toBe(LOWER);
  });

  it("gives way to another host's probe only if that has the lower MAC, and never warns of one", async () => {
    const prober = (other: string): LanProber => new LanProber(lan(() => [arpRequest(other, "0.0.0.0", "10.0.0.7")]));
    expect(await holder(prober(LOWER))).toBe(LOWER);
    expect(await holder(prober("02:00:00:00:00:08"))).toBeUndefined();
    expect(await holder(prober(LOWER), "10.0.0.7/24", true)).toBeUndefined();
  });
});

describe("the DHCP client", () => {
  const STATION = { interfaceName: "eth0", vid: 0, mac: HIGHER, sharesMac: false, name: "nas" };
  const MESSAGE_AT = 42;
  let heard: { type: number; seconds: number; wanted: string | undefined }[];

  const isFree: IsInUse = async () => false;
  type Offered = (seconds: number) => string | null;

  const acquire = (offered: Offered, options: readonly number[] = [], isInUse = isFree): Promise<Leased> =>
    finished(new LanDhcp(server(offered, options)).acquire(STATION, isInUse, "10.0.0.50"));
  const patiently = (sockets: ReturnType<typeof lan>): Promise<Leased> =>
    finished(new LanDhcp(sockets).acquire(STATION, isFree, undefined, systemClock.monotonicMs() + 60_000));

  /** `offered`: the address for a message that was sent after so many seconds. Null: the server is silent. */
  function server(offered: Offered, options: readonly number[] = []): ReturnType<typeof lan> {
    heard = [];
    return lan((frame) => {
      const message = frame.subarray(MESSAGE_AT);
      const [type, wanted] = [optionsOf(message)!.get(53)![0]!, optionsOf(message)!.get(50)?.join(".")];
      const seconds = message.readUInt16BE(8);
      heard.push({ type, seconds, wanted });
      const given = type === TYPE.DISCOVER ? offered(seconds) : type === TYPE.REQUEST ? wanted! : null;
      if (given === null) return [];
      const answer = Buffer.from(frame.subarray(0, MESSAGE_AT + 240));
      answer.set(mac(LOWER), 6);
      answer[MESSAGE_AT] = 2;
      answer.set(address(given), MESSAGE_AT + 16);
      const common = [53, 1, type === TYPE.DISCOVER ? TYPE.OFFER : TYPE.ACK, 54, 4, 10, 0, 0, 1, 1, 4, 255, 255, 255, 0, 3, 4, 10, 0, 0, 1];
      return [Buffer.concat([answer, Buffer.from([...common, ...options, 255])])];
    });
  }

  it("says how long it has waited, so that a standby server answers", async () => {
    expect((await acquire((seconds) => (seconds > 10 ? "10.0.0.50" : null))).address).toBe("10.0.0.50/24");
    expect(heard.map(({ seconds }) => seconds)).toEqual([0, 1, 3, 7, 11, 11]);
  });

  it("waits for a server that starts late, but not for ever", async () => {
    expect((await patiently(server((seconds) => (seconds > 50 ? "10.0.0.50" : null)))).address).toBe("10.0.0.50/24");
    await expect(patiently(server(() => null))).rejects.toThrow("no DHCP server on eth0 has given nas an address");
    expect(heard.at(-1)!.seconds).toBeLessThan(75);
  });

  it("waits for a parent that is missing, then down, and then loses frames", async () => {
    const [sockets, startedMs] = [server(() => "10.0.0.50"), Date.now()];
    const isBefore = (seconds: number): boolean => Date.now() < startedMs + 1000 * seconds;
    const starting: typeof sockets = {
      ...sockets,
      links: async () => (isBefore(10) ? [] : [{ name: "eth0", mac: PARENT, running: !isBefore(20) } as LinkInfo]),
      sendFrame(socket, frame) {
        if (isBefore(30)) throw Object.assign(new Error("send"), { code: "ENETDOWN" });
        sockets.sendFrame(socket, frame);
      },
    };
    expect((await patiently(starting)).address).toBe("10.0.0.50/24");
  });

  it("asks for the address that it gave back, unless that was in use", async () => {
    const client = new LanDhcp(server(() => "10.0.0.77"));
    for (const isInUse of [false, true, false]) await client.release(STATION, await finished(client.acquire(STATION, isFree)), isInUse);
    expect(heard.filter(({ type }) => type === TYPE.DISCOVER).map(({ wanted }) => wanted)).toEqual([undefined, "10.0.0.77", undefined]);
  });

  it.each([
    // The example of RFC 3397.
    [119, "\x03eng\x05apple\x03com\0\x09marketing\xc0\x04", ["eng.apple.com", "marketing.apple.com"]],
    [119, "\x03lan\0\x01a\xc0\x05", ["lan"]],
    [119, "\x03lan\0\x09cut", ["lan"]],
    [119, "\x03a\nb\0\0\x03lan\0", ["lan"]],
    [15, "fritz.box. lan\0", ["fritz.box", "lan"]],
    [15, "lan\nnameserver", undefined],
  ])("reads the domains of option %i, %j", async (code, text, search) => {
    expect((await acquire(() => "10.0.0.50", [code, text.length, ...Buffer.from(text, "latin1")])).search).toEqual(search);
  });

  it("leaves out DNS servers that can't be, and a mistaken MTU", async () => {
    const leased = await acquire(() => "10.0.0.50", [6, 13, 127, 0, 0, 11, 0, 0, 0, 0, 10, 0, 0, 53, 9, 26, 2, 2, 64]);
    expect([leased.dnsServers, leased.mtuBytes]).toEqual([["10.0.0.53"], undefined]);
  });

  it("declines the server's own address and one in use, and no longer asks for it", async () => {
    const offers = ["10.0.0.50", "10.0.0.1", "10.0.0.51"];
    const isInUse = async (text: string): Promise<boolean> => text === "10.0.0.50/24";
    expect((await acquire(() => offers.shift()!, [], isInUse)).address).toBe("10.0.0.51/24");
    const wantedIn = (wanted: number): unknown[] => heard.filter(({ type }) => type === wanted).map((one) => one.wanted);
    expect([wantedIn(TYPE.DECLINE), wantedIn(TYPE.DISCOVER)]).toEqual([
      ["10.0.0.50", "10.0.0.1"],
      ["10.0.0.50", undefined, undefined],
    ]);
  });

  it("declines no more than four addresses", async () => {
    await expect(acquire(() => "10.0.0.1")).rejects.toThrow("has only given nas addresses that are in use (10.0.0.1)");
    expect(heard.filter(({ type }) => type === TYPE.DECLINE)).toHaveLength(4);
  });

  it.each([
    ["a default route replaces the router", [0, 10, 0, 0, 2], "10.0.0.2", []],
    ["without one, the router stays", [16, 10, 9, 10, 0, 0, 2], "10.0.0.1", [{ destination: "10.9.0.0/16", gateway: "10.0.0.2" }]],
    // The example of RFC 3442.
    ["bits behind the prefix are cleared", [25, 129, 210, 177, 132, 0, 0, 0, 0], "10.0.0.1", [{ destination: "129.210.177.128/25" }]],
    ["routers that can't be are left out", [0, 10, 0, 0, 255, 8, 9, 127, 0, 0, 1, 8, 8, 224, 0, 0, 1], "10.0.0.1", []],
    ["a cut option counts as none", [0, 10, 0, 0, 2, 24, 10, 9], "10.0.0.1", []],
    ["a prefix that is too long too", [33, 1, 2, 3, 4, 5, 10, 0, 0, 2], "10.0.0.1", []],
  ])("reads classless routes: %s", async (_, option, router, routes) => {
    expect(await acquire(() => "10.0.0.50", [121, option.length, ...option])).toMatchObject({ router, routes });
  });

  it("takes at most 64 routes", async () => {
    const part = (first: number): number[] => [121, 240, ...Array.from({ length: 40 }, (_, at) => [8, first + at, 10, 0, 0, 2]).flat()];
    expect((await acquire(() => "10.0.0.50", [...part(11), ...part(51)])).routes).toHaveLength(64);
  });
});
