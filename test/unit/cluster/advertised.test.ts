// What --advertise-address means on a VM with the address 172.31.0.5/24.
import { expect, it } from "vitest";
import { type AdvertisedOptions, publicAddressOf, readAdvertised } from "../../../src/cluster/advertised.ts";
import type { LocatingWire } from "../../../src/cluster/wire.ts";

const NAMES: Readonly<Record<string, string[]>> = {
  "vm.example": ["2001:db8::7", "198.51.100.7"],
  "inside.example": ["172.31.0.5"],
  vm: ["127.0.1.1"],
};
const OWN = ["172.31.0.5"];
const options: AdvertisedOptions = {
  clusterPort: 7946,
  wire: { locating: { resolve: async (name) => NAMES[name] ?? [] } as Pick<LocatingWire, "resolve"> as LocatingWire },
  whereIs: async (address) => (OWN.includes(address) ? "here" : /^(172\.31\.0|127)\./.test(address) ? "subnet" : "elsewhere"),
};

async function read(advertiseAddress: string, advertiseEspPort = 0) {
  const advertised = await readAdvertised(options, { advertiseAddress, advertiseEspPort });
  return { own: advertised.own, public: publicAddressOf(advertised, OWN), host: advertised.stored?.host };
}

it.each([
  ["", 0, { own: "" }],
  ["172.31.0.5", 0, { own: "172.31.0.5" }],
  ["172.31.0.5:7946", 0, { own: "172.31.0.5" }],
  ["inside.example", 0, { own: "172.31.0.5", host: "inside.example" }],
  ["198.51.100.7", 0, { own: "", host: "198.51.100.7", public: { address: "198.51.100.7", clusterPort: 7946, espPort: 4500 } }],
  [
    "vm.example:17946",
    14_500,
    { own: "", host: "vm.example", public: { address: "198.51.100.7", clusterPort: 17_946, espPort: 14_500, name: "vm.example" } },
  ],
])("reads %j with ESP port %i", async (text, espPort, expected) => {
  expect(await read(text, espPort)).toEqual(expected);
});

it.each([
  ["172.31.0.50", 0, /172.31.0.50 is in a subnet of this host, but isn't an address of this host/],
  ["172.31.0.5:2377", 0, /uses the ports 7946 and 4500: leave out the other port/],
  ["198.51.100", 0, /invalid advertised address "198.51.100"/],
  ["198.51.100.7:70000", 0, /invalid advertised address/],
  ["eth0", 0, /name eth0 has no address in DNS/],
  ["vm", 0, /name vm resolves to 127.0.1.1/],
  ["224.0.0.1", 0, /isn't an address that other hosts can connect to/],
  ["240.0.0.1", 0, /isn't an address that other hosts can connect to/],
  ["2001:db8::7", 0, /no address of that family/],
  ["", 14_500, /specify one with --advertise-address/],
  ["198.51.100.7", 65_536, /use a port from 1 to 65535/],
])("refuses %j with ESP port %i", async (text, espPort, message) => {
  await expect(read(text, espPort)).rejects.toMatchObject({ code: "INVALID_ARGUMENT", message: expect.stringMatching(message) });
});
