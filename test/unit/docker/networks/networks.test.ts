// What Docker's networks, endpoints and address pools become, without the protocol between the two (plugin.test.ts).
import pino from "pino";
import { beforeEach, describe, expect, it } from "vitest";
import { phraseOf, render } from "../../../../src/base/phrase.ts";
import { DockerIpam } from "../../../../src/docker/addresses/ipam.ts";
import { DockerDriver } from "../../../../src/docker/driver.ts";
import { DockerNetworks } from "../../../../src/docker/networks/networks.ts";
import { DockerRecords } from "../../../../src/docker/records.ts";
import { DOOR_LABELS } from "../../../../src/records/doors.ts";
import { partOf } from "../../../../src/store/part.ts";
import { gatewaysWithoutFiles, keptWithoutApi } from "../../../support/docker/docker-places.ts";
import { type Bench, startController } from "../../../support/fakes/controller.ts";

let bench: Bench;
let networks: DockerNetworks;
let driver: DockerDriver;
let ipam: DockerIpam;

const idOf = (digit: string): string => digit.repeat(64);
const SHOP = "10.1.0.0/24";
const MTU = "com.docker.network.driver.mtu";

/** Docker's part of Weft, as after a start of the daemon. */
async function serve(): Promise<void> {
  const { controller: host, store } = bench;
  const log = pino({ level: "silent" });
  const records = await DockerRecords.open(partOf(store, "docker/"));
  networks = new DockerNetworks({ host, records, log, clusterPort: 7946 });
  driver = new DockerDriver({ host, records, networks, log, gateways: gatewaysWithoutFiles(host, records), joined: () => {} });
  ipam = new DockerIpam(host, records, () => driver.removeEnded(), keptWithoutApi(host, records));
}

beforeEach(async () => {
  bench = await startController();
  await serve();
  await bench.controller.networks.create({ name: "shop", ipam: [{ subnet: SHOP }, { subnet: "fd01::/64" }], enableIpv6: true });
});

interface Data {
  readonly Pool: string;
  readonly Gateway?: string;
  readonly AddressSpace?: string;
}

const create = (digit: string, options: Record<string, string>, data: readonly Data[], more: object = {}): Promise<object> =>
  networks.create({
    NetworkID: idOf(digit),
    Options: { "com.docker.network.generic": options, ...more },
    IPv4Data: data.filter(({ Pool }) => !Pool.includes(":")),
    IPv6Data: data.filter(({ Pool }) => Pool.includes(":")),
  });
const lead = (digit: string, options: Record<string, string> = {}, data: Omit<Data, "Pool"> = {}): Promise<object> =>
  create(digit, { "weft.network": "shop", ...options }, [{ Pool: SHOP, ...data }]);

const IPV6 = { "com.docker.network.enable_ipv6": true };
const OWN = [{ Pool: "10.2.0.0/24", Gateway: "10.2.0.1/24" }];

/**
 * Creates a network as `create` does, which is refused, and then again with the flags that the message advises in backticks or after "add" or "as in".
 */
async function createAsAdvised(options: Record<string, string>, data: readonly Data[], more: object = {}): Promise<string> {
  const refused = await create("a", options, data, more).then(
    () => "",
    (error: Error) => render(phraseOf(error), "docker"),
  );
  const flags = [...refused.matchAll(/(?:`|add |as in )(?<flags>(?:(?:-o|--subnet) [^\s`,]+ ?)+)/g)].at(-1)?.groups?.flags ?? "";
  const given = [...flags.matchAll(/(-o|--subnet) ([^\s`,]+)/g)].map(([, flag, value]) => [flag, value!] as const);
  expect(given, refused).not.toEqual([]);
  const added = given.flatMap(([flag, value]) => (flag === "-o" ? [value.split("=") as [string, string]] : []));
  const subnet = given.find(([flag]) => flag === "--subnet")?.[1];
  expect(
    await create("b", { ...options, ...Object.fromEntries(added) }, subnet === undefined ? data : [{ Pool: subnet }], more),
    refused,
  ).toEqual({});
  return refused;
}

/** Lets the container with this namespace join. `at`: the digit of the network and that of the endpoint. */
async function join(at: string, key: string, addresses: { Address?: string; AddressIPv6?: string }, Options: object = {}): Promise<string> {
  const place = { NetworkID: idOf(at[0]!), EndpointID: idOf(at[1]!) };
  await driver.createEndpoint({ ...place, Interface: addresses, Options: { "com.docker.network.portmap": [], ...Options } });
  const { InterfaceName } = (await driver.join({ ...place, SandboxKey: key })) as { InterfaceName: { SrcName: string; DstPrefix: string } };
  return `${InterfaceName.SrcName} ${InterfaceName.DstPrefix}`;
}

const stations = (network: string): string[] =>
  bench.controller.networks.inspect(network).endpoints.map(({ endpoint: { ipv4, ipv6 } }) => `${ipv4} ${ipv6}`);

describe("options of a network", () => {
  it.each([
    [{ encrypted: "true" }, /unknown option "encrypted" for driver bridge; it belongs to driver overlay/],
    [{ [MTU]: "1300" }, /network shop already exists with com\.docker\.network\.driver\.mtu=1500, not 1300: leave the option out/],
    [{ "weft.driver": "overlay" }, /Weft network shop has the driver bridge, not overlay: leave the option weft\.driver out/],
    [{ "com.docker.network.bridge.host_binding_ipv4": "127.0.0.1" }, /network shop already exists without option/],
    [{ [MTU]: "1500", "weft.driver": "bridge" }, null],
  ])("that exists: %j", async (options, refused) => {
    if (refused === null) expect(await lead("a", options)).toEqual({});
    else await expect(lead("a", options)).rejects.toThrow(refused);
  });

  it.each([
    ["weft.netwrk", "shop"],
    ["weft.drver", "bridge"],
    ["com.docker.network.driver.mtv", "1500"],
    ["weft.constructor", "1"],
    ["wetf.egress", "none"],
    ["WEFT_INGRESS", "none"],
    ["weft.ports.masquarade", "true"],
    ["enable_icc", "false"],
    ["icc", "false"],
    ["mtu", "1400"],
    ["encryted", "true"],
    ["com.docker.network.bridge.newer_protection", "true"],
  ])("of Docker alone: %s=%s is refused", async (key, value) => {
    await expect(create("a", { "weft.driver": "bridge", [key]: value }, OWN)).rejects.toThrow(/did you mean|docs\/labels\.md/);
    expect(bench.controller.networks.list()).toHaveLength(1);
  });

  it.each(["encryption", "secure", "internal", "isolate"])("that seem to ask for a protection are refused: %s", async (key) => {
    await expect(create("a", { [key]: "true" }, OWN)).rejects.toThrow(`unknown option "${key}", which seems to ask for a protection`);
    expect(await create("a", { [key]: "false" }, OWN)).toEqual({});
  });

  it("that resemble none of Weft's are ignored, as Pterodactyl's Wings needs", async () => {
    const known = {
      "com.docker.network.bridge.default_bridge": "false",
      "com.docker.network.bridge.enable_icc": "true",
      "com.docker.network.bridge.enable_ip_masquerade": "true",
      "com.docker.network.bridge.host_binding_ipv4": "0.0.0.0",
      "com.docker.network.bridge.name": "pterodactyl0",
      [MTU]: "1500",
    };
    const foreign = { encryption: "false", foo: "bar", constructor: "1", "com.example.name": "x" };
    expect(await create("a", { ...known, ...foreign }, OWN)).toEqual({});
    expect(bench.controller.networks.inspect("docker-aaaaaaaaaaaa").network.options).toEqual(known);
    expect(await lead("b", foreign), "for an existing network").toEqual({});
    expect(await join("ac", "/c", { Address: "10.2.0.2/24" }, foreign), "for an endpoint").toMatch(/^wf/);
  });

  it.each([
    ["com.docker.network.bridge.host_binding_ipv4", "127.0.0.1"],
    ["com.docker.network.bridge.enable_ip_masquerade", "false"],
    ["com.docker.network.bridge.gateway_mode_ipv4", "routed"],
    ["com.docker.network.bridge.gateway_mode_ipv6", "nat-unprotected"],
    ["com.docker.network.host_ipv4", "192.0.2.1"],
    ["com.docker.network.host_ipv6", "2001:db8::1"],
    ["weft.discover", "lan"],
  ])("for ports, NAT and discovery make it a bridge: %s=%s", async (key, value) => {
    expect(await create("a", { [key]: value }, OWN)).toEqual({});
    expect(bench.controller.networks.inspect("docker-aaaaaaaaaaaa").network).toMatchObject({ driver: "bridge", options: { [key]: value } });
  });

  it.each([
    [{ macvlan_mode: "bridge" }, "macvlan"],
    [{ "weft.driver": "overlay", "com.docker.network.bridge.name": "br9" }, "bridge"],
    [{ "weft.driver": "bridge", encrypted: "" }, "overlay"],
  ])("that belong to another driver: %j", async (options, other) => {
    expect(await createAsAdvised(options, OWN)).toMatch(`it belongs to driver ${other}: add -o weft.driver=${other}, or leave it out`);
    expect(bench.controller.networks.inspect("docker-bbbbbbbbbbbb").network.driver).toBe(other);
  });

  it.each(["network", "driver", "gateway", "egress", "ingress"])("are Weft's own if the user has left out its name: %s", async (key) => {
    await expect(create("a", { [key]: "shop" }, OWN)).rejects.toThrow(`unknown option "${key}"; did you mean "weft.${key}"?`);
  });

  it("names the host's interface after Docker's network id, and other networks' after their own", async () => {
    await create("a", { "weft.driver": "bridge" }, OWN);
    const labelled = await bench.controller.networks.create({ name: "other", labels: { "com.docker.network.id": "no id" } });
    const names = bench.controller.networks.list().map(({ driverState }) => driverState.interfaceName);
    expect(names).toContain("br-aaaaaaaaaaaa");
    expect(names).toContain(`br-${labelled.id.slice(0, 12)}`);
  });

  it("names the containers' interfaces as the network says", async () => {
    await create("a", { "weft.driver": "bridge", "com.docker.network.container_iface_prefix": "lan" }, [{ Pool: "10.2.0.0/24" }]);
    expect(await join("ab", "/c", { Address: "10.2.0.2/24" })).toMatch(/^wf\w+ lan$/);
    const chosen = { "com.docker.network.endpoint.ifname": "wan0" };
    expect(await join("ad", "/d", { Address: "10.2.0.3/24" }, chosen)).toMatch(/^wf\w+ wan$/);
  });
});

describe("options of endpoints and pools", () => {
  it("are known, or refused", async () => {
    await lead("a");
    const wrong = { "com.docker.network.endpoint.ifnam": "lan0" };
    await expect(join("ab", "/c", { Address: "10.1.0.2/24" }, wrong)).rejects.toThrow(
      'unknown option "com.docker.network.endpoint.ifnam"; did you mean "com.docker.network.endpoint.ifname"?',
    );
    const engines = { "com.docker.network.endpoint.macaddress": "AhEiM0RV", "com.docker.network.endpoint.dnsservers": ["10.0.0.1"] };
    await join("ab", "/c", { Address: "10.1.0.2/24" }, { ...engines, "com.docker.network.endpoint.sysctls": "net.ipv4.conf.IFNAME.x=1" });
    expect(() => ipam.requestPool({ Options: { "weft.networks": "shop" } })).toThrow('did you mean "weft.network"');
    const Options = { "weft.network": "shop", "com.docker.network.ipam.serial": "true" };
    expect(ipam.requestPool({ Options })).toMatchObject({ Pool: SHOP });
  });

  it("choose no range and no gateway that Weft's network doesn't have", async () => {
    const pool = (SubPool: string) => ipam.requestPool({ Pool: SHOP, SubPool, Options: { "weft.network": "shop" } }) as { PoolID: string };
    expect(() => pool("10.1.0.128/25")).toThrow(/not in 10\.1\.0\.128\/25: .*`weft network create --subnet 10\.1\.0\.0\/24 --ip-range 10/);
    const { PoolID } = pool(SHOP);
    const Options = { RequestAddressType: "com.docker.network.gateway" };
    expect(await ipam.requestAddress({ PoolID, Address: "10.1.0.1", Options })).toMatchObject({ Address: "10.1.0.1/24" });
    await expect(ipam.requestAddress({ PoolID, Address: "10.1.0.9", Options })).rejects.toThrow(
      "Weft network shop has the gateway 10.1.0.1, not 10.1.0.9: leave --gateway out",
    );
  });
});

it("lets a container join by one of two networks that lead to the same one", async () => {
  await Promise.all([lead("1"), lead("2")]);
  await join("13", "/c", { Address: "10.1.0.9/24" });
  const second = { NetworkID: idOf("2"), EndpointID: idOf("4") };
  await expect(join("24", "/c", { Address: "10.1.0.10/24" })).rejects.toThrow(
    /container docker-333333333333 is already on Weft network shop, through another docker network: connect it to only one of the two/,
  );
  // Docker takes back what has failed.
  await driver.leave(second);
  await driver.deleteEndpoint(second);
  expect(stations("shop")).toEqual(["10.1.0.9/24 null"]);
  await driver.leave({ NetworkID: idOf("1"), EndpointID: idOf("3") });
  expect(stations("shop")).toEqual([]);
});

describe("addresses", () => {
  const poolOf = (V6 = false): string => (ipam.requestPool({ V6, Options: { "weft.network": "shop" } }) as { PoolID: string }).PoolID;
  const ask = async (PoolID: string): Promise<string> => ((await ipam.requestAddress({ PoolID })) as { Address: string }).Address;

  it("are those that Docker has given, in one family or in both", async () => {
    await lead("a");
    const [four, six] = [poolOf(), poolOf(true)];
    const first = await ask(four);
    const [second, secondSix] = [await ask(four), await ask(six)];
    await join("ab", "/b", { Address: first });
    await join("ac", "/c", { Address: second, AddressIPv6: secondSix });
    const lone = await ask(six);
    await join("ad", "/d", { AddressIPv6: lone });
    // After a restart, Weft doesn't remember what it has been asked for.
    await join("ae", "/e", { Address: "10.1.0.77/24" });
    expect(stations("shop").sort()).toEqual([`${first} null`, `${second} ${secondSix}`, "10.1.0.77/24 null", `null ${lone}`].sort());
    const { subnets } = bench.controller.networks.inspect("shop");
    // The subnet's own addresses count too.
    expect([subnets[SHOP]!.ipsInUse, subnets["fd01::/64"]!.ipsInUse]).toEqual([3 + 3, 2 + 2]);
  });

  const askFor = async (name: string, PoolID: string, Address = ""): Promise<string> => {
    const answer = await ipam.requestAddress({ PoolID, Address, Options: { "com.docker.network.endpoint.name": name } });
    return (answer as { Address: string }).Address;
  };

  it("stay the same when containers are restarted in another order, also after a restart of Weft", async () => {
    await lead("a");
    const pool = poolOf();
    const [back, front, job] = [await askFor("back", pool), await askFor("front", pool), await askFor("job", pool)];
    for (const Address of [back, front, job]) await ipam.releaseAddress({ PoolID: pool, Address });
    bench = await startController({ store: bench.store, namespaces: bench.namespaces });
    await serve();
    expect([back, front, job]).not.toContain(await askFor("new", pool));
    expect([await askFor("front", pool), await askFor("back", pool)]).toEqual([front, back]);
  });

  it("of both families stay together, also if a user has chosen one of them", async () => {
    await lead("a");
    const [four, six] = [poolOf(), poolOf(true)];
    const start = async (endpoint: string, name: string, chosen?: string): Promise<string> => {
      const [Address, AddressIPv6] = [await askFor(name, four, chosen), await askFor(name, six)];
      await join(`a${endpoint}`, `/${endpoint}`, { Address, AddressIPv6 });
      return `${Address} ${AddressIPv6}`;
    };
    const before = [await start("b", "db", "10.1.0.200"), await start("c", "web")];
    for (const [at, endpoint] of ["b", "c"].entries()) {
      await driver.deleteEndpoint({ NetworkID: idOf("a"), EndpointID: idOf(endpoint) });
      for (const [of, Address] of before[at]!.split(" ").entries()) await ipam.releaseAddress({ PoolID: [four, six][of]!, Address });
    }
    // In the other order.
    const again = [await start("d", "web"), await start("e", "db", "10.1.0.200")];
    expect(again.reverse()).toEqual(before);
  });

  it("belong to a network of Docker alone in one half of the subnet, and to sandboxes in the other", async () => {
    await create("a", { "weft.driver": "bridge" }, [{ Pool: "10.2.0.0/24", Gateway: "10.2.0.1/24" }]);
    const { controller } = bench;
    await controller.sandboxes.create({ name: "ledger", networks: [{ network: "docker-aaaaaaaaaaaa" }] });
    await join("ab", "/b", { Address: "10.2.0.2/24" });
    await controller.sandboxes.create({ name: "desk", networks: [{ network: "docker-aaaaaaaaaaaa", ipv4: "10.2.0.3" }] });
    const network = "docker-aaaaaaaaaaaa";
    await expect(join("ac", "/c", { Address: "10.2.0.3/24" })).rejects.toThrow(
      `Docker chose 10.2.0.3, which sandbox desk already uses: move it to another address with \`weft network disconnect ${network} desk\` and \`weft network connect --ip 10.2.0.129 ${network} desk\``,
    );
    await controller.sandboxes.disconnect("desk", network, false);
    await controller.sandboxes.connect("desk", { network, ipv4: "10.2.0.129" });
    await join("ac", "/c", { Address: "10.2.0.3/24" });
    expect(stations(network).sort()).toEqual(["10.2.0.128/24 null", "10.2.0.129/24 null", "10.2.0.2/24 null", "10.2.0.3/24 null"]);
    await controller.sandboxes.create({ name: "door-a", labels: DOOR_LABELS, networks: [{ network }] });
    await expect(join("ad", "/d", { Address: "10.2.0.130/24" })).rejects.toThrow("an address in the lower half of the subnet");
    await join("ad", "/d", { Address: "10.2.0.127/24" });
    await expect(controller.sandboxes.create({ name: "x", networks: [{ network: "shop", ipv4: "10.1.0.1" }] })).rejects.toThrow(
      "Address already in use: 10.1.0.1 on network shop is taken by the network's gateway; choose another",
    );
  });

  it("are Weft's on a network of Weft's", async () => {
    await expect(lead("a", {}, { AddressSpace: "LocalDefault" })).rejects.toThrow(
      /Docker can't choose addresses on Weft network shop.*: run `docker network create -d weft --ipam-driver weft/,
    );
  });
});

describe("a network of Docker alone", () => {
  const names = (): string[] => bench.controller.networks.list().map(({ name }) => name);

  it("has the families that Docker gives it", async () => {
    await create("a", { "weft.driver": "bridge" }, [{ Pool: "fd02::/64" }], {
      "com.docker.network.enable_ipv4": false,
      "com.docker.network.enable_ipv6": true,
    });
    expect(bench.controller.networks.inspect("docker-aaaaaaaaaaaa").network).toMatchObject({
      enableIpv4: false,
      ipam: [{ subnet: "fd02::/64" }],
    });
  });

  const BRIDGE = "com.docker.network.bridge";
  it.each([
    ["an overlay", {}, false],
    ["a bridge", { "weft.driver": "bridge" }, false],
    ["macvlan", { "weft.driver": "macvlan" }, false],
    [
      "isolated",
      { "weft.driver": "bridge", [`${BRIDGE}.gateway_mode_ipv4`]: "isolated", [`${BRIDGE}.gateway_mode_ipv6`]: "isolated" },
      true,
    ],
  ])("has no address that Docker gives to its first containers: %s", async (_, options, internal) => {
    const more = { "com.docker.network.enable_ipv6": true, "com.docker.network.internal": internal };
    for (const [at, gateway] of [undefined, 5].entries()) {
      const Options = { "com.docker.network.generic": options, ...more };
      const { SkipIPv4, SkipIPv6 } = networks.skippedGateways({ Options }) as { SkipIPv4: boolean; SkipIPv6: boolean };
      expect([SkipIPv4, SkipIPv6]).toEqual([internal, internal]);
      // Docker gives the lowest free address, first to the gateway if there is one.
      const four = (host: number) => `10.2.${at}.${host}/24`;
      const six = (host: number) => `fd02:${at}::${host}/64`;
      const Gateway = gateway ?? (internal ? undefined : 1);
      const data = [four, six].map((address) => ({ Pool: address(0).replace("::0", "::"), ...(Gateway && { Gateway: address(Gateway) }) }));
      await create(`${at}`, options, data, more);
      for (const host of [1, 2, 3].filter((one) => one !== Gateway)) {
        await join(`${at}${host + 3 * at}`, `/${at}${host}`, { Address: four(host), AddressIPv6: six(host) });
      }
    }
  });

  it("goes with its last sandbox, at the latest when its subnet is needed again", async () => {
    const up = (digit: string) => create(digit, { "weft.driver": "bridge" }, [{ Pool: "172.28.0.0/16" }]);
    await up("a");
    await bench.controller.sandboxes.create({ name: "ledger", networks: [{ network: "docker-aaaaaaaaaaaa" }] });
    expect(await driver.deleteNetwork({ NetworkID: idOf("a") })).toEqual({});
    await expect(up("b")).rejects.toThrow(
      /Weft network docker-aaaaaaaaaaaa uses it\. Docker removed that network, but ledger still .*`weft network rm docker-aaaaaaaaaaaa`/,
    );
    await bench.controller.sandboxes.remove("ledger", true);
    await up("c");
    expect(names()).toEqual(["docker-cccccccccccc", "shop"]);
  });

  it.each(["macvlan", "ipvlan"])("advises to share a %s network, and invents no subnet for the LAN", async (kind) => {
    const options = { "weft.driver": kind, parent: "eth0" };
    await create("a", options, OWN);
    await expect(create("b", options, OWN)).rejects.toThrow(/network, use .*`external: true, name: docker-a{12}`\)$/);
  });

  it("leaves Docker all but the last addresses of a small subnet", async () => {
    await create("a", { "weft.driver": "bridge" }, [{ Pool: "10.2.0.0/28", Gateway: "10.2.0.1/28" }]);
    const networks = [{ network: "docker-aaaaaaaaaaaa" }];
    await bench.controller.services.create({ name: "web", networks });
    await bench.controller.sandboxes.create({ name: "door-a", labels: DOOR_LABELS, networks });
    for (let last = 2; last <= 12; last++) await join(`a${last.toString(16)}`, `/${last}`, { Address: `10.2.0.${last}/28` });
    await expect(join("ad", "/13", { Address: "10.2.0.13/28" })).rejects.toThrow("larger subnet");
  });

  it.each(["10.2.0.128/24", "10.2.0.1/24"])("leaves Docker an ip_range in the upper half, with the gateway %s", async (Gateway) => {
    await create("a", { "weft.driver": "bridge" }, [{ Pool: "10.2.0.0/24", Gateway }]);
    await join("ab", "/b", { Address: "10.2.0.129/24" });
    const networks = [{ network: "docker-aaaaaaaaaaaa" }];
    await bench.controller.services.create({ name: "web", networks });
    const { endpoints } = await bench.controller.sandboxes.create({ name: "door-a", labels: DOOR_LABELS, networks });
    expect(endpoints[0]!.endpoint.ipv4).toBe("10.2.0.253/24");
    await join("ac", "/c", { Address: "10.2.0.130/24" });
  });

  it("names the static address if a service has it", async () => {
    await create("a", { "weft.driver": "bridge" }, OWN);
    await bench.controller.services.create({ name: "web", networks: [{ network: "docker-aaaaaaaaaaaa" }] });
    const error = await join("ab", "/b", { Address: "10.2.0.128/24" }).catch((thrown) => thrown);
    expect(render(phraseOf(error), "compose")).toMatch(/service web already uses: .*`ipv4_address`.* lower half/);
    await join("ab", "/b", { Address: "10.2.0.127/24" });
  });

  it.each([
    ["true", {}, OWN, true],
    ["false", {}, OWN, undefined],
    ["true", IPV6, [...OWN, { Pool: "fd02::/64" }], undefined],
  ])("notes whether Docker has ignored the driver option enable_ipv6=%s with %j", async (value, more, pools, expected) => {
    await create("a", { "com.docker.network.enable_ipv6": value }, pools, more);
    const records = await DockerRecords.open(partOf(bench.store, "docker/"));
    expect(records.network(idOf("a"))!.lacksIpv6).toBe(expected);
  });

  it("says which subnet is free", async () => {
    expect(await createAsAdvised({}, [{ Pool: "10.1.0.0/16" }])).toMatch(
      /can't use 10\.1\.0\.0\/16, because Weft network shop uses it: .*-o weft\.network=shop .*name: shop`\), or choose another subnet, as in --subnet 10\./,
    );
    expect(await createAsAdvised({ "weft.driver": "bridge" }, [{ Pool: "10.1.0.0/16" }])).toMatch(/as in --subnet 10\.56\./);
    expect(await createAsAdvised({}, [{ Pool: "fd01::/64" }], IPV6)).toMatch(/as in --subnet fd/);
  });
});

it("finds the network that has replaced Weft's, or says how to mend Docker's", async () => {
  await lead("a");
  const { PoolID } = ipam.requestPool({ Options: { "weft.network": "shop" } }) as { PoolID: string };
  await bench.controller.networks.remove("shop");
  await expect(ipam.requestAddress({ PoolID })).rejects.toThrow(
    /no longer has a network shop with the subnet 10\.1\.0\.0\/24.*`docker network rm`/,
  );
  await expect(join("ab", "/c", { Address: "10.1.0.2/24" })).rejects.toThrow(/create it again/);
  await bench.controller.networks.create({ name: "shop", ipam: [{ subnet: SHOP }] });
  const { Address } = (await ipam.requestAddress({ PoolID })) as { Address: string };
  await join("ab", "/c", { Address });
  expect(stations("shop")).toEqual([`${Address} null`]);
});
