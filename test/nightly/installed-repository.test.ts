// The install script and `apt upgrade` on stock systems, with a copy of what a tag publishes. Each test continues where the last one ended.
// @needs stock:bookworm stock:jammy
// @reads docs/install.md
import { readdirSync } from "node:fs";
import { join } from "node:path";
import { afterAll, beforeAll, expect, it, onTestFinished, vi } from "vitest";
import { debianArchitecture } from "../../scripts/package.ts";
import { Lab } from "../support/hosts.ts";
import { codeOf } from "../support/manual/pages.ts";
import { tamper } from "../support/packages/publishing.ts";
import { VERSION } from "../support/packages/release.ts";
import { StockLan } from "../support/stock/stock-lan.ts";
import { StockMachine } from "../support/stock/stock-machine.ts";
import { DOWNLOAD, EARLIER, INSTALL, LATER, StockRepository } from "../support/stock/stock-repository.ts";
import { stockSystem } from "../support/stock/stock-systems.ts";
import { SystemdHost } from "../support/stock/systemd-host.ts";

vi.setConfig({ testTimeout: 300_000, hookTimeout: 600_000 });

const ARCHITECTURE = debianArchitecture();
const SETTINGS_OF_APT = "sudo find /etc/apt -type f -exec sha256sum {} + | sort -k 2";

const lab = new Lab();
let lan: StockLan;
let repository: StockRepository;
let a: StockMachine;
let stockSettings: string;

const published = (path: string): string => join(repository.folder, "apt", path);
const installed = async (): Promise<string[]> => (await a.must("dpkg-query --show weft weft-caddy | cut -f 2")).split("\n");
const daemonVersion = async (): Promise<string | undefined> => /^version +([\d.]+)/m.exec(await a.must("sudo weft info"))?.[1];
const refusal = async (command: string): Promise<string> => {
  const { code, output } = await a.type(command);
  return code === 0 ? `it succeeded: ${output}` : output;
};

beforeAll(async () => {
  lan = await StockLan.start(lab);
  repository = await StockRepository.start(lan);
  await repository.publishEarlier();
  a = await StockMachine.boot(lan, "a");
  await repository.introduceTo(a.system);
  stockSettings = await a.must(SETTINGS_OF_APT);
});
afterAll(() => lab.dispose());

it("changes nothing without root, or if the download is cut off", async () => {
  expect(await refusal(`${DOWNLOAD} | sh`)).toContain(`run \`${INSTALL}\``);
  expect(await refusal(`${DOWNLOAD} | head -c -2 | sudo sh`)).toContain("Syntax error");
  expect(await a.must(SETTINGS_OF_APT)).toBe(stockSettings);
});

it("adds no source whose signature is wrong", async () => {
  onTestFinished(tamper(published("dists/stable/InRelease"), "Label"));
  expect(await refusal(INSTALL)).toMatch(/signature.*nothing was changed/is);
  expect(await a.must(SETTINGS_OF_APT)).toBe(stockSettings);
});

it("adds no source whose list of packages was changed", async () => {
  const lists = published(`dists/stable/main/binary-${ARCHITECTURE}`);
  for (const name of readdirSync(join(lists, "by-hash/SHA256"))) onTestFinished(tamper(join(lists, "by-hash/SHA256", name)));
  onTestFinished(tamper(join(lists, "Packages")));
  expect(await refusal(INSTALL)).toMatch(/Hash Sum mismatch.*nothing was changed/s);
  expect(await a.must(SETTINGS_OF_APT)).toBe(stockSettings);
});

it("installs no package that was changed", async () => {
  onTestFinished(tamper(published(`pool/weft_${EARLIER}_${ARCHITECTURE}.deb`)));
  expect(await refusal(INSTALL)).toMatch(/Hash Sum mismatch.*apt can't install Weft/s);
  expect((await a.type("ls /usr/lib/weft")).code).not.toBe(0);
});

it("installs both packages, and starts the daemon", async () => {
  expect(await a.must(INSTALL)).toContain("Weft is installed and running");
  expect([await installed(), await daemonVersion()]).toEqual([[EARLIER, EARLIER], EARLIER]);
});

it("leaves everything as it is at the second run", async () => {
  const state = (): Promise<string> => a.must(`${SETTINGS_OF_APT}; systemctl show --property MainPID weft`);
  const before = await state();
  expect(await a.must(INSTALL)).toContain("Weft is installed and running");
  expect(await state()).toBe(before);
});

it("lets the repository supply only Weft's packages", async () => {
  const policy = await a.must("apt-cache policy");
  expect(policy).toMatch(/^ +-1 https:\S+\/weft\/apt stable\/main/m);
  expect(policy.match(/\S+(?= -> .* with priority 600)/g)?.sort()).toEqual(["weft", "weft-caddy"]);
});

it("upgrades with apt, and keeps the settings and the networks", async () => {
  await a.addSettings({ log: { level: "warn" } });
  await a.must("sudo weft network create lab");
  await repository.publishCurrent();
  await a.must("sudo apt update && sudo apt upgrade --yes");
  expect([await installed(), await daemonVersion()]).toEqual([[LATER, LATER], VERSION]);
  expect(await a.must("sudo cat /etc/weft/weft.json && sudo weft network ls")).toMatch(/"warn".*\blab\b/s);
});

it("is removed by the commands of the installation page", async () => {
  // The other blocks are for the tarball and the container.
  const { steps } = codeOf("docs/install.md").find(({ section }) => section === "Removal")!;
  for (const { command } of steps) await a.must(`yes | sudo ${command}`);
  expect(await a.must(SETTINGS_OF_APT)).toBe(stockSettings);
  expect((await a.type("ls /usr/lib/weft")).code).not.toBe(0);
});

it.each([
  ["Debian 12", () => stockSystem("bookworm")],
  ["Ubuntu 22.04", () => stockSystem("jammy")],
])("installs on %s", async (_, system) => {
  const { address, plug } = lan.reserve();
  const host = await SystemdHost.boot(undefined, await system(), plug);
  onTestFinished(() => host.end());
  await host.network.ip(`address add ${address}/24 dev eth0\nlink set eth0 up`);
  await repository.introduceTo(host);
  // These systems lack ca-certificates, which weft-caddy recommends, and they can't reach a mirror.
  await host.must("sh", "-c", `echo 'APT::Install-Recommends "false";' > /etc/apt/apt.conf.d/recommends`);
  expect(await host.must("sh", "-c", `${DOWNLOAD} | sh`)).toContain("Weft is installed and running");
  expect(await host.must("weft", "status")).toMatch(/^state +serving/);
});
