// Which changes of a machine make a manager or an owner of data wait for a command.
import { expect, it } from "vitest";
import { isOtherMachine, type Machine } from "../../../src/base/machine.ts";

const VM: Machine = { id: "id", firmware: "uuid", macs: ["52:54:00:00:00:01"] };
const BOARD: Machine = { id: "id", firmware: "", macs: ["dc:a6:32:00:00:01"] };
const ON_WIFI: Machine = { ...VM, macs: [] };
const NEW_NIC = { macs: ["bc:24:11:00:00:02"] };

it.each<[string, Machine, Partial<Machine>]>([
  ["a VM from a snapshot", VM, { firmware: "other", ...NEW_NIC }],
  ["a state directory on a new system with the old NIC", VM, { id: "other", firmware: "other" }],
  ["a system container beside its original", VM, { id: "other", ...NEW_NIC }],
  ["an SD card in another board", BOARD, NEW_NIC],
  ["a disk in another computer without wired NICs", ON_WIFI, { firmware: "other" }],
])("%s is another machine", (_, before, change) => {
  expect(isOtherMachine(before, { ...before, ...change }, false)).toBe(true);
});

it.each<[string, Machine, Partial<Machine>]>([
  ["a reboot", VM, {}],
  ["an early start without IDs and NICs", VM, { id: "", firmware: "", macs: [] }],
  ["a new NIC, also with a new address", VM, NEW_NIC],
  ["a second NIC", BOARD, { macs: [...BOARD.macs, ...NEW_NIC.macs] }],
  ["a random MAC address", BOARD, { macs: ["a6:00:00:00:00:02"] }],
  ["a new machine ID", VM, { id: "other" }],
  ["a new machine ID without wired NICs", ON_WIFI, { id: "other" }],
  ["a cloud's new UUID", VM, { firmware: "other" }],
  ["a pod on another node", VM, { id: "other", firmware: "other", ...NEW_NIC, isContainer: true }],
])("%s isn't", (_, before, change) => {
  expect(isOtherMachine(before, { ...before, ...change }, false)).toBe(false);
});

it("accepts a board's new NIC, and a host without a record", () => {
  expect(isOtherMachine(BOARD, { ...BOARD, ...NEW_NIC }, true)).toBe(false);
  expect(isOtherMachine(undefined, VM, false)).toBe(false);
});
