// `weft map` with real doors and visitors: the map shows which names lead from the front door to which services.
import type { Browser, Page } from "playwright-core";
import { afterAll, beforeAll, expect, test } from "vitest";
import { cli } from "../support/cli.ts";
import type { Daemon } from "../support/daemon.ts";
import { DoorHosts, startMember, visitorAddress } from "../support/domains/door-hosts.ts";
import { Lab } from "../support/hosts.ts";
import { openMap, startBrowser } from "../support/map/map-browser.ts";
import { addressOf, join as joinCluster } from "../support/topologies/cluster-hosts.ts";

const lab = new Lab();
const stop = new AbortController();
const errors: string[] = [];
let doors: DoorHosts;
let [a, b, c] = [] as unknown as [Daemon, Daemon, Daemon];
let browser: Browser;
let visiting: Promise<void> | undefined;

/** Visits each site at each host. The certificates don't matter here. */
async function visitAll(): Promise<void> {
  for (const address of [0, 1, 2].map(addressOf))
    for (const site of ["shop.internal/", "shop.internal/api", "wiki.internal/"]) await doors.opened(address, `https://${site}`, "-k");
}

beforeAll(async () => {
  doors = await DoorHosts.start(lab, 3, { withCaddy: [0, 1] });
  [a, b, c] = doors.daemons as [Daemon, Daemon, Daemon];
  await joinCluster(doors.cluster);
  await a.must("node", "update", "--door", "on", "b");
  for (const network of ["shop", "office"]) await a.must("network", "create", "-d", "overlay", network);
  await a.must("service", "create", "--network", "shop", "--domain", "shop.internal,port=5000 new.example.com,port=5000", "web");
  await a.must("service", "create", "--network", "shop", "--domain", "shop.internal/api,port=5000", "api");
  await a.must("service", "create", "--network", "office", "--domain", "wiki.internal,port=5000", "wiki");
  await Promise.all([startMember(a, "web-1", "web"), startMember(c, "web-2", "web"), startMember(b, "api-1", "api")]);
  await startMember(c, "wiki-1", "wiki");
  await visitAll();
  visiting = (async () => {
    while (!stop.signal.aborted) await visitAll();
  })();
  browser = await startBrowser();
});
afterAll(async () => {
  stop.abort();
  await browser?.close();
  await Promise.allSettled([visiting]);
  await lab.dispose();
});

async function mapOf({ socket }: Daemon, ...flags: string[]): Promise<Page> {
  let url = "";
  const onOutput = (text: string): void => {
    url ||= /http:\S+/.exec(text)?.[0] ?? "";
  };
  void cli(["map", "--port", "0", "--no-open", ...flags], { socketPath: socket, interrupted: stop.signal, onOutput });
  await expect.poll(() => url).not.toBe("");
  return openMap(browser, url, { width: 1280, height: 800 }, errors);
}

// Host a is the manager, b a worker with a door, and c a worker without one.
test.each([
  { what: "the cluster", host: 0, flags: ["--cluster"] },
  { what: "a host with a door", host: 1, flags: [] },
  { what: "a host without a door", host: 2, flags: [] },
])("the map of $what shows visitors, the front door, and where names lead", async ({ host, flags }) => {
  const page = await mapOf(doors.daemons[host]!, ...flags);
  const map = page.getByRole("main");
  const details = page.getByRole("complementary", { name: "Details" });
  await details.getByText(/^Closed: .*has no address in DNS yet/).waitFor();
  await map.getByRole("heading", { name: "front door" }).getByRole("link").click();
  await details.getByText(`${visitorAddress()} → front door`).first().waitFor();
  await details.getByText("wiki.internal → wiki:5000").waitFor();
  await details
    .getByText(/^front door → (shop\/api|office\/wiki) 5000/)
    .first()
    .waitFor();
  await page.getByRole("combobox").fill("shop.internal/api");
  await page.keyboard.press("Enter");
  await details.getByRole("heading", { name: "shop/api", exact: true }).waitFor();
  expect(await details.getByText(/\.internal/).count()).toBe(1);
  expect(errors).toEqual([]);
  await page.close();
});

test("an open map follows changes of domains", async () => {
  const page = await mapOf(a);
  await page.getByRole("main").getByRole("link", { name: /^web/ }).click();
  await page.getByText(/^Closed: .*no address in DNS/).waitFor();
  await a.must("service", "update", "--domain-rm", "new.example.com", "--domain-add", "bücher.internal,port=5000", "web");
  await page.getByText("bücher.internal → web:5000").waitFor();
  await page.getByText(/^Closed: .*no address in DNS/).waitFor({ state: "detached" });
  await page.close();
});
