// Containers about which Docker's files say nothing. test/nightly/docker-late-lists.test.ts has real Dockers and real traffic.
import { expect, it } from "vitest";
import { expectRemedy, pasted } from "../../../support/diagnostics.ts";
import {
  ask,
  bench,
  ENDPOINT,
  events,
  failing,
  KEY,
  known,
  list,
  move,
  POOL,
  plugin,
  SHOP,
  sandboxes,
  start,
  useDocker,
} from "../../../support/docker/docker-double.ts";

useDocker();

const CLOSED = { egress: ["none"], ingress: ["none"] };
const sandbox = () => sandboxes()[0]!.sandbox;
const lists = (): object => ({ egress: sandbox().egress, ingress: sandbox().ingress });
const named = (): Promise<void> => expect.poll(() => sandbox().name).toBe("web");
const warnings = () => bench.controller.warnings();

/** Starts a container that Docker's API doesn't list yet. */
async function join(Options: object = {}): Promise<void> {
  await ask("NetworkDriver.CreateNetwork", SHOP);
  const { PoolID } = await ask("IpamDriver.RequestPool", POOL);
  const { Address } = await ask("IpamDriver.RequestAddress", { PoolID, Address: "", Options: {} });
  const { Interface } = await ask("NetworkDriver.CreateEndpoint", { ...ENDPOINT, Interface: { Address }, Options });
  const { InterfaceName } = await ask("NetworkDriver.Join", { ...ENDPOINT, SandboxKey: KEY, Options: {} });
  move((InterfaceName as { SrcName: string }).SrcName, (Interface as { MacAddress: string }).MacAddress);
}

async function restart(lookMs?: number): Promise<void> {
  await plugin.close();
  await start(lookMs);
}

it.each([
  [{}, {}],
  [{ "weft.egress": "a.test:443" }, { egress: ["a.test:443"] }],
  [{ "weft.ingress": "web:80," }, { ingress: ["web:80"] }],
])("closes it, and then gives it the lists of the labels %j", async (Labels, expected) => {
  await join();
  expect(lists()).toEqual(CLOSED);
  expect(bench.datapath.all("limits")).toMatchObject([{ lists: "0 8", isSilent: true }]);
  const query = plugin.names.awaitLists(sandbox());
  list("web", { Labels });
  await named();
  expect([lists(), await query, plugin.names.awaitLists(sandbox()), warnings()]).toEqual([expected, true, null, []]);
});

it("applies a list that Docker has sent at once, and only waits for the other", async () => {
  await join({ "weft.egress": "a.test" });
  expect(lists()).toEqual({ ...CLOSED, egress: ["a.test"] });
  list("web");
  await named();
  expect(lists()).toEqual({ egress: ["a.test"] });
});

it("keeps it closed through a restart of the daemon, and says why until Docker's API answers", async () => {
  await join();
  const answer = (): void => {
    expect(lists()).toEqual(CLOSED);
    list("web", { Labels: { "weft.egress": "a.test" } });
  };
  await restart();
  const found = await expectRemedy("container-closed", warnings, answer);
  expect([found.remedy, lists()]).toEqual([expect.stringContaining("docker.api"), { egress: ["a.test"] }]);
}, 30_000);

it.each([
  [{ "weft.egres": "none" }, "the label weft.egres looks like weft.egress"],
  [{ "weft.egress": "a.test:0" }, "cannot read weft.egress"],
])("keeps it closed if Join would have refused the labels %j", async (Labels, reason) => {
  await join();
  list("web", { Labels });
  await named();
  const found = await expectRemedy("container-closed", warnings, async () => {
    expect(lists()).toEqual(CLOSED);
    await ask("NetworkDriver.Leave", ENDPOINT);
  });
  expect(found.text).toContain(`container web has no traffic: ${reason}`);
});

it("keeps it closed while another driver's network could carry its traffic past its list", async () => {
  await restart(100);
  await join();
  const shop = { NetworkID: SHOP.NetworkID, EndpointID: ENDPOINT.EndpointID };
  const connect = (Networks: object): void => list("web", { Labels: { "weft.egress": "a.test" } }, null, { NetworkSettings: { Networks } });
  connect({ shop, proxy: { NetworkID: "f", Gateway: "172.20.0.1" } });
  const found = await expectRemedy("container-closed", warnings, () => {
    expect(lists()).toEqual(CLOSED);
    connect({ shop, internal: { NetworkID: "e", Gateway: "" } });
  });
  expect([found.text, lists()]).toEqual([expect.stringContaining("Docker's network proxy"), { egress: ["a.test"] }]);
});

it("warns if an open container with a list is connected to such a network", async () => {
  const shop = { NetworkID: SHOP.NetworkID, EndpointID: ENDPOINT.EndpointID };
  const describe = (Networks: object): void => list("web", { Labels: { "weft.egress": "none" } }, null, { NetworkSettings: { Networks } });
  const change = (Action: string, Networks: object): void => {
    describe(Networks);
    events!.write(`${JSON.stringify({ Type: "network", Action, Actor: { ID: "f", Attributes: { container: "c1" } } })}\n`);
  };
  await join();
  describe({ shop });
  await named();
  await expect.poll(() => events).not.toBeNull();
  change("connect", { shop, proxy: { NetworkID: "f", Gateway: "172.20.0.1" } });
  const found = await expectRemedy("rules-bypassed", warnings, () => change("disconnect", { shop }));
  expect(found.text).toContain("Docker's network proxy");
});

it("keeps a hook closed while Docker fails to describe its service", async () => {
  const ofCompose = { "com.docker.compose.project": "shop", "com.docker.compose.service": "web" };
  await join();
  failing.add("/containers/web-1/json");
  list("web", { Labels: { ...ofCompose, "com.docker.compose.hook": "pre_start" } }, null, { HostConfig: { VolumesFrom: ["web-1"] } });
  await expectRemedy("container-closed", warnings, () => {
    expect(lists()).toEqual(CLOSED);
    known["/containers/web-1/json"] = { Name: "/web-1", Image: "sha256:1", Config: { Labels: { ...ofCompose, "weft.egress": "db" } } };
    failing.clear();
  });
  expect(lists()).toEqual({ egress: ["db"] });
}, 30_000);

it("restricts a running container that has started without its list", async () => {
  await join();
  list("web");
  await named();
  list("web", { Labels: { "weft.egress": "none" } });
  await restart();
  await ask("Plugin.Activate");
  await expect.poll(lists).toEqual({ egress: ["none"] });
});

it("names a container that is already running with a misspelt list, until that is corrected", async () => {
  const runWith = async (Labels: object): Promise<void> => {
    list("web", { Labels });
    await restart();
    await ask("Plugin.Activate");
  };
  await join();
  list("web");
  await named();
  await runWith({ "weft.egres": "none" });
  await expect.poll(warnings).toMatchObject([{ code: "label-misspelt", severity: "error" }]);
  await expectRemedy("label-misspelt", warnings, ({ steps }) => runWith(pasted(steps[0]!.text).labels as object), { syntax: "compose" });
  await expect.poll(lists).toEqual({ egress: ["none"] });
});

it("doesn't close a running container that joins another network", async () => {
  await join();
  list("web");
  await named();
  const ids = { NetworkID: "7".repeat(64), EndpointID: "8".repeat(64) };
  await ask("NetworkDriver.CreateNetwork", { ...ids, Options: {}, IPv4Data: [{ Pool: "10.7.0.0/24", Gateway: "10.7.0.1/24" }] });
  await ask("NetworkDriver.CreateEndpoint", { ...ids, Interface: { Address: "10.7.0.2/24" }, Options: {} });
  await ask("NetworkDriver.Join", { ...ids, SandboxKey: KEY, Options: {} });
  expect([sandboxes()[0]!.endpoints.length > 1, lists()]).toEqual([true, {}]);
});
