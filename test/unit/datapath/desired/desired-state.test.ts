import { describe, expect, it } from "vitest";
import type { ErrorCode } from "../../../../src/base/errors.ts";
import { type Declaration, type DomainDeclaration, hostBackend, type TapPortDeclaration } from "../../../../src/datapath/declarations.ts";
import { DesiredState } from "../../../../src/datapath/desired/desired-state.ts";
import { linkRule } from "../../../../src/policy/rules.ts";

const domain = (id: string, more: Partial<DomainDeclaration> = {}): DomainDeclaration => ({
  id,
  vni: null,
  mtuBytes: 1500,
  learning: true,
  proxyNeighbors: true,
  clampMss: true,
  fdbLimit: 1000,
  fdbAgeS: 300,
  ...more,
});
const port = (id: string, inDomain: string, more: Partial<TapPortDeclaration> = {}): TapPortDeclaration => ({
  kind: "tap",
  id,
  domain: inDomain,
  namespacePath: `/run/netns/${id}`,
  interfaceName: "eth0",
  mac: "02:42:0a:00:00:02",
  mtuBytes: 1500,
  isolated: false,
  ...more,
});

const HTTP = { protocol: "tcp", first: 80, last: 80 } as const;
const NET: Declaration = { domains: [domain("n1", { vni: 7 })] };

const BEHIND_VIP = { domain: "n1", vip: "10.0.0.9", address: "10.0.0.3", mac: "02:42:0a:00:00:03", weight: 1 };

interface Case {
  readonly description: string;
  readonly owners: Record<string, Declaration>;
  /** Refused owners, with the code and a part of the message; absent: all are accepted. */
  readonly fails?: Record<string, [ErrorCode, string]>;
}

const cases: Case[] = [
  { description: "a domain and a port of two owners", owners: { net: NET, e1: { ports: [port("e1", "n1")] } } },
  {
    description: "a link of another owner than its ports'",
    owners: {
      links: { rules: [linkRule("e1", "e2", HTTP)] },
      net: NET,
      e1: { ports: [port("e1", "n1")] },
      e2: { ports: [port("e2", "n1")] },
    },
  },
  {
    description: "links whose client or server isn't there, or whose ports are in no order",
    owners: {
      net: NET,
      e1: { ports: [port("e1", "n1")] },
      client: { rules: [linkRule("e9", "e1", HTTP)] },
      server: { rules: [linkRule("e1", "e9", HTTP)] },
      reverse: { rules: [linkRule("e1", "e1", { ...HTTP, first: 90, last: 80 })] },
    },
    fails: {
      client: ["NOT_FOUND", "needs port e9, which isn't declared"],
      server: ["NOT_FOUND", "needs port e9, which isn't declared"],
      reverse: ["INVALID_ARGUMENT", "last port 80 is not a whole number from 90 to 65535"],
    },
  },
  { description: "a port that is declared before its domain", owners: { e1: { ports: [port("e1", "n1")] }, net: NET } },
  { description: "the same thing in the same words by two owners", owners: { net: NET, again: { domains: [domain("n1", { vni: 7 })] } } },
  {
    description: "the same domain in other words: the first keeps it",
    owners: { net: NET, again: { domains: [domain("n1", { vni: 7, mtuBytes: 1400 })] } },
    fails: { again: ["ADDRESS_IN_USE", "bridge domain n1 is already declared with other values"] },
  },
  {
    description: "a VNI that is taken",
    owners: { net: NET, other: { domains: [domain("n2", { vni: 7 })] } },
    fails: { other: ["ADDRESS_IN_USE", "VNI 7 is taken by bridge domain n1"] },
  },
  {
    description: "an owner whose domain fell falls as well",
    owners: { net: NET, other: { domains: [domain("n2", { vni: 7 })] }, e2: { ports: [port("e2", "n2")] } },
    fails: { other: ["ADDRESS_IN_USE", "VNI 7"], e2: ["NOT_FOUND", "port e2 needs bridge domain n2, which isn't declared"] },
  },
  {
    description: "one interface for two ports",
    owners: {
      net: NET,
      e1: { ports: [port("e1", "n1", { namespacePath: null })] },
      e2: { ports: [port("e2", "n1", { namespacePath: null })] },
    },
    fails: { e2: ["ADDRESS_IN_USE", "interface eth0 in the host's namespace belongs to port e1"] },
  },
  {
    description: "a VNI out of range",
    owners: { net: { domains: [domain("n1", { vni: 16777216 })] } },
    fails: { net: ["INVALID_ARGUMENT", "VNI 16777216"] },
  },
  {
    description: "an MTU below IP's least",
    owners: { net: { domains: [domain("n1", { mtuBytes: 67 })] } },
    fails: { net: ["INVALID_ARGUMENT", "MTU 67"] },
  },
  {
    description: "an interface name longer than the kernel takes, counted in bytes",
    owners: { net: NET, e1: { ports: [port("e1", "n1", { interfaceName: "schnittstellé01" })] } },
    fails: { e1: ["INVALID_ARGUMENT", "has 16 bytes, but the kernel accepts at most 15"] },
  },
  {
    description: "a path for an interface name",
    owners: { net: NET, e1: { ports: [port("e1", "n1", { interfaceName: "a/b" })] } },
    fails: { e1: ["INVALID_ARGUMENT", "can't name an interface"] },
  },
  {
    description: "a multicast MAC",
    owners: { net: NET, e1: { ports: [port("e1", "n1", { mac: "03:00:00:00:00:01" })] } },
    fails: { e1: ["INVALID_ARGUMENT", "is not a unicast address"] },
  },
  {
    description: "a VTEP of a domain, and an entry that points to it, by two owners",
    owners: {
      net: NET,
      peers: { vteps: [{ domain: "n1", address: "10.9.0.2", port: 4789 }] },
      e9: { fdb: [{ domain: "n1", mac: "02:42:0a:00:00:09", to: { vtep: "10.9.0.2" } }] },
    },
  },
  {
    description: "an entry that points to a VTEP that is not one of the domain's",
    owners: { net: NET, e9: { fdb: [{ domain: "n1", mac: "02:42:0a:00:00:09", to: { vtep: "10.9.0.2" } }] } },
    fails: { e9: ["NOT_FOUND", "needs VTEP 10.9.0.2 of bridge domain n1, which isn't declared"] },
  },
  {
    description: "an entry that points into another domain",
    owners: {
      net: {
        domains: [domain("n1"), domain("n2")],
        ports: [port("e1", "n1")],
        fdb: [{ domain: "n2", mac: "02:42:0a:00:00:02", to: { port: "e1" } }],
      },
    },
    fails: { net: ["INVALID_ARGUMENT", "of bridge domain n2 points to port e1 of n1"] },
  },
  {
    description: "a VTEP without a VNI",
    owners: { net: { domains: [domain("n1")], vteps: [{ domain: "n1", address: "10.9.0.2", port: 4789 }] } },
    fails: { net: ["INVALID_ARGUMENT", "has no VNI"] },
  },
  {
    description: "one host with two VXLAN ports",
    owners: {
      net: { domains: [domain("n1", { vni: 7 }), domain("n2", { vni: 8 })] },
      a: { vteps: [{ domain: "n1", address: "10.9.0.2", port: 4789 }] },
      b: { vteps: [{ domain: "n2", address: "10.9.0.2", port: 8472 }] },
    },
    fails: { b: ["INVALID_ARGUMENT", "a host has one"] },
  },
  {
    description: "one address with two MACs",
    owners: {
      net: NET,
      a: { neighbors: [{ domain: "n1", address: "10.0.0.2", mac: "02:42:0a:00:00:02" }] },
      b: { neighbors: [{ domain: "n1", address: "10.0.0.2", mac: "02:42:0a:00:00:03" }] },
    },
    fails: { b: ["ADDRESS_IN_USE", "neighbor 10.0.0.2 of bridge domain n1"] },
  },
  {
    description: "members of a VIP in another domain and on another host, each where it can be",
    owners: {
      net: NET,
      other: { domains: [domain("n2")] },
      web: { vips: [{ domain: "n1", address: "10.0.0.9", affinity: false }] },
      near: { backends: [{ ...BEHIND_VIP, memberDomain: "n2" }] },
      far: { backends: [{ ...BEHIND_VIP, ...hostBackend(2, "10.0.0.9") }] },
      missing: { backends: [{ ...BEHIND_VIP, address: "10.0.0.4", memberDomain: "n3" }] },
      same: { backends: [{ ...BEHIND_VIP, address: "10.0.0.5", memberDomain: "n1" }] },
      wrong: { backends: [{ ...BEHIND_VIP, host: 3 }] },
    },
    fails: {
      missing: ["NOT_FOUND", "needs bridge domain n3, which isn't declared"],
      same: ["INVALID_ARGUMENT", "leave out memberDomain"],
      wrong: ["INVALID_ARGUMENT", "the members of host 3 have 0.0.0.3 and 0a:57:47:57:00:03"],
    },
  },
];

describe("one change by all owners", () => {
  it.each(cases)("$description", ({ owners, fails = {} }) => {
    const { failures } = new DesiredState().propose(new Map(Object.entries(owners)));
    expect([...failures.keys()].sort()).toEqual(Object.keys(fails).sort());
    for (const [owner, [code, words]] of Object.entries(fails)) {
      const failure = failures.get(owner);
      expect(failure?.code).toBe(code);
      expect(failure?.message).toContain(words);
    }
  });
});
