// Which problems notify.url hears about. test/unit/history/notifier.test.ts has when they are posted.
import { expect, it } from "vitest";
import { troublesOf } from "../../../src/daemon/notices.ts";
import { diagnostic } from "../../../src/diagnostics/diagnostic.ts";
import { show } from "../../../src/diagnostics/shown.ts";
import { ControlledCluster } from "../../support/sim/cluster-controllers.ts";

const accepted = { has: ({ object }: { readonly object: string }): boolean => object === "wiki" };

it("has the errors of the status and the hosts that are down, but no minor warnings or notes", async () => {
  const hosts = await ControlledCluster.of(1, false, true);
  const [manager, worker] = [hosts.hosts[0]!, await hosts.joinWorker()];
  const last = [
    diagnostic("domain-certificate", "shop.example.com")`its certificate isn't renewed`,
    diagnostic("disk-full")`the disk is full`,
    diagnostic("domain-unencrypted", "shop")`a warning`,
    diagnostic("door-ports-unused")`a note`,
  ].map((one) => show(one, manager.controller.names));
  const cluster = manager.host.cluster!;
  const texts = (): string[] | undefined => troublesOf({ monitor: { last }, accepted, cluster })?.map(({ text }) => text);
  await hosts.settle();
  expect(texts()).toEqual(["its certificate isn't renewed", "the disk is full"]);
  worker.host.crash();
  await hosts.compare();
  expect(texts()).toEqual(["its certificate isn't renewed", "the disk is full", "host host2 doesn't answer"]);
  expect(troublesOf({ monitor: { last: null }, accepted, cluster })).toBeNull();
});

it("has no short-lived host", () => {
  const nodes = () => [{ node: { name: "ci", isShortLived: true }, state: "down" }] as never;
  expect(troublesOf({ monitor: { last: [] }, accepted, cluster: { self: { id: "", isManager: true }, nodes } })).toEqual([]);
});

it("has urgent warnings with the command that accepts them, and keeps their text on one line", () => {
  const last = [
    diagnostic("domain-bypassed", "shop")`a port is open`,
    diagnostic("domain-bypassed", "wiki")`another one`,
    diagnostic("label-idle", "a")`a sleep timer`,
    diagnostic("label-idle", "b", { isUrgent: true })`a password`,
    diagnostic("domain-target-down", "*.example.org")`no answer`,
    diagnostic("notify-failed")`no server`,
    diagnostic("settings-refused")`${"log\n\u001b[2J"} is unknown`,
  ].map((one) => show(one, { syntaxOf: () => "weft", shown: (text) => text }));
  const troubles = troublesOf({ monitor: { last }, accepted, cluster: { self: null, nodes: () => [] } })!;
  expect(troubles.filter(({ isAccepted }) => !isAccepted).map(({ message }) => message)).toEqual([
    "a port is open. To accept this warning: weft warning accept domain-bypassed shop",
    "a password. To accept this warning: weft warning accept label-idle b",
    "no answer. To accept this warning: weft warning accept domain-target-down '*.example.org'",
    String.raw`log\n\x1b[2J is unknown`,
  ]);
});
