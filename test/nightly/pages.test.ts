// Runs the commands of the guides on hosts with Weft's package (test/support/manual/pages.ts), and expects what the pages show. The gate runs the
// remaining pages, in pages.test.ts, clouds.test.ts and journey-tutorial.test.ts of test/e2e.
// `npm test -- test/nightly/pages.test.ts -u` writes new output into the pages, and `-t dns.md` runs one.
import { readdirSync } from "node:fs";
import { join } from "node:path";
import { afterAll, expect, it, onTestFinished, vi } from "vitest";
import { ROOT } from "../../src/base/paths.ts";
import { Lab } from "../support/hosts.ts";
import { OMISSIONS } from "../support/manual/not-run/all.ts";
import { blocksOf, expectShown, type PageHost, run, type Step, typed } from "../support/manual/pages.ts";
import { SETUPS } from "../support/manual/setups/all.ts";
import { clear, installedHosts } from "../support/packages/installed-hosts.ts";
import type { SystemdHost } from "../support/stock/systemd-host.ts";

vi.setConfig({ testTimeout: 600_000, hookTimeout: 100_000 });

const PAGES = readdirSync(join(ROOT, "docs"))
  .filter((name) => name.endsWith(".md") && !["nat.md", "recipes.md", "sandboxes.md", "tutorial.md"].includes(name))
  .map((name) => `docs/${name}`);

const WITHOUT_COMMANDS = PAGES.filter((path) => OMISSIONS[path]?.hasNoCommands);

/** They have 192.0.2.1 to 192.0.2.3. */
const HOSTS = ["a", "b", "c"];

/** For pages that need Weft alone. */
const sharedLab = new Lab();
afterAll(() => sharedLab.dispose());
let shared: Promise<readonly SystemdHost[]> | undefined;

const pageHost = (host: SystemdHost): PageHost => ({
  type: (command) => host.run("sh", "-c", `exec 2>&1; cd /share; ${command}`),
});

/** Returns hosts on which Weft has nothing yet. */
async function hostsFor(path: string, steps: readonly Step[]): Promise<readonly SystemdHost[]> {
  const programs = SETUPS[path]?.programs;
  if (programs === undefined) {
    shared ??= installedHosts(sharedLab, HOSTS);
    await Promise.all((await shared).map(clear));
    return await shared;
  }
  const lab = new Lab();
  onTestFinished(() => lab.dispose());
  const last = HOSTS.findLastIndex((name, at) => steps.some(({ host, command }) => host === name || command.includes(`192.0.2.${at + 1}`)));
  const hosts = await installedHosts(lab, HOSTS.slice(0, last + 1));
  for (const host of hosts) for (const add of programs) await add(host);
  return hosts;
}

it.each(WITHOUT_COMMANDS)("%s has no commands to run", (path) => {
  expect(blocksOf(path), "remove its hasNoCommands in test/support/manual/not-run").toEqual([]);
});

it.each(PAGES.filter((path) => !WITHOUT_COMMANDS.includes(path)))("%s shows what its commands print", async (path) => {
  const blocks = blocksOf(path);
  expect(blocks, "no commands were found: if the page has none, give it hasNoCommands in test/support/manual/not-run").not.toEqual([]);
  const assumed = new Map(Object.entries(SETUPS[path]?.assumed ?? {}));
  const scenes: Step[][] = [];
  for (const { section, steps } of blocks) {
    const before = assumed.get(section);
    if (scenes.length === 0 || before !== undefined)
      scenes.push(typed((before ?? "").trimStart()).map((step) => ({ ...step, shown: null })));
    assumed.delete(section);
    scenes.at(-1)!.push(...steps);
  }
  expect([...assumed.keys()], `these sections aren't on ${path}, or have no commands`).toEqual([]);

  const printed = new Map<Step, string>();
  for (const steps of scenes) {
    const [a, b, c] = (await hostsFor(path, steps)).map(pageHost);
    for (const [step, output] of await run(steps, { a: a!, b: b!, c: c! })) printed.set(step, output);
  }
  await expectShown(path, printed);
});
