// Warnings whose causes a real Docker can't easily have. test/nightly/docker-remedies.test.ts has the others.
import { expect, it } from "vitest";
import { DockerRecords } from "../../../src/docker/records.ts";
import { partOf } from "../../../src/store/part.ts";
import { expectRemedy, type Shown, sentences } from "../../support/diagnostics.ts";
import {
  ask,
  bench,
  ENDPOINT,
  KEY,
  known,
  list,
  POOL,
  plugin,
  run,
  SHOP,
  sandboxes,
  start,
  useDocker,
} from "../../support/docker/docker-double.ts";

useDocker();

const warnings = () => bench.controller.warnings();
const commands = ({ steps }: Shown): string[] => steps.map(({ text }) => text);
const named = (name: string): Promise<void> => expect.poll(() => sandboxes()[0]?.sandbox.name).toBe(name);

/** Changes the plugin's records while it is down. */
async function restartAfter(change: (records: DockerRecords) => Promise<unknown>): Promise<void> {
  await plugin.close();
  await change(await DockerRecords.open(partOf(bench.store, "docker/")));
  await start(100);
  await ask("Plugin.Activate");
}

/** What Docker asks for at `docker restart`. */
async function restart(name: string): Promise<void> {
  for (const method of ["Leave", "DeleteEndpoint"]) await ask(`NetworkDriver.${method}`, ENDPOINT);
  await run(name);
  await named(name);
}

it("names a macvlan network of an earlier version until it is recreated", async () => {
  const lan = {
    NetworkID: "c".repeat(64),
    Options: { "com.docker.network.generic": { "weft.driver": "macvlan", parent: "eth0" } },
    IPv4Data: [{ Pool: "198.51.100.0/24", Gateway: "198.51.100.1/24" }],
  };
  await ask("NetworkDriver.CreateNetwork", lan);
  await restartAfter((records) => records.setNetwork(lan.NetworkID, { ...records.network(lan.NetworkID)!, leavesByLan: null }));
  await expectRemedy("macvlan-outdated", warnings, async () => {
    for (const method of ["Delete", "Create"]) expect(await ask(`NetworkDriver.${method}Network`, lan)).toEqual({});
  });
});

it("names a container whose routes it can't set up until it is restarted", async () => {
  await run("web");
  await named("web");
  // The last daemon ended before it had arranged the container, and this one can't read Docker's files.
  await restartAfter((records) => records.setEndpoint(ENDPOINT.EndpointID, { ...records.endpoint(ENDPOINT.EndpointID)!, path: "stub" }));
  expect(commands(await expectRemedy("container-cut-off", warnings, () => restart("web")))).toEqual(["docker restart web"]);
});

it("names a container that has lost its network until it is restarted", async () => {
  await run("web");
  await named("web");
  await restartAfter(() => bench.controller.containers.end(sandboxes()[0]!.sandbox.id));
  expect(commands(await expectRemedy("container-disconnected", warnings, () => restart("web")))).toEqual(["docker restart web"]);
});

it("names a running container whose namespace it can't see, until it restarts where Weft sees it", async () => {
  await ask("NetworkDriver.CreateNetwork", SHOP);
  const { PoolID } = await ask("IpamDriver.RequestPool", POOL);
  const { Address } = await ask("IpamDriver.RequestAddress", { PoolID, Address: "", Options: {} });
  await ask("NetworkDriver.CreateEndpoint", { ...ENDPOINT, Interface: { Address }, Options: {} });
  await ask("NetworkDriver.Join", { ...ENDPOINT, SandboxKey: KEY, Options: {} });
  list("web", {}, null, { State: { Running: true } });
  await expectRemedy("container-hidden", warnings, () => restart("web"));
}, 30_000);

it("advises a subnet with IPv6, which Docker before 27 needs", async () => {
  await ask("NetworkDriver.CreateNetwork", SHOP);
  await restartAfter((records) => records.setNetwork(SHOP.NetworkID, { ...records.network(SHOP.NetworkID)!, lacksIpv6: true }));
  const found = await expectRemedy("docker-option-ignored", warnings, async () => {
    for (const method of ["Delete", "Create"]) await ask(`NetworkDriver.${method}Network`, SHOP);
  });
  expect(commands(found)).toEqual(["--ipv6", "--subnet fd00:aaaa:aaaa::/64"]);
});

it("names the options that it ignores until they are gone, but not Wings' encryption=false", async () => {
  const create = async (Options: Record<string, string>): Promise<void> => {
    known[`/networks/${SHOP.NetworkID}`] = { Options };
    const generic = { "com.docker.network.generic": { "weft.network": "shop", ...Options } };
    expect(await ask("NetworkDriver.CreateNetwork", { ...SHOP, Options: generic })).toEqual({});
  };
  await ask("Plugin.Activate");
  await create({ encryption: "false", foo: "secret" });
  const { text, steps } = await expectRemedy("network-option-unknown", warnings, async () => {
    await ask("NetworkDriver.DeleteNetwork", SHOP);
    await create({ encryption: "false" });
  });
  expect(text).toBe(`Weft ignores the unknown option "foo" of Docker's network shop`);
  expect(steps[0]!.text).toBe("weft project apply --network shop");
});

it("names a container's options that it ignores", async () => {
  const DriverOpts = { foo: "bar", "com.docker.network.endpoint.ifname": "eth0" };
  await run("web", {}, null, { NetworkSettings: { Networks: { shop: { ...ENDPOINT, DriverOpts } } } });
  await expect
    .poll(() => sentences(warnings()))
    .toEqual([expect.stringMatching(/^Weft ignores the unknown option "foo" of container web on /)]);
});
