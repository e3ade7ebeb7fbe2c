// What Weft learns of a VPN container with a sidecar, and of a client on the host's network, before and after they move to Weft's networks.
// @needs partner:docker:newest
import { join } from "node:path";
import { afterAll, beforeAll, expect, onTestFinished, test } from "vitest";
import { ROOT } from "../../src/base/paths.ts";
import { expectRemedy, fromStatus, type Shown } from "../support/diagnostics.ts";
import { type DockerHosts, dockerHosts } from "../support/docker/docker-hosts.ts";
import { ListedProjects } from "../support/docker/listed-projects.ts";
import { HOST_ADDRESS, OUTSIDE_ADDRESS } from "../support/oracle/machine.ts";
import { unpackPartner } from "../support/packages/partners.ts";

const DOCKER = await unpackPartner("docker", "newest");
const TUNNEL = join(ROOT, "test/support/map/tunnel.py");
const SERVER = `${OUTSIDE_ADDRESS}:1194/udp`;
const POLL = { timeout: 60_000 };
const LONG = { timeout: 600_000 };

const compose = (network: string, labels: string): string => `
services:
  vpn:
    image: web
    entrypoint: [/usr/bin/python3, /tunnel.py, client, ${OUTSIDE_ADDRESS}, "1194", 203.0.113.0/24]
    stop_signal: SIGKILL
    cap_add: [NET_ADMIN]
    devices: [/dev/net/tun]
    volumes: ["/usr:/usr:ro", "/lib:/lib:ro", "/lib64:/lib64:ro", "${TUNNEL}:/tunnel.py:ro"]
    labels: { ${labels} }
  app: { image: web, network_mode: "service:vpn", stop_signal: SIGKILL }
  broker: { image: web, ports: ["1883:80"], stop_signal: SIGKILL }
  home: { image: web, network_mode: host, entrypoint: [busybox, sleep, "9999"], stop_signal: SIGKILL }
networks:
  default: { ${network} }
`;

let world: DockerHosts;
let projects: ListedProjects;
const must = (line: string): Promise<string> => projects.must(line, "media");

beforeAll(async () => {
  world = await dockerHosts(1, [], DOCKER);
  const host = world.hosts[0]!;
  await host.machine.do(["mount", "-t", "cgroup2", "none", "/sys/fs/cgroup"]);
  projects = new ListedProjects(host);
  await projects.start();
  await host.machine.outside(["ip", "route", "add", "local", "203.0.113.0/24", "dev", "lo"]);
  host.machine.serveOutside(["python3", TUNNEL, "server", OUTSIDE_ADDRESS, "1194"], "vpn");
  await host.weft("observe", "on");
}, LONG.timeout);
afterAll(() => world?.end(), 120_000);

test.each([
  ["Docker's bridge", compose("", ""), 1],
  ["Weft's network", compose('driver: weft, driver_opts: { weft.gateway: "true" }', `weft.egress: "${SERVER}"`), 101],
])("on %s, the VPN container needs its server, and not its sidecar's peers", LONG, async (_, file, first) => {
  projects.write("media/compose.yaml", file);
  await must("docker-compose down && docker-compose up -d");
  await expect.poll(() => must("docker-compose exec -T app busybox ip route"), POLL).toContain("203.0.113.0/24");
  const peers = Array.from({ length: 25 }, (_, at) => `203.0.113.${first + at}`);
  expect(await projects.reached("media/app", peers)).toEqual(peers);
  await expect.poll(() => must(`weft connections --since 1h ${peers.at(-1)}`), POLL).toMatch(/media\/app .* ok, in a tunnel/);

  const { Services } = JSON.parse(await must("weft policy suggest media --format json"));
  expect(Services).toContainEqual(expect.objectContaining({ Name: "media/vpn", Egress: [SERVER] }));
  await must("weft policy suggest media >draft.yaml && weft policy check media -f draft.yaml");
  const shown = await must("weft connections --by-project media");
  expect(shown).toContain(OUTSIDE_ADDRESS);
  expect(shown).not.toContain("203.0.113.");
});

test("a call from the host's network to a published port at 127.0.0.1 is ok", LONG, async () => {
  expect(await projects.reached("media/home", ["127.0.0.1:1883"])).toHaveLength(1);
  const rows = (): Promise<string> => must("weft connections --since 1h media/home --format '{{.Server}} {{.Port}} {{.Result}}'");
  await expect.poll(rows, POLL).toMatch(/^media\/broker 80 ok\n?$/);
  await must("weft policy suggest media >draft.yaml && weft policy check media -f draft.yaml");
});

test.each([
  ["Docker's bridge", "bridge", ""],
  ["Weft's network", "weft", "driver: weft"],
  ["Weft's network, where Docker lists no ports", "gateway", 'driver: weft, driver_opts: { weft.gateway: "true" }'],
])("on %s, a database that the internet has reached has a warning until it is only on loopback", LONG, async (_, name, network) => {
  const up = (port: string): Promise<string> => {
    const services = `services: { db: { image: web, entrypoint: [busybox, httpd, -f, -p, "6379"], ports: ["${port}:6379"], stop_signal: SIGKILL } }`;
    projects.write(`${name}/compose.yaml`, `${services}\nnetworks: { default: { ${network} } }`);
    return projects.must("docker-compose up -d --force-recreate", name);
  };
  const visit = async (): Promise<number | null> =>
    (await world.hosts[0]!.machine.outside(["curl", "-s", "-m", "5", "--noproxy", "*", `${HOST_ADDRESS}:6379`])).code;
  const rows = (): Promise<string> => projects.must(`weft connections --since 1h ${name}/db --format '{{.Client}} {{.Unpublished}}'`);
  const status = async (): Promise<Shown[]> => fromStatus(await projects.must("weft status --format json"));
  onTestFinished(async () => void (await projects.must("docker-compose down", name)), POLL.timeout);
  await up("6379");
  await expect.poll(visit, POLL).toBe(0);
  await expect.poll(rows, POLL).toContain("internet false");
  await up("6379");
  await expectRemedy("database-exposed", status, () => up("127.0.0.1:6379"), { timeoutMs: POLL.timeout });
  await expect.poll(rows, POLL).toContain("internet true");
});
