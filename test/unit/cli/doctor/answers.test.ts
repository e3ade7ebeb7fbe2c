// What doctor asks the daemon. The client is a stand-in that records the calls.
import { setImmediate as turn } from "node:timers/promises";
import { expect, it } from "vitest";
import type { ApiClient } from "../../../../src/api/client.ts";
import { answersOf } from "../../../../src/cli/doctor/doctor.ts";

it("makes the calls that wait for a manager at the same time, so that their delays don't add up", async () => {
  const local = { status: { cluster: { state: "member" } }, underlay: [], peers: [], sandboxes: [], networks: [{ id: "a" }, { id: "b" }] };
  const waiting: string[] = [];
  const call = (_service: string, method: string): Promise<object> => {
    if (method === "Info" || method === "List") return Promise.resolve(local);
    waiting.push(method);
    return new Promise(() => {});
  };
  void answersOf({ call } as unknown as ApiClient);
  await turn();
  expect(waiting.sort()).toEqual(["Inspect", "Inspect", "ListNodes"]);
});
