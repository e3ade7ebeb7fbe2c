// When Weft has chains in iptables, where, and what they accept. nightly/docker-firewalls.test.ts has the real programs.
import { describe, expect, it } from "vitest";
import { DockerChain, SETTLED_MS } from "../../../src/nat/docker-chain.ts";
import { type FilterTable, type Iptables, parseFilter } from "../../../src/nat/iptables.ts";
import { type Layout, layoutOf } from "../../../src/nat/iptables-rules.ts";
import type { NatNetwork, NatPlan, Publication } from "../../../src/nat/types.ts";

const ipv4 = { subnet: "10.1.0.0/24", mode: "nat" as const, masquerade: true, source: null };
const network = (interfaceName: string, internal = false): NatNetwork => ({ interfaceName, internal, ipv4, ipv6: null });
const port: Publication = {
  ...{ protocol: "tcp", family: 4, hostAddress: "0.0.0.0", hostPort: 8080, count: 1 },
  ...{ interfaceName: "br-a", mode: "nat", target: "10.1.0.2", targetPort: 80 },
};
const plan: NatPlan = {
  networks: [network("br-a"), network("br-closed", true), network("br+")],
  publications: [port, ...[8082, 8081].map((hostPort): Publication => ({ ...port, hostPort, isOfDocker: true }))],
  relays: [],
  dockerSources: [{ interfaceName: "br-a", address: "10.1.0.2" }],
};
const DOCKER = ["-j DOCKER-USER", "-o docker0 -j DOCKER", "-i docker0 ! -o docker0 -j ACCEPT"];
const UFW = "-A ufw-before-forward -j ufw-user-forward";

const table = (policy: string, forward: readonly string[], more = "") =>
  parseFilter(`:FORWARD ${policy} [0:0]\n:ufw-before-forward - [0:0]\n${forward.map((rule) => `-A FORWARD ${rule}\n`).join("")}${more}`);

it("accepts only what passes a gateway, and leaves Docker's bridges to Docker", () => {
  expect(layoutOf(plan, 4, table("DROP", DOCKER))).toEqual({
    forward: [...DOCKER, "-j WEFT-FORWARD"],
    chains: new Map([["WEFT-FORWARD", ["-o br-a -j ACCEPT", "-o docker0 -j RETURN", "-i br-a -j ACCEPT"]]]),
  });
});

it("has no chains if the policy isn't Docker's, or if no network has the family", () => {
  expect(layoutOf(plan, 4, table("DROP", [])).chains.size).toBe(0);
  expect(layoutOf(plan, 4, table("ACCEPT", DOCKER)).chains.size).toBe(0);
  expect(layoutOf(plan, 6, table("DROP", DOCKER)).chains.size).toBe(0);
});

it("moves behind Docker's rules, and opens only Docker's ports there", () => {
  const { forward, chains } = layoutOf(plan, 4, table("ACCEPT", ["-j WEFT-DOCKER", ...DOCKER, "-s 192.0.2.9/32 -j DROP"]));
  expect(forward).toEqual([...DOCKER, "-j WEFT-DOCKER", "-s 192.0.2.9/32 -j DROP"]);
  expect(chains.get("WEFT-DOCKER")).toEqual([
    "-d 10.1.0.2 -o br-a -m conntrack --ctstate RELATED,ESTABLISHED -j ACCEPT",
    "-o br-a -m conntrack --ctstate DNAT --ctproto 6 --ctorigdstport 8081:8082 -j ACCEPT",
    "-o docker0 -j RETURN",
    "-i br-a -m conntrack --ctstate DNAT --ctdir REPLY -j ACCEPT",
    "-s 10.1.0.2 -i br-a -j ACCEPT",
  ]);
});

it("opens no port while ufw reloads, and its chains are empty", () => {
  const forward = [...DOCKER, "-j ufw-before-forward"];
  const loaded = layoutOf(plan, 4, table("DROP", forward, UFW));
  expect(loaded.chains.get("WEFT-FORWARD")).not.toContain("-o br-a -j ACCEPT");
  expect(layoutOf(plan, 4, table("DROP", forward), { isUfwOn: true })).toEqual(loaded);
});

it("allows outbound IPv6 under ufw if Docker only has rules for IPv4, except to Docker's bridges", () => {
  const dual = { ...plan, networks: [{ ...network("br-a"), ipv6: { ...ipv4, subnet: "fd00::/64" } }] };
  const ofIpv4 = table("DROP", DOCKER, ":DOCKER-ISOLATION-STAGE-1 -\n-A DOCKER-ISOLATION-STAGE-1 ! -s 10.2.0.0/16 -o br-inner -j DROP");
  const ufw = table("DROP", ["-j ufw-before-forward"], UFW);
  expect(layoutOf(dual, 6, ufw).chains.size).toBe(0);
  expect(layoutOf(dual, 6, ufw, { ipv4: ofIpv4 }).chains.get("WEFT-FORWARD")?.slice(1)).toEqual([
    "-o br-inner -j RETURN",
    "-o docker0 -j RETURN",
    "-i br-a -j ACCEPT",
  ]);
});

it("doesn't take the lock of legacy iptables while ufw is changing the table", async () => {
  let [nowMs, writes, present] = [0, 0, table("DROP", DOCKER)];
  const iptables: Iptables = { hasLegacy: (family) => family === 4, read: async () => present, change: async () => void writes++ };
  const chain = new DockerChain({ iptables, nft: { list: async () => "" }, isWanted: true, clock: { monotonicMs: () => nowMs } });
  const writesAfter = async (ms: number, forward: readonly string[], followed = plan): Promise<number> => {
    [nowMs, writes, present] = [nowMs + ms, 0, table("DROP", [...DOCKER, ...forward], UFW)];
    chain.changed();
    await chain.follow(followed);
    return writes;
  };
  expect(await writesAfter(0, [])).toBe(1);
  expect(await writesAfter(SETTLED_MS, ["-j ufw-before-forward"])).toBe(0);
  expect(chain.isWaiting).toBe(true);
  expect(await writesAfter(SETTLED_MS, ["-j ufw-before-forward"])).toBe(1);
  expect(await writesAfter(0, [], { ...plan })).toBe(1);
});

describe.each([4, 6] as const)("with ufw, in IPv%i", (family) => {
  const dual: NatPlan = {
    networks: [{ ...network("br-a"), ipv6: { ...ipv4, subnet: "fd00::/64" } }],
    publications: [{ ...port, family, hostAddress: family === 4 ? "0.0.0.0" : "::", isOfDocker: true }],
    relays: [],
    dockerSources: [{ interfaceName: "br-a", address: null }],
  };
  const OTHERS = `:INPUT DROP\n-A INPUT -j DROP\n${UFW}`;
  const CHAIN = `:DOCKER-FORWARD -\n${OTHERS}`;
  const RUNNING = table("DROP", ["-j DOCKER-USER", "-j DOCKER-FORWARD", "-j ufw-before-forward"], CHAIN);
  const WITHOUT_DOCKER = layoutOf(dual, family, table("DROP", ["-j ufw-before-forward"], OTHERS)).chains;

  /** Returns the rules that Weft writes if both families have this table. */
  async function written(present: FilterTable, docker: { isOnNftables?: boolean; isOff?: boolean } = {}): Promise<string[]> {
    const lines: string[] = [];
    const iptables: Iptables = {
      hasLegacy: () => false,
      read: async () => present,
      change: async (variant, more) => void (variant.family === family && lines.push(...more)),
    };
    const list = async (what: string): Promise<string> =>
      !what.includes("docker-bridges") ? "policy drop" : docker.isOnNftables ? `table ${what.slice("chain ".length)}` : "";
    await new DockerChain({ iptables, nft: { list }, isWanted: true, isDockerFirewallOff: () => docker.isOff === true }).follow(dual);
    return lines.filter((line) => line.startsWith("-A WEFT-"));
  }
  const linesOf = (chains: Layout["chains"]): string[] => [...chains].flatMap(([name, rules]) => rules.map((rule) => `-A ${name} ${rule}`));
  const BYPASS = "-A WEFT-DOCKER -o br-a -m conntrack --ctstate DNAT --ctproto 6 --ctorigdstport 8080 -j ACCEPT";

  it("opens nothing for the jump that Docker leaves when it switches to nftables", async () => {
    const left = table("DROP", ["-j DOCKER-USER", "-j ufw-before-forward"], OTHERS);
    expect(await written(left)).toEqual(linesOf(WITHOUT_DOCKER));
  });

  it("opens nothing for saved rules of a Docker that uses nftables", async () => {
    expect(await written(RUNNING, { isOnNftables: true })).toEqual(linesOf(WITHOUT_DOCKER));
  });

  it("keeps its rules while a starting Docker moves its jump", async () => {
    expect(await written(RUNNING)).toContain(BYPASS);
    expect(await written(table("DROP", ["-j DOCKER-USER", "-j ufw-before-forward"], CHAIN))).toEqual(await written(RUNNING));
  });

  it("leaves ports to INPUT if Docker has turned its rules off, and outbound traffic to those that it has left", async () => {
    const lines = await written(RUNNING, { isOff: true });
    expect(lines.filter((line) => line.includes("8080"))).toEqual([expect.stringMatching(/^-A WEFT-FORWARD .* -j WEFT-INPUT$/)]);
    expect(lines).toContain("-A WEFT-DOCKER -i br-a -j ACCEPT");
  });
});
