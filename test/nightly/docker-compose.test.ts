// Projects of docker-compose on networks of Weft: one that exists for all of them, and one that each project makes for itself.
// @reads docs/docker.md
import { mkdirSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { afterAll, beforeAll, expect, it } from "vitest";
import { ROOT } from "../../src/base/paths.ts";
import { eventually } from "../support/daemon.ts";
import { composeProgram } from "../support/docker/compose.ts";
import { type DockerHost, type DockerHosts, dockerHosts } from "../support/docker/docker-hosts.ts";

const EXAMPLE = readFileSync(join(ROOT, "examples/docker-compose.yml"), "utf8");

let world: DockerHosts;
let host: DockerHost;
let program: string;
beforeAll(async () => {
  program = await composeProgram();
  world = await dockerHosts(1);
  host = world.hosts[0]!;
  await host.startWeft();
  await host.weft("cluster", "init");
  await host.weft("network", "create", "-d", "overlay", "--subnet", "10.81.0.0/24", "shop");
  await host.weft("service", "create", "--network", "shop", "web");
  await host.startDocker();
  const options = ["--ipam-driver", "weft", "--ipam-opt", "weft.network=shop", "-o", "weft.network=shop"];
  await host.docker("network", "create", "-d", "weft", ...options, "shop");
}, 180_000);
afterAll(() => world?.end());

const compose = (project: string, ...argv: string[]): Promise<string> => composeFile(EXAMPLE, project, ...argv);

async function composeFile(text: string, project: string, ...argv: string[]): Promise<string> {
  const folder = join(host.disk, project);
  mkdirSync(folder, { recursive: true });
  const path = join(folder, "docker-compose.yml");
  // There is no registry for the example's images.
  const own = text.replaceAll(/image: .*/g, "image: weft-oracle:busybox\n    command: /bin/busybox sleep 100000");
  writeFileSync(path, own.replaceAll("10.82.0.", project === "one" ? "10.82.0." : "10.83.0."));
  const { code, stdout, stderr } = await host.machine.do([program, "--project-directory", folder, "-f", path, ...argv]);
  expect(code, `docker-compose ${argv.join(" ")}: ${stderr}`).toBe(0);
  return stdout;
}

it("runs the example as two projects at once", async () => {
  await Promise.all(["one", "two"].map((project) => compose(project, "up", "-d")));
  const names = (await host.docker("ps", "--format", "{{.Names}}")).split("\n");
  const db = names.find((name) => /^one.db/.test(name))!;
  const app = names.find((name) => /^one.app/.test(name))!;
  for (const to of ["db", "10.82.0.10", "database"]) {
    const { code, stdout, stderr } = await host.try("exec", app, "ping", "-c", "1", "-W", "5", to);
    expect(code, `${app} pings ${to}: ${stdout}${stderr}`).toBe(0);
  }
  expect((await host.try("exec", db, "ping", "-c", "1", "-W", "1", "10.83.0.10")).code).not.toBe(0);
  const address = () => host.docker("container-inspect", "--format", "{{range .NetworkSettings.Networks}}{{.IPAddress}} {{end}}", app);
  const before = await address();
  await compose("one", "restart");
  expect(await address()).toBe(before);
  await eventually("both are members of the service", async () => (await host.weft("service", "ps", "-q", "web")).split("\n").length === 2);
  await Promise.all(["one", "two"].map((project) => compose(project, "down")));
  expect(await host.weft("network", "ls", "--format", "{{.Name}}")).not.toMatch(/docker-/);
  expect(await host.weft("ps", "-q")).toBe("");
});

it("finds the network that a file names by its subnet, as docs/docker.md shows", async () => {
  const [, networks] = /```yaml\n(networks:[\s\S]*?)```/.exec(readFileSync(join(ROOT, "docs/docker.md"), "utf8"))!;
  const text = `version: "3.7"\nservices:\n  app:\n    image: redis\n    networks: [shop]\n${networks!.replace("10.1.0.", "10.81.0.")}`;
  await composeFile(text, "named", "up", "-d");
  expect(await host.weft("ps", "--format", "{{.Networks}} {{.Addresses}}")).toMatch(/^shop 10\.81\.0\.\d+$/);
  await composeFile(text, "named", "down");
  expect(await host.weft("network", "ls", "--format", "{{.Name}}")).toMatch(/^shop$/m);
});
