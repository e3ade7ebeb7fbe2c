// When Weft has a chain in Docker's firewall, and what it accepts. e2e/journey.test.ts has the real programs.
import { expect, it } from "vitest";
import { chainRules } from "../../../src/nat/docker-chain.ts";
import { parseFilter } from "../../../src/nat/iptables.ts";
import type { NatNetwork, NatPlan, Publication } from "../../../src/nat/types.ts";

const ipv4 = { subnet: "10.1.0.0/24", mode: "nat" as const, masquerade: true, source: null };
const network = (interfaceName: string, internal = false): NatNetwork => ({ interfaceName, internal, ipv4, ipv6: null });
const port: Publication = {
  ...{ protocol: "tcp", family: 4, hostAddress: "0.0.0.0", hostPort: 8080, count: 1 },
  ...{ interfaceName: "br-a", mode: "nat", target: "10.1.0.2", targetPort: 80 },
};
const plan: NatPlan = {
  networks: [network("br-a"), network("br-closed", true), network("br+")],
  publications: [port, { ...port, hostPort: 8081, isLent: true }],
  relays: [],
};
const DOCKER = "-A FORWARD -j DOCKER-USER\n-A FORWARD -o docker0 -j DOCKER\n";
const table = (policy: string, rules: string) => parseFilter(`:FORWARD ${policy} [0:0]\n:ufw-before-forward - [0:0]\n${rules}`);

it("accepts only what passes a gateway, and leaves Docker's bridges to Docker", () => {
  expect(chainRules(plan, 4, table("DROP", DOCKER))).toEqual(["-o br-a -j ACCEPT", "-o docker0 -j RETURN", "-i br-a -j ACCEPT"]);
});

it("is absent if the policy isn't Docker's, or if no network has the family", () => {
  expect(chainRules(plan, 4, table("DROP", ""))).toEqual([]);
  expect(chainRules(plan, 4, table("ACCEPT", DOCKER))).toEqual([]);
  expect(chainRules(plan, 6, table("DROP", DOCKER))).toEqual([]);
});

it("opens no port past ufw, except that of a sleeping container, which Docker opens too", () => {
  expect(chainRules(plan, 4, table("DROP", `${DOCKER}-A ufw-before-forward -j ufw-user-forward`))).toEqual([
    "-o br-a -m conntrack --ctstate RELATED,ESTABLISHED -j ACCEPT",
    "-o br-a -m conntrack --ctstate DNAT --ctproto 6 --ctorigdstport 8081 -j ACCEPT",
    "-o docker0 -j RETURN",
    "-i br-a -j ACCEPT",
  ]);
});

it("opens no port while ufw reloads, and its chains are empty", () => {
  const loaded = chainRules(plan, 4, table("DROP", `${DOCKER}-A ufw-before-forward -j ufw-user-forward`));
  expect(chainRules(plan, 4, table("DROP", DOCKER), true)).toEqual(loaded);
});
