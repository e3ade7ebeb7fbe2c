// Weft's own overlays become encrypted when the cluster needs that, and other plain networks get warnings.
import { beforeEach, describe, expect, it, vi } from "vitest";
import type { NodeRow } from "../../../../../src/cluster/rows.ts";
import { parsePortSpec } from "../../../../../src/net/port-spec.ts";
import { DOOR_LABELS } from "../../../../../src/records/doors.ts";
import { expectRemedy, sentences } from "../../../../support/diagnostics.ts";
import { countingBytes } from "../../../../support/fakes/controller.ts";
import { ControlledCluster, type ControlledHost, startControlled } from "../../../../support/sim/cluster-controllers.ts";

let cluster: ControlledCluster;
let a: ControlledHost;
let b: ControlledHost;

beforeEach(async () => {
  cluster = await ControlledCluster.of(2);
  [a, b] = cluster.hosts as [ControlledHost, ControlledHost];
  await create("front");
});

const create = (name: string, more: object = {}) => cluster.finish(a.controller.networks.create({ name, driver: "overlay", ...more }));
const publish = (name: string, network: string, port: string) =>
  cluster.finish(a.controller.services.create({ name, networks: [{ network }], publish: [parsePortSpec(port)] }));
const ingress = ({ controller }: ControlledHost) => controller.networks.inspect("ingress");
const warningsOf = (network: string): readonly string[] =>
  sentences(a.controller.networks.inspect(network).warnings).filter((text) => text.includes("encrypted"));

/** Whether the engine encrypts `ingress`, and its MTU there. */
function inEngine(host: ControlledHost): [boolean, number] {
  const { encrypted = false, mtuBytes } = host.datapath.all("domains").find(({ id }) => id === ingress(host).network.id)!;
  return [encrypted, mtuBytes];
}
const [PLAIN, ENCRYPTED] = [
  [false, 1450],
  [true, 1408],
];

async function restart({ host }: ControlledHost): Promise<ControlledHost> {
  const started = await cluster.finish(startControlled(host, countingBytes()));
  await cluster.compare();
  return started;
}

/** Lets a see b at this address. Nothing is sent to it. */
function moveB(address: string): void {
  const [row] = a.host.cluster!.otherNodes();
  const moved: NodeRow = { ...row!, addresses: [address] };
  vi.spyOn(a.host.cluster!, "otherNodes").mockReturnValue([moved]);
}
const ROUTABLE = "100.0.0.2";

describe("the network ingress", () => {
  it("is plain within one private network, and encrypted on all hosts when one joins from behind a NAT", async () => {
    await publish("web", "front", "8000:80");
    await cluster.compare();
    expect([a, b].map(inEngine)).toEqual([PLAIN, PLAIN]);
    const published = b.nat.published;
    const plans: number[] = [];
    b.nat.onApply = ({ publications }) => void plans.push(publications.length);
    const c = await cluster.joinRoaming();
    await cluster.settle();
    expect([a, b, c].map(inEngine)).toEqual([ENCRYPTED, ENCRYPTED, ENCRYPTED]);
    expect([b.nat.published, plans.includes(0), warningsOf("ingress")]).toEqual([published, false, []]);
    expect(published).not.toEqual([]);
  });

  it.each<[string, () => unknown]>([
    ["a host is behind a NAT", () => cluster.joinRoaming()],
    ["a host has a routable address", () => moveB(ROUTABLE)],
    ["two hosts have no address family in common", () => moveB("fd00::2")],
  ])("is created encrypted if %s", async (_, arrange) => {
    await arrange();
    await publish("web", "front", "8000:80");
    expect(ingress(a).encrypted).toBe(true);
  });

  it("is encrypted before a service on an encrypted network gets its port", async () => {
    await publish("web", "front", "8000:80");
    await create("vault", { options: { encrypted: "" } });
    expect((await publish("safe", "vault", "8001:80")).ingressWarnings).toEqual([]);
    expect(inEngine(a)).toEqual(ENCRYPTED);
  });

  it("is encrypted on a host that was off at the time", async () => {
    await publish("web", "front", "8000:80");
    await cluster.settle();
    b.host.crash();
    await cluster.joinRoaming();
    await cluster.settle();
    expect([a, b].map(inEngine)).toEqual([ENCRYPTED, PLAIN]);
    expect(inEngine(await restart(b))).toEqual(ENCRYPTED);
  });

  it("stays plain if a user has created it, and names the hosts that it doesn't reach", async () => {
    await create("ingress", { ingress: true, enableIpv6: true });
    await publish("web", "front", "8000:80");
    const c = await cluster.joinRoaming();
    await cluster.compare();
    expect(inEngine(a)).toEqual(PLAIN);
    expect(warningsOf("ingress")).toEqual([expect.stringMatching(`members on ${c.host.name} .*--ingress --opt encrypted ingress`)]);
    expect(sentences(ingress(c).warnings)).toEqual([expect.stringContaining(`members on ${a.host.name}, ${b.host.name} from this host`)]);
  });
});

it("encrypts the network of the front doors, but no other", async () => {
  await create("doors", { labels: DOOR_LABELS });
  await cluster.joinRoaming();
  await cluster.settle();
  expect(["doors", "front"].map((name) => b.controller.networks.inspect(name).encrypted)).toEqual([true, false]);
});

it.each<[string, () => unknown]>([
  ["a host is behind a NAT", () => cluster.joinRoaming()],
  ["a host has a routable address", () => moveB(ROUTABLE)],
])("encrypts a user's new overlay if %s, unless it has encrypted=false", async (_, arrange) => {
  await arrange();
  await create("later");
  await create("plain", { options: { encrypted: "false" } });
  await cluster.settle();
  expect(["front", "later", "plain"].map((name) => b.controller.networks.inspect(name).encrypted)).toEqual([false, true, false]);
});

describe("a plain network", () => {
  it.each(["overlay", "routed"])("with driver %s warns of routable addresses, unless the user has chosen that", async (driver) => {
    const options = [{}, { encrypted: "false" }, { encrypted: "" }];
    for (const [at, one] of options.entries()) await create(`n${at}`, { driver, options: one });
    expect(warningsOf("n0")).toEqual([]);
    moveB(ROUTABLE);
    const text = expect.stringMatching(`network n0 isn't encrypted, and reaches ${b.host.name} over public .*--opt encrypted=false`);
    expect(["n0", "n1", "n2"].map(warningsOf)).toEqual([[text], [], []]);
  });

  it.each([0, 1])("is created again with option %i of its warning", async (at) => {
    await create("open");
    moveB(ROUTABLE);
    await expectRemedy(
      "network-unencrypted",
      () => a.controller.networks.inspect("open").warnings,
      async ({ steps }) => {
        const [key, value = ""] = steps[at]!.text.replace("--opt ", "").split("=");
        await cluster.finish(a.controller.networks.remove("open"));
        await create("open", { options: { [key!]: value } });
        moveB(ROUTABLE);
      },
    );
    expect(a.controller.networks.inspect("open").encrypted).toBe(at === 0);
  });

  it("warns of a static peer with a routable address", async () => {
    await create("other");
    for (const address of [ROUTABLE, "192.0.2.77"]) await cluster.finish(a.controller.peers.add(address, 0, "front"));
    expect(["front", "other"].map(warningsOf)).toEqual([[expect.stringContaining(`reaches ${ROUTABLE} over public addresses`)], []]);
  });
});
