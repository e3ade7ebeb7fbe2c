// The warning of a host that has lost the address in its settings. test/nightly/address-returns.test.ts has real interfaces.
import { expect, it } from "vitest";
import { HostUnderlay } from "../../../src/daemon/underlay.ts";
import { expectRemedy } from "../../support/diagnostics.ts";

it.each(["192.0.2.1", "2001:db8::1"])("warns until %s is on an interface again", async (address) => {
  const assigned = new Set<string>();
  const interfaces = {
    present: async (all: readonly string[]) => all.filter((one) => assigned.has(one)),
    sourceTowards: async () => null,
    withOtherFamily: async (one: string) => [one],
    underlayMtu: async () => 1500,
    isAnswered: async () => false,
  };
  const underlay = new HostUnderlay([address], 4789, 1500, { managers: [], interfaces });
  const changes: boolean[] = [];
  underlay.warningChanged = () => void changes.push(underlay.warning !== null);
  const read = async () => {
    // A host whose settings name its address never moves, so it has nobody to tell.
    await underlay.adapt(undefined as never);
    return [underlay.warning];
  };
  expect(await expectRemedy("host-address-lost", read, () => assigned.add(address))).toMatchObject({
    text: `this host no longer has ${address}, where other hosts reach it`,
    remedy: expect.stringMatching(/^add it to an interface again/),
  });
  await read();
  expect(changes).toEqual([true, false]);
});
