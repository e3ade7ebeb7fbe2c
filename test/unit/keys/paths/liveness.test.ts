// When a peer was heard last.
import { describe, expect, it } from "vitest";
import { TrafficLog } from "../../../../src/keys/paths/liveness.ts";

describe("the traffic of a peer", () => {
  const entry = (id: string, direction: "in" | "out", packets: number, bytes = 0, sequence = packets) => ({
    ...{ id, peer: "p", direction },
    ...{ sequence: BigInt(sequence), packets: BigInt(packets), bytes: BigInt(bytes), longestIpv6Bytes: 0 },
  });

  it("is the last reading that brought something, with what was sent since", () => {
    const log = new TrafficLog();
    expect(log.of("p")).toEqual({ heardAt: null, sentSince: 0 });
    log.read([entry("o", "out", 4), entry("i", "in", 0)], "1");
    expect(log.of("p")).toEqual({ heardAt: null, sentSince: 4 });
    log.read([entry("o", "out", 9), entry("i", "in", 2)], "2");
    expect(log.of("p")).toEqual({ heardAt: "2", sentSince: 0 });
    log.read([entry("o", "out", 12), entry("i", "in", 2)], "3");
    log.read([entry("o", "out", 13), entry("i", "in", 2)], "4");
    expect(log.of("p")).toEqual({ heardAt: "2", sentSince: 4 });
  });

  it("goes on over new keys, also where one has the name of an old one", () => {
    const log = new TrafficLog();
    log.read([entry("o1", "out", 100), entry("i1", "in", 100)], "1");
    log.read([entry("o1", "out", 3), entry("i1", "in", 0), entry("o2", "out", 2)], "2");
    expect(log.of("p")).toEqual({ heardAt: "1", sentSince: 5 });
    log.read([entry("i2", "in", 1)], "3");
    expect(log.of("p").heardAt).toBe("3");
    log.forget("p");
    expect(log.of("p").heardAt).toBeNull();
  });

  it("is busy while networks send, and unheard while nothing comes back", () => {
    const log = new TrafficLog();
    expect(log.talkWith("p")).toMatchObject({ isBusy: false, unheard: 0 });
    log.read([entry("o", "out", 1, 100), entry("i", "in", 0)], "1");
    log.read([entry("o", "out", 2, 200), entry("i", "in", 0)], "2");
    expect(log.talkWith("p")).toMatchObject({ isBusy: true, unheard: 2 });
    log.read([entry("o", "out", 2, 200), entry("i", "in", 0)], "3");
    expect(log.talkWith("p")).toMatchObject({ isBusy: false, unheard: 2 });
    log.read([entry("o", "out", 3, 300), entry("i", "in", 1)], "4"); // a dummy has no bytes, and is a sign of life
    expect(log.talkWith("p")).toMatchObject({ isBusy: true, unheard: 0 });
    for (const sequence of [4, 5]) log.read([entry("o", "out", 3, 300, sequence), entry("i", "in", 1)], "5"); // dummies of this host
    expect(log.talkWith("p")).toMatchObject({ isBusy: false, unheard: 1 });
  });
});
