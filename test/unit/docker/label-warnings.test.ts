// Mistakes in Compose files that Docker accepts without a word.
import { expect, it, onTestFinished, vi } from "vitest";
import type { Diagnostic } from "../../../src/diagnostics/diagnostic.ts";
import { type Compared, Comparison } from "../../../src/docker/containers/comparison.ts";
import { expectRemedy, pasted, type Shown, sentences } from "../../support/diagnostics.ts";
import {
  ask,
  bench,
  ENDPOINT,
  events,
  KEY,
  known,
  list,
  move,
  POOL,
  run,
  SHOP,
  sandboxes,
  useDocker,
} from "../../support/docker/docker-double.ts";

useDocker();

const COMPOSE = { syntax: "compose" } as const;
const warnings = (): readonly Diagnostic[] => bench.controller.warnings();
const having = (code: string): string[] => sentences(warnings().filter((one) => one.code === code));
const named = (): Promise<void> => expect.poll(() => sandboxes()[0]?.sandbox.name).toBe("web");
const first = ({ steps }: Shown): Record<string, unknown> => pasted(steps[0]!.text);

async function remove(): Promise<void> {
  for (const method of ["Leave", "DeleteEndpoint"]) await ask(`NetworkDriver.${method}`, ENDPOINT);
  delete known["/containers/c1/json"];
}

const up = (Labels: unknown, ofImage: object | null = null): Promise<void> => run("web", { Labels }, ofImage).then(named);

it.each([
  [{ "weft.domain:a.example.com": "" }, { labels: { "weft.domain": "a.example.com" } }],
  [{ "weft.domain: a.example.com,port": "3000" }, { labels: { "weft.domain": "a.example.com,port=3000" } }],
  [{ "wetf.domain": "a.example.com" }, { labels: { "weft.domain": "a.example.com" } }],
  [{ weft_sleep: "5m" }, { labels: { "weft.sleep": "5m" } }],
  [{ "weft.domain": "a.example.com", "port=3000": "" }, { labels: { "weft.domain": "a.example.com,port=3000" } }],
  [{ "weft.domain": "a.example.com", port: "3000", h2c: "" }, { labels: { "weft.domain": "a.example.com,port=3000,h2c" } }],
  [{ "weft.domain": "a.example.com", "weft.port": "3000" }, { labels: { "weft.domain": "a.example.com,port=3000" } }],
  [{ "weft.domain": "a.example.com", "from=lan": "" }, { labels: { "weft.domain": "a.example.com,from=lan" } }],
  [
    { "weft.domain": "a.example.com,from=lan", "weft.domain_1": "b.example.com" },
    { labels: { "weft.domain": "a.example.com,from=lan,b.example.com" } },
  ],
  [{ "weft.sleep": "5m", pause: "" }, { labels: { "weft.sleep": "5m,pause" } }],
  [{ "weft.publish": "80:80", "443:443": "" }, { labels: { "weft.publish": "80:80,443:443" } }],
  [{ "weft.egress": "a.test:443", "b.test:443": "" }, { labels: { "weft.egress": "a.test:443,b.test:443" } }],
  [{ weftbandwidth: "8mbit" }, { labels: { "weft.bandwidth": "8mbit" } }],
])("corrects the labels %j", async (labels, expected) => {
  await up(labels);
  const paste = (found: Shown): Promise<void> => remove().then(() => up(first(found).labels ?? {}));
  expect(first(await expectRemedy("label-unknown", warnings, paste, COMPOSE))).toEqual(expected);
});

it("describes a container again whose endpoint has left and joined between two comparisons", async () => {
  await up({});
  const compare = vi.spyOn(Comparison.prototype, "compare");
  onTestFinished(() => compare.mockRestore());
  const last = (): Compared[] | undefined => compare.mock.results.at(-1)?.value;
  list("web");
  await expect.poll(() => last()?.[0]?.state).toBe("connected");
  compare.mockReturnValue(last()!);
  await remove();
  await run("web");
  await bench.controller.containers.settle([KEY]);
  compare.mockRestore();
  list("web");
  await named();
});

it("says that a project's id belongs to its network", async () => {
  await up({ "weft-project-id": "production" });
  const found = await expectRemedy("label-idle", warnings, () => remove().then(() => up({})));
  expect(found.remedy).toContain("give the project's network the label weft-project-id");
});

it("only advises to remove weft.port once the domain has a port", async () => {
  await up({ "weft.domain": "a.example.com,port=3000", "weft.port": "3000" });
  await expect.poll(() => having("label-unknown")).toEqual([expect.stringMatching(/weft\.port: remove it, as port= is set$/)]);
});

it("leaves the labels of other programs and of images alone", async () => {
  const ofImage = { "wetf.domain": "a.example.com" };
  const others = { domain: "a", service: "a", "web.domain": "a", "test.service": "a", pause: "", port: "80" };
  await up({ ...ofImage, ...others, "weft.domain": "a.example.com,port=3000" }, ofImage);
  await expect.poll(() => sandboxes()[0]!.sandbox.labels).toMatchObject(others);
  expect(having("label-unknown")).toEqual([]);
});

it("shows neither control characters nor a value that a shell would expand", async () => {
  await up({ [`weft.domain:\u001b[2J\`date\`\n${"x".repeat(500)}`]: "" });
  await expect
    .poll(() => having("label-unknown"))
    .toEqual([expect.stringMatching(/label weft\.domain:\?\?2J\?date\?\?x{57}: remove it, and use --domain$/)]);
});

it.each(["weft.domian", "weft.domain:a.test,auth"])("doesn't repeat a password in the value of %s", async (key) => {
  await up({ [key]: key.endsWith("auth") ? "ann:secret" : "a.test,auth=ann:secret" });
  await expect.poll(() => having("label-unknown")).toEqual([expect.not.stringContaining("secret")]);
});

it("names a password that YAML has cut off, without showing it", async () => {
  await up({ "weft.domain": "a.example.com", "password=ann:secret": "" });
  await expect.poll(() => having("label-unknown")).toEqual([expect.stringContaining("stray label password,")]);
  expect(having("label-unknown").join()).not.toContain("secret");
});

async function listNetwork(more: object): Promise<void> {
  known["/networks"] = [{ Id: SHOP.NetworkID, Name: "shop", Driver: "weft", ...more }];
  await expect.poll(() => events).not.toBeNull();
  events!.write(`${JSON.stringify({ Type: "network", Action: "create", Actor: { ID: SHOP.NetworkID } })}\n`);
}

it.each([
  [{ "weft.egress": "a.example.com, 192.0.2.1" }, { "weft.egress": "a.example.com,192.0.2.1" }, "doesn't limit its containers"],
  [{ "weft.ingress:none": "" }, { "weft.ingress": "none" }, "doesn't limit its containers"],
  [{ "weft.discover": "lan" }, { "weft.discover": "lan" }, "has no effect"],
])("moves a network's labels %j to its options", async (Labels, options, effect) => {
  await up({});
  await listNetwork({ Labels });
  const paste = (found: Shown): Promise<void> => listNetwork({ Options: first(found).driver_opts });
  const found = await expectRemedy("network-label-idle", warnings, paste, COMPOSE);
  expect([first(found), found.text]).toEqual([{ driver_opts: options }, expect.stringContaining(effect)]);
});

it.each(["weft.project-id", "weft_project_id", "weft.id"])("gives a network's label %s the name of a project's id", async (key) => {
  await up({});
  await listNetwork({ Labels: { [key]: "production" } });
  const found = await expectRemedy("network-label-idle", warnings, () => listNetwork({ Labels: { "weft-project-id": "production" } }));
  expect(found.remedy).toContain("rename it to weft-project-id");
});

it("tells a network's idle labels apart", async () => {
  await up({});
  const Labels = {
    "weft.created-for": "1",
    "com.docker.compose.network": "default",
    "weft.domain": "a.example.com",
    "weft.egress": "none",
  };
  await listNetwork({ Labels, Driver: "bridge", Options: { "weft.egress": "none" } });
  await expect
    .poll(() => having("network-label-idle"))
    .toEqual([
      expect.stringMatching(/weft\.domain .*move it to a container$/),
      expect.stringMatching(/weft\.egress=none, use the driver weft/),
      expect.stringMatching(/^the option weft\.egress /),
    ]);
});

it.each([
  ["weft.egress", "weft"],
  ["weft.ingress", "weft:swarm"],
  ["weft.egres", "weft"],
])("reports the option %s of a network that lacks the driver, until it has %s", async (key, Driver) => {
  await up({});
  const Options = { [key]: "none", "com.docker.network.bridge.name": "br0" };
  await listNetwork({ Driver: "bridge", Options });
  const found = await expectRemedy("network-label-idle", warnings, () => listNetwork({ Driver, Options }), COMPOSE);
  expect([found.text, found.remedy]).toEqual([expect.stringContaining(`option ${key} of`), expect.stringContaining("`driver: weft`")]);
});

const PORTS = { "com.docker.network.portmap": [{ Proto: 6, IP: "", Port: 80, HostIP: "", HostPort: 8005, HostPortEnd: 8005 }] };

/** Connects the container, which publishes a port, to a new network. */
async function connect(digit: string, Options: object): Promise<object> {
  const ids = { NetworkID: digit.repeat(64), EndpointID: `e${digit.repeat(63)}` };
  const IPv4Data = [{ Pool: `10.${digit}.0.0/24`, Gateway: `10.${digit}.0.1/24` }];
  expect(await ask("NetworkDriver.CreateNetwork", { NetworkID: ids.NetworkID, Options, IPv4Data })).toEqual({});
  const { Interface } = await ask("NetworkDriver.CreateEndpoint", { ...ids, Interface: { Address: `10.${digit}.0.2/24` }, Options: {} });
  const { InterfaceName } = await ask("NetworkDriver.Join", { ...ids, SandboxKey: KEY, Options: PORTS });
  if (sandboxes()[0]!.endpoints.length > 1) return ids;
  list("web", {}, null, { NetworkSettings: { Networks: { first: ids } } });
  known[`/networks/${ids.NetworkID}`] = { Name: "first", Containers: { c1: ids } };
  move((InterfaceName as { SrcName: string }).SrcName, (Interface as { MacAddress: string }).MacAddress);
  await named();
  return ids;
}

it("names the ports of a container whose networks are all internal, until it has another", async () => {
  await connect("7", { "com.docker.network.internal": true });
  const found = await expectRemedy("container-ports-idle", warnings, () => connect("8", {}), COMPOSE);
  expect(found.remedy).toMatch(/^add a second network that isn't internal/);
});

it("says for which clients Docker's bridge opens the ports of a container on a LAN", async () => {
  const lan = { "weft.driver": "macvlan", parent: "eth0" };
  const ids = await connect("7", { "com.docker.network.generic": lan });
  await ask("NetworkDriver.ProgramExternalConnectivity", { ...ids, Options: PORTS });
  const recreate = async (found: Shown): Promise<void> => {
    for (const method of ["Leave", "DeleteEndpoint", "DeleteNetwork"]) await ask(`NetworkDriver.${method}`, ids);
    await connect("7", { "com.docker.network.generic": { ...lan, ...(first(found).driver_opts as object) } });
    await ask("NetworkDriver.ProgramExternalConnectivity", { ...ids, Options: PORTS });
  };
  expect((await expectRemedy("container-ports-idle", warnings, recreate, COMPOSE)).remedy).toContain(
    "not for other machines in its subnet",
  );
});

it("says that weft.ingress needs the container's port", async () => {
  const start = async (ingress: string): Promise<void> => {
    await ask("NetworkDriver.CreateNetwork", SHOP);
    const { PoolID } = await ask("IpamDriver.RequestPool", POOL);
    const { Address } = await ask("IpamDriver.RequestAddress", { PoolID, Address: "", Options: {} });
    const Options = { "weft.ingress": ingress };
    const { Interface } = await ask("NetworkDriver.CreateEndpoint", { ...ENDPOINT, Interface: { Address }, Options });
    const { InterfaceName } = await ask("NetworkDriver.Join", { ...ENDPOINT, SandboxKey: KEY, Options });
    list("web");
    move((InterfaceName as { SrcName: string }).SrcName, (Interface as { MacAddress: string }).MacAddress);
    await named();
    await ask("NetworkDriver.ProgramExternalConnectivity", { ...ENDPOINT, Options: PORTS });
  };
  await start("203.0.113.5:8005");
  const correct = ({ remedy }: Shown): Promise<void> => remove().then(() => start(`203.0.113.5:${/write (\d+)/.exec(remedy)![1]}`));
  expect((await expectRemedy("label-idle", warnings, correct, COMPOSE)).text).toContain("has the host's port 8005");
});
