// Seeded sequences of what operators do to a Compose project, with real Docker on three stock hosts. test/sim/projects.test.ts runs many
// more of them on fakes. After each step, the site has its password, the database its policy, and a staging copy is refused.

import { afterAll, beforeAll, expect, it, vi } from "vitest";
import { Lab } from "../support/hosts.ts";
import { random } from "../support/random.ts";
import { StockLan } from "../support/stock/stock-lan.ts";
import type { StockMachine } from "../support/stock/stock-machine.ts";
import { warningsOf } from "../support/stock/stock-projects.ts";
import {
  CLUSTER,
  compose,
  DOMAIN,
  expectSite,
  joinCluster,
  protect,
  reachesDb,
  shopFile,
  shopMachine,
  WAITING,
} from "../support/stock/stock-shop.ts";

vi.setConfig({ testTimeout: 300_000, hookTimeout: 400_000 });

const SEED = Number(process.env.WEFT_FUZZ_SEED ?? 1);
const dice = random(SEED);

const lab = new Lab();
let lan: StockLan;
/** The manager, and two workers that may deploy. */
let [a, b, c]: StockMachine[] = [];

/** The site runs on both workers, and the database on the second. */
const servicesOn = (machine: StockMachine): string => (machine === b ? "web guest" : "web db");
const up = (machine: StockMachine, flags = ""): Promise<string> => compose(machine, `up -d ${flags} ${servicesOn(machine)}`);
const nameOf = (machine: StockMachine): string => (machine === b ? "b" : "c");

const STEPS: Readonly<Record<string, (worker: StockMachine) => Promise<unknown>>> = {
  "down and up": async (worker) => [await compose(worker, "down"), await up(worker)],
  async "down and up everywhere"() {
    for (const worker of [b!, c!]) await compose(worker, "down");
    await Promise.all([up(b!), up(c!)]);
  },
  recreate: (worker) => up(worker, "--force-recreate"),
  async scale(worker) {
    await up(worker, "--scale web=3");
    await up(worker, "--scale web=1");
  },
  async "stop and prune"(worker) {
    await compose(worker, "stop");
    await worker.must("docker system prune --force");
    await up(worker);
  },
  async "drain and reboot"(worker) {
    await a!.must(`sudo weft node update --availability drain ${nameOf(worker)}`);
    await worker.system.reboot();
    await expect.poll(() => worker.must("docker ps -q | wc -l"), WAITING).toBe("2");
    await a!.must(`sudo weft node update --availability active ${nameOf(worker)}`);
  },
  async "a power cut without the manager"(worker) {
    const alone = worker.system.cutPower().then(() => expect.poll(() => worker.must("docker ps -q | wc -l"), WAITING).toBe("2"));
    await Promise.all([a!.system.cutPower(alone), alone]);
  },
  async "a staging copy"() {
    await a!.write("shop/compose.yaml", shopFile(CLUSTER, "staging.example.com"));
    expect((await a!.type("cd shop && docker compose up -d")).output).toContain("`weft project separate shop`");
    expect(await a!.must("docker ps -q")).toBe("");
    await compose(a!, "down");
  },
};

/** Each step once, in an order and on hosts that the seed chooses. */
const story = Object.keys(STEPS)
  .map((name) => ({ name, rank: dice.below(1000), worker: dice.pick(["b", "c"]) }))
  .sort((one, other) => one.rank - other.rank);

beforeAll(async () => {
  lan = await StockLan.start(lab);
  [a, b, c] = await Promise.all(["a", "b", "c"].map((name) => shopMachine(lan, name)));
  await lan.point(DOMAIN, a!.address);
  await a!.must("sudo weft cluster init");
  for (const worker of [b!, c!]) {
    await joinCluster(a!, worker, "--deploy");
    await worker.write("shop/compose.yaml", shopFile(CLUSTER));
    await worker.must("weft project share shop");
    await up(worker);
  }
});
afterAll(() => lab.dispose());

it("begins with a password and a policy", async () => {
  await protect(a!);
  await expect.poll(() => lan.visit(`https://${DOMAIN}/`), WAITING).toMatch(/401$/);
});

it.each(story)(`seed ${SEED}: $name on $worker`, async ({ name, worker }) => {
  await STEPS[name]!(worker === "b" ? b! : c!);
  await expectSite(lan);
  await expect.poll(() => reachesDb(b!, "web"), WAITING).toBe(true);
  expect(await reachesDb(b!, "guest")).toBe(false);
  for (const machine of [a!, b!, c!]) await expect.poll(() => warningsOf(machine), WAITING).toEqual([]);
  expect(await a!.must("weft project ls")).toMatch(/^shop +running +b, c +db, guest, web +1 password, 1 policy$/m);
});
