// Which path each pair of hosts takes, in two clouds and two LANs that have the same private addresses.
import { afterAll, afterEach, beforeAll, expect, it, vi } from "vitest";
import { eventually } from "../support/daemon.ts";
import { Lab } from "../support/hosts.ts";
import {
  answers,
  inhabit,
  init,
  join,
  pairsOf,
  readable,
  shop,
  shown,
  shows,
  talkers,
  way,
  whole,
} from "../support/topologies/cloud-steps.ts";
import { CLUSTER_PORTS, Clouds, type Machine } from "../support/topologies/clouds.ts";
import type { LinkCapture } from "../support/traffic/link-capture.ts";

vi.setConfig({ testTimeout: 180_000, hookTimeout: 300_000 });

const MANAGER = "198.51.100.7";
const PUBLIC = { "aws-1": MANAGER, "aws-2": "198.51.100.8", "gcp-1": "198.51.100.137", "gcp-2": "198.51.100.138" } as const;
const HOME = "203.0.113.20";

const lab = new Lab();
let clouds: Clouds;
let machines: Machine[];
let internet: LinkCapture;
const named = (name: string): Machine => machines.find((one) => one.name === name)!;
const siteOf = ({ name }: Machine): string => name.split("-")[0]!;

beforeAll(async () => {
  clouds = await Clouds.create(lab);
  machines = await Promise.all([
    clouds.machine("aws", "aws-1", 5, { public: PUBLIC["aws-1"] }),
    clouds.machine("aws", "aws-2", 6, { public: PUBLIC["aws-2"] }),
    clouds.machine("gcp", "gcp-1", 5, { public: PUBLIC["gcp-1"] }),
    clouds.machine("gcp", "gcp-2", 6, { public: PUBLIC["gcp-2"] }),
    clouds.machine("home", "home-1", 10, { open: CLUSTER_PORTS }),
    clouds.machine("home", "home-2", 11, {
      open: [
        ["tcp/17946", 7946],
        ["udp/17946", 7946],
        ["udp/14500", 4500],
      ],
    }),
    clouds.machine("cafe", "laptop", 10),
  ]);
  internet = await clouds.capture();
  const token = await init(machines[0]!, "--advertise-address", MANAGER);
  const forwarded = ["--advertise-address", `${HOME}:17946`, "--advertise-esp-port", "14500"];
  for (const one of machines.slice(1)) await join(one, token, ...(one.name === "home-2" ? forwarded : []), `${MANAGER}:7946`);
  await shop(...machines);
});
afterEach(async () => {
  for (const { daemon } of machines) await daemon.law();
});
afterAll(() => lab.dispose());

it("knows the public address of each server, and none of the laptop", async () => {
  const wanted = { ...PUBLIC, "home-1": HOME, "home-2": HOME, laptop: "" };
  for (const [name, address] of Object.entries(wanted)) await shows(named("laptop"), named(name), "PublicAddress", address);
  const [{ PublicAddress }] = await named("gcp-1").daemon.json("node", "inspect", "home-2");
  expect(PublicAddress).toEqual({ Address: HOME, ClusterPort: 17946, EspPort: 14500, Name: "" });
});

it("shows private paths within a network, and public ones between networks", async () => {
  const ways = (of: (from: Machine, to: Machine) => Promise<string | undefined> | string): Promise<string[]> =>
    Promise.all(pairsOf(machines).map(async ([from, to]) => `${from.name} to ${to.name}: ${await of(from, to)}`));
  const wanted = await ways((from, to) => (siteOf(from) === siteOf(to) ? "private" : "public"));
  await expect.poll(() => ways(way), { timeout: 30_000, interval: 1000 }).toEqual(wanted);
  expect(await named("gcp-2").daemon.must("node", "ls")).toMatch(/ gcp-1 .* private$/m);
});

it.each([
  ["aws", "aws-1", "aws-2"],
  ["gcp", "gcp-1", "gcp-2"],
  ["home", "home-1", "home-2"],
] as const)("keeps the traffic within %s there", async (name, first, second) => {
  const [site, one, other] = [await clouds.site(name), named(first), named(second)];
  const capture = await site.capture();
  await whole("shop", [one, other]);
  const file = await capture.stop();
  expect(await talkers(file, "esp")).toEqual(
    expect.arrayContaining([`${one.address} > ${other.address}`, `${other.address} > ${one.address}`]),
  );
  expect(await talkers(file, `esp and ip.dst in {${site.publicOf(one)}, ${site.publicOf(other)}}`)).toEqual([]);
});

it("connects a plain network within each private network, and not between them", async () => {
  const members = ["aws-1", "aws-2", "gcp-1", "gcp-2"].map(named);
  const { stderr } = await members[0]!.daemon.cli(["network", "create", "-d", "overlay", "--opt", "encrypted=false", "plain"]);
  expect(stderr).toMatch(/gcp-1.*encrypted/s);
  await inhabit("plain", ...members);
  const capture = await (await clouds.site("gcp")).capture();
  for (const [from, to] of pairsOf(members).filter(([from, to]) => siteOf(from) === siteOf(to)))
    await eventually(`${from.name} reaches ${to.name}`, () => answers("plain", from, to));
  const apart = pairsOf(members).filter(([from, to]) => siteOf(from) !== siteOf(to));
  expect(await Promise.all(apart.map(([from, to]) => answers("plain", from, to)))).not.toContain(true);
  expect(await readable(await capture.stop()), "a capture would show plaintext").not.toEqual([]);
});

it("keeps a cloud's hosts connected while it is cut off from the internet", async () => {
  const gcp = await clouds.site("gcp");
  const [one, other] = [named("gcp-1"), named("gcp-2")];
  await gcp.cut();
  await shows(machines[0]!, one, "Status", "Down");
  for (const network of ["shop", "plain"]) expect(await answers(network, one, other), network).toBe(true);
  expect(await way(one, other)).toBe("private");
  await gcp.cut(false);
  await whole("shop", machines);
});

it("uses a relay while two public addresses can't reach each other", async () => {
  const [one, other] = [named("gcp-1"), named("home-1")];
  const ends = `{ ${PUBLIC["gcp-1"]}, ${HOME} }`;
  const rules = `table ip apart { chain forward { type filter hook forward priority 0; ip saddr ${ends} ip daddr ${ends} drop; }; }`;
  const takes = (wanted: string): Promise<unknown> =>
    eventually(`the path is ${wanted}`, async () => (await answers("shop", one, other)) && (await way(one, other)) === wanted, 60_000);
  await clouds.internet.must(["nft", rules]);
  await takes("by aws-1");
  expect(await shown(one, other, "PublicAddress")).toBe(HOME);
  await clouds.internet.must(["nft", "delete table ip apart"]);
  await takes("public");
});

it("has sent nothing readable over the internet, and nothing to or from a private address", async () => {
  const file = await internet.stop();
  expect(await readable(file)).toEqual([]);
  const all = await talkers(file);
  expect(all).toContain(`${PUBLIC["gcp-2"]} > ${PUBLIC["aws-2"]}`);
  expect(all.filter((pair) => /\b(172\.31|192\.168)\./.test(pair))).toEqual([]);
});
