// A Compose file with only a driver and labels, with a real Docker, Compose and Caddy: by domain and by port, asleep and awake.
// @needs partner:door:newest
import { writeFileSync } from "node:fs";
import { dirname, join } from "node:path";
import { afterAll, beforeAll, expect, it } from "vitest";
import { ComposeProject, serverImage } from "../support/docker/compose-project.ts";
import { type DockerHost, type DockerHosts, dockerHosts } from "../support/docker/docker-hosts.ts";
import { HOST_ADDRESS, OUTSIDE_ADDRESS } from "../support/oracle/machine.ts";
import { unpackPartner } from "../support/packages/partners.ts";

const CADDY = join(await unpackPartner("door", "newest"), "bin/caddy");
const file = (appSleep: string, more = ""): string => `
services:
  app:
    image: wiki
    restart: unless-stopped
    ports: ["8080:3000"]
    hostname: wiki
    labels: { weft.domain: wiki.internal, weft.sleep: ${appSleep}, weft.wake-by: ${OUTSIDE_ADDRESS}${more} }
  db:
    image: postgres
    restart: unless-stopped
    hostname: postgres
    labels: { weft.sleep: 2s }
  neighbour: { image: neighbour }
networks:
  default: { driver: weft }
`;
const SOON = { timeout: 30_000, interval: 200 };

let world: DockerHosts;
let host: DockerHost;
let project: ComposeProject;

beforeAll(async () => {
  world = await dockerHosts(1);
  host = world.hosts[0]!;
  host.machine.environment = { ...host.machine.environment, PATH: `${dirname(CADDY)}:${host.machine.environment.PATH}` };
  await Promise.all([host.startWeft(), host.startDocker()]);
  // With the default interval, Docker's first check comes after 30 s.
  const check = 'HEALTHCHECK CMD ["/bin/busybox", "wget", "-qO-", "127.0.0.1:5432/hostname"]';
  await Promise.all([serverImage(host, "wiki", 3000), serverImage(host, "postgres", 5432, check), serverImage(host, "neighbour", 80)]);
  project = new ComposeProject(host, "shop", file("3s"));
  await project.run("up", "-d");
});
afterAll(() => world?.end());

const curl = async (...argv: string[]): Promise<string> => {
  const { stdout, stderr } = await host.machine.outside(["curl", "-sS", "-m", "25", "--noproxy", "*", ...argv]);
  return `${stdout}${stderr}`.trim();
};
const byPort = (): Promise<string> => curl(`${HOST_ADDRESS}:8080/hostname`);
async function byDomain(): Promise<string> {
  const root = join(host.disk, "root.pem");
  writeFileSync(root, await host.weft("domain", "ca"));
  return await curl("--cacert", root, "--connect-to", `::${HOST_ADDRESS}:`, "https://wiki.internal/hostname");
}
const running = async (): Promise<string> => (await host.command("ps", "--format", "{{.Image}}")).split("\n").sort().join(" ");
const sleeps = (): Promise<void> => expect.poll(running, SOON).not.toContain("wiki");
const app = (): Promise<string> => host.command("ps", "-aq", "--filter", "ancestor=wiki");

it("serves by domain and by port, and stays awake while its own port is in use", async () => {
  await expect.poll(() => host.weft("domain", "ls", "--format", "{{.Open}}"), SOON).toBe("true");
  expect(await byDomain()).toBe("wiki");
  const started = (): Promise<string> => app().then((id) => host.command("inspect", "-f", "{{.State.StartedAt}}", id));
  // The requests last twice the idle time. They begin at once, because the app could fall asleep during the other commands.
  const [answers, before] = await Promise.all([curl("--rate", "1/s", `${HOST_ADDRESS}:8080/hostname?[1-7]`), started()]);
  expect(answers).toBe(Array(7).fill("wiki").join("\n"));
  expect(await started()).toBe(before);
  // The name is private, so the port only admits local clients.
  expect((await host.weft("status")).match(/^(warning|note).*/gim)).toEqual([expect.stringContaining("[port-restricted]")]);
});

it("wakes by port and by domain", async () => {
  await sleeps();
  expect(await byPort()).toBe("wiki");
  await sleeps();
  expect(await byDomain()).toBe("wiki");
});

it("isn't woken by a client that weft.wake-by doesn't name", async () => {
  await sleeps();
  await host.machine.outside(["sh", "-c", "ip address add 192.0.2.99/32 dev lo"]);
  expect(await curl("--interface", "192.0.2.99", `${HOST_ADDRESS}:8080/hostname`)).toMatch(/Failed to connect/);
  expect(await running()).not.toContain("wiki");
});

it("keeps all that after `down` and `up` with other labels, and names a misspelt one", async () => {
  await project.run("down");
  await expect.poll(() => host.weft("network", "ls", "--format", "{{.Name}}"), SOON).not.toContain("docker-");
  project.write(file("1h", ", weft.slep: 1s, weft.publish: '8081:3000'"));
  await project.run("up", "-d");
  await expect
    .poll(() => host.weft("status"), SOON)
    .toMatch(/has the unknown label weft\.slep: remove it, and use `labels: \{ weft\.sleep: /);
  await expect.poll(() => curl("-m", "2", `${HOST_ADDRESS}:8081/hostname`), SOON).toBe("wiki");
  expect(await byPort()).toBe("wiki");
  expect(await project.run("port", "app", "3000")).toContain(":8080");
  expect(await host.weft("service", "inspect", "-f", "{{.Sleep.AfterMs}}", "shop-app")).toBe("3600000");
});

it("wakes a neighbour that is called by its name, without waiting for Docker's health check", async () => {
  await expect.poll(running, { ...SOON, timeout: 20_000 }).toBe("neighbour wiki");
  expect(await host.command("exec", await app(), "/bin/busybox", "wget", "-qO-", "db:5432/hostname")).toBe("postgres");
});
