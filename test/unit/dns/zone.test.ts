// Names that sandboxes of several hosts have: the nearest answer comes first, and a host that is down is left out as long as another has the name.
import { describe, expect, it } from "vitest";
import { addressesOf, findHosts, type Member, networkNames } from "../../../src/dns/zone.ts";

const member = (last: number, distance?: number): Member => ({
  endpoint: { name: `s${last}`, aliases: ["web"], interfaceName: null, ipv4: `10.0.0.${last}/24`, ipv6: null },
  sandbox: { id: String(last).padStart(64, "0"), hostname: `h${last}`, exposed: [], ports: [], sysctls: {} },
  ...(distance === undefined ? {} : { distance }),
});

const answer = (name: string, ...members: readonly Member[]): number[] | undefined =>
  findHosts([networkNames({ name: "shop" }, members)], name)?.flatMap((hosts) =>
    addressesOf([hosts], "ipv4").map((address) => address[3]!),
  );

it("leads to sandboxes whose programs have ended only if there are no others", () => {
  const ended = (...of: Parameters<typeof member>): Member => ({ ...member(...of), hasEnded: true });
  expect(answer("web", ended(2), member(3), member(4, 9))).toEqual([3, 4]);
  expect(answer("web", ended(2), ended(3, 5))).toEqual([2, 3]);
  expect(answer("web", ended(2), member(3, Number.POSITIVE_INFINITY))).toEqual([3]);
  expect(answer("s2", ended(2), member(3))).toEqual([2]);
});

describe("a name that several hosts have", () => {
  it("leads to this host first, then to the nearest ones", () => {
    expect(answer("web", member(2, 30), member(3, 0.4), member(4), member(5, Number.MAX_VALUE))).toEqual([4, 3, 2, 5]);
  });

  it("leads to hosts that are down only if there are no others", () => {
    const [down, alsoDown] = [member(2, Number.POSITIVE_INFINITY), member(3, Number.POSITIVE_INFINITY)];
    expect(answer("web", down, member(4, 9), alsoDown)).toEqual([4]);
    expect(answer("web", down, alsoDown)).toEqual([2, 3]);
    expect(answer("s2", down, member(4, 9))).toEqual([2]);
  });
});
