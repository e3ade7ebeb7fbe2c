// Weft follows `"iptables": false` when Docker does.
import { expect, it } from "vitest";
import { firewallOffIn } from "../../../../src/docker/mirror/firewall-off.ts";
import { DEFAULT_SETTINGS, type DockerSettings } from "../../../../src/docker/mirror/settings.ts";

it("changes its answer when Docker has restarted, and neither at an edit nor while Docker is down", () => {
  let pid: number | null = null;
  let settings: DockerSettings = DEFAULT_SETTINGS;
  const isOff = firewallOffIn({ isRunning: () => pid !== null, pid: () => pid, settings: () => settings });
  const answersWith = (running: number | null, changed: Partial<DockerSettings>): boolean[] => {
    pid = running;
    settings = { ...DEFAULT_SETTINGS, ...changed };
    return [isOff(4), isOff(6)];
  };
  expect(answersWith(100, {})).toEqual([false, false]);
  expect(answersWith(100, { hasFirewall: false })).toEqual([false, false]);
  expect(answersWith(200, { hasFirewall: false })).toEqual([true, false]);
  expect(answersWith(null, {})).toEqual([true, false]);
  expect(answersWith(300, { hasIpv6Firewall: false })).toEqual([false, true]);
});
