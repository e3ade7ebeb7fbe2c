// Namespaces of Kubernetes on one node: policies of one can't take the room of the others'.
import { describe, expect, it } from "vitest";
import { policyGroups } from "../../../src/policy/policies.ts";
import { needsOf, overShare, policiesWithout } from "../../../src/policy/shares.ts";
import type { Station, StationNetwork } from "../../../src/policy/stations.ts";
import type { PolicyPeer, PolicyRecord, Selector } from "../../../src/records/policies.ts";
import { networkKey } from "../../../src/store/keys.ts";
import { GROUP_MAX, RULE_MAX } from "../../../wasm/shared/limits.ts";
import { expectRemedy, sentences } from "../../support/diagnostics.ts";
import { startController } from "../../support/fakes/controller.ts";

const NAMESPACE = "namespace";
const station = (namespace: string, number: number): Station => ({
  ...{ isService: false, names: [`${namespace}-${number}`], addresses: [`10.0.${namespace.length}.${number}`] },
  label: (key) => (key === NAMESPACE ? namespace : null),
});
const pods = (selector: Selector): PolicyPeer => ({ kind: "sandboxes", selector });
const policy = (namespace: string, peers: readonly PolicyPeer[], ports = 1): PolicyRecord => ({
  ...{ name: `${namespace}/one`, createdAt: "", subject: { labels: { [NAMESPACE]: namespace } } },
  ingress: [{ peers, ports: Array.from({ length: ports }, (_, at) => ({ protocol: "tcp", first: at + 1, last: at + 1 })) }],
});
const block = (number: number): PolicyPeer => ({ kind: "prefix", prefix: `10.${number >> 8}.${number & 255}.0/24`, except: [] });

const stations = ["a", "bb"].flatMap((namespace) => Array.from({ length: 20 }, (_, at) => station(namespace, at)));
const network: StationNetwork = { id: "pods", label: () => null, stations: () => stations };
const over = (...policies: PolicyRecord[]): string[] =>
  overShare(
    needsOf(
      "pods",
      policies,
      policyGroups(network, policies, () => [network]),
      stations,
    ),
  ).map(({ namespace }) => namespace);
const many = <T>(length: number, make: (at: number) => T): T[] => Array.from({ length }, (_, at) => make(at));

const usual = policy("bb", [pods({ labels: { app: "web" } }), block(1)]);

describe("the namespace that needs most goes without", () => {
  it.each([
    [
      "selectors that select nobody",
      policy(
        "a",
        many(GROUP_MAX, (at) => pods({ labels: { b: String(at) } })),
      ),
    ],
    [
      "selectors that select all",
      policy(
        "a",
        many(RULE_MAX / 30, (at) => pods({ expressions: [{ key: "b", operator: "NotIn", values: [String(at)] }] })),
      ),
    ],
    ["addresses, for each of its pods", policy("a", many(RULE_MAX / 20, block))],
    ["ports, for each of its pods", policy("a", [block(1)], RULE_MAX / 20)],
  ])("because of %s", (_, greedy) => {
    expect(over(usual, greedy)).toEqual(["a"]);
    expect(policiesWithout([usual, greedy], new Set(["a"]))).toEqual([usual]);
  });
});

it("a namespace that no host has room for goes without, even if it is the only one, or the least of several", () => {
  const huge = (namespace: string) => policy(namespace, many(RULE_MAX / 10, block));
  expect(over(huge("a"))).toEqual(["a"]);
  expect(over(huge("a"), huge("bb"))).toEqual(["a", "bb"]);
});

it("and nobody while there is room, or where policies are those of one of Weft's networks", () => {
  expect(over(usual, policy("a", many(1000, block)))).toEqual([]);
  expect(over(usual, { ...policy("a", many(RULE_MAX, block)), name: "one" })).toEqual([]);
});

it("a group that several namespaces name takes its room once", () => {
  const all = pods({});
  const needs = (policies: PolicyRecord[]) =>
    needsOf(
      "pods",
      policies,
      policyGroups(network, policies, () => [network]),
      [],
    );
  expect(needs([policy("a", [all]), policy("bb", [all])])).toEqual(["a", "bb"].map((namespace) => ({ namespace, groups: 0.5, rules: 20 })));
});

it("a host closes the pods of that namespace, says so, and opens them when there is room", async () => {
  const before = await startController();
  const { id } = await before.controller.networks.create({ name: "pods", ipam: [{ subnet: "10.1.0.0/24" }] });
  const pod = (name: string) =>
    before.controller.sandboxes.create({ name, networks: [{ network: "pods" }], labels: { [NAMESPACE]: name, app: "web" } });
  const [a, bb] = [await pod("a"), await pod("bb")].map(({ endpoints }) => endpoints[0]!.endpoint.id);
  const restarted = async (policies: readonly PolicyRecord[]) => {
    const { value } = (await before.store.get(networkKey(id)))!;
    await before.store.commit({
      puts: [{ key: networkKey(id), value: { ...(value as object), policies: JSON.parse(JSON.stringify(policies)) } }],
    });
    const { controller, datapath } = await startController(before);
    await controller.restore();
    const rules = datapath.all("rules").filter(({ prefix }) => prefix === "10.0.1.0/24");
    return { warnings: controller.warnings(), open: [a, bb].map((port) => rules.some((one) => one.port === port)) };
  };
  const greedy = policy("a", [block(1)], RULE_MAX);
  let host = await restarted([usual, greedy]);
  expect({ ...host, warnings: sentences(host.warnings) }).toEqual({
    warnings: [expect.stringMatching(/^the policies of namespace a \(0 selectors, 49152 rules\) don't fit on this host/)],
    open: [false, true],
  });
  await expectRemedy(
    "rules-full",
    () => host.warnings,
    async () => {
      host = await restarted([usual, policy("a", [block(1)])]);
    },
  );
  expect(host).toEqual({ warnings: [], open: [true, true] });
});

it("a policy for which no host has room is refused at once", async () => {
  const { controller } = await startController();
  await controller.networks.create({ name: "lab" });
  const { createdAt: _, ...given } = policy("a", many(3, block), Math.ceil(RULE_MAX / 3) + 1);
  const apply = controller.policies.apply("lab", [{ ...given, name: "one" }], false);
  await expect(apply).rejects.toThrow(/policy one: each sandbox that it selects would need 49155 rules, but a host has 49152/);
});
