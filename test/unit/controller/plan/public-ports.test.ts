// Ports at the public addresses of hosts.
import { expect, it } from "vitest";
import type { ClusterView } from "../../../../src/cluster/view.ts";
import { atOwnAddresses, publishedAs } from "../../../../src/controller/plan/public-ports.ts";
import { parsePortSpec } from "../../../../src/net/port-spec.ts";

const host = (name: string, addresses: string[], address?: string) => ({ id: name, name, addresses, public: address && { address } });
const [self, ...others] = [
  host("aws", ["fd00::5", "172.31.0.5"], "198.51.100.5"),
  host("gcp", ["172.31.0.6"], "198.51.100.6"),
  host("twin", ["172.31.0.6"]),
  host("nas", ["192.168.1.2"], "203.0.113.1"),
  host("pi", ["192.168.1.3"], "203.0.113.1"),
  host("floating", ["10.0.0.7"], "203.0.113.7"),
];
const inUseBy = ({ name }: { name: string }) => (name === "floating" ? { addresses: ["10.0.0.7", "203.0.113.7"] } : null);
const context = { cluster: { self, node: () => self, otherNodes: () => others, inUseBy } as unknown as ClusterView };
const at = (...addresses: string[]) => addresses.map((address) => parsePortSpec(`${address}:8080:80`));

it.each<[string, boolean, string[]]>([
  ["198.51.100.5", false, ["172.31.0.5"]],
  ["198.51.100.5", true, ["172.31.0.5"]],
  ["203.0.113.1", false, ["203.0.113.1"]],
  ["203.0.113.1", true, ["192.168.1.2", "192.168.1.3"]],
  ["203.0.113.7", true, ["203.0.113.7"]],
  ["172.31.0.6", true, ["172.31.0.6"]],
])("publishes %s, for the whole cluster: %s, at %j", (address, isShared, own) => {
  expect(atOwnAddresses(context, at(address), isShared)).toEqual(at(...own));
});

it("refuses to open a service's port on a host that only has the same private address", () => {
  expect(() => atOwnAddresses(context, at("198.51.100.6"), true)).toThrow("is forwarded to 172.31.0.6, which is also an address of twin");
});

it("withdraws what was published at the public address", () => {
  expect(publishedAs(context, at("203.0.113.1"), at("192.168.1.3"), true)).toEqual(at("192.168.1.3"));
  expect(publishedAs(context, at("198.51.100.5"), at("198.51.100.5", "172.31.0.5"))).toEqual(at("198.51.100.5"));
});
