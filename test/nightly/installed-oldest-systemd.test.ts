// Weft's files with the oldest systemd that it supports, that of Ubuntu 22.04. systemd ignores a key or value that it doesn't know, and only
// logs that. In 05-weft.network, this would leave the host's own interfaces without their addresses.
// @needs stock:jammy debian-package
import { readdirSync } from "node:fs";
import { join } from "node:path";
import { afterAll, beforeAll, expect, it, vi } from "vitest";
import { ROOT } from "../../src/base/paths.ts";
import { debianPackage } from "../support/packages/debian-package.ts";
import { stockSystem } from "../support/stock/stock-systems.ts";
import { SystemdHost } from "../support/stock/systemd-host.ts";

vi.setConfig({ testTimeout: 300_000, hookTimeout: 600_000 });

const SOON = { timeout: 60_000, interval: 500 };
const NETWORK_FILE = "/lib/systemd/network/05-weft.network";
/** The host's own interfaces, with the sections that create them. Docker's bridges have names like the second. */
const OF_HOST: Readonly<Record<string, string>> = {
  "br-lan": "Kind=bridge",
  "br-0123456789ab": "Kind=bridge",
  "br-ex": "Kind=tap",
  "br-vlan-veth": "Kind=veth\n[Peer]\nName=peer0",
  "ov-office": "Kind=tap",
  "rt-uplink": "Kind=veth\n[Peer]\nName=peer1",
  "vm-router": "Kind=tap",
};

let host: SystemdHost;

const write = (path: string, text: string): Promise<string> => host.must("sh", "-c", 'echo "$1" > "$0"', path, text);

/** What networkd does with each interface, such as "configured" or "unmanaged". */
async function setups(): Promise<Record<string, string>> {
  const rows = (await host.must("networkctl", "list", "--no-legend")).split("\n").map((line) => line.trim().split(/ +/));
  return Object.fromEntries(rows.map((row) => [row[1], row.at(-1)]));
}

beforeAll(async () => {
  host = await SystemdHost.boot(undefined, await stockSystem("jammy"));
  await host.must("apt-get", "install", "--yes", "--no-install-recommends", host.give(await debianPackage()));
  // netplan's files have these names.
  for (const [at, [name, sections]] of Object.entries(OF_HOST).entries()) {
    const file = `/etc/systemd/network/10-netplan-${name}`;
    await write(`${file}.netdev`, `[NetDev]\nName=${name}\n${sections}`);
    await write(`${file}.network`, `[Match]\nName=${name}\n[Network]\nConfigureWithoutCarrier=yes\nAddress=192.0.2.${at + 1}/32`);
  }
  await write("/etc/systemd/network/90-everything.network", "[Match]\nName=*\nType=!loopback\n[Network]\nDHCP=yes");
  await host.must("systemctl", "unmask", "systemd-networkd.service", "systemd-networkd.socket");
  await host.must("systemctl", "enable", "systemd-networkd");
  await host.reboot();
});
afterAll(() => host?.end());

it("knows every key and value in the package's files", async () => {
  expect(await host.must("systemctl", "--version")).toMatch(/^systemd 249 /);
  const files = (await host.must("dpkg-query", "--listfiles", "weft")).split("\n");
  const ofSystemd = files.filter((path) => /\/(systemd|udev|(tmpfiles|sysusers|sysctl|modules-load)\.d)\/.*\.\w+$/.test(path));
  const units = ofSystemd.filter((path) => /\.(service|socket)$/.test(path));
  // A file of another kind needs a check here.
  expect(ofSystemd.filter((path) => !units.includes(path))).toEqual([NETWORK_FILE]);
  expect(units).toHaveLength(["systemd", "systemd-user"].flatMap((folder) => readdirSync(join(ROOT, "packaging", folder))).length);
  for (const unit of units) {
    const { code, output } = await host.run("systemd-analyze", "verify", "--man=no", unit);
    expect([code, output.split("\n").filter((line) => line.includes("weft"))], unit).toEqual([0, []]);
  }
  await expect.poll(() => host.must("journalctl", "--unit=systemd-networkd"), SOON).toContain("Enumeration completed");
  expect(await host.must("journalctl", "--unit=systemd-networkd")).not.toContain("05-weft.network:");
});

it("gives the host's own interfaces their addresses at boot", async () => {
  for (const [at, name] of Object.keys(OF_HOST).entries())
    await expect.poll(() => host.must("ip", "-brief", "address", "show", name), SOON).toContain(`192.0.2.${at + 1}/32`);
});

it("leaves all of Weft's interfaces alone, although it should configure everything", async () => {
  const before = Object.keys(await setups()).filter((name) => !/^(weft|wf)/.test(name));
  await host.must("weft", "cluster", "init", "--advertise-address", "192.0.2.1");
  const networks = {
    plain: [],
    named: ["-o", "com.docker.network.bridge.name=br-weft-shop"],
    wide: ["-d", "overlay"],
    pods: ["-d", "routed"],
    third: ["-d", "ipvlan", "-o", "ipvlan_mode=l3", "-o", "parent=br-lan", "--subnet", "10.90.0.0/24"],
  };
  for (const [name, options] of Object.entries(networks)) {
    await host.must("weft", "network", "create", ...options, name);
    await host.must("weft", "sandbox", "create", "--network", name, `on-${name}`);
  }
  await host.must("weft", "sandbox", "create", "on-default");
  await host.must("weft", "service", "create", "--network", "wide", "-p", "8000:80", "web");
  await host.must("weft", "vm", "create", "--tap", "--network", "plain", "guest");

  const own = async (): Promise<[string, string][]> => Object.entries(await setups()).filter(([name]) => !before.includes(name));
  const kinds = async (): Promise<string[]> => (await own()).map(([name]) => name.replace(/[0-9a-f]{12}$|\d+$/, ""));
  await expect
    .poll(kinds, SOON)
    .toEqual(expect.arrayContaining(["weft", "weft_ingress", "br-", "br-weft-shop", "ov-", "rt-", "iv-", "vm-", "wfcable"]));
  await expect.poll(async () => (await own()).filter(([, setup]) => setup !== "unmanaged"), SOON).toEqual([]);
});
