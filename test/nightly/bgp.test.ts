// The lines of `weft route config` in bird and in FRR, within the configurations that docs/routes.md shows. bird, FRR and GoBGP are the routers, and their
// own tables say what has been announced.
// @reads docs/routes.md
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { afterAll, beforeAll, expect, test } from "vitest";
import { ROOT } from "../../src/base/paths.ts";
import { Daemon, eventually } from "../support/daemon.ts";
import { type Host, Lab } from "../support/hosts.ts";
import { Bird, Frr, GoBgp, type Speaker } from "../support/topologies/routers.ts";

const MODES = ["ipv4", "ipv6"].flatMap((family) => ["-o", `com.docker.network.bridge.gateway_mode_${family}=routed`]);
/** The links to the routers. The host is .1, and the router .254. */
const LINKS = ["192.0.2", "198.51.100", "203.0.113"];

const [, section = ""] = readFileSync(join(ROOT, "docs/routes.md"), "utf8").split("## Routers (BGP)");
/** The blocks that are no commands. */
const [ofBird = "", ofFrr = ""] = [...section.matchAll(/^```(\w*)\n([\s\S]*?)^```$/gm)]
  .filter(([, language]) => language === "")
  .map(([, , text]) => text);
const onLink = (text: string, at: number): string => text.replaceAll("192.0.2", LINKS[at]!);
/** The example has one router, and the test three. */
const forAll = (example: string, part: RegExp, change = (text: string, _at: number): string => text): string =>
  example.replaceAll(part, (text) => LINKS.map((_, at) => change(onLink(text, at), at)).join("\n"));

const lab = new Lab();
let host: Host;
let daemon: Daemon;
let outside: Host;
const routers: Speaker[] = [];

beforeAll(async () => {
  host = await lab.host("w");
  const others: Host[] = [];
  for (const [at, link] of LINKS.entries()) {
    const other = await lab.host(`r${at}`);
    others.push(other);
    await lab.wire([host, `up${at}`, `${link}.1/24`, `fd0${at}:99::1/64`], [other, "eth0", `${link}.254/24`, `fd0${at}:99::254/64`]);
  }
  outside = others[0]!;
  // What isn't Weft's, and may not be announced.
  await host.ip("address add 10.99.0.1/24 dev up0\nroute add 10.98.0.0/24 via 10.99.0.2");
  const [bird, frr, gobgp] = [new Bird(lab, others[0]!), new Frr(lab, others[1]!), new GoBgp(lab, others[2]!)];
  routers.push(bird, frr, gobgp);
  await Promise.all([
    (async () => {
      daemon = await Daemon.start(lab, host);
      await daemon.must("cluster", "init", "--advertise-address", "192.0.2.1");
      await daemon.must("network", "create", "--subnet", "10.1.0.0/24", "--ipv6", "--subnet", "fd01::/64", ...MODES, "web");
      await daemon.must("network", "create", "--subnet", "10.3.0.0/24", "closed");
      await daemon.must("sandbox", "create", "--network", "web,ip=10.1.0.9,ip6=fd01::9", "-p", "80", "box");
    })(),
    bird.start(`router id 192.0.2.254;
      protocol device { }
      protocol kernel { ipv4 { export all; }; }
      protocol kernel { ipv6 { export all; }; }
      protocol bgp uplink { local 192.0.2.254 as 64512; neighbor 192.0.2.1 as 64513; ipv4 { import all; export none; }; ipv6 { import all; export none; }; }`),
    frr.start(`router bgp 64512
      no bgp ebgp-requires-policy
      neighbor 198.51.100.1 remote-as 64513
      address-family ipv6 unicast
      neighbor 198.51.100.1 activate`),
    gobgp.start(`[global.config]
      as = 64512
      router-id = "203.0.113.254"
      [[neighbors]]
      [neighbors.config]
      neighbor-address = "203.0.113.1"
      peer-as = 64513
      ${["ipv4", "ipv6"].map((family) => `[[neighbors.afi-safis]]\n[neighbors.afi-safis.config]\nafi-safi-name = "${family}-unicast"`).join("\n")}`),
  ]);
});
afterAll(() => lab.dispose());

async function announced(...subnets: string[]): Promise<void> {
  const heard = async (): Promise<string[][]> =>
    await Promise.all(routers.map(async (one) => [...(await one.subnets("ipv4")), ...(await one.subnets("ipv6"))]));
  const wanted = JSON.stringify(routers.map(() => subnets));
  await eventually(`the routers know ${subnets}`, async () => JSON.stringify(await heard()) === wanted).catch(async (error: Error) => {
    expect(await heard(), error.message).toEqual(routers.map(() => subnets));
  });
}

/** `load` gives the speaker the lines of `weft route config`. */
async function follows(load: () => Promise<unknown>): Promise<void> {
  await announced("10.1.0.0/24", "fd01::/64");
  const server = lab.background(await daemon.enter("box"), ["python3", "-m", "http.server", "--bind", "::", "80"]);
  for (const address of ["10.1.0.9", "[fd01::9]"])
    await eventually(
      `${address} answers`,
      async () => (await outside.execute(["curl", "-sf", "-m", "2", `http://${address}/`])).code === 0,
    );
  await server.end();
  await daemon.must("network", "create", "--subnet", "10.2.0.0/24", "more");
  await daemon.must("network", "expose", "more");
  await load();
  await announced("10.1.0.0/24", "10.2.0.0/24", "fd01::/64");
  await daemon.must("network", "rm", "more");
  await announced("10.1.0.0/24", "fd01::/64");
  // A range has room for five sandboxes.
  await daemon.must("network", "create", "-d", "routed", "--subnet", "10.244.0.0/24", "--host-prefix", "29", "pods");
  const boxes = Array.from({ length: 6 }, (_, n) => `pod${n}`);
  for (const name of boxes.slice(0, 5)) await daemon.must("sandbox", "create", "--network", "pods", name);
  await daemon.must("network", "expose", "pods");
  await load();
  await announced("10.1.0.0/24", "10.244.0.0/29", "fd01::/64");
  const startedMs = performance.now();
  await daemon.must("sandbox", "create", "--network", "pods", boxes[5]!);
  await announced("10.1.0.0/24", "10.244.0.0/29", "10.244.0.8/29", "fd01::/64");
  const knownMs = performance.now() - startedMs;
  await daemon.must("sandbox", "rm", boxes[5]!);
  const removedMs = performance.now();
  await daemon.must("route", "rm", "10.244.0.8/29");
  await announced("10.1.0.0/24", "10.244.0.0/29", "fd01::/64");
  // Both take under a second, but include programs that ask the routers, which a busy machine delays.
  expect(Math.max(knownMs, performance.now() - removedMs)).toBeLessThan(10_000);
  for (const name of boxes.slice(0, 5)) await daemon.must("sandbox", "rm", name);
  await daemon.must("network", "rm", "pods");
}

test("bird announces what the host exposes, and nothing else", async () => {
  const bird = new Bird(lab, host);
  const load = async (): Promise<string> => bird.write("weft.conf", await daemon.must("route", "config", "bird"));
  const example = ofBird.replace("/etc/bird/weft.conf", await load());
  await bird.start(forAll(example, /^protocol bgp[\s\S]*?^}/gm, (text, at) => text.replace("bgp uplink", `bgp uplink${at}`)));
  await follows(async () => [await load(), await bird.reload()]);
  await bird.end();
});

test("so does FRR", async () => {
  const frr = new Frr(lab, host);
  const load = async (): Promise<string> => await frr.load(frr.write("weft.conf", await daemon.must("route", "config", "frr")));
  // By default it waits five seconds for further changes.
  const atOnce = ofFrr.replace("\n", "\n bgp route-map delay-timer 1\n");
  await frr.start(forAll(atOnce, /^.*192\.0\.2\.254.*$/gm));
  await load();
  await follows(load);
  await frr.end();
});
