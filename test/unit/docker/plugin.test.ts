// What Docker asks of the plugin, each request twice, as after a connection that broke. test/nightly/docker-plugin.test.ts has a real Docker.
import { readFileSync } from "node:fs";
import { Agent, type IncomingHttpHeaders, request } from "node:http";
import { join } from "node:path";
import { expect, it } from "vitest";
import { ROOT } from "../../../src/base/paths.ts";
import { checkShared } from "../../../src/docker/networks/swarm.ts";
import { partOf } from "../../../src/store/part.ts";
import {
  ask,
  bench,
  ENDPOINT,
  events,
  folder,
  KEY,
  known,
  list,
  listen,
  move,
  POOL,
  plugin,
  replaceController,
  run,
  SHOP,
  sandboxes,
  send,
  start,
  twice,
  useDocker,
} from "../../support/docker/docker-double.ts";

useDocker();

/** The plugin's records of networks and containers. */
const stored = async () => (await bench.store.list("docker/")).filter(({ key }) => !key.startsWith("docker/engine/"));

it("says what it is, and what it doesn't have", async () => {
  expect(await twice("Plugin.Activate", {})).toEqual({ Implements: ["NetworkDriver", "IpamDriver"] });
  const skipped = (options: object) => twice("NetworkDriver.GwAllocCheck", { Options: { "com.docker.network.generic": options } });
  expect(await skipped({ "weft.network": "shop" })).toEqual({ SkipIPv4: true, SkipIPv6: true });
  expect(await skipped({ "weft.driver": "bridge" })).toEqual({ SkipIPv4: false, SkipIPv6: false });
  expect((await send("/NetworkDriver.AllocateNetwork", "{}")).status).toBe(404);
  expect((await send("/toString", "{}")).status).toBe(404);
  expect((await send("/NetworkDriver.Join", "{")).answer.Err).toMatch(/the request isn't JSON/);
  expect((await send("/NetworkDriver.Join", "")).answer.Err).toMatch(/retried the request without its body: try again/);
});

it.each([
  ["NetworkDriver.GwAllocCheck", { Options: "weft.network=shop" }, "Options", "string"],
  ["NetworkDriver.CreateNetwork", { ...SHOP, IPv4Data: [{ Pool: 10 }] }, "IPv4Data.0.Pool", "number"],
  [
    "NetworkDriver.CreateNetwork",
    { ...SHOP, Options: { "com.docker.network.internal": "true" } },
    "Options.com.docker.network.internal",
    "string",
  ],
  ["NetworkDriver.DeleteNetwork", { NetworkID: ["a"] }, "NetworkID", "array"],
  ["NetworkDriver.CreateEndpoint", { ...ENDPOINT, Interface: { Address: {} } }, "Interface.Address", "object"],
  ["NetworkDriver.DeleteEndpoint", { ...ENDPOINT, EndpointID: null }, "EndpointID", "null"],
  ["NetworkDriver.Join", ENDPOINT, "SandboxKey", "undefined"],
  ["NetworkDriver.Leave", { ...ENDPOINT, EndpointID: 5 }, "EndpointID", "number"],
  ["IpamDriver.RequestPool", { ...POOL, V6: "false" }, "V6", "string"],
  ["IpamDriver.RequestAddress", { PoolID: "shop 10.1.0.0/29", Options: [] }, "Options", "array"],
  ["IpamDriver.ReleaseAddress", { PoolID: "shop 10.1.0.0/29" }, "Address", "undefined"],
])("refuses %s with %j, and names the field", async (method, message, field, type) => {
  const before = await bench.store.list("");
  const { Err, Error: ofIpam, ...rest } = await ask(method, message);
  const reason = method.startsWith("IpamDriver.") ? ofIpam : Err;
  expect(reason).toMatch(`Docker's request /${method} has an invalid field ${field}: Invalid input: expected `);
  expect(reason).toMatch(`received ${type}: `);
  expect([rest, await bench.store.list("")]).toEqual([{}, before]);
});

it("refuses what is no object, and takes fields that it doesn't know, and null for what is empty", async () => {
  for (const body of ["5", "[]", '"Join"'])
    expect((await send("/NetworkDriver.Join", body)).answer.Err).toMatch(/^Docker's request \/NetworkDriver.Join isn't an object: /);
  await twice("NetworkDriver.CreateNetwork", { ...SHOP, IPv6Data: null, Newer: { of: ["Docker"] } });
  const Interface = { Address: "10.1.0.4/29", AddressIPv6: null, MacAddress: null, Newer: 1 };
  expect(await twice("NetworkDriver.CreateEndpoint", { ...ENDPOINT, Interface, Options: null })).toHaveProperty("Interface.MacAddress");
});

it("leaves idle connections to Docker, which would lose a request on one that is just being closed", async () => {
  const agent = new Agent({ keepAlive: true });
  const headers = await new Promise<IncomingHttpHeaders>((resolve, reject) => {
    const asking = request({ socketPath: join(folder, "weft.sock"), path: "/Plugin.Activate", method: "POST", agent }, (response) => {
      response.resume().on("end", () => resolve(response.headers));
    });
    asking.on("error", reject).end();
  });
  // Node names the time here after which it closes them.
  expect([headers.connection, headers["keep-alive"]]).toEqual(["keep-alive", undefined]);
  agent.destroy();
});

it("answers what needs no state before Weft has started, and then the rest", async () => {
  await plugin.close();
  await listen();
  const created = ask("NetworkDriver.CreateNetwork", SHOP);
  expect(await ask("Plugin.Activate")).toHaveProperty("Implements");
  for (const kind of ["NetworkDriver", "IpamDriver"]) expect(await ask(`${kind}.GetCapabilities`)).not.toHaveProperty("Err");
  expect(await ask("IpamDriver.GetDefaultAddressSpaces")).toHaveProperty("LocalDefaultAddressSpace");
  expect(await stored()).toEqual([]);
  await plugin.serve(bench.controller, partOf(bench.store, "docker/"));
  expect(await created).toEqual({});

  await plugin.close();
  await listen({ patienceMs: 1 });
  expect((await ask("NetworkDriver.Leave", ENDPOINT)).Err).toMatch(
    /Weft has been starting for 0\.001 s: try again when `weft status` answers/,
  );
});

it("gives addresses of Weft's networks, each once", async () => {
  expect((await ask("IpamDriver.RequestPool", { AddressSpace: "weft-global", Options: {} })).Error).toMatch(
    /none is specified: run `docker network create -d weft --ipam-driver weft/,
  );
  expect((await ask("IpamDriver.RequestPool", { ...POOL, Pool: "10.9.0.0/24" })).Error).toMatch(
    /has the subnets 10\.1\.0\.0\/29: leave --subnet out/,
  );
  const pool = await twice("IpamDriver.RequestPool", POOL);
  expect(pool).toMatchObject({ Pool: "10.1.0.0/29", Data: { "com.docker.network.gateway": "10.1.0.1/29" } });
  const six = await ask("IpamDriver.RequestPool", { ...POOL, V6: true });
  const request = (PoolID: unknown, Address = "") => ask("IpamDriver.RequestAddress", { PoolID, Address, Options: {} });
  const given = await Promise.all([request(pool.PoolID), request(six.PoolID), request(pool.PoolID), request(six.PoolID)]);
  const addresses = given.map(({ Address }) => Address);
  expect(new Set(addresses).size).toBe(4);
  expect(addresses.map((one) => /^fd01::/.test(String(one)))).toEqual([false, true, false, true]);
  expect((await request(pool.PoolID, String(addresses[0]).split("/")[0])).Error).toMatch(/already in use/);
  for (const [at, Address] of addresses.entries())
    await twice("IpamDriver.ReleaseAddress", { PoolID: at % 2 ? six.PoolID : pool.PoolID, Address });
  // Five addresses are left in the subnet, and all of them are free again. The one that a user has chosen for a container is given last.
  const [chosen] = addresses;
  await request(pool.PoolID, String(chosen).split("/")[0]);
  await ask("IpamDriver.ReleaseAddress", { PoolID: pool.PoolID, Address: chosen });
  const all: unknown[] = [];
  for (let n = 0; n < 5; n++) all.push((await request(pool.PoolID)).Address);
  expect([new Set(all).size, all.at(-1)]).toEqual([5, chosen]);
  expect((await request(pool.PoolID)).Error).toMatch(/no available|exhausted|no address/i);
});

it("ends Docker's search for a subnet that the host has no route to", async () => {
  const answers: Record<string, unknown>[] = [];
  while (!answers.at(-1)?.Error && answers.length < 1000) answers.push(await ask("IpamDriver.RequestPool", POOL));
  expect(answers.at(-1)!.Error).toMatch(
    /has a route to 10\.1\.0\.0\/29, the subnet of network shop.*: add --subnet 10\.1\.0\.0\/29 .*in a Compose file: `ipam: /,
  );
  expect(await ask("IpamDriver.RequestPool", { ...POOL, Pool: "10.1.0.0/29" })).toHaveProperty("Pool");
});

it("gives each recorded request of Docker the same answer again", async () => {
  const recorded = readFileSync(join(ROOT, "test/fixtures/docker-plugin-requests.jsonl"), "utf8").trim().split("\n");
  for (const line of recorded) {
    // The plugin that was recorded had options of its own, and gave addresses of its own.
    const { path, body } = JSON.parse(line.replace(/(network\.generic":)\{[^}]*\}/, "$1{}")) as { path: string; body: object | null };
    // Each network gets a pool of its own.
    const answer = await (path === "/IpamDriver.RequestPool" ? ask : twice)(path.slice(1), body ?? {});
    if (path.startsWith("/NetworkDriver.")) expect(answer, line).not.toHaveProperty("Err");
  }
  expect(sandboxes()).toEqual([]);
  expect(bench.controller.networks.list().map(({ name }) => name)).toEqual(["shop"]);
  // Docker was killed once, and never said that its container's endpoint had ended.
  expect(await stored()).toEqual([]);
});

it("keeps networks that Docker's stopped containers need", async () => {
  await plugin.close();
  await start(100);
  await run("web");
  await expect.poll(() => events).not.toBeNull(); // Weft follows Docker
  const own = { ...SHOP, NetworkID: "c".repeat(64), Options: { "com.docker.network.generic": { "weft.driver": "bridge" } } };
  await ask("NetworkDriver.CreateNetwork", { ...own, IPv4Data: [{ Pool: "10.2.0.0/24" }] });
  known["/networks"] = [
    { Id: SHOP.NetworkID, Name: "team_shop" },
    { Id: own.NetworkID, Name: "own" },
  ];
  await ask("NetworkDriver.Leave", ENDPOINT);
  const { controller } = bench;
  expect(await controller.networks.prune(() => true)).toEqual([]);
  const refused = (name: string) => controller.networks.remove(name).catch(({ message }) => message);
  await expect
    .poll(() => refused("shop"))
    .toMatch(/network shop is in use .*: remove Docker's network first, with `docker network rm team_shop`/);
  await expect.poll(() => refused("docker-cccccccccccc")).toMatch(/`docker network rm own`/);
  await ask("NetworkDriver.DeleteNetwork", { NetworkID: SHOP.NetworkID });
  expect((await controller.networks.prune(() => true)).map(({ name }) => name)).toEqual(["shop"]);
});

it("goes on with an interface that Docker moves after a restart of Weft", async () => {
  await ask("NetworkDriver.CreateNetwork", SHOP);
  const { Interface } = await ask("NetworkDriver.CreateEndpoint", { ...ENDPOINT, Interface: { Address: "10.1.0.4/29" }, Options: {} });
  const { InterfaceName } = await ask("NetworkDriver.Join", { ...ENDPOINT, SandboxKey: KEY, Options: {} });
  const { SrcName } = InterfaceName as { SrcName: string };
  await plugin.close();
  await replaceController();
  await bench.controller.restore();
  await start();
  await bench.namespaces.create(KEY);
  move(SrcName, (Interface as { MacAddress: string }).MacAddress);
  // Docker renames it afterwards.
  const { links } = bench.namespaces.at(KEY);
  links.set(SrcName, links.get("eth0")!);
  links.delete("eth0");
  expect(await bench.controller.containers.settle()).toBe(1);
  links.set("eth0", links.get(SrcName)!);
  links.delete(SrcName);
  await expect.poll(() => sandboxes()[0]?.endpoints[0]?.endpoint.interfaceName).toBe("eth0");
  expect(bench.namespaces.at(null).links.has(SrcName)).toBe(false);
});

it("lets two containers start while Weft is restarted, which Docker has asked an address for", async () => {
  await ask("NetworkDriver.CreateNetwork", SHOP);
  const { PoolID } = await ask("IpamDriver.RequestPool", POOL);
  const request = async () => (await ask("IpamDriver.RequestAddress", { PoolID, Address: "", Options: {} })).Address;
  // The next container gets the address of one that has ended.
  await ask("IpamDriver.ReleaseAddress", { PoolID, Address: await request() });
  const first = await request();
  await plugin.close();
  await replaceController();
  await bench.controller.restore();
  await start();
  const second = await request();
  const join = async (id: string, Address: unknown): Promise<string> => {
    const endpoint = { ...ENDPOINT, EndpointID: id.repeat(64) };
    expect(await ask("NetworkDriver.CreateEndpoint", { ...endpoint, Interface: { Address }, Options: {} })).not.toHaveProperty("Err");
    const { InterfaceName } = await ask("NetworkDriver.Join", { ...endpoint, SandboxKey: `${KEY}${id}`, Options: {} });
    return (InterfaceName as { SrcName: string }).SrcName;
  };
  const names = [await join("b", first), await join("c", second)];
  // Docker moves them now.
  expect([...bench.namespaces.at(null).links.keys()]).toEqual(expect.arrayContaining(names));
  // With the endpoints, Weft keeps the addresses for nobody else.
  expect(await bench.store.list("ipam/kept/")).toEqual([]);
});

it("removes what is left of containers that ended with Docker, as soon as it needs their addresses", async () => {
  const address = await run("web");
  await expect.poll(() => sandboxes()[0]?.endpoints[0]?.endpoint.interfaceName).toBe("eth0");
  await bench.namespaces.delete(KEY);
  const { PoolID } = await ask("IpamDriver.RequestPool", POOL);
  expect(await ask("IpamDriver.RequestAddress", { PoolID, Address: address.split("/")[0], Options: {} })).toMatchObject({
    Address: address,
  });
  expect(sandboxes()).toEqual([]);
});

it("gives back addresses that Docker doesn't know, and keeps those that it has without a container", async () => {
  await plugin.close();
  await start(20);
  await run("web");
  const [printer, router, lost] = ["10.1.0.4", "10.1.0.5", "10.1.0.6"] as const;
  const [macvlan, bridge] = ["c".repeat(64), "d".repeat(64)];
  known["/networks"] = [
    { Id: SHOP.NetworkID, IPAM: { Driver: "weft", Config: [{ Subnet: "10.1.0.0/29", AuxiliaryAddresses: { printer } }] } },
    { Id: macvlan, IPAM: { Driver: "weft", Config: null } },
    { Id: bridge, IPAM: { Driver: "default" } },
  ];
  known[`/networks/${SHOP.NetworkID}`] = { ...(known[`/networks/${SHOP.NetworkID}`] as object), ...(known["/networks"] as object[])[0] };
  known[`/networks/${macvlan}`] = { Containers: { c2: { EndpointID: "e", IPv4Address: `${router}/29`, IPv6Address: "" } } };
  await expect.poll(() => events).not.toBeNull();
  const { PoolID } = await ask("IpamDriver.RequestPool", POOL);
  for (const Address of [printer, router, lost]) await ask("IpamDriver.RequestAddress", { PoolID, Address, Options: {} });
  const join = async (ipv4: string): Promise<string> => {
    const sandbox = { name: `with-${ipv4.replaceAll(".", "-")}`, networks: [{ network: "shop", ipv4 }] };
    return await bench.controller.sandboxes.create(sandbox).then(
      () => "free",
      ({ message }) => message,
    );
  };
  expect(await join(lost)).toMatch(/already in use/);
  await expect.poll(() => join(lost)).toBe("free");

  await plugin.close();
  await replaceController();
  await bench.controller.restore();
  expect((await bench.controller.reconcile()).freed).toEqual([]);
  for (const address of [printer, router]) expect(await join(address)).toMatch(/already in use/);
  // Docker's network goes, and with it what was reserved on it.
  await start();
  await ask("IpamDriver.ReleaseAddress", { PoolID, Address: `${printer}/29` });
  expect(await join(printer)).toBe("free");
  expect((await bench.store.list("ipam/kept/")).map(({ value }) => value)).toEqual([`${router}/29`]);
});

it("gives back an address that Docker doesn't know, also after a restart of Weft", async () => {
  await run("web");
  const { PoolID } = await ask("IpamDriver.RequestPool", POOL);
  const { Address } = await ask("IpamDriver.RequestAddress", { PoolID, Address: "", Options: {} });
  const stored = async () => (await bench.store.list("ipam/kept/")).map(({ value }) => value);
  expect(await stored()).toEqual([Address]);
  known["/networks"] = [];
  await plugin.close();
  await replaceController();
  await bench.controller.restore();
  await start(20);
  await ask("Plugin.Activate"); // Docker runs
  await expect.poll(stored).toEqual([]);
});

it("takes no address that Docker's network reserves, from its creation on", async () => {
  const { PoolID } = await ask("IpamDriver.RequestPool", POOL);
  await ask("IpamDriver.RequestAddress", { PoolID, Address: "10.1.0.6", Options: null });
  const AuxAddresses = { printer: "10.1.0.6/29" };
  await twice("NetworkDriver.CreateNetwork", { ...SHOP, IPv4Data: [{ Pool: "10.1.0.0/29", AuxAddresses }] });
  const own = { ...SHOP, NetworkID: "c".repeat(64), Options: { "com.docker.network.generic": { "weft.driver": "bridge" } } };
  await ask("NetworkDriver.CreateNetwork", { ...own, IPv4Data: [{ Pool: "10.2.0.0/24", AuxAddresses: { printer: "10.2.0.9/24" } }] });
  await plugin.close();
  await replaceController();
  await start();
  for (const [network, ipv4] of [
    ["shop", "10.1.0.6"],
    ["docker-cccccccccccc", "10.2.0.9"],
  ] as const) {
    await expect(bench.controller.sandboxes.create({ name: "box", networks: [{ network, ipv4 }] })).rejects.toThrow(/already in use/);
  }
});

it("removes networks that Docker has removed while Weft was away", async () => {
  await plugin.close();
  await start(20);
  await run("web");
  const own = { ...SHOP, NetworkID: "c".repeat(64), Options: { "com.docker.network.generic": { "weft.driver": "bridge" } } };
  await ask("NetworkDriver.CreateNetwork", { ...own, IPv4Data: [{ Pool: "10.2.0.0/24" }] });
  const names = (): string[] => bench.controller.networks.list().map(({ name }) => name);
  known["/networks"] = [SHOP, own].map(({ NetworkID }) => ({ Id: NetworkID }));
  await expect.poll(() => events).not.toBeNull();
  expect(names()).toEqual(["docker-cccccccccccc", "shop"]);
  known["/networks"] = [{ Id: SHOP.NetworkID }];
  await expect.poll(names).toEqual(["shop"]);
  expect(sandboxes()).toHaveLength(1);
});

it("leaves to Docker what Docker does", async () => {
  await run("web");
  await expect.poll(() => sandboxes()[0]?.sandbox.name).toBe("web");
  const { controller } = bench;
  await expect(controller.sandboxes.remove("web", true)).rejects.toThrow(
    "sandbox web is a docker container: remove it with `docker rm -f web`",
  );
  await expect(controller.sandboxes.stop("web", {})).rejects.toThrow("`docker stop web`");
  await expect(controller.sandboxes.rename("web", "other")).rejects.toThrow("`docker rename web NAME`");
  await expect(controller.sandboxes.connect("web", { network: "shop" })).rejects.toThrow("`docker network connect NETWORK web`");
  await expect(controller.sandboxes.disconnect("web", "shop", true)).rejects.toThrow("`docker network disconnect NETWORK web`");
});

it("follows a container from its creation to its end", async () => {
  const wrong = { ...SHOP, IPv4Data: [{ Pool: "172.18.0.0/16" }] };
  expect((await ask("NetworkDriver.CreateNetwork", wrong)).Err).toMatch(
    /Weft network shop has 10\.1\.0\.0\/29.*, but Docker chose 172\.18/,
  );
  await twice("NetworkDriver.CreateNetwork", SHOP);
  const { PoolID } = await ask("IpamDriver.RequestPool", POOL);
  const { Address } = await ask("IpamDriver.RequestAddress", { PoolID, Address: "", Options: {} });
  const { Interface } = await twice("NetworkDriver.CreateEndpoint", { ...ENDPOINT, Interface: { Address }, Options: {} });
  const { MacAddress: mac } = Interface as { MacAddress: string };
  const joined = await twice("NetworkDriver.Join", { ...ENDPOINT, SandboxKey: KEY, Options: {} });
  const { SrcName } = joined.InterfaceName as { SrcName: string };
  expect(bench.namespaces.at(null).links.has(SrcName)).toBe(true);

  // Docker creates the namespace, and moves the interface into it.
  await bench.namespaces.create(KEY);
  move(SrcName, mac);
  list("web");
  await expect.poll(() => sandboxes()[0]?.endpoints[0]?.endpoint.aliases).toEqual(["www"]);
  expect(sandboxes()[0]).toMatchObject({
    sandbox: { name: "web", engine: "docker" },
    endpoints: [{ endpoint: { interfaceName: "eth0", mac, ipv4: Address } }],
  });

  await plugin.close();
  await start();
  await twice("NetworkDriver.Leave", ENDPOINT);
  expect(sandboxes()).toEqual([]);
  await twice("NetworkDriver.DeleteEndpoint", ENDPOINT);
  await twice("IpamDriver.ReleaseAddress", { PoolID, Address });
  await twice("NetworkDriver.DeleteNetwork", { NetworkID: SHOP.NetworkID });
  // Weft remembers that Docker uses the network.
  expect((await stored()).map(({ value }) => value)).toEqual([{}]);
  await bench.controller.networks.remove("shop");
  await plugin.close();
  await start(20);
  await expect.poll(stored).toEqual([]);
  expect((await ask("NetworkDriver.CreateEndpoint", { ...ENDPOINT, Interface: { Address } })).Err).toMatch(/create it again/);
});

it("takes tasks of Docker's swarm on networks of the cluster alone, and gives them the names of their service", async () => {
  const NetworkID = "q3nedgodfmcfqsmz8e54pibun";
  const create = async (options: object) =>
    (await ask("NetworkDriver.CreateNetwork", { ...SHOP, NetworkID, Options: { "com.docker.network.generic": options } })).Err;
  expect(await create({})).toMatch(/run `docker network create --config-only --ipam-driver weft:swarm .* shop-config` on each node/);
  expect(await create({ "weft.network": "shop" })).toMatch(/Weft network shop exists only on this host.*`weft cluster join`/);
  const { network } = bench.controller.networks.inspect("shop");
  expect(() => checkShared({ ...network, cluster: true }, 7946)).toThrow(/Weft uses port 7946 .* with cluster\.port/);
  expect(() => checkShared({ ...network, cluster: true }, 7956)).not.toThrow();
  expect(await create({ "weft.network": "other" })).toMatch(/this host has no Weft network other: .*`weft cluster join`/);
  const ofStack = { "com.docker.swarm.service.name": "fair_web", "com.docker.stack.namespace": "fair" };
  await run("fair_web.1.x5cahni3bl9m3nbc69q5cnuco", { Labels: ofStack });
  const aliases = ["www", "fair_web", "tasks.fair_web", "web", "tasks.web"];
  await expect.poll(() => sandboxes()[0]?.endpoints[0]?.endpoint.aliases).toEqual(aliases);
});
