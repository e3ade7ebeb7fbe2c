// Three managers write 100 changes a second to an etcd of three members, whose leader is killed again and again. Each acknowledged change is there
// once, and all managers hear of them in the same order.
import { setTimeout as wait } from "node:timers/promises";
import { expect, it } from "vitest";
import { openEtcdStore } from "../../src/store/etcd/etcd.ts";
import { askMembers } from "../../src/store/etcd/members.ts";
import type { Change } from "../../src/store/store.ts";
import { eventually } from "../support/daemon.ts";
import { EtcdServer } from "../support/etcd/etcd.ts";

/** `npm run nightly` kills 20 leaders in five minutes. */
const KILLS = Number(process.env.WEFT_KILLS ?? 2);
const ROUND_MS = process.env.WEFT_KILLS === undefined ? 3000 : 15_000;
const MANAGERS = ["a", "b", "c"];
const PAUSE_MS = (MANAGERS.length * 1000) / 100;

it(`loses no change when ${KILLS} leaders are killed`, { timeout: 60_000 + 2 * KILLS * ROUND_MS }, async () => {
  const members = await EtcdServer.startMembers(3);
  try {
    const urls = members.map(({ url }) => url);
    const open = (owner: string, at: number) =>
      openEtcdStore({ endpoints: [...urls.slice(at), ...urls.slice(0, at)], prefix: "/weft/leaders/", owner });
    const stores = await Promise.all(MANAGERS.map(open));
    const heard = stores.map((store) => {
      const changes: Change[] = [];
      store.watch("", (more) => void changes.push(...more));
      return changes;
    });
    let isOver = false;
    let refusals = 0;
    const writing = stores.map(async (store, manager) => {
      const acknowledged: string[] = [];
      for (let n = 0; !isOver; n++) {
        const key = `${MANAGERS[manager]}/${n}`;
        const next = wait(PAUSE_MS);
        try {
          // A change that is written twice would conflict with itself.
          const result = await store.commit({ checks: [{ key, revision: 0 }], puts: [{ key, value: n }] });
          if (!result.committed) throw new Error(`${key} was written twice`);
          acknowledged.push(key);
        } catch (error) {
          if ((error as { code?: string }).code !== "UNAVAILABLE") throw error;
          refusals++;
        }
        await next;
      }
      return acknowledged;
    });
    const ended = Promise.all(writing);
    ended.catch(() => {}); // it is awaited below
    for (let kill = 0; kill < KILLS; kill++) {
      await wait(ROUND_MS);
      const leader = await eventually("there is a leader", async () => (await askMembers({ endpoints: urls })).find((one) => one.isLeader));
      const member = members.find(({ url }) => url === leader.endpoint)!;
      await member.stop();
      await wait(ROUND_MS / 3);
      await member.run();
    }
    isOver = true;
    const acknowledged = (await ended).flat();
    expect(acknowledged.length).toBeGreaterThan(KILLS * 100);
    const rows = (await stores[0]!.list("")).map(({ key }) => key);
    const missing = acknowledged.filter((key) => !rows.includes(key));
    expect(missing).toEqual([]);
    expect(rows.length - acknowledged.length, "changes that were refused and written nevertheless").toBe(0);
    await eventually("all managers have heard of all changes", () => heard.every((changes) => changes.length >= rows.length));
    const order = heard.map((changes) => changes.map(({ key, revision }) => `${revision} ${key}`));
    expect(order[1]).toEqual(order[0]);
    expect(order[2]).toEqual(order[0]);
    expect(refusals).toBeLessThan(acknowledged.length);
    for (const store of stores) await store.close();
  } finally {
    await Promise.all(members.map((member) => member.remove()));
  }
});
