// Projects of 0.7.0 that the stricter rules would take down, through an upgrade, a reboot and `weft project apply`. Units start them with
// `up -d` and stop them with `down`, so the reboot replaces all containers and networks. Each test continues where the last one ended.
// @needs release:dd7f5695 stock:trixie
import { afterAll, beforeAll, expect, it, vi } from "vitest";
import { Lab } from "../support/hosts.ts";
import { earlierPackage, earlierWeft } from "../support/packages/earlier.ts";
import { INTERNET, StockLan } from "../support/stock/stock-lan.ts";
import { StockMachine } from "../support/stock/stock-machine.ts";
import { warningsOf } from "../support/stock/stock-projects.ts";
import { FOR_NODE } from "../support/stock/stock-systems.ts";

vi.setConfig({ testTimeout: 400_000, hookTimeout: 900_000 });

const SOON = { timeout: 90_000, interval: 500 };
const SITE = 'require("node:http").createServer((_, response) => response.end("hello")).listen(8000)';
const ON_WEFT = "networks: { default: { driver: weft } }";

/** Each publishes the port 8000 plus its position. */
const PROJECTS: Readonly<Record<string, readonly [settings: string, networks: string]>> = {
  bridged: ["labels: { weft.egress: none, weft.ingress: none }", ""],
  vpn: ['cap_add: [NET_ADMIN], labels: { weft.egress: "internet:51820/udp" }', ON_WEFT],
  sleepy: ['labels: { weft.sleep: "600" }', ON_WEFT],
  labelled: ["labels: {}", "networks: { default: { driver: weft, labels: { weft.egress: none } } }"],
};
const WARNINGS = ["labels-without-network", "net-admin-veth", "network-label-idle", "rules-outdated", "sleep-unit-missing"];

const unit = (name: string): string => `[Unit]
Requires=docker.service
After=docker.service
[Service]
Type=oneshot
RemainAfterExit=yes
WorkingDirectory=/home/me/${name}
ExecStart=/usr/bin/docker compose up -d
ExecStop=/usr/bin/docker compose down
[Install]
WantedBy=multi-user.target
`;

const lab = new Lab();
let host: StockMachine;

const outside = async (project: string): Promise<string> =>
  (await host.type(`docker exec ${project}-web-1 wget -qO- -T 2 http://${INTERNET}:8000/page`)).output;

async function expectAsBefore(): Promise<void> {
  for (const at of Object.keys(PROJECTS).keys())
    await expect.poll(() => host.lan.visit(`http://${host.address}:${8000 + at}/`), SOON).toBe("hello 200");
  for (const project of ["bridged", "labelled"]) await expect.poll(() => outside(project), SOON).toBe("hello");
}

const expectWarnings = (): Promise<void> => expect.poll(() => warningsOf(host), SOON).toEqual(expect.arrayContaining(WARNINGS));

beforeAll(async () => {
  const lan = await StockLan.start(lab);
  lab.background(lan.router, [process.execPath, "-e", SITE]);
  host = await StockMachine.boot(lan, "a", { hasCgroupV2: true });
  await host.installDocker();
  await host.must(`sudo apt install --yes ${host.system.give(earlierPackage(earlierWeft("dd7f5695")))}`);
  for (const [at, [name, [settings, networks]]] of Object.entries(PROJECTS).entries()) {
    await host.write(`${name}/compose.yaml`, `services: { web: { image: nginx, ports: ["${8000 + at}:80"], ${settings} } }\n${networks}\n`);
    await host.write(`${name}.service`, unit(name));
    await host.must(`sudo mv ${name}.service /etc/systemd/system && sudo systemctl enable --now ${name}`);
  }
});
afterAll(() => lab.dispose());

it("work under 0.7.0", expectAsBefore);

it("work as before after the upgrade, with a warning for each old rule", async () => {
  const [weft] = await host.copyPackages();
  await host.install(...FOR_NODE);
  await host.must(`sudo dpkg --install ${weft}`);
  await expectWarnings();
  await expectAsBefore();
});

it("still do after a reboot", async () => {
  const before = await host.must("docker ps -q");
  await host.system.reboot();
  await expectAsBefore();
  for (const id of (await host.must("docker ps -q")).split("\n")) expect(before).not.toContain(id);
  await expectWarnings();
});

it.each(["sleepy", "vpn"])("still do after `weft project apply` has recreated %s", async (name) => {
  expect(await host.must(`weft project apply --network ${name}_default --yes`)).toContain("works as before");
  await expectAsBefore();
});

it("get the new rules with the next deploy", async () => {
  const deploy = async (name: string): Promise<string> => (await host.type(`cd ${name} && docker compose up -d --force-recreate`)).output;
  expect(await deploy("sleepy")).toContain("weft.sleep");
  expect(await deploy("vpn")).toContain("NET_ADMIN");
  await deploy("bridged");
  await host.must("sudo systemctl restart labelled");
  for (const project of ["bridged", "labelled"]) await expect.poll(() => outside(project), SOON).not.toBe("hello");
});
