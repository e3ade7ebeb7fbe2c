// Weft's rules with the oldest and the newest nftables: they load, they change, and Weft understands the listings.
// @needs oldest-nftables partner:nftables:newest partner:docker:newest
import { spawnSync } from "node:child_process";
import { mkdtempSync, readdirSync, readFileSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { afterAll, beforeEach, describe, expect, it, onTestFinished } from "vitest";
import { ROOT } from "../../src/base/paths.ts";
import { changeSet } from "../../src/nat/change-set.ts";
import { foreignBlocks } from "../../src/nat/foreign-rules.ts";
import { Nft, ordered } from "../../src/nat/nft.ts";
import { type Rules, replacement, rulesOf } from "../../src/nat/rules.ts";
import { SAMPLE_OPENED, SAMPLE_PLAN } from "../../src/nat/sample-rules.ts";
import { shutPort } from "../../src/nat/shut-port.ts";
import { strictlyClosed } from "../../src/nat/strict-ports.ts";
import type { GatewayMode, NatNetwork, NatPlan, Publication } from "../../src/nat/types.ts";
import { firewallsOf } from "../../src/nat/walker/firewalls.ts";
import type { LinkInfo } from "../../src/ports/native.ts";
import { findLeftovers } from "../../src/purge/leftovers.ts";
import { WEFT } from "../support/daemon.ts";
import { ComposeProject, serverImage } from "../support/docker/compose-project.ts";
import { dockerHosts } from "../support/docker/docker-hosts.ts";
import { oldestNftables } from "../support/firewalls/oldest-nftables.ts";
import { allRulesets, REJECTION, rejectingLibrary } from "../support/firewalls/rulesets.ts";
import { testNamespaces } from "../support/namespaces.ts";
import { unpackPartner, withPartner } from "../support/packages/partners.ts";

const [OLDEST, NEWEST] = [await oldestNftables(), await unpackPartner("nftables", "newest")];
const DOCKER = await unpackPartner("docker", "newest");
const VERSIONS = [
  { name: "oldest", version: /v1\.0\.2 /, libraries: OLDEST, prefix: ["env", `PATH=${OLDEST}:${process.env.PATH}`] },
  {
    name: "newest",
    version: /v(?!1\.0\.|1\.1\.[0-6] )/,
    libraries: join(NEWEST, "lib/x86_64-linux-gnu"),
    prefix: await withPartner("nftables", "newest"),
  },
];

const TYPICAL = join(ROOT, "test/kernel/nat/rulesets");
const FIREWALL = `table inet firewalld {
  chain filter_INPUT { type filter hook input priority 10; policy drop; ct state established accept; udp dport 4500 counter accept; }
  chain filter_FORWARD { type filter hook forward priority 10; policy drop; iifname { "br-2", "br-3", "br-4" } accept; }
  chain filter_FORWARD_dnat { meta l4proto tcp ct original proto-dst 8081 counter accept; }
}`;

function network(n: number, mode: GatewayMode): NatNetwork {
  const family = (subnet: string) => ({ subnet, mode, masquerade: true, source: null });
  return { interfaceName: `br-${n}`, internal: false, ipv4: family(`10.0.${n}.0/24`), ipv6: family(`fd00:${n}::/64`) };
}

const [ADDRESS6, HOST6, PEER6] = ["fd00:1::2", "2001:db8::1", { address: "2001:db8::2", port: 4789 }];
const PORT4 = SAMPLE_PLAN.publications[0]!;
const PORT6: Publication = { ...PORT4, family: 6, hostAddress: "::", target: ADDRESS6 };
/** The sample, with elements in each set and map. */
const FULL: NatPlan = {
  ...SAMPLE_PLAN,
  isStrict: true,
  networks: [
    ...SAMPLE_PLAN.networks,
    { ...network(5, "routed"), exposed: ["2001:db8:9::/48"] },
    network(6, "nat-unprotected"),
    { ...network(7, "nat"), internal: true },
  ],
  publications: [PORT4, PORT6].flatMap((port): Publication[] => [
    port,
    { ...port, hostPort: 81, hostAddress: port.family === 4 ? "192.0.2.1" : HOST6 },
    { ...port, hostPort: 82, isShared: true },
    { ...port, hostPort: 9000, targetPort: 9000, count: 10 },
    { ...port, hostPort: 7000, count: 10, mode: "routed" },
  ]),
  beside: [...SAMPLE_PLAN.beside, { interfaceName: "br-1", address: ADDRESS6 }],
  masqueraded: [...SAMPLE_PLAN.masqueraded, ADDRESS6],
  dockerSources: [...SAMPLE_PLAN.dockerSources, ...[ADDRESS6, null].map((address) => ({ interfaceName: "br-5", address }))],
  unproxied: [PORT4, PORT6],
  stations: [...SAMPLE_PLAN.stations, { parent: "eth0", address: "2001:db8::3" }],
  departures: [...SAMPLE_PLAN.departures, { from: ADDRESS6, as: HOST6 }],
  standIns: [...SAMPLE_PLAN.standIns, { from: ADDRESS6, to: "fd00:3::9", as: "100::1:1:1" }],
  detours: [...SAMPLE_PLAN.detours, { from: ADDRESS6, to: PEER6.address, as: "fd00:3::9" }],
  near: [...SAMPLE_PLAN.near, { ...SAMPLE_PLAN.near[0]!, range: "fd00:2:0:0:1::/80" }],
  own: [...SAMPLE_PLAN.own, { address: "fd00:3::2", returns: true }],
  tunnels: [...SAMPLE_PLAN.tunnels, PEER6],
  tunnelEnds: [...SAMPLE_PLAN.tunnelEnds, { ...PEER6, address: HOST6 }],
  calls: [...SAMPLE_PLAN.calls, PEER6],
  judging: [...SAMPLE_PLAN.judging, ADDRESS6],
  hostAddresses: [...SAMPLE_PLAN.hostAddresses, HOST6],
};

const namespaces = testNamespaces();
afterAll(() => namespaces.removeAll());

describe.each(VERSIONS)("the $name nftables", ({ version, libraries, prefix }) => {
  let namespace: string;
  beforeEach(async () => {
    await namespaces.removeAll();
    namespace = await namespaces.create("nft");
  });

  const run = (argv: readonly string[], input = "", folder = libraries) =>
    spawnSync("nsenter", [`--net=${namespace}`, ...prefix, "env", `LD_LIBRARY_PATH=${folder}:${libraries}`, ...argv], {
      input,
      encoding: "utf8",
    });
  const nft = new Nft({
    async runNftables(commands, dryRun) {
      const { status, stdout, stderr } = run(["nft", "-s", ...(dryRun ? ["-c"] : []), "-f", "-"], commands);
      return { code: status ?? -1, output: stdout, error: stderr, generation: null };
    },
  });

  it("is the one that runs", () => expect(run(["nft", "-v"]).stdout).toMatch(version));

  it("loads every ruleset, and loads its listing again", async () => {
    expect(await nft.whyUnusable()).toBeNull();
    for (const text of [...allRulesets(), ...readdirSync(TYPICAL).map((name) => readFileSync(join(TYPICAL, name), "utf8"))]) {
      await nft.apply(`flush ruleset\n${text}\n`);
      await nft.apply(`flush ruleset\n${await nft.list("ruleset")}`);
    }
  });

  it("adds and deletes the elements of every set and map", async () => {
    const whole = rulesOf(FULL, { ...SAMPLE_OPENED, uplinks: { bridges: ["br0"], areVeths: false } })!;
    expect(whole.collections.flatMap(({ name, elements }) => (elements.length === 0 ? name : []))).toEqual([]);
    const empty: Rules = { ...whole, collections: whole.collections.map((one) => ({ ...one, elements: [] })) };
    const listedAfter = async (commands: string): Promise<string> => {
      await nft.apply(commands);
      return ordered(await nft.listTable());
    };
    const [ofWhole, ofEmpty] = [await listedAfter(replacement(whole)), await listedAfter(replacement(empty))];
    expect(ofWhole).not.toBe(ofEmpty);
    expect(await listedAfter(changeSet(empty, whole)!)).toBe(ofWhole);
    expect(await listedAfter(changeSet(whole, empty)!)).toBe(ofEmpty);
  });

  it("lists Weft's gateways for the purge", async () => {
    await nft.apply(replacement(rulesOf(SAMPLE_PLAN, SAMPLE_OPENED)));
    const links = ["br-1", "eth0"].map((name) => ({ name, kind: "tun", running: false }) as LinkInfo);
    expect((await findLeftovers("/nonexistent", links, await nft.listTable())).gateways).toEqual(new Set(["br-1"]));
  });

  it("lists what another firewall blocks", async () => {
    await nft.apply(FIREWALL);
    const list = (what: string): Promise<string> => nft.list(what);
    expect([await list("table inet weft"), await list("chain inet firewalld absent")]).toEqual(["", ""]);
    const networks = SAMPLE_PLAN.networks.filter(({ transitName }) => transitName === undefined);
    expect(await foreignBlocks(networks, firewallsOf(list))).toMatchObject([{ interfaceNames: ["br-1"] }]);
    expect(await shutPort({ to: "192.0.2.1", port: 4789 }, firewallsOf(list))).toMatchObject({
      by: expect.stringContaining("filter_INPUT"),
    });
    expect(await shutPort({ to: "192.0.2.1", port: 4500 }, firewallsOf(list))).toBeNull();
    const ports = [8080, 8081].map((hostPort) => ({ ...PORT4, hostPort }));
    expect(await strictlyClosed(ports, list)).toMatchObject([{ port: { hostPort: 8080 } }]);
  });

  it("passes `weft doctor`, unless it lacks a word of the rules", () => {
    const folder = mkdtempSync(join(tmpdir(), `weft-t${process.pid}-nft-`));
    onTestFinished(() => rmSync(folder, { recursive: true }));
    const finding = (): unknown => {
      const { stdout } = run([WEFT, "--socket", join(folder, "none.sock"), "doctor", "--format", "json"], "", folder);
      return JSON.parse(stdout).find(({ Check }: { Check: string }) => Check === "nftables");
    };
    expect(finding()).toMatchObject({ Level: "ok" });
    rejectingLibrary(join(libraries, "libnftables.so.1"), folder);
    expect(finding()).toMatchObject({ Level: "problem", Finding: expect.stringContaining(REJECTION) });
    expect(run(["nft", "list", "tables"]).stdout).toBe("");
  });
});

it("a Compose project runs with the newest library", { timeout: 180_000 }, async () => {
  const world = await dockerHosts(1, [], `${NEWEST}:${DOCKER}`);
  onTestFinished(() => world.end());
  const host = world.hosts[0]!;
  await Promise.all([host.startWeft(), host.startDocker()]);
  expect((await host.machine.do(["nft", "-v"])).stdout).toMatch(VERSIONS[1]!.version);
  await serverImage(host, "server", 80);
  const file = `services: { web: { image: server, hostname: shop, ports: ["8080:80"] } }\nnetworks: { default: { driver: weft } }`;
  await new ComposeProject(host, "shop", file).run("up", "-d");
  const visit = ["curl", "-s", "-m", "3", "--noproxy", "*", `http://${host.address}:8080/hostname`];
  await expect.poll(async () => (await host.machine.do(visit)).stdout, { timeout: 20_000 }).toBe("shop\n");
  expect((await host.machine.do(["nft", "list", "map", "inet", "weft", "weft_anywhere4"])).stdout).toContain("8080");
  expect(JSON.parse(await host.weft("status", "--format", "json")).Warnings).toEqual([]);
});
