// Which errors notify.url hears about. test/unit/history/notifier.test.ts has when they are posted.
import { expect, it } from "vitest";
import { troublesOf } from "../../../src/daemon/notices.ts";
import { diagnostic } from "../../../src/diagnostics/diagnostic.ts";
import { show } from "../../../src/diagnostics/shown.ts";
import { ControlledCluster } from "../../support/sim/cluster-controllers.ts";

it("has the errors of the status and the hosts that are down, but no warnings or notes", async () => {
  const hosts = await ControlledCluster.of(1, false, true);
  const [manager, worker] = [hosts.hosts[0]!, await hosts.joinWorker()];
  const last = [
    diagnostic("domain-certificate", "shop.example.com")`its certificate isn't renewed`,
    diagnostic("disk-full")`the disk is full`,
    diagnostic("domain-unencrypted", "shop")`a warning`,
    diagnostic("door-ports-unused")`a note`,
  ].map((one) => show(one, manager.controller.names));
  const cluster = manager.host.cluster!;
  const texts = (): string[] | undefined => troublesOf({ monitor: { last }, cluster })?.map(({ text }) => text);
  await hosts.settle();
  expect(texts()).toEqual(["its certificate isn't renewed", "the disk is full"]);
  worker.host.crash();
  await hosts.compare();
  expect(texts()).toEqual(["its certificate isn't renewed", "the disk is full", "host host2 doesn't answer"]);
  expect(troublesOf({ monitor: { last: null }, cluster })).toBeNull();
});

it("has no short-lived host", () => {
  const nodes = () => [{ node: { name: "ci", isShortLived: true }, state: "down" }] as never;
  expect(troublesOf({ monitor: { last: [] }, cluster: { self: { id: "", isManager: true }, nodes } })).toEqual([]);
});
