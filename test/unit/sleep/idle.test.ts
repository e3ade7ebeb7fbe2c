// Which readings of connections wake a paused member. test/nightly/sleep-timers.test.ts has real ones.
import { expect, it } from "vitest";
import type { WatchedChanges } from "../../../src/datapath/datapath-api.ts";
import { IdleMembers, type IdleOptions } from "../../../src/sleep/idle.ts";

const paused = (id: string, address: string) => ({
  sandbox: { id, asleep: { way: "pause" } },
  settings: { afterMs: 1000 },
  places: [{ domain: "shop", address }],
});

const reading = (clientBytes: number, hasEnded: boolean): WatchedChanges => {
  const ends = { client: { address: "10.0.0.9" }, server: { address: "10.0.0.3" } };
  return { connections: [{ number: 1, domain: "shop", protocol: 6, ...ends, clientBytes, serverBytes: 0, hasEnded }] } as never;
};

it.each([
  [100, []],
  [101, ["wiki"]],
])("a connection that had 100 bytes before its service slept, and ends with %d, wakes %j", async (bytes, expected) => {
  const members = [paused("blog", "10.0.0.2")];
  const woken: string[] = [];
  await new Promise<void>((resolve, failed) => {
    const controller = {
      ...{ members: () => [...members], state: () => "asleep", clientName: String, keptAwake: () => {} },
      wake: async (id: string) => woken.push(id),
    };
    async function* watchConnections(): AsyncGenerator<WatchedChanges> {
      yield reading(100, false);
      members.push(paused("wiki", "10.0.0.3"));
      idle.changed();
      yield reading(bytes, true);
      idle.end();
      resolve();
    }
    const idle = new IdleMembers({
      controller,
      datapath: { watchConnections },
      clock: { monotonicMs: () => 0 },
      failed,
    } as never as IdleOptions);
    idle.changed();
  });
  expect(woken).toEqual(expected);
});
