// A port of the front door that another program has had stays that program's through a restart and a reboot.
import { expect, it } from "vitest";
import { leftPorts } from "../../../../src/controller/apply/left-ports.ts";
import type { PublishedPort, ServiceRecord } from "../../../../src/records/records.ts";
import { MemoryStore } from "../../../support/fakes/memory-store.ts";

const ports = [80, 443].map((port): PublishedPort => ({ protocol: "tcp", hostAddress: null, hostPort: port, port, count: 1 }));

it("takes a port when it has been free for five minutes in a row, while a daemon was looking", async () => {
  const store = new MemoryStore();
  let features = new Map();
  const left = async (minute: number, isTaken: boolean, id = "door"): Promise<number[]> => {
    const context = { store, features, clock: { nowIso: () => new Date(minute * 60_000).toISOString() }, log() {} };
    return (await leftPorts(context, { id, ports } as unknown as ServiceRecord, isTaken ? [ports[0]!] : [])).map(({ port }) => port);
  };
  expect([await left(0, false), await left(1, true), await left(2, false), await left(3, true)]).toEqual([[], [], [80], []]);
  expect([await left(6, false), await left(10, false)]).toEqual([[80], [80]]);
  features = new Map();
  expect([await left(60, false), await left(64, false), await left(65, false), await left(66, false)]).toEqual([[80], [80], [], []]);
  expect([await left(70, true), await left(71, false, "a later door")]).toEqual([[], []]);
});
