// The first example of each page in docs/ works on stock Debian 13, with no preparation that the page doesn't show
// (test/support/manual/setups). Each page gets new machines. `-t dns.md` runs one. pages.test.ts runs the rest of the pages, on hosts
// that are prepared for them.
// @needs image:traefik image:pihole/pihole
// @reads docs/
import { readFileSync } from "node:fs";
import { basename, join } from "node:path";
import { expect, it, onTestFinished, vi } from "vitest";
import { ROOT } from "../../src/base/paths.ts";
import { Lab } from "../support/hosts.ts";
import { MANUAL_PAGES } from "../support/manual/documents.ts";
import { OMISSIONS } from "../support/manual/not-run/all.ts";
import { type Block, exampleOf, expectShown, isComposeFile, type PageHost, run, type Step } from "../support/manual/pages.ts";
import { SETUPS } from "../support/manual/setups/all.ts";
import { WAITING } from "../support/manual/setups/preparations.ts";
import type { Example, Machines } from "../support/manual/setups/setup.ts";
import { StockLan } from "../support/stock/stock-lan.ts";
import { StockMachine } from "../support/stock/stock-machine.ts";

vi.setConfig({ testTimeout: 400_000 });

const PAGES = MANUAL_PAGES.filter((name) => {
  const { hasNoExample, cannotRun } = OMISSIONS[`docs/${name}`] ?? {};
  return !hasNoExample && cannotRun === undefined;
});
const EXAMPLES: Readonly<Record<string, Example>> = Object.fromEntries(
  Object.entries(SETUPS).flatMap(([path, { firstExample }]) => (firstExample === undefined ? [] : [[basename(path), firstExample]])),
);

/** The reader saves a Compose file, and starts it. */
function stepsOf(block: Block): readonly Step[] {
  if (!isComposeFile(block)) return block.steps;
  return [{ host: "a", command: `cat > compose.yaml <<'END'\n${block.text}END\ndocker compose up -d`, shown: null }];
}

async function boot(names: readonly string[], { withoutWeft }: Example): Promise<Machines> {
  const lab = new Lab();
  onTestFinished(() => lab.dispose());
  const lan = await StockLan.start(lab);
  const machines: StockMachine[] = [];
  for (const name of names) {
    const machine = await StockMachine.boot(lan, name);
    // The reader answers apt's question.
    await machine.system.must("sh", "-c", `echo 'APT::Get::Assume-Yes "true";' > /etc/apt/apt.conf.d/yes`);
    machines.push(machine);
  }
  if (!withoutWeft) await Promise.all(machines.map((machine) => machine.installWeft()));
  return [machines[0]!, ...machines.slice(1)];
}

function pageHost(machine: StockMachine, machines: Machines, { asUser, instead = {} }: Example): PageHost {
  return {
    async type(command) {
      const special = Object.entries(instead).find(([start]) => command.startsWith(start))?.[1];
      if (special === undefined)
        return await (asUser ? machine.type(command) : machine.system.run("bash", "--login", "-c", `exec 2>&1; cd /share; ${command}`));
      await special(machines, command);
      return { code: 0, output: "" };
    },
  };
}

it.each(Object.entries(EXAMPLES))("prepares and replaces only what %s shows", (page, { section, before = {}, instead = {} }) => {
  expect(PAGES).toContain(page);
  const text = readFileSync(join(ROOT, "docs", page), "utf8").replaceAll(/\s+/g, " ");
  expect(Object.keys(before).filter((words) => !text.includes(words))).toEqual([]);
  const blocks = exampleOf(page, section?.heading);
  expect(blocks).not.toEqual([]);
  const commands = blocks.flatMap(({ steps }) => steps).map(({ command }) => command);
  expect(Object.keys(instead).filter((start) => !commands.some((command) => command.startsWith(start)))).toEqual([]);
});

it.each(PAGES)("runs the first example of %s", async (page) => {
  const example = EXAMPLES[page] ?? {};
  const written = exampleOf(page, example.section?.heading).flatMap(stepsOf);
  const steps = example.showsFault ? written.map((step) => ({ ...step, shown: null })) : written;
  const names = [...new Set(steps.map(({ host }) => host))].sort();
  const machines = await boot(names, example);
  for (const prepare of Object.values(example.before ?? {})) await prepare(machines);
  const hosts = Object.fromEntries(machines.map((machine, at) => [names[at], pageHost(machine, machines, example)]));
  await expectShown(`docs/${page}`, await run(steps, hosts));
  await example.after?.(machines);
  // A command may succeed, and leave something that doesn't work.
  for (const host of Object.values<PageHost>(hosts)) {
    const health = async (): Promise<string> => (await host.type("weft status && weft ps")).output;
    await expect.poll(health, WAITING).toMatch(/^state +serving(?!.*(\nwarning|exited))/is);
  }
});
