// Runs the commands of the guides on stock machines (test/support/manual/pages.ts), and expects what the pages show. The remaining pages
// are run by journey-tutorial.test.ts and cluster-theft-domains.test.ts, and by pages.test.ts and clouds.test.ts of test/e2e.
// `npm test -- test/nightly/pages.test.ts -u` writes new output into the pages, and `-t dns.md` runs one.
// @needs etcd
// @reads docs/
import { afterAll, expect, it, onTestFinished, vi } from "vitest";
import { Lab } from "../support/hosts.ts";
import { MANUAL_PAGES } from "../support/manual/documents.ts";
import { OMISSIONS } from "../support/manual/not-run/all.ts";
import { blocksOf, expectShown, type PageHost, run, type Step, typed } from "../support/manual/pages.ts";
import { SETUPS } from "../support/manual/setups/all.ts";
import { PROGRAM as ETCD, etcdServer } from "../support/programs/etcd-server.ts";
import { StockLan } from "../support/stock/stock-lan.ts";
import { StockMachine } from "../support/stock/stock-machine.ts";

vi.setConfig({ testTimeout: 600_000, hookTimeout: 100_000 });

const PAGES = MANUAL_PAGES.filter((name) => !["nat.md", "sandboxes.md", "theft.md", "tutorial.md"].includes(name)).map(
  (name) => `docs/${name}`,
);

const WITHOUT_COMMANDS = PAGES.filter((path) => OMISSIONS[path]?.hasNoCommands);

/** They have 192.0.2.1 to 192.0.2.3. */
const HOSTS = ["a", "b", "c"];

/** For pages that need Weft alone. */
const sharedLab = new Lab();
afterAll(() => sharedLab.dispose());
let shared: Promise<readonly StockMachine[]> | undefined;

const pageHost = (host: StockMachine): PageHost => ({
  type: (command) => host.system.run("sh", "-c", `exec 2>&1; cd /share; ${command}`),
});

/** Removes everything that Weft created on the host, its settings, all firewall rules, and the IPv6 address that a page adds. */
const CLEAR = `systemctl stop weft.service weft.socket weft-docker.socket
ip address flush dev eth0 to 2001:db8::1
weft daemon --purge -y
nft flush ruleset
echo '{}' > /etc/weft/weft.json
systemctl start weft || { systemctl status weft; exit 1; }`;

/** Boots machines with Weft, and with the other programs that pages use. */
async function boot(lab: Lab, names: readonly string[], hasDocker: boolean): Promise<readonly StockMachine[]> {
  await etcdServer();
  const lan = await StockLan.start(lab);
  const machines = await Promise.all(names.map((name) => StockMachine.boot(lan, name)));
  const etcd = machines[0]!.system.give(ETCD);
  const prepare = async (machine: StockMachine): Promise<void> => {
    await machine.install("nftables", "dnsmasq-base");
    await machine.shell(`ln -s ${etcd} /usr/local/bin`);
    if (hasDocker) await machine.installDocker();
    await machine.installWeft();
  };
  await Promise.all(machines.map(prepare));
  return machines;
}

/** Returns hosts on which Weft has nothing yet. */
async function hostsFor(path: string, steps: readonly Step[]): Promise<readonly StockMachine[]> {
  if (!SETUPS[path]?.hasDocker) {
    shared ??= boot(sharedLab, HOSTS, false);
    await Promise.all((await shared).map((host) => host.shell(CLEAR)));
    return await shared;
  }
  const lab = new Lab();
  onTestFinished(() => lab.dispose());
  const last = HOSTS.findLastIndex((name, at) => steps.some(({ host, command }) => host === name || command.includes(`192.0.2.${at + 1}`)));
  return await boot(lab, HOSTS.slice(0, last + 1), true);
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
