// README.md and docs/sandboxes.md show what their commands print. Each page is run here on hosts of its own
// (test/support/manual/pages.ts). After a change, `npm test -- test/e2e/pages.test.ts -u` writes new output into the pages.
// test/nightly/pages.test.ts runs the others.
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { afterAll, expect, it } from "vitest";
import { ROOT } from "../../src/base/paths.ts";
import { Daemon } from "../support/daemon.ts";
import { Lab } from "../support/hosts.ts";
import { blocksOf, expectShown, type PageHost, run } from "../support/manual/pages.ts";

const lab = new Lab();
const folder = mkdtempSync(join(tmpdir(), `${lab.prefix}-pages-`));
afterAll(async () => {
  await lab.dispose();
  rmSync(folder, { recursive: true, force: true });
});

const pageHost = (daemon: Daemon): PageHost => ({
  async type(command) {
    const env = { PATH: `${join(ROOT, "bin")}:${process.env.PATH}`, WEFT_SOCKET: daemon.socket };
    const { code, stdout } = await daemon.host.execute(["sh", "-c", `exec 2>&1; cd "$0"; ${command}`, folder], { env });
    return { code, output: stdout.replaceAll(daemon.stateDir, "/var/lib/weft") };
  },
});

it.each(["README.md", "docs/sandboxes.md"])(
  "%s shows what its commands print",
  async (path) => {
    const hosts = [await lab.host(`a${path.length}`), await lab.host(`b${path.length}`)] as const;
    await lab.wire([hosts[0], "up0", "192.0.2.1/24"], [hosts[1], "up0", "192.0.2.2/24"]);
    // `weft cluster init` takes the address of the default route.
    for (const host of hosts) await host.ip("route add default via 192.0.2.254");
    const steps = blocksOf(path).flatMap((block) => block.steps);
    expect(steps).not.toEqual([]);
    const names = [...new Set(steps.map(({ host }) => host))];
    const daemons = await Promise.all(names.map((nodeName, at) => Daemon.start(lab, hosts[at]!, { nodeName })));
    await expectShown(path, await run(steps, Object.fromEntries(daemons.map((daemon, at) => [names[at], pageHost(daemon)]))));
  },
  120_000,
);
