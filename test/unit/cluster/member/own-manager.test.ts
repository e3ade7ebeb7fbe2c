// A manager's host asks its own manager as others do, but in the same process.
import { expect, it } from "vitest";
import type { Timers } from "../../../../src/base/clock.ts";
import { connectOwn } from "../../../../src/cluster/member/own-manager.ts";
import type { Batch, ManagerLink, Publication } from "../../../../src/cluster/protocol.ts";

const never = (): Promise<never> => new Promise(() => {});
const idle: Timers = { after: () => () => {} };
const ANY = { life: 1, starts: [], addresses: [], vxlanPort: 4789, clusterPort: 7946, version: "1", store: "", revision: 0, isWhole: true };

function connected(link: Partial<ManagerLink>, timers = idle) {
  return connectOwn({ link: link as ManagerLink, shown: "abc", timers });
}

it("names the revision of the copy with each publication, and the certificate with a renewal", async () => {
  const [published, renewed] = [[] as Publication[], [] as unknown[]];
  const batch: Batch = { store: "1-a", revision: 7, complete: true, rows: [], ring: null };
  const connection = connected({
    async *follow() {
      yield batch;
    },
    publish: async (publication) => void published.push(publication),
    renew: async (...fingerprints) => {
      renewed.push(fingerprints);
      return { certificate: "", managerSecrets: null };
    },
  });
  const all: Batch[] = [];
  for await (const one of connection.follow(ANY, new AbortController().signal)) all.push(one);
  expect(all).toEqual([batch]);
  await connection.publish({ endpoints: [], removed: [], complete: true, addresses: [] });
  expect(published).toMatchObject([{ revision: 7 }]);
  await connection.renew("def");
  expect(renewed).toEqual([["def", "abc"]]);
});

it("doesn't wait for ever for a store that is away", async () => {
  const waits: number[] = [];
  const timers: Timers = {
    after(ms, run) {
      waits.push(ms);
      queueMicrotask(run);
      return () => {};
    },
  };
  const claim = connected({ claim: never }, timers).claim({ networkId: "a", ipv4: null, ipv6: null });
  await expect(claim).rejects.toMatchObject({ code: "UNAVAILABLE", message: expect.stringContaining("hasn't answered for 10 s") });
  expect(waits).toEqual([10_000]);
});
