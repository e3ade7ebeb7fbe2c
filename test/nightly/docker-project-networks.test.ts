// One Compose file with `ipam: { driver: weft }` on two hosts with a real Docker. Host a is alone at first, and host b joins as a worker.
import { afterAll, beforeAll, expect, it } from "vitest";
import { ComposeProject, serverImage } from "../support/docker/compose-project.ts";
import { type DockerHost, type DockerHosts, dockerHosts } from "../support/docker/docker-hosts.ts";

const SOON = { timeout: 20_000, interval: 300 };
const MTU = "com.docker.network.driver.mtu";
const SHOP = `services:
  web: { image: server, container_name: shop-web-1, hostname: web, ports: ["8080:80"], networks: [default, back] }
  db: { image: server, container_name: shop-db-1, hostname: db, networks: { back: { ipv4_address: 10.77.0.10 } } }
  cache: { image: server, container_name: shop-cache-1, hostname: cache }
networks:
  default: { driver: weft, enable_ipv6: true, ipam: { driver: weft } }
  back:
    driver: weft
    internal: true
    driver_opts: { ${MTU}: 1300 }
    ipam: { driver: weft, config: [{ subnet: 10.77.0.0/24, ip_range: 10.77.0.128/25, aux_addresses: { spare: 10.77.0.5 } }] }
`;

let world: DockerHosts;
let [a, b] = [] as unknown as [DockerHost, DockerHost];
let [onA, onB] = [] as unknown as [ComposeProject, ComposeProject];

beforeAll(async () => {
  world = await dockerHosts(2);
  [a, b] = world.hosts as [DockerHost, DockerHost];
  await Promise.all([a, b].flatMap((host) => [host.startWeft(), host.startDocker()]));
  await Promise.all([a, b].map((host) => serverImage(host, "server", 80)));
  [onA, onB] = [new ComposeProject(a, "shop", SHOP), new ComposeProject(b, "shop", SHOP)];
}, 180_000);
afterAll(() => world?.end());

const get = async (host: DockerHost, from: string, to: string): Promise<string> =>
  (await host.try("exec", from, "timeout", "3", "/bin/busybox", "wget", "-qO-", `http://${to}/hostname`)).stdout.trim();
const curl = async (from: DockerHost, to: string): Promise<string> =>
  (await from.machine.do(["curl", "-s", "-m", "3", "--noproxy", "*", `${to}/hostname`])).stdout.trim();
const idOf = (host: DockerHost, name: string): Promise<string> => host.weft("network", "inspect", "-f", "{{.Id}}", name);
const overlays = async (host: DockerHost): Promise<string[]> =>
  (await host.weft("network", "ls", "--format", "{{.Name}}")).split("\n").filter((name) => /^(shop|cell)_/.test(name));
const ipv6Of = (host: DockerHost, container: string): Promise<string> =>
  host.command("inspect", "-f", "{{.NetworkSettings.Networks.shop_default.GlobalIPv6Address}}", container);

it("runs on a host without a cluster", async () => {
  await onA.run("up", "-d");
  expect(await overlays(a)).toEqual(["shop_back", "shop_default"]);
  await expect.poll(() => get(a, "shop-web-1", "db"), SOON).toBe("db");
  expect(await get(a, "shop-web-1", "10.77.0.10")).toBe("db");
  expect(await get(a, "shop-web-1", `[${await ipv6Of(a, "shop-cache-1")}]`)).toBe("cache");
  expect(await a.docker("exec", "shop-db-1", "ip", "link", "show", "eth0")).toContain("mtu 1300");
  expect(await curl(b, `${a.address}:8080`)).toBe("web");
}, 120_000);

it("spans the cluster after `init`, without a restart of the containers", async () => {
  await onA.run("rm", "-sf", "web");
  await a.weft("cluster", "init", "--advertise-address", a.address);
  await b.weft("cluster", "join", "--token", /WEFT-1-\S+/.exec(await a.weft("cluster", "token", "worker"))![0], a.address);
  await b.weft("project", "share", "shop");
  await onB.run("up", "-d", "web");
  await expect.poll(() => get(b, "shop-web-1", "db"), SOON).toBe("db");
  expect(await get(b, "shop-web-1", `[${await ipv6Of(a, "shop-cache-1")}]`)).toBe("cache");
  expect(await b.weft("network", "inspect", "-f", "{{json .Options}}", "shop_default")).toContain('"encrypted"');
  expect(await curl(a, `${b.address}:8080`)).toBe("web");
  // Outbound traffic, which the internal network doesn't have.
  expect([await get(a, "shop-cache-1", `${b.address}:8080`), await get(a, "shop-db-1", `${b.address}:8080`)]).toEqual(["web", ""]);
}, 180_000);

it("returns to the same overlay after `down` on one host", async () => {
  const id = await idOf(a, "shop_default");
  await onA.run("down");
  await expect(a.weft("network", "rm", "shop_default")).rejects.toThrow(`take its project down on ${b.machine.short}`);
  await onA.run("up", "-d", "db", "cache");
  expect(await idOf(a, "shop_default")).toBe(id);
  await expect.poll(() => get(b, "shop-web-1", "db"), SOON).toBe("db");
  await expect.poll(() => get(a, "shop-cache-1", "web"), SOON).toBe("web");
}, 180_000);

it("starts a worker's containers again after a crash of both daemons", async () => {
  await onB.run("stop");
  await b.killWeft();
  await b.stopDocker();
  await Promise.all([b.startWeft(), b.startDocker()]);
  await b.command("start", "shop-web-1");
  await expect.poll(() => get(b, "shop-web-1", "db"), SOON).toBe("db");
}, 180_000);

it("refuses other settings until the project is down everywhere", async () => {
  await onB.run("down");
  onB.write(SHOP.replace("1300", "1280"));
  await expect(onB.run("up", "-d", "web")).rejects.toThrow(
    `network shop_back has \`${MTU}: 1300\` on ${a.machine.short}, but this file has \`${MTU}: 1280\``,
  );
  await onA.run("down");
  await onB.run("up", "-d", "db");
  expect(await b.docker("exec", "shop-db-1", "ip", "link", "show", "eth0")).toContain("mtu 1280");
  await onB.run("down");
  await expect.poll(() => overlays(a), SOON).toEqual([]);
}, 180_000);

it("joins an administrator's network only if the file names it", async () => {
  await a.weft("network", "create", "-d", "overlay", "lab_default");
  const text = (more: string): string =>
    `services:\n  job: { image: server, container_name: job }\nnetworks:\n  default: { driver: weft, ipam: { driver: weft }${more} }`;
  const lab = new ComposeProject(b, "lab", text(""));
  await expect(lab.run("up", "-d")).rejects.toThrow("add `weft.network: lab_default` to driver_opts");
  await lab.run("down");
  lab.write(text(", driver_opts: { weft.network: lab_default }"));
  await lab.run("up", "-d");
  await expect.poll(() => b.weft("network", "inspect", "lab_default"), SOON).toContain('"job"');
  await lab.run("down");
  // Docker's own drivers must not take the placeholder for a subnet.
  await expect(b.command("network", "create", "--ipam-driver", "weft", "plain")).rejects.toThrow(/pool is empty/);
}, 180_000);

it("applies `weft.gateway` and allowlists to networks that a worker creates", async () => {
  const outside = new ComposeProject(
    a,
    "cell",
    `services:\n  site: { image: server, hostname: site, ports: ["8081:80", "8082:80"] }
networks:\n  default: { driver: weft, driver_opts: { weft.gateway: "true" }, ipam: { driver: weft } }`,
  );
  const inside = new ComposeProject(
    b,
    "cell",
    `services:\n  job: { image: server, container_name: cell-job-1, networks: [shut] }
networks:\n  shut: { driver: weft, driver_opts: { weft.egress: "${a.address}:8081" }, ipam: { driver: weft } }`,
  );
  await outside.run("up", "-d");
  await b.weft("project", "share", "cell");
  await inside.run("up", "-d");
  await expect.poll(() => get(b, "cell-job-1", `${a.address}:8081`), SOON).toBe("site");
  expect([await curl(b, `${a.address}:8082`), await get(b, "cell-job-1", `${a.address}:8082`)]).toEqual(["site", ""]);
  await outside.run("down");
  await expect.poll(() => overlays(a), SOON).toEqual(["cell_shut"]);
  await a.weft("node", "rm", "--force", b.machine.short);
  expect(await overlays(a)).toEqual([]);
}, 180_000);
