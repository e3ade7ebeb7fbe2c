// `driver: weft` without further options starts on any host.

import pino from "pino";
import { describe, expect, it } from "vitest";
import type { Diagnostic } from "../../../../src/diagnostics/diagnostic.ts";
import { DataRoot, findRoot } from "../../../../src/docker/mirror/files/data-root.ts";
import { bridgesOf, forgetKinds } from "../../../../src/docker/networks/network-kinds.ts";
import { NetworkNames } from "../../../../src/docker/networks/network-names.ts";
import { DockerNetworks } from "../../../../src/docker/networks/networks.ts";
import { DockerRecords } from "../../../../src/docker/records.ts";
import { networkWarnings } from "../../../../src/docker/warnings.ts";
import type { NetworkRecord } from "../../../../src/records/records.ts";
import { partOf } from "../../../../src/store/part.ts";
import { expectRemedy, pasted, type Shown } from "../../../support/diagnostics.ts";
import { type Bench, startController } from "../../../support/fakes/controller.ts";
import { ControlledCluster, type ControlledHost } from "../../../support/sim/cluster-controllers.ts";

/** What every Docker chooses for its first project. */
const FIRST = "172.18.0.0/16";
const MTU = "com.docker.network.driver.mtu";

interface Docker {
  /** Creates the network of a project, as `docker compose up` does. */
  up(options?: Record<string, string>, subnet?: string): Promise<NetworkRecord>;
  /** The same, up to the first container of the network with this name. */
  start(name: string, options?: Record<string, string>, subnet?: string): Promise<NetworkRecord>;
  /** Asks for the last network's first endpoint. Null: Docker's API fails. */
  attach(name: string | null): Promise<NetworkRecord>;
  readonly records: DockerRecords;
  down(): Promise<object>;
  /** What `weft status` shows after a restart of the daemon. */
  warnings(): Promise<Diagnostic[]>;
}

const NO_FILES = new DataRoot(() => findRoot(null));

let projects = 0;

async function dockerOf({ controller: host, store }: Bench, finish = <T>(work: Promise<T>): Promise<T> => work): Promise<Docker> {
  const open = (): Promise<DockerRecords> => finish(DockerRecords.open(partOf(store, "docker/")));
  const records = await open();
  const networks = new DockerNetworks({ host, records, log: pino({ level: "silent" }), clusterPort: 7946 });
  let id = "";
  const docker: Docker = {
    records,
    async start(name, options, subnet) {
      await docker.up(options, subnet);
      return await docker.attach(name);
    },
    async attach(Name) {
      const get = async <T>(): Promise<T> => {
        if (Name === null) throw new Error("Docker is busy");
        return { Id: id, Name, Labels: { "com.docker.compose.project": Name.split("_")[0] } } as T;
      };
      await finish(new NetworkNames({ docker: { network: get, files: NO_FILES }, host, records, networks }).require(id));
      return await networks.find(id);
    },
    async up(options = {}, Pool = FIRST) {
      id = String(++projects).padEnd(64, "a");
      await finish(networks.create({ NetworkID: id, Options: { "com.docker.network.generic": options }, IPv4Data: [{ Pool }] }));
      return await networks.find(id);
    },
    down: () => finish(networks.delete(id)),
    warnings: async () => networkWarnings({ host, records: await open(), networkName: () => "shop_default" }),
  };
  return docker;
}

const kindOf = ({ driver, driverState }: NetworkRecord): string => `${driverState.encrypted ? "encrypted " : ""}${driver}`;

describe("a single host", () => {
  const stock = async (): Promise<Docker> =>
    dockerOf(await startController({ options: { underlay: { addresses: [], mtuBytes: 1500, vxlanPort: 4789 } } }));

  it.each([{}, { encrypted: "" }, { encrypted: "false" }, { [MTU]: "1500" }])("without an underlay gets a bridge: %j", async (options) => {
    const docker = await stock();
    expect([kindOf(await docker.up(options)), await docker.warnings()]).toEqual(["bridge", []]);
  });

  it("gets a bridge after a failed join, which has chosen an underlay address", async () => {
    const underlay = { addresses: ["192.0.2.1"], mtuBytes: 1500, vxlanPort: 4789, isAutomatic: true };
    expect(kindOf(await (await dockerOf(await startController({ options: { underlay } }))).up())).toBe("bridge");
  });

  it("refuses what every host refuses, and an overlay that the user names", async () => {
    const docker = await stock();
    await expect(docker.up({ encrypted: "perhaps" })).rejects.toThrow(/perhaps.*encrypted/);
    await expect(docker.up({ "weft.driver": "overlay" })).rejects.toThrow("overlay networks need an address of this host");
  });

  it("with an underlay gets a plain overlay, or a bridge for a bridge's options", async () => {
    const docker = await dockerOf(await startController());
    expect(kindOf(await docker.up())).toBe("overlay");
    expect(kindOf(await docker.up({ "com.docker.network.bridge.name": "br-mail" }, "172.19.0.0/16"))).toBe("bridge");
    expect(await docker.warnings()).toEqual([]);
  });
});

describe("a cluster", () => {
  async function hosts(second: "join" | "joinWorker"): Promise<[ControlledCluster, Docker, Docker]> {
    const cluster = await ControlledCluster.of(1);
    await cluster[second]();
    const of = (host: ControlledHost): Promise<Docker> => dockerOf(host, (work) => cluster.finish(work));
    return [cluster, await of(cluster.hosts[0]!), await of(cluster.hosts[1]!)];
  }

  it.each([
    [{}, "encrypted overlay", 1408],
    [{ "weft.driver": "overlay" }, "encrypted overlay", 1408],
    [{ [MTU]: "1450" }, "encrypted overlay", 1408],
    [{ [MTU]: "1300" }, "encrypted overlay", 1300],
    [{ encrypted: "false" }, "overlay", 1450],
  ])("gives a manager's project with %j an %s with MTU %i", async (options, kind, mtuBytes) => {
    const [, manager] = await hosts("joinWorker");
    const network = await manager.up(options);
    expect([kindOf(network), network.driverState.mtuBytes, await manager.warnings()]).toEqual([kind, mtuBytes, []]);
  });

  it.each(["join", "joinWorker"] as const)("lets a second host (%s) use the subnet of a manager's project", async (second) => {
    const [cluster, first, other] = await hosts(second);
    await first.up();
    await cluster.compare();
    expect(kindOf(await other.up())).toBe("bridge");
    await cluster.compare();
    expect(cluster.hosts.flatMap(({ controller }) => controller.warnings())).toEqual([]);
    expect(await other.warnings()).toEqual([]);
  });

  it("keeps that subnet from the second host while it has a sandbox on the overlay", async () => {
    const [cluster, manager, worker] = await hosts("joinWorker");
    const { name } = await manager.up();
    await cluster.compare();
    await cluster.finish(cluster.hosts[1]!.controller.sandboxes.create({ name: "guest", networks: [{ network: name }] }));
    await expect(worker.up()).rejects.toThrow(`can't use ${FIRST}, because Weft network ${name} uses it`);
  });

  it("gives a manager its overlay although a worker has the subnet", async () => {
    const [cluster, manager, worker] = await hosts("joinWorker");
    await worker.up();
    await cluster.compare();
    expect(kindOf(await manager.up())).toBe("encrypted overlay");
    await cluster.compare();
    expect([...cluster.hosts.flatMap(({ controller }) => controller.warnings()), ...(await manager.warnings())]).toEqual([]);
    // Other networks of the cluster are meant for all hosts.
    await manager.down();
    const request = { name: "all", driver: "overlay", ipam: [{ subnet: FIRST }] };
    await expect(cluster.finish(cluster.hosts[0]!.controller.networks.create(request))).rejects.toThrow("on host host2");
  });

  it("lets any network of a host have the subnet of a project elsewhere", async () => {
    const [cluster, manager] = await hosts("joinWorker");
    await manager.up();
    await cluster.compare();
    await cluster.finish(cluster.hosts[1]!.controller.networks.create({ name: "lab", ipam: [{ subnet: FIRST }] }));
    await cluster.compare();
    expect(cluster.hosts.flatMap(({ controller }) => controller.warnings())).toEqual([]);
  });

  it("advises a free subnet for an overlay that the user names", async () => {
    const [cluster, first, second] = await hosts("join");
    await first.up();
    await cluster.compare();
    await expect(second.up({ "weft.driver": "overlay" })).rejects.toThrow(/choose another subnet, as in --subnet /);
  });

  describe("whose manager had a project on a bridge", () => {
    async function afterDown(): Promise<[ControlledCluster, Docker]> {
      const [cluster, before] = await hosts("joinWorker");
      await before.start("shop_default", { "weft.driver": "bridge" });
      await before.down();
      // The next daemon.
      return [cluster, await dockerOf(cluster.hosts[0]!, (work) => cluster.finish(work))];
    }
    const ofDocker = ({ hosts }: ControlledCluster): string[][] =>
      hosts.map(({ controller }) => controller.networks.list().flatMap((one) => (one.name.startsWith("docker-") ? one.driver : [])));

    it("gives it a bridge again, and leaves no overlay", async () => {
      const [cluster, manager] = await afterDown();
      expect(await manager.start("shop_default")).toMatchObject({ driver: "bridge", cluster: false, composeName: "shop_default" });
      await cluster.settle();
      expect([ofDocker(cluster), await manager.warnings()]).toEqual([[["bridge"], []], []]);
      expect(kindOf(await manager.start("wiki_default", {}, "172.19.0.0/16"))).toBe("encrypted overlay");
    });

    it("lets weft.driver change that, for good", async () => {
      const [, manager] = await afterDown();
      expect(kindOf(await manager.start("shop_default", { "weft.driver": "overlay" }))).toBe("encrypted overlay");
      await manager.down();
      expect(kindOf(await manager.start("shop_default"))).toBe("encrypted overlay");
    });

    it("forgets it with the project", async () => {
      const [cluster, manager] = await afterDown();
      await cluster.finish(forgetKinds(manager.records, "wiki"));
      expect(bridgesOf(manager.records, "shop")).toEqual(["shop_default"]);
      await cluster.finish(forgetKinds(manager.records, "shop"));
      const next = await dockerOf(cluster.hosts[0]!, (work) => cluster.finish(work));
      expect(kindOf(await next.start("shop_default"))).toBe("encrypted overlay");
    });

    it("starts no container before Docker has told the name", async () => {
      const [, manager] = await afterDown();
      await manager.up();
      await expect(manager.attach(null)).rejects.toThrow(/the driver that it had before: Docker is busy\. Start the container again/);
      expect(kindOf(await manager.attach("shop_default"))).toBe("bridge");
    });
  });

  it.each(["docker", "compose"] as const)(
    "gives a manager a bridge while no manager serves, which its user can keep: %s",
    async (syntax) => {
      const [cluster, , second] = await hosts("join");
      cluster.hosts[0]!.host.crash();
      expect(kindOf(await second.up())).toBe("bridge");
      const keep = async ({ steps }: Shown): Promise<void> => {
        const { text } = steps[0]!;
        const options = syntax === "compose" ? pasted(text).driver_opts : Object.fromEntries([text.replace("-o ", "").split("=")]);
        await second.down();
        expect(kindOf(await second.up(options as Record<string, string>))).toBe("bridge");
      };
      const { text } = await expectRemedy("overlay-refused", second.warnings, keep, { syntax });
      expect(text).toMatch(/no manager .*\. Once that is solved, recreate the network/);
    },
  );
});
