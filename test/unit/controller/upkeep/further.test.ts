// Where the MACs that programs add are reserved. test/nightly/lan-neighbours.test.ts has the kernel's side.
import { expect, test } from "vitest";
import { placesOf } from "../../../../src/controller/upkeep/further.ts";
import type { LinkInfo } from "../../../../src/ports/native.ts";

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
