// Which words of a fault are refused or noted because they select nobody. test/e2e/faults.test.ts tries what others hit.
import { expect, it } from "vitest";
import type { Addresses, Holder } from "../../../src/faults/addresses.ts";
import { checkEnds, notesOf } from "../../../src/faults/check.ts";
import { type PlacedStation, spelled } from "../../../src/faults/hits.ts";
import { ANY_PORTS } from "../../../src/faults/request.ts";

const NETWORKS = { shop: "10.1.0.0/24", office: "10.2.0.0/24" } as const;
type Network = keyof typeof NETWORKS;

const sandbox = (name: string, network: Network, address: string, services: string[] = []): PlacedStation => ({
  station: { isService: false, names: [name, ...services], addresses: [address], label: () => null },
  ...{ network, endpoint: `${name}/${network}` },
});
const gateway = (network: Network): PlacedStation => ({
  station: { isService: false, names: ["host"], addresses: [], label: () => undefined },
  ...{ network, endpoint: `${network}/gateway`, gateway: network },
});
const ALL = [
  sandbox("api", "shop", "10.1.0.2"),
  sandbox("db", "shop", "10.1.0.3", ["store"]),
  sandbox("far", "office", "10.2.0.2"),
  ...[gateway("shop"), gateway("office")],
];

const holder = (kind: string, name: string, network: Network, address: string, more: Partial<Holder> = {}): Holder => ({
  ...{ kind, name, address, network: { id: network, name: network }, services: [] },
  ...more,
});
const ADDRESSES: Addresses = {
  holders: [
    holder("sandbox", "api", "shop", "10.1.0.2"),
    holder("container", "db", "shop", "10.1.0.3", { services: ["store"] }),
    holder("sandbox", "db", "shop", "169.254.7.7"),
    holder("sandbox", "far", "office", "10.2.0.2"),
    holder("service", "store", "shop", "10.1.0.9", { ports: [{ protocol: "tcp", hostPort: 8000, port: 90, count: 5 }] }),
    holder("service", "empty", "shop", "10.1.0.10"),
    holder("host", "db-2", "shop", "10.1.0.253"),
    holder("gateway", "", "shop", "10.1.0.1"),
    holder("gateway", "", "office", "10.2.0.1"),
  ],
  networks: Object.entries(NETWORKS).map(([name, subnet]) => ({ id: name, name, ipam: [{ subnet }] })),
  isOwn: (address) => ["10.1.0.1", "10.2.0.1", "192.0.2.1"].includes(address),
};

const fault = (from: string, to: string) => ({ from: [{ name: from }], to: to.split(" ").map((name) => ({ name })) });

it.each([
  ["10.1.0.9", "10.1.0.9 is the address of store: use that name"],
  ["169.254.7.7", "169.254.7.7 is the address of db: use that name"],
  ["10.1.0.10", "10.1.0.10 is the address of empty, and service empty has no members: start one with `weft run --service empty`"],
  ["10.2.0.2", "10.2.0.2 is the address of far, and api and far share no network"],
  ["10.1.0.253", "10.1.0.253 is host db-2 itself: use `host:db-2` for all of its sandboxes"],
  ["10.1.0.77", "no sandbox has the address 10.1.0.77 on network shop"],
  ["127.0.0.53", "127.0.0.53 is a loopback address"],
  ["::1", "::1 is a loopback address"],
  ["0.0.0.0", "0.0.0.0 isn't the address of a machine"],
  ["::", ":: isn't the address of a machine"],
  ["255.255.255.255", "255.255.255.255 has many receivers"],
  ["ff02::1", "ff02::1 has many receivers"],
  ["fe80::1", "fe80::1 is a link-local address, which is only valid on one link"],
  ["example.com", "For machines outside, use their addresses, such as 192.0.2.7"],
])("refuses %s, which selects nobody", (to, text) => {
  expect(() => checkEnds(fault("api", to), ALL, ADDRESSES)).toThrow(text);
});

it.each(["db", "store", "host", "10.1.0.1", "10.2.0.1", "192.0.2.1", "192.0.2.7", "2001:db8::7", "169.254.169.254"])("takes %s", (to) => {
  expect(() => checkEnds(fault("api", to), ALL, ADDRESSES)).not.toThrow();
  expect(notesOf({ ...fault("api", to), both: false, ports: ANY_PORTS }, ALL, ADDRESSES)).toEqual([]);
});

it("takes names in capitals, unless somebody else has them", () => {
  expect(spelled(fault("API", "Store gone"), ALL)).toEqual(fault("api", "store gone"));
  expect(spelled(fault("API", "db"), [...ALL, sandbox("API", "shop", "10.1.0.5")])).toEqual(fault("API", "db"));
});

it("notes what changes nothing beside what does", () => {
  const notes = (from: string, to: string, first?: number, last = first) =>
    notesOf(
      { ...fault(from, to), both: false, ports: first === undefined ? ANY_PORTS : { protocol: "tcp", first, last: last! } },
      ALL,
      ADDRESSES,
    );
  expect(notes("api", "db far")).toEqual(["nothing changes for far, which isn't on any network of api"]);
  expect(notes("192.0.2.1", "db")).toEqual([expect.stringMatching(/^this only affects replies from 192.0.2.1, .*`host`/)]);
  expect(notes("10.1.0.1", "db")).toEqual([]);
  expect(notes("host", "db", 8001, 8002)).toEqual([expect.stringMatching(/port 8001-8002, .*port 91-92 of store: use --port 91-92$/)]);
  expect([notes("host", "db", 90), notes("api", "db", 8001), notes("host", "db", 8001, 8005)]).toEqual([[], [], []]);
});
