// A manager that shares its store with others: when it serves, and what it does with a store that was restored.
import pino from "pino";
import { afterEach, beforeEach, expect, it } from "vitest";
import { systemClock, systemTimers } from "../../../../src/base/clock.ts";
import { unavailable } from "../../../../src/base/errors.ts";
import { Manager } from "../../../../src/cluster/manager/manager.ts";
import { SharedManager } from "../../../../src/cluster/member/shared-manager.ts";
import { isNewerStore } from "../../../../src/cluster/store-id.ts";
import { type Diagnostic, diagnostic } from "../../../../src/diagnostics/diagnostic.ts";
import { partOf } from "../../../../src/store/part.ts";
import type { Store } from "../../../../src/store/store.ts";
import { TestCluster } from "../../../support/fakes/cluster.ts";

let cluster: TestCluster;
let shared: SharedManager;
beforeEach(async () => {
  cluster = await TestCluster.found();
});
afterEach(async () => {
  await shared.close();
  await cluster.manager.close();
});

/** Its timers fire at once, so that it checks again and again. */
function serve(copy: { readonly store: string; readonly revision: number }, open: () => Promise<Store>): Promise<void> {
  return new Promise((serves) => {
    shared = new SharedManager({
      ...{ self: "a".repeat(32), open, copy, serves, inherits: () => {} },
      serve: (store) => Manager.open({ ...cluster.options, store }),
      clock: systemClock,
      timers: { after: (_ms, run) => systemTimers.after(1, run) },
      randomBytes: cluster.options.randomBytes,
      log: pino({ level: "silent" }),
    });
  });
}

it("serves as soon as the store can be opened, and not while that is out of date", async () => {
  const { store } = cluster.options;
  let attempts = 0;
  let warning: Diagnostic | null = null;
  const view: Store = Object.defineProperty(Object.create(store), "warning", { get: () => warning });
  for (const name of ["get", "list", "survey", "commit", "watch"] as const) Object.assign(view, { [name]: store[name].bind(store) });
  Object.assign(view, { close: async () => {} });
  await serve(cluster.manager.replica, async () => {
    if (++attempts < 3) throw unavailable("etcd is away");
    return view;
  });
  expect(attempts).toBe(3);
  expect(shared.lastError).toBeNull();
  expect(shared.manager!.replica.store).toBe(cluster.manager.replica.store);
  warning = diagnostic("store-unwritable")`nobody answers`;
  await expect.poll(() => shared.manager).toBeNull();
  expect(shared.lastError).toBe("nobody answers");
  warning = null;
  await expect.poll(() => shared.manager).not.toBeNull();
  expect(shared.lastError).toBeNull();
});

it("serves a store that lacks what this host has seen only when it is told to, and by a new id", async () => {
  const { store: id, revision } = cluster.manager.replica;
  void serve({ store: id, revision: revision + 1 }, async () => partOf(cluster.options.store, ""));
  await expect.poll(() => shared.lastError).toMatch(/lacks changes that this host has seen.*`weft cluster recover`/);
  expect(shared.manager).toBeNull();
  await shared.accept(null);
  const next = shared.manager!.replica.store;
  expect(isNewerStore(next, id)).toBe(true);
  expect(cluster.manager.replica.store).toBe(next);
});
