// A host whose address has changed gets no answers on its old connection, and its next session starts when the old one has stopped.
import { expect, it, onTestFinished, vi } from "vitest";
import { systemTimers } from "../../../../src/base/clock.ts";
import { Session } from "../../../../src/cluster/member/session.ts";
import { Replica } from "../../../../src/cluster/replica.ts";
import { nothingKnown, TestCluster } from "../../../support/fakes/cluster.ts";

it("lets a stopping session take answers that come soon, and gives up the other requests", async () => {
  const cluster = await TestCluster.found();
  onTestFinished(() => cluster.manager.close());
  const { node, link } = await cluster.join("b", 2);
  const { store, revision, isWhole, ...facts } = nothingKnown(node);
  const session = new Session({
    ...{ replica: new Replica(), managers: () => ["a"], connect: async () => ({ ...link, close() {} }), describe: () => facts },
    ...{ check() {}, applied() {}, connected() {}, lost: async () => {}, isOutdated: async () => false, removed() {}, log() {} },
    ...{ nowIso: () => "now", timers: systemTimers, random: Math.random },
  });
  session.start();
  await vi.waitUntil(() => session.state === "following", 30_000);
  const calls = Promise.allSettled([
    session.call(() => new Promise((resolve) => setTimeout(resolve, 50, "answer"))),
    session.call(() => new Promise(() => {})),
  ]);
  await session.stop();
  expect(await calls).toMatchObject([{ value: "answer" }, { reason: { code: "UNAVAILABLE" } }]);
});
