// Which new networks are encrypted, and which plain ones are refused. test/sim/late-encryption.test.ts has those from before the upgrade.
import { beforeEach, describe, expect, it, vi } from "vitest";
import { refusePublicPlain } from "../../../../../src/cluster/manager/public-plain.ts";
import type { NodeRow } from "../../../../../src/cluster/rows.ts";
import { withholdsPlain } from "../../../../../src/controller/plan/other-hosts.ts";
import { NO_GRANDFATHERING } from "../../../../../src/controller/state/grandfathering.ts";
import { parsePortSpec } from "../../../../../src/net/port-spec.ts";
import { DOCKER_NETWORK_LABEL } from "../../../../../src/records/roles.ts";
import { expectRemedy, sentences } from "../../../../support/diagnostics.ts";
import { ControlledCluster, type ControlledHost } from "../../../../support/sim/cluster-controllers.ts";

const MTU = "com.docker.network.driver.mtu";
const PLAIN = { encrypted: "false" };
const ROUTABLE = "100.0.0.2";

let cluster: ControlledCluster;
let a: ControlledHost;
let b: ControlledHost;

beforeEach(async () => {
  cluster = await ControlledCluster.of(2);
  [a, b] = cluster.hosts as [ControlledHost, ControlledHost];
});

const create = (name: string, more: object = {}) => cluster.finish(a.controller.networks.create({ name, driver: "overlay", ...more }));
const publish = (name: string, network: string, port: string) =>
  cluster.finish(a.controller.services.create({ name, networks: [{ network }], publish: [parsePortSpec(port)] }));
const warningsOf = ({ controller }: ControlledHost, network: string): string[] =>
  sentences(controller.networks.inspect(network).warnings).filter((text) => text.includes("encrypted"));

function inEngine(host: ControlledHost, name: string): { readonly encrypted: boolean; readonly mtuBytes: number } {
  const { network } = host.controller.networks.inspect(name);
  const { encrypted = false, mtuBytes } = host.datapath.all("domains").find(({ id }) => id === network.id)!;
  return { encrypted, mtuBytes };
}

/** Lets a see b at this address. Nothing is sent to it. */
function moveB(address: string): NodeRow {
  const [row] = a.host.cluster!.otherNodes();
  const moved: NodeRow = { ...row!, addresses: [address] };
  vi.spyOn(a.host.cluster!, "otherNodes").mockReturnValue([moved]);
  return moved;
}

describe("a cluster's new overlay", () => {
  it("is encrypted on all hosts", async () => {
    await create("shop");
    await cluster.settle();
    for (const host of [a, b]) expect(inEngine(host, "shop")).toEqual({ encrypted: true, mtuBytes: 1408 });
  });

  it("stays plain with encrypted=false, also over public addresses", async () => {
    moveB(ROUTABLE);
    await create("bulk", { options: PLAIN });
    await cluster.compare();
    expect(inEngine(a, "bulk")).toEqual({ encrypted: false, mtuBytes: 1450 });
    expect(warningsOf(a, "bulk")).toEqual([]);
  });

  it("is refused if its MTU only fits without encryption", async () => {
    await expect(create("shop", { options: { [MTU]: "1450" } })).rejects.toThrow(/MTU 1450 .* leaves 1408 .* encrypted=false has room/);
    await create("shop", { options: { [MTU]: "1450", ...PLAIN } });
    expect(inEngine(a, "shop").mtuBytes).toBe(1450);
  });

  it("gets a smaller MTU instead if it is Docker's", async () => {
    await create("shop", { options: { [MTU]: "1450" }, labels: { [DOCKER_NETWORK_LABEL]: "0".repeat(64) } });
    expect(inEngine(a, "shop")).toEqual({ encrypted: true, mtuBytes: 1408 });
  });
});

describe("the network ingress", () => {
  it("is encrypted, even for a service on a plain network", async () => {
    await create("bulk", { options: PLAIN });
    await publish("web", "bulk", "8000:80");
    await cluster.settle();
    for (const host of [a, b]) expect(inEngine(host, "ingress")).toEqual({ encrypted: true, mtuBytes: 1408 });
  });

  it("doesn't warn of a static peer without keys, which can't take part in it", async () => {
    await create("bulk", { options: PLAIN });
    await publish("web", "bulk", "8000:80");
    await cluster.finish(a.controller.peers.add("192.0.2.77", 0, undefined));
    expect(warningsOf(a, "ingress")).toEqual([]);
  });

  it("stays plain if a user wants that, and names the hosts that it doesn't reach", async () => {
    await create("ingress", { ingress: true, enableIpv6: true, options: PLAIN });
    await create("bulk", { options: PLAIN });
    await publish("web", "bulk", "8000:80");
    const c = await cluster.joinRoaming();
    await cluster.compare();
    expect(inEngine(a, "ingress").encrypted).toBe(false);
    expect(warningsOf(a, "ingress")).toEqual([expect.stringMatching(`members on ${c.host.name} .*--ingress`)]);
    expect(warningsOf(c, "ingress")).toEqual([expect.stringContaining(`members on ${a.host.name}, ${b.host.name} from this host`)]);
  });
});

describe("a routed network without the option", () => {
  const routed = (options: object = {}) => create("pods", { driver: "routed", options });

  it("is plain within a LAN", async () => {
    await routed();
    await cluster.compare();
    expect(b.controller.networks.inspect("pods").encrypted).toBe(false);
    expect(warningsOf(b, "pods")).toEqual([]);
  });

  it.each(["", "false"])("is refused between public addresses, unlike one with encrypted=%j", async (encrypted) => {
    moveB(ROUTABLE);
    await expect(routed()).rejects.toThrow(`hosts ${a.host.name} and ${b.host.name} unencrypted over the public address ${ROUTABLE}`);
    expect(a.host.cluster!.networks()).toEqual([]);
    await routed({ encrypted });
    expect(warningsOf(a, "pods")).toEqual([]);
  });

  it("sends nothing to a host that gets a public address later, unless all of them are from before the upgrade", async () => {
    const network = await routed();
    const moved = moveB(ROUTABLE);
    const { cluster: rows } = a.host;
    expect(withholdsPlain({ cluster: rows!, grandfathering: NO_GRANDFATHERING }, network, moved)).toBe(true);
    expect(withholdsPlain({ cluster: rows!, grandfathering: { predates: () => true } }, network, moved)).toBe(false);
    const joinedLater = { predates: (_: string, time?: string): boolean => time !== "later" };
    expect(withholdsPlain({ cluster: rows!, grandfathering: joinedLater }, network, { ...moved, joinedAt: "later" })).toBe(true);
  });

  it.each([0, 1])("is then created again with option %i of its warning", async (at) => {
    await routed();
    moveB(ROUTABLE);
    await expectRemedy(
      "encryption-needed",
      () => a.controller.networks.inspect("pods").warnings,
      async ({ steps }) => {
        const [key, value = ""] = steps[at]!.text.replace("--opt ", "").split("=");
        await cluster.finish(a.controller.networks.remove("pods"));
        await routed({ [key!]: value });
      },
    );
    expect(a.controller.networks.inspect("pods").encrypted).toBe(at === 0);
  });
});

describe("a host that joins", () => {
  function join(addresses: readonly string[], more: object = {}): void {
    const view = a.host.cluster!;
    const networks = new Map(view.networks()!.map((one) => [one.id, one]));
    const nodes = new Map([view.node(view.self!.id)!].map((one) => [one.id, { ...one, addresses: [...one.addresses, "fd00::1"] }]));
    refusePublicPlain({ networks, nodes }, { addresses: [...addresses], clusterPort: 7946, ...more }, undefined);
  }

  it.each([ROUTABLE, "2a00:1450::2"])("at the public address %s is refused because of a routed network", async (address) => {
    await create("pods", { driver: "routed" });
    expect(() => join([address])).toThrow(
      `network pods would connect it with host ${a.host.name} unencrypted over the public address ${address}`,
    );
  });

  it("is admitted if that network has the option, or wouldn't send there", async () => {
    await create("pods", { driver: "routed", options: PLAIN });
    await create("shop");
    expect(() => join([ROUTABLE])).not.toThrow();
    await create("more", { driver: "routed" });
    expect(() => join(["192.0.2.9"])).not.toThrow();
    expect(() => join(["192.0.2.9", "2a00:1450::2"])).not.toThrow();
    expect(() => join([ROUTABLE], { isRoaming: true })).not.toThrow();
  });
});
