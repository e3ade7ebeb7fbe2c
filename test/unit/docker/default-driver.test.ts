// `driver: weft` without further options starts on any host.
import pino from "pino";
import { describe, expect, it } from "vitest";
import { DockerNetworks } from "../../../src/docker/networks.ts";
import { DockerRecords } from "../../../src/docker/records.ts";
import { DockerWarnings } from "../../../src/docker/warnings.ts";
import type { NetworkRecord } from "../../../src/records/records.ts";
import { partOf } from "../../../src/store/part.ts";
import { ControlledCluster, type ControlledHost } from "../../support/cluster-controllers.ts";
import { type Bench, startController } from "../../support/controller.ts";

/** What every Docker chooses for its first project. */
const FIRST = "172.18.0.0/16";
const MTU = "com.docker.network.driver.mtu";

interface Docker {
  /** Creates the network of a project, as `docker compose up` does. */
  up(options?: Record<string, string>, subnet?: string): Promise<NetworkRecord>;
  down(): Promise<object>;
  /** What `weft status` shows after a restart of the daemon. */
  warnings(): Promise<string[]>;
}

let projects = 0;

async function dockerOf({ controller: host, store }: Bench, finish = <T>(work: Promise<T>): Promise<T> => work): Promise<Docker> {
  const open = (): Promise<DockerRecords> => finish(DockerRecords.open(partOf(store, "docker/")));
  const networks = new DockerNetworks({ host, records: await open(), log: pino({ level: "silent" }), clusterPort: 7946 });
  let id = "";
  return {
    async up(options = {}, Pool = FIRST) {
      id = String(++projects).padEnd(64, "a");
      await finish(networks.create({ NetworkID: id, Options: { "com.docker.network.generic": options }, IPv4Data: [{ Pool }] }));
      return await networks.find(id);
    },
    down: () => finish(networks.delete(id)),
    warnings: async () => new DockerWarnings({ host, records: await open(), networkName: () => "shop_default" }).ofNetworks(),
  };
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
    expect(await other.warnings()).toEqual(second === "join" ? [expect.stringContaining("is a bridge on this host")] : []);
  });

  it("keeps that subnet from the second host while it has a sandbox on the overlay", async () => {
    const [cluster, manager, worker] = await hosts("joinWorker");
    const { name } = await manager.up();
    await cluster.compare();
    await cluster.finish(cluster.hosts[1]!.controller.sandboxes.create({ name: "guest", networks: [{ network: name }] }));
    await expect(worker.up()).rejects.toThrow(`can't use ${FIRST}, because Weft network ${name} uses it`);
  });

  it("gives a manager a bridge if a worker has the subnet, and advises one that works", async () => {
    const [cluster, manager, worker] = await hosts("joinWorker");
    await worker.up();
    await cluster.compare();
    expect(kindOf(await manager.up({ encrypted: "true" }))).toBe("bridge");
    const [warning = ""] = await manager.warnings();
    expect(warning).toMatch(
      /^Docker's network shop_default is a bridge on this host .*: 172\.18\.0\.0\/16 overlaps .* on host host2\. For an/,
    );
    await manager.down();
    expect(kindOf(await manager.up({}, /subnet: ([\d./]+)/.exec(warning)![1]))).toBe("encrypted overlay");
    await manager.down();
    expect([kindOf(await manager.up({ "weft.driver": "bridge" })), await manager.warnings()]).toEqual(["bridge", []]);
    await manager.down();
    await expect(manager.up({ "weft.driver": "overlay" })).rejects.toThrow(/overlaps .*; choose another subnet, as in `--subnet /);
  });

  it("gives a manager a bridge while no manager serves", async () => {
    const [cluster, , second] = await hosts("join");
    cluster.hosts[0]!.host.crash();
    expect(kindOf(await second.up())).toBe("bridge");
    expect(await second.warnings()).toEqual([expect.stringMatching(/no manager .*\. Once that is solved, recreate the network/)]);
  });
});
