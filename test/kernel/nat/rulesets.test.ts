// The whole ruleset of the host for typical networks, in files that people review: test/kernel/nat/rulesets/*.nft. After a change of the rules,
// `npm test -- test/kernel/nat/rulesets.test.ts -u` writes them, and their difference belongs to the commit.
//
// The controller makes each plan from what a user would type.
import { spawnSync } from "node:child_process";
import { expect, it } from "vitest";
import type { CnmController } from "../../../src/controller/controller.ts";
import { KeyMaterial } from "../../../src/datapath/key-material.ts";
import type { PeerSecret } from "../../../src/keys/key-service.ts";
import { replacement, rulesOf } from "../../../src/nat/rules.ts";
import type { NatPlan, Opened } from "../../../src/nat/types.ts";
import { parsePortSpec } from "../../../src/net/port-spec.ts";
import { countingBytes, startController } from "../../support/fakes/controller.ts";
import { MemoryNat } from "../../support/fakes/memory-nat.ts";

/** Rules that older kernels lack are in the files. */
const LINUX_6_12 = 6_012_000;

const BRIDGE = { "com.docker.network.bridge.name": "br-web" };
const IPV4 = { ipam: [{ subnet: "10.1.0.0/24" }] };
const IPV6 = { enableIpv4: false, enableIpv6: true, ipam: [{ subnet: "fd00:1::/64" }] };
const BOTH = { ipam: [...IPV4.ipam, ...IPV6.ipam] };

/** The random part of subnets that nobody has chosen (RFC 4193) is the same each time. */
const counting = countingBytes();
const randomBytes = (count: number): Uint8Array => (count === 5 ? new Uint8Array(count) : counting(count));

/** What forwards beside the networks: the host's uplink. */
const UPLINK: Opened = { ipv4: ["eth0"], ipv6: [], bridges: [] };
const UPLINKS: Opened = { ...UPLINK, ipv6: ["eth0"] };
const NONE: Opened = { ...UPLINK, ipv4: [] };

const on = (...networks: string[]) => ({ networks: networks.map((network) => ({ network })) });
const publish = (...ports: string[]) => ({ publish: ports.map(parsePortSpec) });

const SECRET: PeerSecret = { kind: "seed", seed: new KeyMaterial(new Uint8Array(32)), transport: "udp", localId: null, peerId: null };

/** The name of the file, what forwards, and what was done on the host. */
const CASES: readonly (readonly [string, Opened, (host: CnmController) => Promise<unknown>])[] = [
  ["bridge", UPLINKS, (host) => host.networks.create({ name: "web", options: BRIDGE, ...BOTH })],
  [
    "published-ports",
    UPLINKS,
    async (host) => {
      await host.networks.create({ name: "web", options: BRIDGE, ...BOTH });
      await host.sandboxes.create({
        name: "a",
        ...on("web"),
        ...publish("8080:80", "53:53/udp", "127.0.0.1:9000:90", "192.0.2.1:5353:53/udp"),
      });
    },
  ],
  [
    "overlay",
    UPLINKS,
    async (host) => {
      await host.networks.create({ name: "shop", driver: "overlay", ...IPV4 });
      await host.peers.add("192.0.2.2", undefined, undefined);
      await host.sandboxes.create({ name: "a", ...on("shop"), ...publish("8080:80") });
    },
  ],
  [
    "encrypted-overlay",
    UPLINKS,
    async (host) => {
      await host.networks.create({ name: "shop", driver: "overlay", options: { encrypted: "" }, ...IPV4 });
      await host.peers.add("192.0.2.2", undefined, "shop", SECRET);
      await host.sandboxes.create({ name: "a", ...on("shop") });
    },
  ],
  ["internal", NONE, (host) => host.networks.create({ name: "db", internal: true, options: BRIDGE, ...BOTH })],
  [
    "ipv6-alone",
    { ...UPLINKS, ipv4: [] },
    async (host) => {
      await host.networks.create({ name: "web", options: BRIDGE, ...IPV6 });
      await host.sandboxes.create({ name: "a", ...on("web"), ...publish("8080:80") });
    },
  ],
  [
    "several-networks",
    UPLINKS,
    async (host) => {
      const mode = { "com.docker.network.bridge.gateway_mode_ipv4": "routed" };
      await host.networks.create({ name: "web", options: BRIDGE, ...BOTH });
      await host.networks.create({
        name: "lan",
        options: { ...mode, "com.docker.network.bridge.name": "br-lan" },
        ipam: [{ subnet: "10.2.0.0/24" }],
      });
      await host.networks.create({
        name: "db",
        internal: true,
        options: { "com.docker.network.bridge.name": "br-db" },
        ipam: [{ subnet: "10.3.0.0/24" }],
      });
      await host.sandboxes.create({ name: "a", ...on("web", "db"), ...publish("8080:80") });
      await host.sandboxes.create({ name: "b", ...on("lan"), ...publish("9000:90") });
    },
  ],
  [
    "macvlan",
    UPLINK,
    async (host) => {
      await host.networks.create({ name: "lan", driver: "macvlan", options: { parent: "eth0" }, ipam: [{ subnet: "192.168.7.0/24" }] });
      await host.networks.create({ name: "web", options: BRIDGE, ...IPV4 });
      await host.sandboxes.create({ name: "a", ...on("web", "lan") });
    },
  ],
  [
    "service",
    UPLINK,
    async (host) => {
      await host.networks.create({ name: "web", options: BRIDGE, ...IPV4 });
      await host.services.create({ name: "shop", ...on("web"), ...publish("8080:80") });
    },
  ],
  // Docker makes the host forward everything for IPv4, so Weft has to open its interfaces for IPv6 alone.
  [
    "beside-docker",
    { ipv4: [], ipv6: ["docker0", "eth0"], bridges: ["docker0"] },
    (host) => host.networks.create({ name: "web", options: BRIDGE, ...BOTH }),
  ],
];

/** How many rules each chain has, and how many elements each set and map. */
function sizes(ruleset: string): Record<string, number> {
  const blocks = ruleset.matchAll(/^\s+((?:chain|set|map) \w+) \{\n([\s\S]*?)^\s+\}$/gm);
  return Object.fromEntries(
    Array.from(blocks, ([, name, body]) => {
      const elements = /elements = \{([^}]*)\}/.exec(body!)?.[1];
      const lines = body!
        .trim()
        .split("\n")
        .filter((line) => !/^\s*(type|flags) /.test(line));
      return [name, name!.startsWith("chain") ? lines.filter((line) => line !== "").length : (elements?.split(",").length ?? 0)];
    }),
  );
}

it.each(CASES)("%s", async (name, opened, prepare) => {
  const nat = new MemoryNat();
  const { controller } = await startController({ options: { nat, egress: true, randomBytes } });
  await prepare(controller);
  await expectFile(name, nat.plan, opened);
});

// Its network needs a cluster.
it("routed", async () => {
  const family = (subnet: string, range: string) => ({ subnet, ranges: [range], mode: "nat", masquerade: true, source: null }) as const;
  const families = { ipv4: family("10.244.0.0/16", "10.244.1.0/24"), ipv6: family("fd44::/56", "fd44:0:0:1::/64") };
  const near = ["10.244.2.0/24", "fd44:0:0:2::/64"].map((range) => ({ range, uplink: "eth0", interfaceName: "br-pods" }));
  const networks = [{ interfaceName: "br-pods", transitName: "rt-pods", internal: false, ...families }];
  await expectFile("routed", { networks, near, publications: [], relays: [] }, UPLINKS);
});

async function expectFile(name: string, plan: NatPlan, opened: Opened): Promise<void> {
  const remedy =
    "the host's rules have changed: if that is intended, run `npm test -- test/kernel/nat/rulesets.test.ts -u`, and review the difference";
  await expect(replacement(rulesOf(plan, opened, LINUX_6_12)), remedy).toMatchFileSnapshot(`rulesets/${name}.nft`);

  // This kernel may be older.
  const input = replacement(rulesOf(plan, opened));
  const load = "nft -f - && nft list ruleset";
  const { stdout, stderr } = spawnSync("unshare", ["--net", "sh", "-c", load], { input, encoding: "utf8" });
  expect(stderr).toBe("");
  expect(sizes(stdout)).toEqual(sizes(input));
  expect(sizes(stdout)).toMatchObject({ "chain weft_guard": 4, "set weft_sources6": expect.any(Number) });
}
