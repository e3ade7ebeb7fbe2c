// The release's Debian package for arm64 on a Debian for arm64: apt finds what it depends on, systemd starts the daemon, and the first
// network of docs/sandboxes.md works there.
// @needs release-files arm64-disk
// @reads docs/sandboxes.md
import { join } from "node:path";
import { afterAll, beforeAll, expect, it, vi } from "vitest";
import { ROOT } from "../../src/base/paths.ts";
import { Lab } from "../support/hosts.ts";
import { inArm64, startArm64 } from "../support/machines/arm64-guest.ts";
import type { SystemGuest } from "../support/machines/system-guest.ts";
import { blocksOf, expectShown, run } from "../support/manual/pages.ts";
import { releaseOf, VERSION } from "../support/packages/release.ts";

// The release and the machine's disk are made if they aren't there.
vi.setConfig({ testTimeout: 3_600_000, hookTimeout: 3_600_000 });

const lab = new Lab();
let deb: string;
let guest: SystemGuest;

beforeAll(async () => {
  deb = join(releaseOf(ROOT), `weft_${VERSION}_arm64.deb`);
  guest = await startArm64(lab, await lab.host("a"));
});
afterAll(() => lab.dispose());

it("is installed by apt, and has a daemon at once", async () => {
  await guest.run(`apt-get install --yes ${inArm64(deb)}`);
  expect(await guest.run("dpkg --print-architecture; systemctl is-active weft.service weft.socket")).toBe("arm64\nactive\nactive");
  expect(await guest.run("weft status")).toMatch(/^state +serving/);
});

it("creates the first network of docs/sandboxes.md", async () => {
  const steps = blocksOf("docs/sandboxes.md")
    .filter(({ section }) => section === "Your first network")
    .flatMap((block) => block.steps);
  expect(steps.length).toBeGreaterThan(5);
  const host = { type: async (command: string) => ({ code: 0, output: await guest.run(command) }) };
  await expectShown("docs/sandboxes.md", await run(steps, { a: host }));
});

it("has sandboxes that reach each other by name, also after a reboot", async () => {
  await guest.run("weft network create --ipv6 talk; weft sandbox create --network talk one; weft sandbox create --network talk two");
  const ping = "weft exec one ping -4 -c 1 two; weft exec two ping -6 -c 1 one";
  expect((await guest.run(ping)).match(/ 1 received/g)).toHaveLength(2);
  await guest.reboot();
  await guest.run("weft status --wait 5m");
  expect((await guest.run(ping)).match(/ 1 received/g)).toHaveLength(2);
});
