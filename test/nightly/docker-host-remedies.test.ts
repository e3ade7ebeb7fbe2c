// The remedies for containers' veths and closed ports, as users apply them: pasted into a Compose file, or into Docker's commands.
// @needs partner:docker:newest partner:door:newest
import { mkdirSync, writeFileSync } from "node:fs";
import { dirname, join } from "node:path";
import { afterAll, afterEach, beforeAll, expect, it } from "vitest";
import { stringify } from "yaml";
import { expectRemedy, fromStatus, pasted, type Shown } from "../support/diagnostics.ts";
import { serverImage } from "../support/docker/compose-project.ts";
import { type DockerHost, type DockerHosts, dockerHosts } from "../support/docker/docker-hosts.ts";
import { shell } from "../support/firewalls/firewalls.ts";
import { unpackPartner } from "../support/packages/partners.ts";

const DOCKER = await unpackPartner("docker", "newest");
const CADDY = join(await unpackPartner("door", "newest"), "bin/caddy");
const NETWORK = "home_default";

let world: DockerHosts;
let host: DockerHost;

beforeAll(async () => {
  world = await dockerHosts(1, [], DOCKER);
  host = world.hosts[0]!;
  host.machine.environment = { ...host.machine.environment, PATH: `${dirname(CADDY)}:${host.machine.environment.PATH}` };
  await Promise.all([host.startWeft(), host.startDocker()]);
  await serverImage(host, "plain", 3000);
}, 180_000);
afterEach(() => down(), 60_000);
afterAll(() => world?.end());

const status = async (): Promise<Shown[]> => fromStatus(await host.weft("status", "--format", "json"));
const down = (): Promise<unknown> => shell(host, `docker ps -aq | xargs -r docker rm -f && docker network rm -f ${NETWORK}`);

/** Starts the container `app`, and waits until Weft knows its name. The settings are in the user's syntax. */
async function up(syntax: string, container: readonly string[], network: readonly string[] = []): Promise<void> {
  await down();
  if (syntax === "docker") {
    await shell(host, `docker network create -d weft ${network.join(" ")} ${NETWORK}`);
    await shell(host, `docker run -d --name app --network ${NETWORK} ${container.join(" ")} plain`);
  } else {
    const app = Object.assign({ image: "plain", container_name: "app" }, ...container.map(pasted));
    const file = { services: { app }, networks: { default: Object.assign({ driver: "weft" }, ...network.map(pasted)) } };
    mkdirSync(join(host.disk, "home"), { recursive: true });
    writeFileSync(join(host.disk, "home/compose.yaml"), stringify(file));
    await shell(host, `cd ${host.disk}/home && docker-compose up -d`);
  }
  await expect.poll(() => host.weft("inspect", "app").catch(String), { timeout: 20_000, interval: 300 }).toContain('"app"');
}

it("ends the warning about a domain's port with the text for its label", async () => {
  const labelled = (domain: string): Promise<void> =>
    up("compose", [`labels: { weft.domain: "${domain}" }`], ["driver_opts: { weft.driver: bridge }"]);
  await labelled("wiki.internal,port=81");
  await expectRemedy("port-not-listening", status, ({ steps }) =>
    up("compose", [steps[0]!.text], ["driver_opts: { weft.driver: bridge }"]),
  );
}, 90_000);

it.each([
  ["docker", ["--cap-add NET_ADMIN", "-p 8080:3000"]],
  ["compose", ["cap_add: [NET_ADMIN]", 'ports: ["8080:3000"]']],
])(
  "takes Docker's veth from a container with NET_ADMIN (%s)",
  async (syntax, container) => {
    if (syntax === "docker") await host.weft("cluster", "init");
    const overlay = syntax === "docker" ? "-o weft.driver=overlay" : "driver_opts: { weft.driver: overlay }";
    await up(syntax, container, [overlay]);
    await expectRemedy("net-admin-unconfined", status, ({ steps }) => up(syntax, container, [steps[0]!.text]));
  },
  90_000,
);
