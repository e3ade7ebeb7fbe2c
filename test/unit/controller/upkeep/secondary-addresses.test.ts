// MACs and addresses that programs add. test/nightly/lan-neighbours.test.ts has the kernel's side.

// @needs linux
import { expect, test } from "vitest";
import { placesOf } from "../../../../src/controller/upkeep/secondary-addresses.ts";
import type { StationReader } from "../../../../src/netns/stations.ts";
import type { LinkInfo } from "../../../../src/ports/native.ts";
import { expectRemedy, sentences } from "../../../support/diagnostics.ts";
import { startController } from "../../../support/fakes/controller.ts";

const link = (index: number, name: string, rest: Partial<LinkInfo> = {}): LinkInfo => ({
  ...{ index, name, mac: "", mtuBytes: 1500, txQueueLength: 0, up: true, running: true, kind: "" },
  ...rest,
});
const LINKS = [link(2, "eth0"), link(3, "eth1"), link(4, "cameras", { trunk: 2, vid: 100 }), link(5, "eth1.200", { trunk: 3, vid: 200 })];

test.each([
  [0, ["eth0"]],
  [100, ["cameras"]],
  [200, []],
])("on VLAN %i of eth0, a MAC is reserved on %j", (vid, places) => {
  expect(placesOf({ interfaceName: "eth0", vid }, LINKS)).toEqual(places);
});

test.each([
  ["ipvlan", ["10.70.0.9"], 1],
  ["veth", ["10.70.0.8", "10.70.0.9"], 0],
])("if an interface of kind %s in another namespace has an address, a sandbox on ipvlan gets %j", async (kind, granted, warnings) => {
  const { controller, datapath } = await startController();
  await controller.restore();
  await controller.networks.create({ name: "lan", driver: "ipvlan", options: { parent: "eth0" }, ipam: [{ subnet: "10.70.0.0/24" }] });
  await controller.sandboxes.create({ name: "web", networks: [{ network: "lan" }] });
  const added = ["10.70.0.8", "10.70.0.9"];
  const read: StationReader["read"] = async (wanted) => new Map(Array.from(wanted.keys(), (id) => [id, { macs: [], addresses: added }]));
  const theirs = { interfaceName: "lan0", address: "10.70.0.8", prefixLength: 24, lasting: true };
  const follow = () =>
    controller.lan.followSecondaries(
      { read } as StationReader,
      { hold: async () => new Map() },
      {
        links: async (namespace) => (namespace === null ? [] : [link(2, "lan0", { kind })]),
        addresses: async (namespace) => (namespace === null ? [] : [theirs]),
      },
    );
  await follow();
  const ports = [...datapath.declared.values()].flatMap((declaration) => declaration.ports ?? []);
  const addresses = ports.flatMap((port) => (port.kind === "tap" ? (port.addresses ?? []) : []));
  expect(addresses.filter((address) => /\.[89]$/.test(address))).toEqual(granted);
  expect(sentences(controller.warnings()).filter((text) => /can't reach 10.70.0.8 .* an ipvlan interface/.test(text))).toHaveLength(
    warnings,
  );
  if (warnings === 0) return;
  await expectRemedy(
    "lan-address-refused",
    () => controller.warnings(),
    () => {
      added[0] = "10.70.0.7";
      return follow();
    },
  );
});
