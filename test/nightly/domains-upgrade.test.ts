// A cluster of 0.7.0 with restricted sites is upgraded host by host. Its proxies keep working, and so do its open paths and ports.
// @needs release:dd7f5695
import { afterAll, beforeAll, expect, it } from "vitest";
import { Daemon } from "../support/daemon.ts";
import { fromStatus } from "../support/diagnostics.ts";
import { DoorHosts, serving, startMember } from "../support/domains/door-hosts.ts";
import { CURL } from "../support/domains/one-door.ts";
import { Lab } from "../support/hosts.ts";
import { earlierWeft } from "../support/packages/earlier.ts";
import { addressOf, hostOnLink } from "../support/topologies/cluster-hosts.ts";

const OFFICE = "203.0.113.7";
const SOON = { timeout: 60_000, interval: 300 };
const STATUS = [...CURL, "-o", "/dev/null", "-w", "%{http_code}"];
/** The first host of `DoorHosts` only lends its Caddy. */
const PLACES = [1, 2];

const lab = new Lab();
let doors: DoorHosts;
const hosts: { daemon: Daemon; options: { weft?: string } }[] = [];

const fromEachHost = (name: string, ...flags: readonly string[]): Promise<string[]> =>
  Promise.all(
    hosts.map(
      async ({ daemon }) => (await daemon.host.execute([...STATUS, "--connect-to", "::127.0.0.1:", ...flags, `https://${name}/`])).stdout,
    ),
  );
const throughProxies = (client: string): Promise<string[]> => fromEachHost("shop.internal", "-H", `X-Forwarded-For: ${client}`);

/** What a visitor outside `from=` gets at the site, at another service's path, and at the site's port. */
async function pastRestriction(): Promise<string[]> {
  const urls = ["https://office.internal/", "https://office.internal/api", `http://${addressOf(1)}:8080/`];
  const flags = [...STATUS, "--connect-to", `::${addressOf(1)}:`];
  return await Promise.all(urls.map(async (url) => (await doors.cluster.link.execute([...flags, url])).stdout));
}

async function expectProxiesWork(): Promise<void> {
  await expect.poll(() => throughProxies("192.168.1.7"), SOON).toEqual(["200", "200"]);
  expect(await throughProxies("198.51.100.7")).toEqual(["403", "403"]);
  await expect.poll(pastRestriction, SOON).toEqual(["403", "200", "200"]);
}

async function upgrade(at: number): Promise<void> {
  const { daemon, options } = hosts[at]!;
  await daemon.sigterm();
  delete options.weft;
  await daemon.start();
}

const codes = async (at: number): Promise<string[]> =>
  fromStatus(await hosts[at]!.daemon.must("status", "--format", "json")).map(({ code }) => code);

beforeAll(async () => {
  doors = await DoorHosts.start(lab, 1);
  const args = ["--set", `door.trust=${JSON.stringify(["127.0.0.1", ...PLACES.map((place) => addressOf(place))])}`];
  for (const place of PLACES) {
    const options = { nodeName: `h${place}`, weft: earlierWeft("dd7f5695"), args, env: { PATH: `${doors.pathOf(0)}:${process.env.PATH}` } };
    hosts.push({ daemon: await Daemon.start(lab, await hostOnLink(lab, doors.cluster.link, place, `h${place}`), options), options });
  }
  const [a, b] = hosts.map(({ daemon }) => daemon) as [Daemon, Daemon];
  await a.must("cluster", "init", "--advertise-address", addressOf(1));
  await b.must("cluster", "join", "--token", await a.must("cluster", "token", "manager", "-q"), addressOf(1));
  await a.must("network", "create", "-d", "overlay", "--opt", "encrypted", "shop");
  const sites = { web: `shop.internal,port=5000 office.internal,port=5000,from=${OFFICE}`, api: "office.internal/api,port=5000" };
  for (const [name, domains] of Object.entries(sites)) {
    await a.must("service", "create", "--network", "shop", "--domain", domains, name);
    await startMember(a, `${name}-1`, name, ...(name === "web" ? ["-p", "8080:5000"] : []));
  }
  await serving(a, "door", "door-h1", "door-h2");
}, 300_000);
afterAll(() => lab.dispose());

it("takes the hosts' programs for local under 0.7.0", async () => {
  await expectProxiesWork();
  expect(await fromEachHost("shop.internal")).toEqual(["200", "200"]);
}, 180_000);

it("names the front door that is still old, and keeps the proxies of both hosts working", async () => {
  await upgrade(1);
  await expectProxiesWork();
  await expect.poll(() => codes(1), SOON).toContain("door-outdated");
}, 180_000);

it("refuses the hosts' programs after the last upgrade, and warns of the old path and port", async () => {
  await upgrade(0);
  await expect.poll(() => fromEachHost("shop.internal"), SOON).toEqual(["403", "403"]);
  await expectProxiesWork();
  expect(await codes(0)).toEqual(expect.arrayContaining(["domain-path-unprotected", "domain-bypassed"]));
}, 180_000);
