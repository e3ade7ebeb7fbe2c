// Which addresses of a LAN Weft takes on Docker's networks. test/nightly/docker-domains.test.ts has a real Docker.

import pino from "pino";
import { beforeEach, expect, it } from "vitest";
import type { Snapshot } from "../../../../src/docker/mirror/mirror.ts";
import { lanRangeWarnings, learnLanRanges } from "../../../../src/docker/networks/lan-ranges.ts";
import { DockerNetworks } from "../../../../src/docker/networks/networks.ts";
import { DockerRecords } from "../../../../src/docker/records.ts";
import { partOf } from "../../../../src/store/part.ts";
import { sentences } from "../../../support/diagnostics.ts";
import { type Bench, startController } from "../../../support/fakes/controller.ts";

const ID = "a".repeat(64);
const LAN = "docker-aaaaaaaaaaaa";
const [FOUR, SIX] = ["198.51.100.0/24", "2001:db8:5::/64"];

let bench: Bench;
let known: { networks: object[]; containers: object[] };
const learn = (): Promise<void> => learnLanRanges(bench.controller, known as unknown as Snapshot);
const warnings = () => lanRangeWarnings({ host: bench.controller, networkName: () => "pi_lan" });

beforeEach(async () => {
  bench = await startController();
  known = { networks: [], containers: [] };
});

async function create(driver = "macvlan"): Promise<void> {
  const records = await DockerRecords.open(partOf(bench.store, "docker/"));
  await new DockerNetworks({ host: bench.controller, records, log: pino({ level: "silent" }), clusterPort: 7946 }).create({
    NetworkID: ID,
    Options: { "com.docker.network.generic": { "weft.driver": driver, parent: "eth0" }, "com.docker.network.enable_ipv6": true },
    IPv4Data: [{ Pool: FOUR, Gateway: "198.51.100.1/24" }],
    IPv6Data: [{ Pool: SIX, Gateway: "2001:db8:5::1/64" }],
  });
}

async function report(four?: string, six?: string): Promise<void> {
  const Config = [
    { Subnet: FOUR, IPRange: four },
    { Subnet: "2001:DB8:5:0::/64", IPRange: six },
  ];
  known.networks = [{ Id: ID, IPAM: { Config } }];
  await learn();
}

/** Creates a service, and returns its addresses. */
async function vips(name: string): Promise<string> {
  const { service } = await bench.controller.services.create({ name, networks: [{ network: LAN }] });
  const { endpoint } = bench.controller.networks.inspect(LAN).endpoints.find((one) => one.endpoint.service?.id === service.id)!;
  return `${endpoint.ipv4} ${endpoint.ipv6}`;
}

it.each(["macvlan", "ipvlan"])(
  "takes none on %s until it knows the range, and then its last ones, also after a restart",
  async (driver) => {
    await create(driver);
    await learn();
    await expect(vips("one")).rejects.toThrow(/Docker hasn't reported the ip_range yet/);
    await report("198.51.100.70/28", "2001:db8:5::100/120");
    expect(await vips("one")).toBe("198.51.100.79/24 2001:db8:5::1ff/64");
    bench = await startController({ store: bench.store, namespaces: bench.namespaces });
    await bench.controller.restore();
    expect(await vips("two")).toBe("198.51.100.78/24 2001:db8:5::1fe/64");
    expect(warnings()).toEqual([]);
  },
);

it("leaves out the addresses of containers that don't run yet, and refuses when the range is full", async () => {
  await create();
  const IPAMConfig = { IPv4Address: "198.51.100.65", IPv6Address: "2001:db8:5::1ff" };
  known.containers = [{ NetworkSettings: { Networks: { pi_lan: { IPAMConfig } } } }];
  await report("198.51.100.64/31", "2001:db8:5::100/120");
  expect(await vips("one")).toBe("198.51.100.64/24 2001:db8:5::1fe/64");
  await expect(vips("two")).rejects.toThrow(/no free address in 198\.51\.100\.64\/31 .* with a larger ip_range/);
});

it("warns of addresses that no range covers", async () => {
  await create();
  await report();
  expect(warnings()).toEqual([]);
  expect(await vips("one")).toBe("198.51.100.254/24 2001:db8:5:0:ffff:ffff:ffff:ff7f/64");
  expect(sentences(warnings())).toEqual([FOUR, SIX].map((one) => expect.stringContaining(`set --ip-range to a part of ${one} `)));
  // Earlier versions stored a range of their own.
  await report("198.51.100.64/28", SIX);
  expect(sentences(warnings())).toEqual([
    expect.stringMatching(/^Weft uses 198\.51\.100\.254 .* network pi_lan, outside its ip_range 198\.51\.100\.64\/28: recreate/),
  ]);
  expect(await vips("two")).toMatch(/^198\.51\.100\.79\//);
});
