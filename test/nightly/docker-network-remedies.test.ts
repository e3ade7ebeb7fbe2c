// The remedies of the diagnostics about networks, as users apply them: pasted into a Compose file, or into `docker network create`.
// @needs partner:docker:newest
import { mkdirSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { afterAll, afterEach, beforeAll, describe, expect, it } from "vitest";
import { stringify } from "yaml";
import { option, type Step, spell } from "../../src/base/phrase.ts";
import { expectRemedy, fromStatus, pasted, type Shown } from "../support/diagnostics.ts";
import { serverImage } from "../support/docker/compose-project.ts";
import { type DockerHost, type DockerHosts, dockerHosts } from "../support/docker/docker-hosts.ts";
import { HOST_ADDRESS, OUTSIDE_ADDRESS } from "../support/oracle/machine.ts";
import { unpackPartner } from "../support/packages/partners.ts";
import { succeeded } from "../support/weft-host.ts";

const DOCKER = await unpackPartner("docker", "newest");
const NETWORK = "home_default";
const MACVLAN = option("driver", "macvlan");
const LAN = [MACVLAN, option("parent", "uplink")];

let world: DockerHosts;
let host: DockerHost;

const status = async (): Promise<Shown[]> => fromStatus(await host.weft("status", "--format", "json"));
const shell = async (line: string): Promise<string> => succeeded("sh", [line], await host.machine.do(["sh", "-c", line]));
const down = (): Promise<string> => shell(`docker ps -aq | xargs -r docker rm -f; docker network rm ${NETWORK} || true`);

beforeAll(async () => {
  world = await dockerHosts(1, [], DOCKER);
  host = world.hosts[0]!;
  await Promise.all([host.startWeft(), host.startDocker()]);
  await serverImage(host, "plain", 3000);
  await shell("ip link add eth0 type veth peer name eth0-end && ip link set eth0 up && ip link set eth0-end up");
}, 180_000);
afterEach(down, 60_000);
afterAll(() => world?.end());

/** Puts a step beside the keys that the file has. A list has one entry. */
function merged(into: unknown, more: unknown): unknown {
  if (Array.isArray(into) && Array.isArray(more)) return [merged(into[0], more[0])];
  if (typeof into !== "object" || typeof more !== "object") return more;
  const known = into as Record<string, unknown>;
  return { ...known, ...Object.fromEntries(Object.entries(more!).map(([key, value]) => [key, merged(known[key], value)])) };
}

describe.each(["compose", "docker"] as const)("with %s", { timeout: 120_000 }, (syntax) => {
  /** A text is in the user's syntax already. */
  async function up(...network: readonly (Step | string)[]): Promise<void> {
    const typed = network.map((one) => (typeof one === "string" ? one : spell(one, syntax)));
    await down();
    if (syntax === "docker") {
      await shell(`docker network create -d weft ${typed.join(" ")} ${NETWORK} && docker run -d --name app --network ${NETWORK} plain`);
      return;
    }
    const networks = { default: typed.map(pasted).reduce(merged, { driver: "weft" }) };
    mkdirSync(join(host.disk, "home"), { recursive: true });
    writeFileSync(
      join(host.disk, "home/compose.yaml"),
      stringify({ services: { app: { image: "plain", container_name: "app" } }, networks }),
    );
    await shell(`cd ${host.disk}/home && docker-compose up -d`);
  }
  /** Until Docker has described the network, Weft doesn't know that it is Compose's. */
  const inSyntax = async (): Promise<Shown[]> => {
    const all = await status();
    await expect
      .poll(
        async () => (await status()).flatMap(({ steps }) => steps).every(({ text }) => text.startsWith("-") === (syntax === "docker")),
        { timeout: 20_000 },
      )
      .toBe(true);
    return all.length === 0 ? all : await status();
  };

  it("gives a network the parent that it lacks", async () => {
    await up(MACVLAN, option("parent", ""), option("subnet", "10.100.0.0/24"));
    await expectRemedy("parent-empty", inSyntax, ({ steps }) => up(MACVLAN, steps[0]!.text, option("subnet", "10.100.0.0/24")));
  });

  it("gives a network the LAN's subnet", async () => {
    await up(...LAN);
    const rest = [option("gateway", OUTSIDE_ADDRESS), option("ip-range", "192.0.2.64/27")];
    await expectRemedy("lan-no-router", inSyntax, ({ steps }) => up(...LAN, steps[0]!.text, ...rest));
    await shell(`nsenter -n -t "$(docker inspect -f {{.State.Pid}} app)" ping -c 1 -W 5 ${OUTSIDE_ADDRESS}`);
  });

  it("makes a network internal whose gateway is this host", async () => {
    const network = [...LAN, option("subnet", "192.0.2.0/24"), option("ip-range", "192.0.2.64/27")];
    await up(...network, option("gateway", HOST_ADDRESS));
    await expectRemedy("lan-no-router", inSyntax, ({ steps }) => up(...network, steps[1]!.text));
  });
});
