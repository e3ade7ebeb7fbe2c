// Where one host reaches another, for each kind of place that two hosts can be in.

import * as fc from "fast-check";
import { describe, expect, it } from "vitest";
import { render } from "../../../src/base/phrase.ts";
import { advertisedAddresses, whyNoMember } from "../../../src/cluster/managed-etcd/addresses.ts";
import { findVoteless } from "../../../src/cluster/managed-etcd/view.ts";
import { areApart, peerAddress, placesOf } from "../../../src/cluster/node-places.ts";
import type { NodeRow } from "../../../src/cluster/rows.ts";
import { scopeOf } from "../../../src/cluster/sites.ts";

const host = (number: number, address: string, rest: Partial<NodeRow> = {}): NodeRow =>
  ({ id: String(number), number, addresses: [address], clusterPort: 7946, ...rest }) as NodeRow;
const at = (address: string, clusterPort = 7946) => ({ public: { address, clusterPort, espPort: 4500 } });
const REMOTE = { isRoaming: true, isRemote: true } as const;

const HOSTS = {
  aws: host(1, "172.31.0.5", at("198.51.100.7")),
  awsClosed: host(2, "172.31.0.6"),
  gcp: host(4, "172.31.0.5", { ...REMOTE, ...at("198.51.100.130") }),
  gcpClosed: host(5, "172.31.0.6", { ...REMOTE, site: 4 }),
  hetzner: host(6, "192.0.2.6", { ...REMOTE, ...at("192.0.2.6") }),
  hetzner2: host(7, "192.0.2.7", { ...REMOTE, ...at("192.0.2.7") }),
  home: host(8, "192.168.1.2", { ...REMOTE, ...at("203.0.113.20", 17946) }),
  laptop: host(9, "10.0.2.15", REMOTE),
  /** It joined in the first site's network, with --roaming. */
  visitor: host(10, "172.31.0.99", { isRoaming: true }),
};
type Name = keyof typeof HOSTS;

it.each<[from: Name, to: Name, places: string[], encrypted: string, plain: string | null]>([
  ["awsClosed", "aws", ["172.31.0.5:7946"], "172.31.0.5", "172.31.0.5"],
  ["gcp", "aws", ["198.51.100.7:7946"], "240.0.0.1", null],
  ["aws", "gcp", ["198.51.100.130:7946"], "240.0.0.4", null],
  ["gcp", "awsClosed", [], "240.0.0.2", null],
  ["gcpClosed", "gcp", ["172.31.0.5:7946"], "240.0.0.4", "172.31.0.5"],
  ["gcp", "gcpClosed", ["172.31.0.6:7946"], "240.0.0.5", "172.31.0.6"],
  ["hetzner", "hetzner2", ["192.0.2.7:7946"], "240.0.0.7", null],
  ["laptop", "home", ["203.0.113.20:17946"], "240.0.0.8", null],
  ["visitor", "aws", ["172.31.0.5:7946", "198.51.100.7:7946"], "172.31.0.5", null],
])("%s reaches %s at %j", (from, to, places, encrypted, plain) => {
  const [self, other] = [HOSTS[from], HOSTS[to]];
  expect(placesOf(other, self)).toEqual(places);
  expect([true, false].map((isEncrypted) => peerAddress(self.addresses, self, other, isEncrypted))).toEqual([encrypted, plain]);
});

it("lets both hosts of each pair agree, and sends plaintext only between private addresses", async () => {
  const names = fc.constantFrom(...(Object.keys(HOSTS) as Name[]));
  await fc.assert(
    fc.property(names, names, (a, b) => {
      const [one, other] = [HOSTS[a], HOSTS[b]];
      const isPlain = peerAddress(one.addresses, one, other, false) !== null;
      expect(peerAddress(other.addresses, other, one, false) !== null).toBe(isPlain);
      expect(areApart(one, other)).toBe(areApart(other, one));
      expect(scopeOf(one, other)).toBe(scopeOf(other, one));
      if (isPlain) expect(scopeOf(one, other)).not.toBe("public");
    }),
    { numRuns: 1000, seed: 1 },
  );
});

it("gives each host different addresses for all others, although private ones repeat", () => {
  for (const self of Object.values(HOSTS)) {
    const others = Object.values(HOSTS).filter((other) => other !== self);
    const known = [...self.addresses, ...others.map((other) => peerAddress(self.addresses, self, other, true))];
    expect(new Set(known).size).toBe(known.length);
  }
});

it("gives a host that claims the site and address of another none of that host's keys", () => {
  const { aws, awsClosed, gcp, gcpClosed } = HOSTS;
  for (const [self, victim, site] of [
    [aws, awsClosed, 0],
    [gcp, gcpClosed, 4],
  ] as const) {
    const claimant = host(11, victim.addresses[0]!, { ...REMOTE, site });
    expect(peerAddress(self.addresses, self, claimant, true)).not.toBe(peerAddress(self.addresses, self, victim, true));
  }
});

describe("a member of etcd", () => {
  const { aws, awsClosed, gcp, gcpClosed, hetzner } = HOSTS;

  it.each<[string, NodeRow, NodeRow[], string[]]>([
    ["among managers of its own site", aws, [awsClosed], ["172.31.0.5"]],
    ["among managers of other sites", aws, [gcp, hetzner], ["198.51.100.7"]],
    ["with both", aws, [awsClosed, gcp], ["198.51.100.7", "172.31.0.5"]],
    ["whose private address an earlier member doesn't list", gcp, [aws, gcpClosed], ["198.51.100.130", "172.31.0.5"]],
    ["whose private address an earlier member lists", gcp, [aws, awsClosed, gcpClosed], ["198.51.100.130"]],
    ["with a public address on its interface", hetzner, [aws], ["192.0.2.6"]],
  ])("%s lists only what they need", (_, self, peers, addresses) => {
    expect(advertisedAddresses(self, peers)).toEqual(addresses);
  });

  it("runs on only one of the managers behind a router, if others are elsewhere", () => {
    const first = { ...HOSTS.home, name: "nas" };
    const second = host(11, "192.168.1.3", { ...REMOTE, site: first.number, ...at(first.public!.address) });
    const all = [aws, first, second];
    expect(whyNoMember(second, all, new Set())).toMatch(/shares the public address 203.0.113.20 with manager nas/);
    expect(whyNoMember(first, all, new Set())).toBeNull();
    expect(whyNoMember(second, [first, second], new Set())).toBeNull();
    const hasMember = new Set([second.id]);
    expect([second, first].map((one) => whyNoMember(one, all, hasMember) === null)).toEqual([true, false]);
  });

  it("is missed on the first manager while those of other sites have none", () => {
    const nodes = Object.entries({ aws, gcp, hetzner }).map(([name, node]): NodeRow => ({ ...node, name, role: "manager" }));
    const seen = { self: aws.id, addresses: aws.addresses, located: aws, store: undefined, nodes, authorityKey: "", awaySince: () => null };
    const voters = nodes.map(({ id }) => ({ name: id }));
    expect(render(findVoteless(seen, voters.slice(0, 1))!)).toMatch(/^only 1 of the 3 managers can vote .* on gcp and hetzner says why$/);
    expect(findVoteless(seen, voters)).toBeNull();
    expect(findVoteless({ ...seen, nodes: nodes.slice(0, 2) }, voters.slice(0, 1))).toBeNull();
  });
});
