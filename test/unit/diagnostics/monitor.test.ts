// What the journal and the events get of diagnostics, and the diagnostics about the reporting itself.
import { afterEach, expect, it, vi } from "vitest";
import { inspectAll, ofCluster } from "../../../src/api/warnings.ts";
import { unavailable } from "../../../src/base/errors.ts";
import { job } from "../../../src/base/jobs.ts";
import type { CalledHost } from "../../../src/cluster/admin.ts";
import { type Diagnostic, diagnostic } from "../../../src/diagnostics/diagnostic.ts";
import { JobWatch } from "../../../src/diagnostics/failing-jobs.ts";
import { Monitor } from "../../../src/diagnostics/monitor.ts";
import { type Names, show } from "../../../src/diagnostics/shown.ts";
import { expectRemedy, type Shown } from "../../support/diagnostics.ts";
import { serveApi } from "../../support/fakes/api.ts";

const NAMES: Names = { syntaxOf: () => "weft", shown: (text) => text };
afterEach(() => void vi.useRealTimers());

function monitored() {
  vi.useFakeTimers();
  const state = { current: [] as Diagnostic[], reported: [] as string[] };
  const monitor = new Monitor({
    read: async () => state.current.map((one) => show(one, NAMES)),
    report: (action, { message }) => state.reported.push(`${action} ${message}`),
  });
  const next = async (...current: Diagnostic[]): Promise<string[]> => {
    state.current = current;
    await monitor.job.next();
    return state.reported.splice(0);
  };
  return { monitor, state, next };
}

const failing = (text: string): Diagnostic => diagnostic("job-failing", "copy")`${text}`;
const ofObject = diagnostic("host-unasked", "b")`b is silent`;

it("reports a diagnostic once, however its sentence changes, and each further one of its code and subject", async () => {
  const { next } = monitored();
  expect(await next(failing("until 1"))).toEqual(["raise until 1"]);
  expect(await next(failing("until 2"))).toEqual([]);
  expect(await next(failing("until 2"), failing("other"))).toEqual(["raise other"]);
  expect(await next(failing("other"))).toEqual(["clear until 2"]);
  expect(await next()).toEqual(["clear other"]);
});

it("leaves out an object's warning that only one reading has, unless a user has seen it", async () => {
  const { monitor, state, next } = monitored();
  expect([await next(ofObject), await next()]).toEqual([[], []]);
  await next(ofObject);
  await vi.advanceTimersByTimeAsync(5000);
  expect(state.reported.splice(0)).toEqual(["raise b is silent"]);
  expect(await next()).toEqual(["clear b is silent"]);
  state.current = [ofObject];
  await monitor.current();
  expect(state.reported).toEqual(["raise b is silent"]);
});

it("a job that keeps failing has a diagnostic until its cause is gone", async () => {
  const watch = new JobWatch({ warn: () => {}, error: () => {} }, () => false);
  let isFull = true;
  const copies = job("copies", () => isFull && Promise.reject(unavailable("the disk is full")), { everyMs: 5 });
  await expectRemedy(
    "job-failing",
    () => watch.warnings(),
    () => {
      isFull = false;
    },
  );
  await copies.end();
});

it("an object whose warnings can't be computed has a diagnostic instead, until it is removed", async () => {
  const api = await serveApi();
  try {
    await api.controller.networks.create({ name: "shop" });
    const { networks, sandboxes, services } = api.controller;
    const inspect: typeof networks.inspect = (id) =>
      networks.inspect(id).network.name === "shop" ? (null as never) : networks.inspect(id);
    const read = (): Diagnostic[] => inspectAll({ networks: { ...networks, inspect }, sandboxes, services }, null);
    const { text } = await expectRemedy("inspect-failed", read, () => networks.remove("shop"));
    expect(text).toMatch(/^cannot inspect network shop: /);
  } finally {
    await api.close();
  }
});

it("only notes that a host behind NAT can't be asked, unless it is down", async () => {
  let host = { name: "home", isSelf: false, place: null, isAway: true } as CalledHost;
  const read = async (): Promise<Shown[]> => (await ofCluster([host], [], NAMES)) as Shown[];
  expect(await read()).toMatchObject([{ code: "host-unasked", severity: "warning" }]);
  host = { ...host, isAway: false };
  expect(await read()).toMatchObject([{ code: "host-behind-nat", severity: "note" }]);
  const { steps } = await expectRemedy("host-behind-nat", read, () => {
    host = { ...host, isSelf: true };
  });
  expect(steps[0]!.text).toBe("weft status");
});

it("lists once what several hosts report, and names a host that doesn't answer until it does", async () => {
  const hosts = ["a", "b", "c"].map((name) => ({ name, isSelf: name === "a" }) as CalledHost);
  const own = [show(failing("it fails"), NAMES)];
  let isDown = true;
  const read = async () =>
    (await ofCluster(hosts, own, NAMES, async ({ name }) =>
      name === "c" && isDown ? Promise.reject(unavailable("it is down")) : own,
    )) as Shown[];
  expect(await read()).toMatchObject([
    { code: "job-failing", hosts: ["a", "b"] },
    { code: "host-unasked", hosts: ["c"] },
  ]);
  await expectRemedy("host-unasked", read, () => {
    isDown = false;
  });
});
