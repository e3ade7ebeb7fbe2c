// Which problems notify.url hears about. test/unit/history/notifier.test.ts has when they are posted.
import { expect, it } from "vitest";
import { troublesOf } from "../../../src/daemon/notices.ts";
import { diagnostic } from "../../../src/diagnostics/diagnostic.ts";
import { type Names, show } from "../../../src/diagnostics/shown.ts";

const NAMES: Names = { syntaxOf: () => "weft", shown: (text) => text };
const accepted = { has: ({ object }: { readonly object: string }): boolean => object === "wiki" };

it("has the errors of the status and the hosts that are down, but no minor warnings or notes", () => {
  const last = [
    diagnostic("domain-certificate", "shop.example.com")`its certificate isn't renewed`,
    diagnostic("disk-full")`the disk is full`,
    diagnostic("host-down", "b")`host b doesn't answer`,
    diagnostic("domain-unencrypted", "shop")`a warning`,
    diagnostic("door-ports-unused")`a note`,
  ].map((one) => show(one, NAMES));
  expect(troublesOf({ monitor: { last }, accepted })?.map(({ code }) => code)).toEqual(["domain-certificate", "disk-full", "host-down"]);
  expect(troublesOf({ monitor: { last: null }, accepted })).toBeNull();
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
  ].map((one) => show(one, NAMES));
  const troubles = troublesOf({ monitor: { last }, accepted })!;
  expect(troubles.filter(({ isAccepted }) => !isAccepted).map(({ message }) => message)).toEqual([
    "a port is open. To accept this warning: weft warning accept domain-bypassed shop",
    "a password. To accept this warning: weft warning accept label-idle b",
    "no answer. To accept this warning: weft warning accept domain-target-down '*.example.org'",
    String.raw`log\n\x1b[2J is unknown`,
  ]);
});
