// The plugin of container runtimes, started as they start it. The specification says what each command prints, and the kernel what a container has.
import { existsSync, statSync, utimesSync } from "node:fs";
import { afterAll, afterEach, beforeAll, expect, test } from "vitest";
import { cniPaths } from "../../src/config/defaults.ts";
import { CNI_PLUGIN, CniRuntime } from "../support/containers/cni.ts";
import { Daemon, eventually } from "../support/daemon.ts";
import { Host, Lab, must } from "../support/hosts.ts";

const lab = new Lab();
let host: Host;
let web: Host;
let client: Host;
let daemon: Daemon;
let runtime: CniRuntime;

const SHOP = { subnets: ["10.31.0.0/24", "fd31::/64"] };
const POD = "IgnoreUnknown=1;K8S_POD_NAMESPACE=default;K8S_POD_NAME=web;K8S_POD_INFRA_CONTAINER_ID=x";
const asked = async (from: Host, name: string): Promise<string[]> =>
  (await from.must(["dig", "@127.0.0.11", "+short", "+tries=1", name])).trim().split("\n");

beforeAll(async () => {
  [host, web, client] = (await Promise.all(["weft", "web", "client"].map((name) => lab.host(name)))) as [Host, Host, Host];
  const outside = await lab.host("out");
  await lab.wire([host, "eth0", "192.0.2.1/24"], [outside, "eth0", "192.0.2.2/24"]);
  daemon = await Daemon.start(lab, host);
  runtime = new CniRuntime(daemon.socket);
});
afterEach(() => daemon.law());
afterAll(async () => {
  // Their engine has to end containers.
  for (const [id, container] of Object.entries({ a1: client, b2: client, d4: client, o1: client }))
    await runtime.run("DEL", { id, container });
  await lab.dispose();
});

test("needs no library, and tells its versions without a daemon", async () => {
  expect(await must(["file", CNI_PLUGIN])).toMatch(/static/);
  const { stdout } = await new CniRuntime("/nowhere/api.sock").run("VERSION", { config: { cniVersion: "1.0.0" } });
  expect(JSON.parse(stdout)).toEqual({ cniVersion: "1.0.0", supportedVersions: ["0.3.0", "0.3.1", "0.4.0", "1.0.0", "1.1.0"] });
  await expect.poll(() => statSync(cniPaths(daemon.socket).socket, { throwIfNoEntry: false })?.mode).toBe(0o140600);
});

test("makes the network that the list describes, and gives a pod an interface, a way out, a name and a port of the host", async () => {
  const result = await runtime.add({
    ...{ id: "a1", container: web, args: POD },
    config: {
      ...SHOP,
      runtimeConfig: {
        portMappings: [{ HostPort: 8080, ContainerPort: 80, Protocol: "tcp", HostIP: "" }],
        bandwidth: { IngressRate: 80_000_000, IngressBurst: 4_294_967_295, EgressRate: 0, EgressBurst: 0 },
      },
    },
  });
  const { address: mac } = await web.link("eth0");
  expect(result).toEqual({
    cniVersion: "1.1.0",
    interfaces: [{ name: "eth0", mac, sandbox: web.path }],
    ips: [
      { address: "10.31.0.2/24", gateway: "10.31.0.1", interface: 0 },
      { address: "fd31::2/64", gateway: "fd31::1", interface: 0 },
    ],
    routes: [
      { dst: "0.0.0.0/0", gw: "10.31.0.1" },
      { dst: "::/0", gw: "fd31::1" },
    ],
    dns: { nameservers: ["127.0.0.11"], search: ["shop"], options: [] },
  });
  const older = await runtime.add({ id: "b2", container: client, config: { ...SHOP, cniVersion: "0.4.0" } });
  expect(older.ips.map(({ version }) => version)).toEqual(["4", "6"]);
  expect(await asked(client, "web.default")).toEqual(["10.31.0.2"]);
  expect(await client.reaches("fd31::2")).toBe(true);
  expect(await client.reaches("192.0.2.2")).toBe(true);
  lab.background(web, ["python3", "-m", "http.server", "--bind", "::", "--directory", "/usr/share/doc", "80"]);
  await expect.poll(async () => (await client.execute(["curl", "-sfo", "/dev/null", "http://10.31.0.2/"])).code).toBe(0);
  // From the host, and from the pod itself.
  for (const from of [host, web]) await from.must(["curl", "-sfo", "/dev/null", "-m", "5", "http://192.0.2.1:8080/"]);
  expect(await daemon.must("ps")).toMatch(/web\.default .*In cni/);
  expect(await web.must(["nft", "list", "table", "inet", "weft_limit"])).toMatch(
    /chain in \{\s+limit rate over 10000000 bytes\/second.* drop[\s\S]*hook input[^}]*iifname "eth\*" jump in/,
  );
  // podman keeps the port by a socket of its own, which it opens last.
  await host.must(["python3", "-c", "import socket; socket.create_server(('', 8080))"]);
});

test("refuses what can't be, with the specification's codes, and changes nothing", async () => {
  const before = await daemon.state();
  const extra = { container: await lab.host("extra") };
  const port = { runtimeConfig: { portMappings: [{ hostPort: 8080, containerPort: 80, protocol: "tcp" }] } };
  const refusals = [
    [1, /0\.2\.0.*use one of/, { id: "c3", ...extra, config: { cniVersion: "0.2.0" } }],
    [2, /"netwrok": "shop"/, { id: "c3", ...extra, config: { netwrok: "shop" } }],
    [4, /CNI_CONTAINERID is missing/, extra],
    [4, /CNI_NETNS is "\/etc\/passwd"/, { id: "c3", container: new Host("/etc/passwd") }],
    [4, /CNI_IFNAME is "a b"/, { id: "c3", ifname: "a b", ...extra }],
    [7, /network shap not found; did you mean shop/, { id: "c3", ...extra, config: { network: "shap" } }],
    [
      7,
      /network shop already exists with 10\.31\.0\.0\/24, fd31::\/64, not 10\.99\.0\.0\/24/,
      { id: "c3", ...extra, config: { subnets: ["10.99.0.0/24"] } },
    ],
    [7, /put it first/, { id: "c3", ...extra, config: { prevResult: { ips: [] } } }],
    [100, /already has an interface eth0/, { id: "a1", container: web }],
    [100, /0\.0\.0\.0:8080 failed: port is already allocated by sandbox web\.default/, { id: "c3", ...extra, config: port }],
  ] as const;
  for (const [code, msg, call] of refusals) {
    expect(await runtime.refused("ADD", call)).toEqual({ cniVersion: "1.1.0", code, msg: expect.stringMatching(msg) });
  }
  expect(await daemon.state()).toBe(before);
});

test("advises what a list can have", async () => {
  const call = { id: "l1", container: await lab.host("link") };
  const config = { name: "lan", options: { macvlan_mode: "bridge" } };
  const { msg } = await runtime.refused("ADD", { ...call, config });
  const [, fields] = /: add (.+), or leave it out$/.exec(msg) ?? [];
  expect(fields, msg).toBe('"driver": "macvlan"');
  const advised = { ...call, config: { ...config, ...JSON.parse(`{${fields}}`) } };
  expect(await runtime.add(advised)).toHaveProperty("ips.0.address");
  await runtime.run("DEL", advised);
  await daemon.must("network", "rm", "lan");
});

test("connects a container to a second network, whose ports and default route stay with the first", async () => {
  const config = { name: "back", subnets: ["10.32.0.0/24"] };
  const args = "IgnoreUnknown=1;IP=10.32.0.9;MAC=02:00:00:00:00:09";
  const second = await runtime.add({ id: "b2", container: client, ifname: "net1", args, config });
  expect(second).toMatchObject({
    interfaces: [{ name: "net1", mac: "02:00:00:00:00:09" }],
    ips: [{ address: "10.32.0.9/24" }],
    routes: [],
  });
  expect(await client.must(["ip", "route", "show", "default"])).toMatch(/via 10\.31\.0\.1 dev eth0/);
  await runtime.silent("DEL", { id: "b2", container: client, ifname: "net1", config });
  expect((await client.links()).map(({ ifname }) => ifname)).toEqual(["lo", "eth0"]);
});

test("leaves the default route to the interface of another plugin", async () => {
  const call = { id: "m1", container: await lab.host("multus"), ifname: "net1" };
  const node = await lab.host("node");
  await lab.wire([call.container, "eth0", "10.244.0.5/24"], [node, "eth0", "10.244.0.1/24"]);
  await call.container.must(["ip", "address", "add", "fd44::5/64", "dev", "eth0", "nodad"]);
  const routes = async (): Promise<(string | undefined)[]> => {
    const found = await Promise.all(["10.99.0.1", "fd99::1"].map((address) => call.container.must(["ip", "route", "get", address])));
    return found.map((text) => / dev (\S+)/.exec(text)?.[1]);
  };
  // podman's own networks have the metric 100.
  await call.container.must(["ip", "route", "add", "default", "via", "10.244.0.1", "metric", "100"]);
  await call.container.must(["ip", "-6", "route", "add", "default", "via", "fd44::1"]);
  await daemon.must("cluster", "init", "--advertise-address", "192.0.2.1");
  for (const config of [SHOP, { name: "far", driver: "overlay", subnets: ["10.34.0.0/24"] }]) {
    expect(await runtime.add({ ...call, config })).toMatchObject({ interfaces: [{ name: "net1" }], routes: [] });
    expect(await routes()).toEqual(["eth0", "eth0"]);
    await runtime.silent("DEL", { ...call, config });
    expect(await routes()).toEqual(["eth0", "eth0"]);
  }
});

test("takes each port of a large range by itself, and ends containers whatever their configuration", async () => {
  const call = { id: "t1", container: await lab.host("turn") };
  const portMappings = Array.from({ length: 16_384 }, (_, at) => ({ hostPort: 10_000 + at, containerPort: 10_000 + at, protocol: "udp" }));
  const config = { ...SHOP, runtimeConfig: { portMappings } };
  await runtime.add({ ...call, config });
  expect(await daemon.must("ps")).toMatch(/:10000-26383->10000-26383\/udp/);
  await runtime.silent("DEL", { ...call, config: { ...config, subnets: 5 } });
  expect(await daemon.must("ps", "--format", "{{.Names}}")).not.toMatch(/^t1$/m);
});

test("tells an ordinary user that it takes root", async () => {
  const plain = ["setpriv", "--reuid", "65534", "--regid", "65534", "--clear-groups", CNI_PLUGIN, "create"];
  const { stdout } = await host.execute(plain, { env: { WEFT_SOCKET: daemon.socket }, input: "{}" });
  expect(stdout).toMatch(/only root can use Weft's daemon/);
});

test("makes a pod a member of the service that its annotation names, also of one that comes later", async () => {
  const call = { id: "s1", container: await lab.host("member") };
  const runtimeConfig = { "io.kubernetes.cri.pod-annotations": { "weft.service": "front", "example.com/other": "x" } };
  const states = () => daemon.must("service", "ps", "--format", "{{.State}}", "front");
  await runtime.add({ ...call, config: { ...SHOP, runtimeConfig } });
  await daemon.must("service", "create", "--network", "shop", "front");
  // It tries again when it starts, and each minute.
  await daemon.killWeft();
  await daemon.start();
  await expect.poll(states).toMatch(/serving/i);
  await runtime.silent("DEL", call);
  expect(await states()).toBe("");
  await runtime.add({ ...call, config: { ...SHOP, runtimeConfig } });
  expect(await states()).toMatch(/serving/i);
  await runtime.silent("DEL", call);
  // Runtimes that aren't Kubernetes' have labels.
  await runtime.add({ ...call, config: { ...SHOP, args: { cni: { labels: [{ key: "weft.service", value: "front" }] } } } });
  expect(await states()).toMatch(/serving/i);
  await runtime.silent("DEL", call);
  await daemon.must("service", "rm", "front");
});

test("reads the domains in a pod's annotation, and starts the pod even if they are refused", async () => {
  const call = { id: "s2", container: await lab.host("site") };
  const runtimeConfig = { "io.kubernetes.cri.pod-annotations": { "weft.domain": "shop" } };
  await runtime.add({ ...call, config: { ...SHOP, runtimeConfig } });
  expect(await daemon.must("status")).toMatch(/the label weft\.domain of container s2 has no effect yet: invalid domain "shop"/);
  await runtime.silent("DEL", call);
  expect(await daemon.must("status")).not.toContain("weft.domain");
});

test("gives a pod on an overlay a way out, by which the host reaches it too", async () => {
  const call = { id: "o1", container: await lab.host("overlay") };
  const config = { name: "wide", driver: "overlay", subnets: ["10.33.0.0/24"] };
  expect(await runtime.add({ ...call, config })).toMatchObject({ ips: [{ address: "10.33.0.2/24", interface: 0 }], routes: [] });
  expect(await call.container.reaches("192.0.2.2")).toBe(true);
  // Both stay as they are when the pod joins another network.
  const second = { name: "back", subnets: ["10.32.0.0/24"] };
  expect(await runtime.add({ ...call, ifname: "net1", config: second })).toMatchObject({ interfaces: [{ name: "net1" }], routes: [] });
  expect(await call.container.must(["ip", "route", "show", "default"])).toMatch(/ dev weft-egress /);
  expect(await host.reaches("10.33.0.2")).toBe(true);
  // As systemd-networkd does it when it starts again.
  await host.must(["ip", "route", "del", "10.33.0.2"]);
  await eventually("the host's route is back", async () => (await host.must(["ip", "route", "show", "10.33.0.2"])) !== "");
  await runtime.silent("DEL", { ...call, ifname: "net1", config: second });
  await runtime.silent("DEL", { ...call, config });
  expect(await host.must(["ip", "route", "show", "10.33.0.2"])).toBe("");
});

test("checks what the kernel has, and says whether it could start a container", async () => {
  const call = { id: "d4", container: await lab.host("checked") };
  const config = { ...SHOP, prevResult: await runtime.add({ ...call, config: SHOP }) };
  await runtime.silent("CHECK", { ...call, config });
  await call.container.must(["ip", "address", "flush", "dev", "eth0"]);
  expect(await runtime.refused("CHECK", { ...call, config })).toMatchObject({
    code: 100,
    msg: expect.stringMatching(/no longer has 10\.31\.0/),
  });
  expect(await runtime.refused("CHECK", { ...call, id: "e5", config })).toMatchObject({ code: 100 });
  await runtime.silent("STATUS", { config: SHOP });
  // The configuration names the daemon before the environment does.
  const elsewhere = { socket: daemon.socket, network: "none-such" };
  const answer = await new CniRuntime("/nowhere/api.sock").refused("STATUS", { config: elsewhere });
  expect(answer).toMatchObject({ code: 50, msg: expect.stringMatching(/network none-such not found/) });
});

test("ends containers again and again, without their namespace, and those that the runtime doesn't know", async () => {
  await runtime.silent("GC", { config: { "cni.dev/valid-attachments": [{ containerID: "a1", ifname: "eth0" }], name: "other" } });
  expect(await daemon.must("ps", "-q")).toMatch(/\n.*\n/);
  // Nothing runs in d4, and a server runs in a1, which another runtime may have started.
  await runtime.silent("GC", { config: { "cni.dev/valid-attachments": [{ containerID: "b2", ifname: "eth0" }] } });
  expect(await daemon.must("ps", "--format", "{{.Names}}")).toMatch(/^(b2\nweb\.default|web\.default\nb2)$/);
  for (let time = 0; time < 2; time++) await runtime.silent("DEL", { id: "b2" });
  expect((await client.links()).map(({ ifname }) => ifname)).toEqual(["lo"]);
});

test("lets containers end while the daemon is dead, and start when it is back", async () => {
  const { missed, away } = cniPaths(daemon.socket);
  const ended = `${lab.prefix}-ended`;
  // The second one has the first one's path, and nobody reports the end of either.
  for (const id of ["f5", "f6"]) {
    await must(["ip", "netns", "add", ended]);
    await runtime.add({ id, container: new Host(`/run/netns/${ended}`), config: SHOP });
    if (id === "f6") await daemon.killWeft();
    await must(["ip", "netns", "delete", ended]);
  }
  await runtime.silent("STATUS");
  utimesSync(away, new Date(), Date.now() / 1000 - 31);
  expect(await runtime.refused("STATUS", {})).toMatchObject({ code: 50 });
  await runtime.silent("DEL", { id: "a1", container: web });
  expect(existsSync(missed)).toBe(true);
  const started = runtime.add({ id: "a1", container: client, args: POD, config: SHOP });
  await daemon.start();
  expect(await started).toMatchObject({ interfaces: [{ sandbox: client.path }] });
  expect(await asked(client, "web.default")).toHaveLength(1);
  expect((await web.links()).map(({ ifname }) => ifname)).toEqual(["lo"]);
  expect([missed, away].filter(existsSync)).toEqual([]);
  await expect.poll(() => daemon.must("ps", "--format", "{{.Names}}")).not.toMatch(/f[56]/);
});

test("serves podman's networks by netavark's protocol", async () => {
  const container = await lab.host("podman");
  const network = { name: "shop", id: "f".repeat(64), driver: "weft", subnets: [], ipv6_enabled: false, internal: false, options: null };
  expect(await runtime.netavark(["info"], {})).toMatchObject({ api_version: "1.0.0" });
  const created = await runtime.netavark(["create"], { ...network, dns_enabled: true, ipam_options: { driver: "host-local" } });
  expect(created).toMatchObject({
    id: network.id,
    subnets: [{ subnet: "10.31.0.0/24" }, { subnet: "fd31::/64" }],
    ipam_options: { driver: "none" },
  });
  const order = {
    ...{ container_id: "0".repeat(64), container_name: "db", network: created },
    port_mappings: [{ container_port: 80, host_ip: "", host_port: 8081, protocol: "tcp", range: 1 }],
    network_options: { interface_name: "eth0", aliases: ["store"], static_ips: ["10.31.0.9"], static_mac: "02:00:00:00:00:09" },
  };
  expect(await runtime.netavark(["setup", container.path], order)).toEqual({
    interfaces: {
      eth0: {
        mac_address: "02:00:00:00:00:09",
        subnets: [
          { ipnet: "10.31.0.9/24", gateway: "10.31.0.1" },
          { ipnet: expect.stringMatching(/^fd31::/), gateway: "fd31::1" },
        ],
      },
    },
    dns_server_ips: ["127.0.0.11"],
    dns_search_domains: ["shop"],
  });
  expect(await asked(client, "store")).toEqual(["10.31.0.9"]);
  expect(await runtime.netavark(["setup", container.path], order)).toEqual({
    error: expect.stringMatching(/already has an interface eth0/),
  });
  expect(await runtime.netavark(["teardown", container.path], order)).toEqual({});
  expect((await container.links()).map(({ ifname }) => ifname)).toEqual(["lo"]);
});
