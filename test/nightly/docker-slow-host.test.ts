// A real dockerd that needs seconds to create docker_gwbridge, as it does on a small or busy host.
// @needs partner:docker:newest
import { afterAll, beforeAll, expect, it } from "vitest";
import { type DockerHost, type DockerHosts, dockerHosts } from "../support/docker/docker-hosts.ts";
import { HOST_ADDRESS } from "../support/oracle/machine.ts";
import { unpackPartner } from "../support/packages/partners.ts";

const DOCKER = await unpackPartner("docker", "newest");
const FOLDER = "/run/slow";
/** Docker calls iptables while it creates a network. The first such call after `armed` appears takes 8 s. */
const SLOW_IPTABLES = `#!/bin/sh
case "$*" in *docker_gwbridge*) rm ${FOLDER}/armed 2>/dev/null && sleep 8;; esac
PATH=\${PATH#${FOLDER}:} exec iptables "$@"
`;

let world: DockerHosts;
let host: DockerHost;

beforeAll(async () => {
  world = await dockerHosts(1, [], DOCKER);
  host = world.hosts[0]!;
  const { machine } = host;
  await host.startWeft("--underlay-address", HOST_ADDRESS, "--set", "egress=false");
  await machine.do(["sh", "-ec", `mkdir ${FOLDER}; cat > ${FOLDER}/iptables; chmod +x ${FOLDER}/iptables`], { input: SLOW_IPTABLES });
  machine.environment = { ...machine.environment, PATH: `${FOLDER}:${machine.environment.PATH}` };
  await host.startDocker();
  await host.docker("network", "create", "-d", "weft", "-o", "weft.driver=bridge", "shop");
  // With egress=false, Weft can't be the gateway of an overlay, so even containers without ports need docker_gwbridge.
  await host.docker("network", "create", "-d", "weft", "-o", "weft.driver=overlay", "-o", "weft.gateway=false", "jobs");
}, 120_000);
afterAll(() => world?.end());

const isArmed = async (): Promise<boolean> => (await host.machine.do(["test", "-e", `${FOLDER}/armed`])).code === 0;

it("starts the first containers, with and without ports, while Docker creates docker_gwbridge", async () => {
  await host.machine.do(["touch", `${FOLDER}/armed`]);
  expect(await isArmed()).toBe(true);
  const first = host.try("start", "web", "--network", "shop", "-p", "8080:80");
  await expect.poll(isArmed, { timeout: 60_000 }).toBe(false);
  const outcomes = await Promise.all([first, host.try("start", "worker", "--network", "jobs")]);
  expect(outcomes.map(({ code, stderr }) => (code === 0 ? "started" : stderr))).toEqual(["started", "started"]);
  expect(await host.command("port", "web")).toContain("80/tcp -> 0.0.0.0:8080");
  // The subnet is from Weft's pools, so the network is the one that Weft asked for.
  expect(await host.command("network", "inspect", "-f", "{{(index .IPAM.Config 0).Subnet}}", "docker_gwbridge")).toMatch(/^10\./);
}, 120_000);
