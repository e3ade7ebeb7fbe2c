// `weft forward` to a Compose project, with a real Docker. The command runs on the host itself, since ssh changes nothing here.

import { mkdirSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { afterAll, beforeAll, expect, it } from "vitest";
import { eventually, WEFT } from "../support/daemon.ts";
import { ComposeProject, serverImage } from "../support/docker/compose-project.ts";
import { type DockerHost, type DockerHosts, dockerHosts } from "../support/docker/docker-hosts.ts";
import { APP } from "../support/remote/forwarding.ts";
import { wording } from "../support/wording.ts";

const FILE = `
services:
  site: { image: site, hostname: container, labels: { weft.health: "tcp:3000" } }
  admin: { image: site, hostname: admin, labels: { weft.service: nosuch } }
  db: { image: db, hostname: postgres }
networks:
  default: { driver: weft, ipam: { config: [{ subnet: 10.66.0.0/24 }] } }
`;
const KEY = "ssh-ed25519 AAAAC3NzaC1lZDI1NTE5AAAAIOMqqnkVzrm0SdG6UOoqKLsabgH5C9okWi0dh2l9GKJl";
const SOON = { timeout: 40_000, interval: 200 };

let world: DockerHosts;
let host: DockerHost;
let project: ComposeProject;

const output = (name = "forward"): string => readFileSync(join(host.machine.lab.folder, `${name}.log`), "utf8");
const curl = async (url: string): Promise<string> => (await host.machine.do(["curl", "-sm", "15", "--noproxy", "*", url])).stdout.trim();
const fromDb = (url: string): Promise<string> => project.run("exec", "-T", "db", "/bin/busybox", "wget", "-qO-", url).catch(String);

beforeAll(async () => {
  world = await dockerHosts(1);
  host = world.hosts[0]!;
  await Promise.all([host.startWeft(), host.startDocker()]);
  await Promise.all([serverImage(host, "site", 3000), serverImage(host, "db", 5432)]);
  project = new ComposeProject(host, "shop", FILE);
  await project.run("up", "-d");
  await eventually("the site serves", async () => (await host.weft("service", "ps", "shop-site").catch(String)).includes("serving"));
}, 180_000);
afterAll(() => world?.end());

it("says when --serve or a label names no service", async () => {
  await expect(host.weft("forward", "shop_default", "--serve", "nosuch")).rejects.toThrow("network shop_default has no service nosuch");
  await expect.poll(() => host.weft("status"), SOON).toMatch(/the label weft\.service of container \S+ has no effect/);
});

it("takes the names of the Compose file, and follows the project through `down` and `up`", async () => {
  host.machine.serve([process.execPath, APP, "laptop", "4000", "127.0.0.1"], "app");
  host.machine.serve([WEFT, "forward", "shop_default", "db.shop_default:5432", "--serve", "site:3000:4000"], "forward");
  await expect.poll(() => output(), SOON).toContain("new connections to site:3000 come to localhost:4000");
  expect(output()).toMatch(
    /^Connected to shop_default .*\n +(shop-)?site +http:\/\/(shop-)?site.shop-default.localhost:9480\n +admin +http:\/\/admin.shop-default.localhost:9480\n/,
  );
  const urls = ["localhost:5432", "admin.localhost:9480", "admin.shop-default.localhost:9480"];
  const answers = (): Promise<string[]> => Promise.all(urls.map((place) => curl(`http://${place}/hostname`)));
  expect(await answers()).toEqual(["postgres", "admin", "admin"]);
  expect(await fromDb("site:3000/hostname")).toBe("laptop");

  await project.run("down");
  await expect.poll(() => output(), SOON).toContain("waiting on this host: network shop_default not found");
  await project.run("up", "-d");
  await expect.poll(answers, SOON).toEqual(["postgres", "admin", "admin"]);
  await expect.poll(() => fromDb("site:3000/hostname"), SOON).toBe("laptop");

  await host.weft("grant", "--end", "root");
  expect(await fromDb("site:3000/hostname")).toBe("container");
}, 180_000);

it("keeps a grant to its Compose services after `down` and `up`", async () => {
  const line = await host.weft("grant", "anna", "--network", "shop_default", "--to", "db:5432,site:3000", "--key", KEY);
  // In place of ssh and sshd: runs the grant's command with the client's words.
  const bin = join(host.disk, "ssh-bin");
  mkdirSync(bin);
  writeFileSync(join(bin, "ssh"), `#!/bin/bash\nSSH_ORIGINAL_COMMAND=\${@: -1} exec ${line.split('"')[1]}\n`, { mode: 0o755 });
  host.machine.serve(["sh", "-c", `PATH=${bin}:$PATH exec ${WEFT} forward -H db-1 --port 9490 shop_default`], "anna");
  await expect.poll(() => output("anna"), SOON).toContain("Your grant allows db:5432, site:3000.");
  const answers = (): Promise<string[]> =>
    Promise.all(["5432.db", "site", "3000.admin"].map((name) => curl(`http://${name}.localhost:9490/hostname`)));
  const expected = ["postgres", "container", expect.stringContaining("anna's grant doesn't allow admin:3000")];
  expect(await answers()).toEqual(expected);

  await project.run("down");
  await expect.poll(() => output("anna"), SOON).toContain("waiting on db-1");
  await project.run("up", "-d");
  await expect.poll(answers, SOON).toEqual(expected);
  expect(await fromDb("admin:3000/hostname")).toBe("admin");
}, 180_000);

it("reaches all networks of a project, and a single network alone", async () => {
  const file = `
services:
  web: { image: site }
  store: { image: db, hostname: hidden, networks: [back] }
networks:
  default: { driver: weft }
  back: { driver: weft, internal: true }
`;
  await new ComposeProject(host, "wiki", file).run("up", "-d");
  host.machine.serve([WEFT, "forward", "--port", "9491", "wiki", "15432:store:5432"], "whole");
  host.machine.serve([WEFT, "forward", "--port", "9492", "wiki_default"], "part");
  for (const name of ["whole", "part"]) await expect.poll(() => output(name), SOON).toContain("Connected to");
  const places = ["localhost:15432", "5432.store.wiki.localhost:9491", "5432.store.localhost:9492"];
  const answers = await Promise.all(places.map((place) => curl(`http://${place}/hostname`)));
  expect(answers).toEqual(["hidden", "hidden", expect.stringContaining("has no running sandbox or service called store")]);
  expect(output("whole")).not.toContain(wording("src/cli/session.ts", "warning:"));
}, 180_000);
