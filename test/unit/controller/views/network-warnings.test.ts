// Warnings about networks on one host, with their remedies. test/nightly/docker-network-remedies.test.ts has Docker's and Compose's side.
import { afterEach, describe, expect, it, vi } from "vitest";
import { unavailable } from "../../../../src/base/errors.ts";
import type { CreateNetworkRequest } from "../../../../src/controller/types.ts";
import type { DhcpClient, Leased } from "../../../../src/dhcp/types.ts";
import { expectRemedy } from "../../../support/diagnostics.ts";
import { type Bench, startController } from "../../../support/fakes/controller.ts";
import { MemoryDatapath } from "../../../support/fakes/memory-datapath.ts";
import { SimCompose } from "../../../support/sim/sim-compose.ts";

afterEach(() => void vi.restoreAllMocks());

describe("a macvlan network", () => {
  const LAN = { name: "lan", driver: "macvlan", options: { parent: "eth0" }, ipam: [{ subnet: "10.70.0.0/24" }] };

  /** `stations`: the MACs of other machines on the LAN, by their addresses. */
  async function onLan(request: Partial<CreateNetworkRequest> = {}, parts: Parameters<typeof startController>[0] = {}) {
    const { controller, namespaces } = await startController(parts);
    const stations = new Map<string, string>();
    const parent = Object.assign(namespaces.link(null, "eth0"), { up: true, addresses: ["10.70.0.200/24"] });
    await controller.restore();
    const watch = controller.lan.probeWith({
      holders: async ({ addresses }) => new Map([...stations].filter(([address]) => addresses.includes(address))),
      left: () => {},
    });
    await controller.networks.create({ ...LAN, ...request });
    const read = async () => {
      watch.doubtWarnings();
      await watch.check();
      return [...controller.networks.inspect("lan").warnings, ...controller.warnings()];
    };
    const recreate = async (more: Partial<CreateNetworkRequest>): Promise<void> => {
      await controller.networks.remove("lan");
      await controller.networks.create({ ...LAN, ...more });
    };
    return { controller, namespaces, stations, parent, read, recreate };
  }

  it("gets a parent", async () => {
    const { read, recreate } = await onLan({ options: { parent: "" } });
    await expectRemedy("parent-empty", read, ({ steps }) =>
      recreate({ options: Object.fromEntries([steps[0]!.text.slice(3).split("=")]) }),
    );
  });

  it("has a link when its parent is up", async () => {
    const { read, parent } = await onLan();
    parent.up = false;
    const { remedy } = await expectRemedy("parent-down", read, () => Object.assign(parent, { up: true }));
    expect(remedy).toBe("bring it up");
  });

  it("reaches the host's macvlan interface when the other network has mode bridge", async () => {
    const { controller, namespaces, read } = await onLan();
    const links = await namespaces.hostLinks();
    const shim = { ...links[1]!, index: 99, name: "shim", kind: "macvlan", parent: links[1]!.index };
    vi.spyOn(namespaces, "hostLinks").mockResolvedValue([...links, shim]);
    const other = async (macvlan_mode: string): Promise<void> => {
      await controller.networks.create({
        ...LAN,
        name: "other",
        options: { parent: "eth0", macvlan_mode },
        ipam: [{ subnet: "10.71.0.0/24" }],
      });
      await controller.sandboxes.create({ name: "web", networks: [{ network: "other" }] });
    };
    await other("private");
    await expectRemedy("macvlan-mode-conflict", read, async () => {
      await controller.sandboxes.remove("web", true);
      await controller.networks.remove("other");
      await other("bridge");
    });
  });

  it.each([{ ipam: [{ subnet: "10.70.0.0/24", gateway: "10.70.0.254" }] }, { internal: true }])(
    "whose gateway is this host is created with %j",
    async (more) => {
      const { read, parent, recreate } = await onLan();
      parent.addresses = ["10.70.0.1/24"];
      const { steps } = await expectRemedy("lan-no-router", read, () => recreate(more));
      expect(steps.map(({ text }) => text)).toEqual(["--gateway", "--internal"]);
    },
  );

  it("without a subnet is created with the LAN's", async () => {
    const { read, recreate } = await onLan({ ipam: [] });
    await expectRemedy("lan-no-router", read, ({ steps }) =>
      recreate({ ipam: [{ subnet: steps[0]!.text.replace("--subnet ", ""), gateway: "10.70.0.1", ipRange: "10.70.0.64/27" }] }),
    );
  });

  it("gives a sandbox another address if a machine has its own", async () => {
    const { controller, stations, read } = await onLan();
    const { endpoints } = await controller.sandboxes.create({ name: "web", networks: [{ network: "lan" }] });
    stations.set(endpoints[0]!.endpoint.ipv4!, "02:00:00:00:00:77");
    await expectRemedy("lan-address-conflict", read, async ({ steps }) => {
      expect(steps.map(({ text }) => text)).toEqual(["weft network disconnect lan web", "weft network connect lan web"]);
      await controller.sandboxes.disconnect("web", "lan", false);
      await controller.sandboxes.connect("web", { network: "lan" });
    });
  });

  it("renews an expired lease when the DHCP server is back", async () => {
    let isUp = true;
    const lease = (): Leased => ({
      ...{ address: "10.70.0.50/24", server: "10.70.0.1", serverMac: "02:00:00:00:00:01", router: "10.70.0.1", routes: [] },
      ...{ renewMs: Date.now() + 30_000, rebindMs: Date.now() + 50_000, endMs: Date.now() + 60_000 },
    });
    const dhcp: DhcpClient = {
      acquire: async () => (isUp ? lease() : Promise.reject(unavailable("no DHCP server answers"))),
      renew: async () => (isUp ? lease() : null),
      release: async () => {},
    };
    const { controller, read } = await onLan({ options: { parent: "eth0", "weft.dhcp": "true" } }, { options: { dhcp } });
    await controller.sandboxes.create({ name: "web", networks: [{ network: "lan" }] });
    const later = (): Promise<void> => {
      vi.spyOn(Date, "now").mockReturnValue(Date.now() + 120_000);
      return controller.lan.renewLeases();
    };
    isUp = false;
    await later();
    await expectRemedy("lease-expired", read, () => {
      isUp = true;
      return later();
    });
  });
});

describe("what the host refuses when the daemon starts", () => {
  /** `refused`: how the change begins that fails. */
  async function broken(refused: string) {
    const first = await startController();
    await first.controller.networks.create({ name: "lab" });
    await first.controller.sandboxes.create({ name: "web", networks: [{ network: "lab" }] });
    const { store, namespaces } = first;
    let daemon: Bench;
    const restart = async (isFixed: boolean): Promise<void> => {
      const datapath = new MemoryDatapath(namespaces);
      datapath.onChange = (what) => {
        if (!isFixed && what.includes(refused)) throw new Error("no room");
      };
      daemon = await startController({ store, namespaces, datapath });
      await daemon.controller.restore();
    };
    await restart(false);
    return { read: () => daemon.controller.warnings(), fix: () => restart(true) };
  }

  it("works after the next start, if it is a network", async () => {
    const { read, fix } = await broken("network/");
    expect(await expectRemedy("network-broken", read, fix)).toMatchObject({ text: "network lab doesn't work on this host: no room" });
  });

  it("works after the next start, if it is an interface", async () => {
    const { read, fix } = await broken("endpoint/");
    expect(await expectRemedy("interface-broken", read, fix)).toMatchObject({ remedy: "Fix that, and restart the daemon" });
  });
});

it("lets a sandbox discover devices when its allowlist is gone", async () => {
  const { controller } = await startController();
  await controller.networks.create({ name: "home", options: { "weft.discover": "lan" } });
  const create = (more: object) => controller.sandboxes.create({ name: "hub", networks: [{ network: "home" }], ...more });
  await create({ egress: ["example.com"] });
  const read = () => controller.sandboxes.warnings(controller.sandboxes.inspect("hub").sandbox);
  await expectRemedy("discovery-blocked", read, () => controller.sandboxes.remove("hub", true).then(() => create({})));
});

it("has a policy for a Compose service again when it is written for the new name", async () => {
  const bench = await startController();
  const { controller } = bench;
  await controller.restore();
  const { id } = await controller.networks.create({ name: "shop" });
  const compose = new SimCompose(bench);
  const protect = (name: string) => {
    const subject = { labels: { "com.docker.compose.project": "shop", "com.docker.compose.service": name } };
    return controller.policies.apply(id, [{ name: "db", subject, ingress: [] }], false);
  };
  await compose.up("shop", { db: {} }, { external: "shop" });
  await protect("db");
  await compose.up("shop", { postgres: { "weft.service": "postgres" } }, { external: "shop" });
  await expectRemedy(
    "policy-orphaned",
    () => controller.networks.inspect(id).warnings,
    () => protect("postgres"),
  );
});
