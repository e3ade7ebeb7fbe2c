// A Compose app only sees the addresses that `weft domain addresses` prints, with a real Docker and Caddy. Host b is the visitor.
// @needs partner:door:newest
import { chmodSync, mkdirSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { afterAll, beforeAll, expect, it } from "vitest";
import { stringify } from "yaml";
import { eventually } from "../support/daemon.ts";
import { BUSYBOX, ComposeProject } from "../support/docker/compose-project.ts";
import { type DockerHost, type DockerHosts, dockerHosts } from "../support/docker/docker-hosts.ts";
import { unpackPartner } from "../support/packages/partners.ts";

const CADDY = join(await unpackPartner("door", "newest"), "bin/caddy");
const PEER = `#!/bin/busybox sh\n/bin/busybox printf 'Content-Type: text/plain\\r\\n\\r\\n%s' "$REMOTE_ADDR"\n`;
const WAIT_MS = 90_000;

let world: DockerHosts;
let a: DockerHost;
let b: DockerHost;
let www: string;

beforeAll(async () => {
  world = await dockerHosts(2);
  a = world.hosts[0]!;
  b = world.hosts[1]!;
  www = join(a.disk, "www");
  mkdirSync(join(www, "cgi-bin"), { recursive: true });
  writeFileSync(join(www, "cgi-bin/peer"), PEER);
  chmodSync(join(www, "cgi-bin/peer"), 0o755);
  await a.machine.do(["install", "-D", CADDY, "/opt/bin/caddy"]);
  a.machine.environment = { ...a.machine.environment, PATH: `/opt/bin:${a.machine.environment.PATH}` };
  await a.startWeft();
  await a.startDocker();
}, 400_000);
afterAll(() => world?.end());

/** The address from which the app gets a visitor's request. Null: the visitor gets no answer. */
async function peerOf(name: string): Promise<string | null> {
  const curl = ["curl", "-fsk", "-m", "5", "--noproxy", "*", "--connect-to", `::${a.address}:`, `https://${name}.internal/cgi-bin/peer`];
  return /(\d+\.){3}\d+/.exec((await b.machine.do(curl).catch(() => null))?.stdout ?? "")?.[0] ?? null;
}

it.each([
  ["bridged", {}],
  ["spanning", { driver: "weft" }],
])("keeps those of project %s through an upgrade of Caddy, and `down` and `up`", { timeout: 400_000 }, async (name, ipam) => {
  const web = {
    image: BUSYBOX,
    command: "/bin/busybox httpd -f -h /www",
    stop_signal: "SIGKILL",
    volumes: [`${www}:/www:ro`],
    labels: { "weft.domain": `${name}.internal` },
  };
  const fileOf = (services: object, config?: object): string =>
    stringify({ version: "2.4", services, networks: { default: { driver: "weft", ipam: { ...ipam, config } } } });
  const printed = async (): Promise<{ Subnets: string[]; Addresses: string[]; Warnings: string[] }> =>
    JSON.parse(await a.weft("domain", "addresses", "--format", "json", `${name}_default`))[0];

  const project = new ComposeProject(a, name, fileOf({ web }));
  await project.runWithin(120_000, "up", "-d");
  const first = await eventually("the site opens", () => peerOf(name), WAIT_MS);
  const before = await printed();
  await a.machine.do(["touch", "/opt/bin/caddy"]);
  const otherPeer = (): Promise<string | null> => peerOf(name).then((peer) => (peer === first ? null : peer));
  const second = await eventually("the new Caddy serves", otherPeer, WAIT_MS);
  expect(before.Addresses.toSorted()).toEqual([first, second].sort());
  expect(before.Warnings).toEqual([]);

  // The containers of a second service get addresses before the door does.
  const config = [{ subnet: before.Subnets[0] }];
  await project.runWithin(120_000, "down");
  project.write(fileOf({ web, other: { ...web, labels: { "weft.domain": `other.${name}.internal` } } }, config));
  await project.runWithin(120_000, "up", "-d");
  expect(before.Addresses).toContain(await eventually("the site opens again", () => peerOf(name), WAIT_MS));
  expect(await printed()).toEqual(before);

  project.write(
    fileOf({ web, fixed: { image: BUSYBOX, command: "/bin/busybox true", networks: { default: { ipv4_address: second } } } }, config),
  );
  await expect(project.runWithin(120_000, "up", "-d", "fixed")).rejects.toThrow("is reserved for the front door");
  await project.runWithin(120_000, "down", "--remove-orphans");
});
