// A demoted manager may hold the cluster's only etcd data. They stay while the file that describes them can't be read.
import { randomBytes } from "node:crypto";
import { existsSync, mkdirSync, rmdirSync } from "node:fs";
import { join } from "node:path";
import pino from "pino";
import { expect, it } from "vitest";
import { systemClock, systemTimers } from "../../../../src/base/clock.ts";
import { EtcdReconciler } from "../../../../src/cluster/managed-etcd/reconciler.ts";
import type { ReconcilerView } from "../../../../src/cluster/managed-etcd/view.ts";
import type { SharedStore } from "../../../../src/cluster/rows.ts";
import { EtcdServer } from "../../../../src/store/etcd-server/server.ts";
import { temporaryFolder } from "../../../support/folders.ts";

it("keeps the data while reading fails, and deletes them once it knows that they belong to no member", async () => {
  const stateDir = temporaryFolder();
  const [data, member] = [join(stateDir, "etcd", "data"), join(stateDir, "etcd", "member")];
  mkdirSync(data, { recursive: true });
  // Unlike missing permissions, this also stops root.
  mkdirSync(member);
  const common = { clock: systemClock, timers: systemTimers, log: pino({ level: "silent" }), randomBytes };
  const ports = { peer: 7947, client: 7948 };
  const store = { prefix: "/weft/a/", endpoints: [], managed: { ports } } as unknown as SharedStore;
  const located = { addresses: ["127.0.0.1"] };
  const seen = { self: "a", addresses: located.addresses, located, store, nodes: [], authorityKey: null } as unknown as ReconcilerView;
  const reconciler = new EtcdReconciler({ ...common, server: new EtcdServer({ ...common, stateDir }), ports, view: () => seen });
  await reconciler.answers();
  expect(existsSync(data)).toBe(true);
  await expect(reconciler.ready(store)).rejects.toThrow(`cannot read ${member}`);

  rmdirSync(member);
  await reconciler.answers();
  expect(existsSync(data)).toBe(false);
});
