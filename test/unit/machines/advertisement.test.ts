// Router advertisements as Wireshark reads them.
import { describe, expect, it } from "vitest";
import { advertisements } from "../../../src/machines/advertisement.ts";
import { type MachineLease, parseLease } from "../../../src/machines/lease.ts";
import { SERVICE_RESOLVER_IPV6 } from "../../../src/net/service-addresses.ts";
import { answersFor, decodeAll } from "../../support/machines/machine-cases.ts";
import { LEASE, routerSolicitation } from "../../support/machines/machine-frames.ts";

const ROUTER = { address: "fe80::42:aff:fe02:1", mac: "02:42:0a:02:00:01" };
const FIELDS = {
  source: "ipv6.src",
  hopLimit: "ipv6.hlim",
  managed: "icmpv6.nd.ra.flag.m",
  routerS: "icmpv6.nd.ra.router_lifetime",
  mac: "icmpv6.opt.linkaddr",
  mtuBytes: "icmpv6.opt.mtu",
  prefix: "icmpv6.opt.prefix",
  prefixLength: "icmpv6.opt.prefix.length",
  onLink: "icmpv6.opt.prefix.flag.l",
  autonomous: "icmpv6.opt.prefix.flag.a",
  prefixS: "icmpv6.opt.prefix.valid_lifetime",
  dns: "icmpv6.opt.rdnss",
  dnsS: "icmpv6.opt.rdnss.lifetime",
  search: "icmpv6.opt.dnssl",
};

const leaseOf = (lease: Partial<MachineLease> = {}) => parseLease({ ...LEASE, ...lease });
const changed = (after: Partial<MachineLease>, before: Partial<MachineLease> = {}) => advertisements(leaseOf(after), leaseOf(before));
const solicited = (lease?: Partial<MachineLease>) => answersFor(routerSolicitation(), lease);

const lists = {
  usual: solicited(),
  otherRouter: solicited({ routerIpv6: ROUTER }),
  noRouter: solicited({ routerIpv6: null }),
  bare: solicited({ mtuBytes: 1279, domain: "", search: [] }),
  routerBefore: changed({}, { routerIpv6: ROUTER }),
  prefixBefore: changed({}, { ipv6: "fd00:9::5/64" }),
  ipv6Ends: changed({ ipv6: null }),
  mtuChanges: changed({ mtuBytes: 1500 }),
  routeEnds: changed({ routerIpv6: null }),
};

/** Frames with their fields by the names in FIELDS, and with "complaints" if there are any. */
const read = Object.fromEntries(
  Object.entries(decodeAll(lists, Object.values(FIELDS))).map(([list, rows]) => {
    const renamed = Object.fromEntries(Object.entries(FIELDS).map(([name, field]) => [field, name]));
    return [list, rows.map((row) => Object.fromEntries(Object.entries(row).map(([field, value]) => [renamed[field] ?? field, value])))];
  }),
) as Record<keyof typeof lists, Record<string, string>[]>;

describe("a router advertisement", () => {
  it("sends the client to DHCPv6, and says the rest itself", () => {
    expect(read.usual).toEqual([
      {
        ...{ source: "fe80::53", hopLimit: "255", managed: "1", routerS: "1800", mac: "0a:57:53:56:43:00", mtuBytes: "1450" },
        ...{
          prefix: `fd00:2::,${SERVICE_RESOLVER_IPV6}`,
          prefixLength: "64,128",
          onLink: "1,1",
          autonomous: "0,0",
          prefixS: "2592000,2592000",
        },
        ...{ dns: SERVICE_RESOLVER_IPV6, dnsS: "1800", search: "shop.example,corp.example" },
      },
    ]);
  });

  it("names a router that is another station, or none", () => {
    expect(read.otherRouter).toMatchObject([{ source: ROUTER.address, mac: ROUTER.mac, routerS: "1800", dns: SERVICE_RESOLVER_IPV6 }]);
    expect(read.noRouter).toMatchObject([
      { source: "fe80::53", mac: "0a:57:53:56:43:00", routerS: "0", prefixS: "2592000,2592000", dnsS: "1800" },
    ]);
  });

  it("leaves out an MTU that clients would ignore, and an empty search list", () => {
    expect(Object.keys(read.bare[0]!)).toEqual(Object.keys(FIELDS).filter((name) => name !== "mtuBytes" && name !== "search"));
  });

  it("doesn't answer other machines, forwarded solicitations, and networks without IPv6", () => {
    expect(answersFor(routerSolicitation(255, "02:42:0a:02:00:06"))).toEqual([]);
    expect(answersFor(routerSolicitation(254))).toEqual([]);
    expect(solicited({ ipv6: null })).toEqual([]);
  });
});

describe("a lease that changes", () => {
  it.each([
    ["withdraws the router before", "routerBefore", ["fe80::42:aff:fe02:1 0 0,0", "fe80::53 1800 2592000,2592000"]],
    ["withdraws the prefix before", "prefixBefore", ["fe80::53 0 0,0", "fe80::53 1800 2592000,2592000"]],
    ["withdraws all when IPv6 ends", "ipv6Ends", ["fe80::53 0 0,0"]],
    ["withdraws nothing that stays", "mtuChanges", ["fe80::53 1800 2592000,2592000"]],
    ["withdraws the default route only", "routeEnds", ["fe80::53 0 2592000,2592000"]],
  ] as const)("%s", (_, list, expected) => {
    expect(read[list].map(({ complaints = "", source, routerS, prefixS }) => `${complaints}${source} ${routerS} ${prefixS}`)).toEqual(
      expected,
    );
  });
});
