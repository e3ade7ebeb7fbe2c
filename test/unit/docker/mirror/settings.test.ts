// The settings of dockerd that Weft follows: how they are read, and what they change.
// @needs linux

import { spawn } from "node:child_process";
import { once } from "node:events";
import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import pino from "pino";
import { describe, expect, it } from "vitest";
import { bridgeGateways, extraHosts } from "../../../../src/docker/containers/extra-hosts.ts";
import { DockerDriver } from "../../../../src/docker/driver.ts";
import { GatewayBridge } from "../../../../src/docker/gateway/bridge.ts";
import type { DockerHost } from "../../../../src/docker/host.ts";
import { dockerdAt } from "../../../../src/docker/mirror/dockerd.ts";
import { DockerMirror } from "../../../../src/docker/mirror/mirror.ts";
import { DEFAULT_SETTINGS, type DockerSettings, settingsOf, translatedFamilies } from "../../../../src/docker/mirror/settings.ts";
import { DockerNetworks } from "../../../../src/docker/networks/networks.ts";
import { DockerRecords } from "../../../../src/docker/records.ts";
import { partOf } from "../../../../src/store/part.ts";
import { sentences } from "../../../support/diagnostics.ts";
import { gatewaysWithoutFiles } from "../../../support/docker/docker-places.ts";
import { startController } from "../../../support/fakes/controller.ts";

const BINDING = "com.docker.network.bridge.host_binding_ipv4";
const ICC = "com.docker.network.bridge.enable_icc";
const MTU = "com.docker.network.driver.mtu";
type Options = Record<string, string>;

/** Reads the settings of a process with these flags, and with this text in its daemon.json. `edited`: they are read again with that. */
async function read(flags: readonly string[], text: string, edited?: string): Promise<DockerSettings> {
  const folder = mkdtempSync(join(tmpdir(), `weft-t${process.pid}-dockerd-`));
  writeFileSync(join(folder, "daemon.json"), text);
  const argv = ["-c", "echo; read line", "-H", "fd://", ...flags.map((flag) => flag.replace("FOLDER", folder))];
  const child = spawn("/bin/sh", argv, { cwd: folder });
  try {
    await once(child.stdout, "data");
    const first = settingsOf(child.pid!);
    if (edited === undefined) return first;
    writeFileSync(join(folder, "daemon.json"), edited);
    return settingsOf(child.pid!);
  } finally {
    child.stdin.end();
    await once(child, "close");
    rmSync(folder, { recursive: true });
  }
}

describe("are read", () => {
  it.each<[object, Partial<DockerSettings>]>([
    [
      { "default-network-opts": { bridge: { [BINDING]: "127.0.0.1" } } },
      { binding: "127.0.0.1", bridgeOptions: { [BINDING]: "127.0.0.1" } },
    ],
    [
      { "default-network-opts": { bridge: { [BINDING]: "::1" } }, iptables: "odd" },
      { binding: "::1", bridgeOptions: { [BINDING]: "::1" } },
    ],
    [{ "default-network-opts": { bridge: { [BINDING]: "0.0.0.0" } } }, { bridgeOptions: { [BINDING]: "0.0.0.0" } }],
    [{ "default-network-opts": { overlay: { [BINDING]: "127.0.0.1" } }, ip: "127.0.0.1" }, {}],
    [
      { "exec-opts": ["native.cgroupdriver=cgroupfs"], "cgroup-parent": "/jobs" },
      { cgroupDriver: "cgroupfs", cgroupParent: "/jobs" },
    ],
    [{ "data-root": "/mnt/docker" }, { dataRoot: "/mnt/docker" }],
    [{ "host-gateway-ip": "192.0.2.9" }, { hostGateways: ["192.0.2.9"] }],
    [{ "host-gateway-ips": ["::ffff:192.0.2.9", "2001:DB8:0::9"] }, { hostGateways: ["192.0.2.9", "2001:db8::9"] }],
    [
      { iptables: false, ip6tables: true },
      { hasFirewall: false, hasIpv6Firewall: true },
    ],
  ])("from daemon.json: %j", async (file, expected) => {
    expect(await read(["--config-file=FOLDER/daemon.json"], JSON.stringify(file))).toEqual({ ...DEFAULT_SETTINGS, ...expected });
  });

  it("from a file with a relative path and a byte order mark", async () => {
    expect(await read(["--config-file", "daemon.json"], '\ufeff{ "iptables": false }')).toHaveProperty("hasFirewall", false);
  });

  it("as they were while the file has a mistake, so that ports stay on their address", async () => {
    const [flags, text] = [
      ["--config-file=daemon.json"],
      JSON.stringify({ "default-network-opts": { bridge: { [BINDING]: "127.0.0.1" } } }),
    ];
    expect(await read(flags, text, '{ "default-net')).toHaveProperty("binding", "127.0.0.1");
    expect(await read(flags, text.replace(/}$/, ' "debug": true, }'))).toHaveProperty("binding", "127.0.0.1");
    expect(await read(flags, text, "{}")).toHaveProperty("binding", null);
  });

  it("from the command line", async () => {
    const flags = [
      ...["--config-file", "daemon.json", "--debug", "--host-gateway-ip", "192.0.2.9", "--host-gateway-ip=2001:db8::9"],
      ...[
        "--default-network-opt",
        `bridge=${BINDING}=127.0.0.1`,
        `--default-network-opt=bridge=${ICC}=false`,
        "--iptables=false",
        "--ip6tables=false",
        "--live-restore",
        "--data-root=/srv/docker",
        "--exec-root=/run/other",
        ...["--exec-opt", "native.cgroupdriver=systemd", "--cgroup-parent=jobs.slice"],
        "--default-address-pool=base=10.9.0.0/16,size=24",
      ],
    ];
    expect(await read(flags, "")).toEqual({
      execRoot: "/run/other",
      hostGateways: ["192.0.2.9", "2001:db8::9"],
      binding: "127.0.0.1",
      hasFirewall: false,
      hasIpv6Firewall: false,
      hasLiveRestore: true,
      hasOwnPools: true,
      cgroupDriver: "systemd",
      cgroupParent: "jobs.slice",
      dataRoot: "/srv/docker",
      bridgeOptions: { [BINDING]: "127.0.0.1", [ICC]: "false" },
    });
  });
});

it.each<[Partial<DockerSettings>, string | null, number[]]>([
  [{}, "27.0.1", [4, 6]],
  [{}, "26.1.5+dfsg1", [4]],
  [{}, null, [4]],
  [{ hasIpv6Firewall: true }, "20.10.24", [4, 6]],
  [{ hasFirewall: false, hasIpv6Firewall: false }, "28.5.2", []],
])("Docker translates ports with %j in version %s: %j", (settings, version, families) => {
  expect(translatedFamilies({ ...DEFAULT_SETTINGS, ...settings }, version)).toEqual(families);
});

it("host-gateway has the addresses of the setting, or else those of Docker's bridge", () => {
  const ofBridge = bridgeGateways({ Id: "b", Name: "bridge", Driver: "bridge", IPAM: { Config: [{ Gateway: "172.17.0.1" }] } });
  const addresses = (hostGateways: string[]): string[] =>
    extraHosts(["pc:host-gateway"], () => ({ ...DEFAULT_SETTINGS, hostGateways }), ofBridge).map(({ address }) => address);
  expect(addresses(["192.0.2.9", "2001:db8::9"])).toEqual(["192.0.2.9", "2001:db8::9"]);
  expect(addresses([])).toEqual(["172.17.0.1"]);
});

interface Project {
  up(options?: Options, more?: object): Promise<object>;
  /** Starts a container that publishes a port, and returns the addresses at which Weft has opened it. */
  publish(hostAddress?: string): Promise<(string | null)[]>;
  /** `bridge`: the options of docker_gwbridge. `isShared`: containers send their traffic through it. */
  warnings(bridge: Options, isShared?: boolean): Promise<string[]>;
  /** The options of the Weft network. */
  options(): Options;
}

async function project(changed: Partial<DockerSettings>, egress = true): Promise<Project> {
  const { controller: host, store } = await startController({ options: { egress } });
  const [log, records] = [pino({ level: "silent" }), await DockerRecords.open(partOf(store, "docker/"))];
  const settings = (): DockerSettings => ({ ...DEFAULT_SETTINGS, ...changed });
  const networks = new DockerNetworks({ host, records, log, clusterPort: 7946, settings });
  const driver = new DockerDriver({ host, records, networks, log, gateways: gatewaysWithoutFiles(host, records), joined: () => {} });
  const place = { NetworkID: "a".repeat(64), EndpointID: "b".repeat(64) };
  const IPv4Data = [{ Pool: "10.2.0.0/24", Gateway: "10.2.0.1/24" }];
  return {
    up: (options = {}, more = {}) => networks.create({ ...place, Options: { "com.docker.network.generic": options, ...more }, IPv4Data }),
    async publish(HostIP = "") {
      await driver.createEndpoint({ ...place, Interface: { Address: "10.2.0.2/24" }, Options: {} });
      await driver.join({ ...place, SandboxKey: "/run/docker/netns/1" });
      const port = { Proto: 6, Port: 80, HostIP, HostPort: 5432, HostPortEnd: 5432 };
      await driver.publish({ ...place, Options: { "com.docker.network.portmap": [port] } });
      return host.sandboxes.list().flatMap(({ sandbox }) => sandbox.ports.map(({ hostAddress }) => hostAddress));
    },
    options: () => host.networks.inspect("docker-aaaaaaaaaaaa").network.options,
    async warnings(Options, isShared = false) {
      const list = () => (isShared ? [{ sandbox: { foreign: [{ name: "docker_gwbridge" }] } }] : []);
      const seen = { engines: host.engines, networks: host.networks, sandboxes: { list } } as unknown as DockerHost;
      const bridge = new GatewayBridge({
        host: seen,
        records,
        settings,
        docker: new DockerMirror(dockerdAt("")),
      });
      await bridge.check([{ Id: "g", Name: "docker_gwbridge", Driver: "bridge", Options }]);
      return sentences(bridge.warnings());
    },
  };
}

const BRIDGE = { "weft.driver": "bridge" };

describe("Docker's default address for published ports", () => {
  const LOCAL = { binding: "127.0.0.1" };

  it.each<[Options, string, (string | null)[]]>([
    [BRIDGE, "", ["127.0.0.1"]],
    [{ ...BRIDGE, "weft.gateway": "true" }, "", ["127.0.0.1"]],
    [{ "weft.egress": "internet" }, "", ["127.0.0.1"]],
    [BRIDGE, "0.0.0.0", ["0.0.0.0"]],
    [{ ...BRIDGE, "weft.gateway": "true", [BINDING]: "0.0.0.0" }, "", [null]],
    [{ ...BRIDGE, [BINDING]: "0.0.0.0" }, "", [null]],
  ])("applies unless the network or the port has its own: %j %s", async (options, hostAddress, expected) => {
    const { up, publish, warnings } = await project(LOCAL);
    await up(options);
    expect([await publish(hostAddress), await warnings({ [ICC]: "false" })]).toEqual([expected, []]);
  });

  it("doesn't matter on an internal network", async () => {
    const { up, warnings } = await project(LOCAL);
    expect([await up(BRIDGE, { "com.docker.network.internal": true }), await warnings({})]).toEqual([{}, []]);
  });

  it("refuses a network whose gateway Weft can't be, and warns if the user then chooses docker_gwbridge", async () => {
    const { up, warnings } = await project(LOCAL, false);
    await expect(up({ "weft.driver": "overlay" })).rejects.toThrow(
      /host_binding_ipv4=127\.0\.0\.1.*egress=false: add -o weft\.gateway=false/,
    );
    await up({ "weft.driver": "overlay", "weft.gateway": "false" });
    expect(await warnings({ [ICC]: "false" }, true)).toEqual([expect.stringMatching(/to 127\.0\.0\.1, but .* on all addresses/)]);
    expect(await warnings({ [ICC]: "false", [BINDING]: "127.0.0.1" }, true)).toEqual([]);
  });
});

it.each<[Options, Options]>([
  [{}, { [MTU]: "1400", [ICC]: "false" }],
  [{ [MTU]: "1300" }, { [MTU]: "1300", [ICC]: "false" }],
  [{ "weft.driver": "overlay" }, { [MTU]: "1400" }],
])("Docker's default options apply to a network with %j", async (given, expected) => {
  const bridgeOptions = { [MTU]: "1400", [ICC]: "false", [BINDING]: "127.0.0.1", "com.docker.network.enable_ipv6": "true" };
  const { up, options } = await project({ bridgeOptions });
  await up(given);
  expect(options()).toEqual(expected);
});

it.each<[Partial<DockerSettings>, Options, boolean, RegExp | null]>([
  [{}, { [ICC]: "false" }, true, null],
  [{}, {}, true, /lacks com\.docker\.network\.bridge\.enable_icc=false/],
  [{}, { [ICC]: "true" }, true, /lacks/],
  [{}, {}, false, null],
  [{ hasFirewall: false }, { [ICC]: "false" }, true, /iptables=false/],
])("warns about docker_gwbridge: %j %j %s", async (settings, bridge, isShared, expected) => {
  const { up, warnings } = await project(settings);
  await up(BRIDGE);
  expect(await warnings(bridge, isShared)).toEqual(expected === null ? [] : [expect.stringMatching(expected)]);
});
