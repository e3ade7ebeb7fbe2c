// Addresses, prefixes and MAC addresses: tables, and random prefixes compared with arithmetic on strings of bits.
import * as fc from "fast-check";
import { describe, expect, it } from "vitest";
import { type Address, addressRange, formatAddress, parseAddress, tryParseAddress } from "../../../src/net/address.ts";
import { macFromAddress, parseMac, randomMac } from "../../../src/net/mac.ts";
import {
  comparePrefixes,
  containsAddress,
  containsPrefix,
  formatPrefix,
  lastAddress,
  type Prefix,
  parseInterfaceAddress,
  parsePrefix,
  prefixesOverlap,
  prefixOf,
  prefixSize,
  subPrefix,
  tryParsePrefix,
} from "../../../src/net/prefix.ts";
import { isRoamingAddress, roamingAddress } from "../../../src/net/roaming-address.ts";

describe("addresses", () => {
  const CANONICAL: readonly [string, string | null][] = [
    ["10.0.0.2", "10.0.0.2"],
    ["0.0.0.0", "0.0.0.0"],
    ["255.255.255.255", "255.255.255.255"],
    ["FD00:0:0::2", "fd00::2"],
    ["2001:db8:0:0:1:0:0:1", "2001:db8::1:0:0:1"],
    ["::", "::"],
    ["::ffff:10.0.0.1", "::ffff:a00:1"],
    ["10.0.0", null],
    ["10.0.0.256", null],
    ["010.0.0.1", null],
    ["0x0a.0.0.1", null],
    ["10.0.0.1 ", null],
    ["", null],
    ["fe80::1%eth0", null],
    ["fd00::1::2", null],
    ["fd00::zz", null],
    ["1:2:3:4:5:6:7:8:9", null],
    ["nonsense", null],
  ];
  it.each(CANONICAL)("reads %j as %j", (text, expected) => {
    const address = tryParseAddress(text);
    expect(address === null ? null : formatAddress(address)).toBe(expected);
  });

  it("names what is wrong", () => {
    expect(() => parseAddress("10.0.0", "gateway")).toThrow('invalid gateway "10.0.0"');
  });

  it.each([
    ["10.0.0.1", "private"],
    ["224.0.0.1", "multicast"],
    ["fe80::1", "linkLocal"],
    ["fd00::1", "uniqueLocal"],
    ["::", "unspecified"],
  ])("sorts %s as %s", (text, range) => expect(addressRange(parseAddress(text))).toBe(range));
});

describe("prefixes", () => {
  it.each([
    ["10.0.0.0/8", "10.0.0.0/8"],
    ["FD00:0::/64", "fd00::/64"],
    ["0.0.0.0/0", "0.0.0.0/0"],
    ["10.0.0.1/32", "10.0.0.1/32"],
    ["10.0.0.1/24", null],
    ["10.0.0.0/33", null],
    ["fd00::/129", null],
    ["10.0.0.0/08", null],
    ["10.0.0.0/-1", null],
    ["10.0.0.0", null],
    ["10.0.0.0/", null],
    ["10.0.0.0/8/8", null],
  ])("reads %j as %j", (text, expected) => {
    const prefix = tryParsePrefix(text);
    expect(prefix === null ? null : formatPrefix(prefix)).toBe(expected);
  });

  it.each([
    ["010.1.0.0/16", "10.1.0.0/16"],
    ["10.01.0.0/016", "10.1.0.0/16"],
    ["10.1.0.0/08", "10.1.0.0/8"],
    ["fd00::/064", "fd00::/64"],
  ])("names the leading zeros of %s", (text, plain) => {
    expect(() => parsePrefix(text)).toThrow(`write numbers without leading zeros: ${plain}`);
    const [address, right] = [text, plain].map((one) => one.split("/")[0]!);
    if (address !== right)
      expect(() => parseAddress(address!, "gateway")).toThrow(
        `invalid gateway "${address}": write numbers without leading zeros: ${right}`,
      );
  });

  it("says what a prefix with host bits should be", () => {
    expect(() => parsePrefix("10.0.0.1/24")).toThrow("invalid subnet 10.0.0.1/24: it should be 10.0.0.0/24, because host bits are set");
    expect(() => parsePrefix("fd00::1/64", "ip-range")).toThrow("invalid ip-range fd00::1/64: it should be fd00::/64");
  });

  it("splits an interface's address", () => {
    const { address, prefix } = parseInterfaceAddress("fd00::5/64");
    expect([formatAddress(address), formatPrefix(prefix)]).toEqual(["fd00::5", "fd00::/64"]);
  });

  it("counts and cuts", () => {
    const ten = parsePrefix("10.0.0.0/8");
    expect(prefixSize(ten)).toBe(2n ** 24n);
    expect(formatAddress(lastAddress(ten))).toBe("10.255.255.255");
    expect(formatPrefix(subPrefix(ten, 24, 258n))).toBe("10.1.2.0/24");
    expect(prefixSize(parsePrefix("::/0"))).toBe(2n ** 128n);
  });

  it("orders by family, address and size", () => {
    const texts = ["fd00::/64", "10.0.1.0/24", "10.0.0.0/16", "10.0.0.0/8"];
    expect(
      texts
        .map((text) => parsePrefix(text))
        .sort(comparePrefixes)
        .map(formatPrefix),
    ).toEqual(["10.0.0.0/8", "10.0.0.0/16", "10.0.1.0/24", "fd00::/64"]);
  });

  // The comparison uses strings of 0 and 1.
  const bits = (address: Address): string => address.value.toString(2).padStart(address.family === 4 ? 32 : 128, "0");
  const prefixBits = (prefix: Prefix): string => bits(prefix).slice(0, prefix.length);
  const anyAddress = fc.constantFrom<4 | 6>(4, 6).chain((family) => {
    const limit = family === 4 ? 2n ** 32n - 1n : 2n ** 128n - 1n;
    return fc.bigInt({ min: 0n, max: limit }).map((value): Address => ({ family, value }));
  });
  const anyPrefix = anyAddress.chain((address) =>
    fc.integer({ min: 0, max: address.family === 4 ? 32 : 128 }).map((length) => prefixOf(address, length)),
  );
  /** Two prefixes, one of which is likely to be in the other. */
  const related = fc.tuple(anyPrefix, anyPrefix, fc.boolean()).map(([a, b, inside]) => {
    if (!inside || b.length < a.length || a.family !== b.family) return [a, b] as const;
    return [a, prefixOf({ family: a.family, value: a.value | (b.value % prefixSize(a)) }, b.length)] as const;
  });

  it("parses what it formats", async () => {
    await fc.assert(
      fc.property(anyAddress, anyPrefix, (address, prefix) => {
        expect(parseAddress(formatAddress(address))).toEqual(address);
        expect(parsePrefix(formatPrefix(prefix))).toEqual(prefix);
      }),
    );
  });

  it("contains and overlaps as strings of bits do", async () => {
    await fc.assert(
      fc.property(related, ([a, b]) => {
        const sameFamily = a.family === b.family;
        expect(containsPrefix(a, b)).toBe(sameFamily && prefixBits(b).startsWith(prefixBits(a)));
        expect(prefixesOverlap(a, b)).toBe(
          sameFamily && (prefixBits(b).startsWith(prefixBits(a)) || prefixBits(a).startsWith(prefixBits(b))),
        );
        expect(prefixesOverlap(a, b)).toBe(prefixesOverlap(b, a));
        expect(containsAddress(a, b)).toBe(sameFamily && bits(b).startsWith(prefixBits(a)));
      }),
    );
  });
});

describe("MACs", () => {
  it.each([
    ["02:42:0A:00:00:05", "02:42:0a:00:00:05"],
    ["02-42-0a-00-00-05", "02:42:0a:00:00:05"],
  ])("reads %s", (text, expected) => expect(parseMac(text)).toBe(expected));

  it.each([
    ["02:00", "use six bytes"],
    ["02:42:0a:00:00:5", "use six bytes"],
    ["02:42-0a:00:00:05", "use six bytes"],
    ["01:00:5e:00:00:01", "multicast address"],
    ["ff:ff:ff:ff:ff:ff", "multicast address"],
    ["00:00:00:00:00:00", "all bytes are zero"],
    ["", "use six bytes"],
  ])("refuses %s: %s", (text, reason) => expect(() => parseMac(text)).toThrow(reason));

  it("makes Docker's", () => {
    expect(macFromAddress(parseAddress("10.0.0.5"))).toBe("02:42:0a:00:00:05");
    expect(randomMac((count) => new Uint8Array(count).fill(0xab))).toBe("02:42:ab:ab:ab:ab");
    let draws = 0;
    expect(randomMac((count) => new Uint8Array(count).fill(draws++), new Set(["02:42:00:00:00:00"]))).toBe("02:42:01:01:01:01");
  });

  it("makes one of all of an IPv6 address: neighbours in any bits differ, and each is locally administered", () => {
    expect(macFromAddress(parseAddress("fd00:7::1:0:0:0"))).toBe("7e:fd:96:6d:e8:20");
    const addresses = Array.from({ length: 128 }, (_, bit) => ({ family: 6, value: 1n << BigInt(bit) }) as const);
    const macs = new Set(addresses.map(macFromAddress));
    expect(macs.size).toBe(128);
    for (const mac of macs) expect(Number.parseInt(mac.slice(0, 2), 16) & 3).toBe(2);
  });
});

describe("the name of a host that has no address for others", () => {
  it.each([
    [7, 4, "240.0.0.7"],
    [300, 4, "240.0.1.44"],
    [7, 6, "100::7"],
  ] as const)("of host %i by IPv%i is %s", (number, family, name) => {
    expect(roamingAddress(number, family)).toBe(name);
    expect(isRoamingAddress(name)).toBe(true);
  });

  it.each(["239.255.255.255", "10.0.2.15", "fe80::1", "101::7", "2001:db8::1"])("is never %s", (address) =>
    expect(isRoamingAddress(address)).toBe(false),
  );
});
