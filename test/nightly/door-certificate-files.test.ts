// The Compose file of docs/certificates.md with a real Docker. BusyBox replaces its server, and shows the files that it has.
// @needs partner:door:newest
// @reads docs/certificates.md
import { mkdirSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { afterAll, beforeAll, expect, it } from "vitest";
import { composeProgram } from "../support/docker/compose.ts";
import { type DockerHosts, dockerHosts } from "../support/docker/docker-hosts.ts";
import { exampleOf } from "../support/manual/pages.ts";
import { unpackPartner } from "../support/packages/partners.ts";

const EXAMPLE = exampleOf("certificates.md", "Certificates for containers")[0]!.text;
const CADDY = join(await unpackPartner("door", "newest"), "bin/caddy");
const SERVER = "/bin/busybox httpd -f -p 8883 -h /certs";
const SLOW = { timeout: 60_000, interval: 500 };

let world: DockerHosts;
beforeAll(async () => {
  world = await dockerHosts(1);
}, 180_000);
afterAll(() => world?.end());

it("gives a container its certificate at the first start, and each new one", async () => {
  const a = world.hosts[0]!;
  a.machine.environment = { ...a.machine.environment, PATH: `/opt/bin:${a.machine.environment.PATH}` };
  await a.machine.do(["install", "-D", CADDY, "/opt/bin/caddy"]);
  await a.startWeft();
  await a.startDocker();
  const folder = join(a.disk, "home");
  mkdirSync(folder);
  writeFileSync(join(folder, "mosquitto.conf"), "");
  const example = EXAMPLE.replace("eclipse-mosquitto", "weft-oracle:busybox\n    stop_signal: SIGKILL")
    .replace(/mosquitto -c [^"]*/, SERVER)
    .replace(/\b(sh -c|sleep)/g, "/bin/busybox $1")
    .replaceAll("example.com", "internal");
  writeFileSync(join(folder, "compose.yml"), example.replace("/var/lib/weft", join(a.disk, "weft")));
  expect(await a.machine.do([await composeProgram(), "-f", join(folder, "compose.yml"), "up", "-d"])).toMatchObject({ code: 0 });

  const serials = async (): Promise<[inContainer: string, ofDoor: string]> => {
    const read = `curl -sf -m 3 --noproxy '*' http://127.0.0.1:8883/fullchain.pem | openssl x509 -noout -serial`;
    const { stdout } = await a.machine.do(["sh", "-c", read]);
    return [stdout.trim(), `serial=${await a.weft("domain", "ls", "--format", "{{.Serial}}")}`];
  };
  await expect.poll(async () => new Set(await serials()).size, SLOW).toBe(1);
  const [first] = await serials();
  await a.weft("domain", "renew", "mqtt.internal");
  await expect.poll(async () => (await serials())[0], SLOW).not.toBe(first);
  expect(new Set(await serials()).size).toBe(1);
}, 240_000);
