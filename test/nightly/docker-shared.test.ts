// `weft network create --docker`, and names without `--dns`, on two hosts with a real Docker. Host b joins later, as a worker.
import { join } from "node:path";
import { afterAll, beforeAll, expect, it } from "vitest";
import { ROOT } from "../../src/base/paths.ts";
import { ComposeProject, serverImage } from "../support/docker/compose-project.ts";
import { type DockerHost, type DockerHosts, dockerHosts } from "../support/docker/docker-hosts.ts";
import { EDITION } from "../support/packages/partners.ts";

const SOON = { timeout: 40_000, interval: 300 };
const shared = (services: string): string => `services:\n${services}\nnetworks:\n  default: { external: true, name: shop }\n`;

let world: DockerHosts;
let [a, b] = [] as unknown as [DockerHost, DockerHost];
let [onA, onB] = [] as unknown as [ComposeProject, ComposeProject];

beforeAll(async () => {
  world = await dockerHosts(2);
  [a, b] = world.hosts as [DockerHost, DockerHost];
  await Promise.all([a, b].flatMap((host) => [host.startWeft(), host.startDocker()]));
  await Promise.all([a, b].map((host) => serverImage(host, "server", 80)));
}, 180_000);
afterAll(() => world?.end());

const networks = (host: DockerHost): Promise<string> => host.command("network", "ls", "--filter", "driver=weft", "--format", "{{.Name}}");
const get = async (host: DockerHost, from: string, to: string): Promise<string> =>
  (await host.try("exec", from, "wget", "-qO-", `${to}/hostname`)).stdout.trim();
const curl = async (from: DockerHost, to: string): Promise<string> =>
  (await from.machine.do(["curl", "-s", "-m", "3", "--noproxy", "*", `${to}/hostname`])).stdout.trim();

it("keeps a host's own overlay and its service's port when the host starts a cluster", async () => {
  const text =
    "services:\n  web: { image: server, hostname: early, labels: { weft.publish: '8000:80' } }\nnetworks:\n  default: { driver: weft }";
  // Only a host with static peers has overlays before it has a cluster.
  await a.killWeft();
  await a.startWeft("--underlay-address", a.address);
  const early = new ComposeProject(a, "early", text);
  await early.run("up", "-d");
  await expect.poll(() => curl(b, `${a.address}:8000`), SOON).toBe("early");
  await a.weft("cluster", "init", "--advertise-address", a.address);
  await expect.poll(() => a.weft("service", "inspect", "-f", "{{.Cluster}}", "early-web"), SOON).toBe("true");
  await expect.poll(() => curl(b, `${a.address}:8000`), SOON).toBe("early");
  await early.run("down");
  await a.killWeft();
  await a.startWeft();
}, 120_000);

it("creates the network in Docker at once, and on a host that joins later", async () => {
  await a.weft("network", "create", "-d", "overlay", "--ipv6", "--docker", "shop");
  const services = (name: string): string =>
    `  db: { image: server, hostname: db-${name}, container_name: db-${name} }\n  app: { image: server, container_name: app-${name}, networks: { default: { aliases: [on-${name}] } }, hostname: app-${name} }`;
  onA = new ComposeProject(a, "a", shared(services("a")));
  await onA.run("up", "-d");
  const token = /WEFT-1-\S+/.exec(await a.weft("cluster", "token", "worker"))![0];
  await b.weft("cluster", "join", "--token", token, a.address);
  await expect.poll(() => networks(b), SOON).toBe("shop");
  onB = new ComposeProject(b, "b", shared(services("b")));
  await onB.run("up", "-d");
  await expect.poll(() => get(a, "app-a", "on-b"), SOON).toBe("app-b");
}, 120_000);

it("keeps the hosts' containers with the same name apart", async () => {
  const script = "for n in 1 2 3 4 5 6 7 8 9 10; do /bin/busybox wget -qO- db/hostname; done";
  expect(new Set((await a.docker("exec", "app-a", "sh", "-c", script)).split("\n"))).toEqual(new Set(["db-a"]));
  expect(new Set((await b.docker("exec", "app-b", "sh", "-c", script)).split("\n"))).toEqual(new Set(["db-b"]));
  await onA.run("stop", "db");
  expect(await get(a, "app-a", "db")).toBe("");
  await onA.run("rm", "-f", "db");
  // The other one belongs to another project.
  expect([await get(a, "app-a", "db"), await get(a, "app-a", "db-b")]).toEqual(["", "db-b"]);
  await onA.run("up", "-d");
});

it("answers a program's first query for another host's container", async () => {
  // Earlier versions of Docker don't wait for Weft.
  const [starts, wait] = EDITION === "newest" ? [100, ""] : [10, "/bin/busybox sleep 0.2; "];
  const answers: string[] = [];
  for (let n = 0; n < starts; n++) {
    const program = wait === "" ? ["wget", "-qO-", "on-a/hostname"] : ["sh", "-c", `${wait}/bin/busybox wget -qO- on-a/hostname`];
    answers.push(await b.command("run", "--rm", "--network", "shop", "server", "/bin/busybox", ...program));
  }
  expect(answers).toEqual(Array(starts).fill("app-a"));
}, 400_000);

it("answers over TCP too, and leaves the names to Docker while the daemon is dead", async () => {
  const pid = await a.command("inspect", "-f", "{{.State.Pid}}", "app-a");
  const ask = async (name: string, ...options: string[]): Promise<string> =>
    (
      await a.machine.do(["nsenter", "-t", pid, "-n", "dig", "+short", "+tries=1", "+time=2", "@127.0.0.11", ...options, name])
    ).stdout.trim();
  const [local, remote] = [await ask("db"), await ask("on-b")];
  expect([local, remote]).toEqual([expect.stringMatching(/^10\./), expect.stringMatching(/^10\./)]);
  expect([await ask("db", "+tcp"), await ask("on-b", "+tcp")]).toEqual([local, remote]);
  await a.killWeft();
  await expect.poll(() => ask("db"), SOON).toBe(local);
  await a.startWeft();
  await expect.poll(() => ask("on-b"), SOON).toBe(remote);
}, 120_000);

it("publishes a service's port on both hosts for a worker's container, beside its own", async () => {
  const front = new ComposeProject(
    b,
    "front",
    shared("  web: { image: server, hostname: web, ports: ['8080:80'], labels: { weft.publish: '8001:80' } }"),
  );
  await front.run("up", "-d");
  const advice = async (): Promise<string> => /run `weft (node update .*?)` on a manager/.exec(await b.weft("status"))?.[1] ?? "";
  await expect.poll(advice, SOON).toMatch(/^node update --deploy on \S+$/);
  await a.weft(...(await advice()).split(" "));
  await expect.poll(() => curl(a, `${b.address}:8001`), SOON).toBe("web");
  await expect.poll(() => curl(b, `${a.address}:8001`), SOON).toBe("web");
  expect(await curl(a, `${b.address}:8080`)).toBe("web");
  await front.run("down");
  await expect.poll(() => a.weft("project", "ls", "--format", "{{.Name}} {{.State}}"), SOON).toContain("front dormant");
  await a.weft("project", "rm", "front");
}, 120_000);

it("gives a worker's own project a bridge, where its labels work", async () => {
  const text =
    "services:\n  web: { image: server, hostname: own, labels: { weft.publish: '8002:80' } }\nnetworks:\n  default: { driver: weft }";
  const own = new ComposeProject(b, "own", text);
  await own.run("up", "-d");
  await expect.poll(() => curl(a, `${b.address}:8002`), SOON).toBe("own");
  await own.run("down");
}, 120_000);

it("starts stopped containers with their aliases after `docker network prune`", async () => {
  const id = (): Promise<string> => b.command("inspect", "-f", "{{.NetworkSettings.Networks.shop.NetworkID}}", "app-b", "db-b");
  await onB.run("stop");
  const [before = ""] = (await id()).split("\n");
  await b.command("network", "prune", "-f");
  await expect.poll(id, SOON).not.toContain(before);
  await onB.run("up", "-d");
  await expect.poll(() => get(a, "app-a", "on-b"), SOON).toBe("app-b");
}, 120_000);

it("leaves another network with the name alone, and says so", async () => {
  await b.command("network", "create", "taken");
  await a.weft("network", "create", "-d", "overlay", "--docker", "taken");
  await expect.poll(() => b.weft("status"), SOON).toContain("Docker can't use network taken: it has another network with this name");
  await a.weft("network", "rm", "taken");
  expect(await networks(a)).toBe("shop");
  await expect.poll(() => b.weft("status"), SOON).not.toContain("taken");
  await b.command("network", "rm", "taken");
}, 120_000);

it("removes its networks from Docker with a purge", async () => {
  await Promise.all([onA.run("down"), onB.run("down")]);
  await b.killWeft();
  const places = ["--state-dir", join(b.disk, "weft"), "--set", "docker.plugin=/run/docker/plugins/weft.sock"];
  const purge = async (): Promise<string> => (await b.machine.do([join(ROOT, "bin/weft"), "daemon", "--purge", "--yes", ...places])).stdout;
  await expect.poll(purge, SOON).toContain("removed Docker's network shop");
  expect(await networks(b)).toBe("");
  expect((await b.machine.do(["iptables-save"])).stdout).not.toContain("WEFT");
}, 120_000);
