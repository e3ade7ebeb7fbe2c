// A domain, crossed with each other feature that can apply to the same container: either the site answers, or `weft domain ls` says why
// not. Each row is a Compose project with the domain NAME.internal. Host b joins host a as a worker for the last rows.
// @needs partner:door:newest
import { mkdirSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { afterAll, beforeAll, describe, expect, it, onTestFinished } from "vitest";
import { killServed, peerAddress } from "../support/containers/engine-hosts.ts";
import { WEFT } from "../support/daemon.ts";
import { ComposeProject, serverImage } from "../support/docker/compose-project.ts";
import { type DockerHost, type DockerHosts, dockerHosts } from "../support/docker/docker-hosts.ts";
import type { DomainRow } from "../support/domains/door-hosts.ts";
import { unpackPartner } from "../support/packages/partners.ts";
import { APP } from "../support/remote/forwarding.ts";
import { formCluster } from "../support/weft-host.ts";

const CADDY = join(await unpackPartner("door", "newest"), "bin/caddy");
const KEY = "ssh-ed25519 AAAAC3NzaC1lZDI1NTE5AAAAIOMqqnkVzrm0SdG6UOoqKLsabgH5C9okWi0dh2l9GKJl";
const SOON = { timeout: 45_000, interval: 500 };
const CONTAINER = /^[0-9a-f]{12}$/;

interface Row {
  /** More keys of the Compose service, more labels, and more keys of its network. */
  readonly web?: object;
  readonly labels?: object;
  readonly network?: object;
  readonly replicas?: number;
  /** What happens after `up`, with the project's name. */
  readonly steps?: readonly ((name: string) => Promise<unknown>)[];
  /** What `weft domain ls` says. Absent: the site answers. */
  readonly problem?: RegExp;
  /** Default: a container. */
  readonly answeredBy?: RegExp;
}

let world: DockerHosts;
let [a, b] = [] as unknown as [DockerHost, DockerHost];
let projects = 0;

const states = (name: string): Promise<string> => a.weft("service", "ps", "--format", "{{.State}}", `${name}-web`).catch(String);
const asleep = (name: string): Promise<void> => expect.poll(() => states(name), SOON).toMatch(/^asleep(\nasleep)*$/);
const serving = (name: string): Promise<void> => expect.poll(() => states(name), SOON).toMatch(/^serving(\nserving)*$/);
const affinity = async (name: string): Promise<void> => {
  await expect.poll(() => states(name), SOON).toMatch(/^(serving|asleep)/);
  await a.weft("service", "update", "--affinity", "client", `${name}-web`);
};
const allow =
  (from: string, to: string) =>
  (name: string): Promise<string> =>
    a.weft("policy", "allow", "-y", "--network", `${name}_default`, "--from", from.replace("NAME", name), "--to", to.replace("NAME", name));
const options = (driver_opts: object): object => ({ driver_opts });
const lan = (driver: string, vlan: number): object => ({
  ...options({ "weft.driver": driver, parent: `uplink.${vlan}` }),
  ipam: { config: [{ subnet: `10.${vlan}.0.0/24`, gateway: `10.${vlan}.0.1`, ip_range: `10.${vlan}.0.64/28` }] },
});

/** A teammate with a grant for the project runs `weft forward`, until the end of the test. */
const teammate =
  (allowed: readonly string[], used: readonly string[], ready: string) =>
  async (name: string): Promise<void> => {
    const line = await a.weft("grant", "anna", "--network", `${name}_default`, ...allowed, "--key", KEY);
    // In place of ssh and sshd: runs the grant's command with the client's words.
    const bin = join(a.disk, `ssh-${name}`);
    mkdirSync(bin);
    writeFileSync(join(bin, "ssh"), `#!/bin/bash\nSSH_ORIGINAL_COMMAND=\${@: -1} exec ${line.split('"')[1]}\n`, { mode: 0o755 });
    const forward = a.machine.serve(["sh", "-c", `PATH=${bin}:$PATH exec ${WEFT} forward -H a ${name}_default ${used.join(" ")}`], name);
    onTestFinished(() => void killServed(forward, "SIGTERM"));
    await expect.poll(() => readFileSync(join(a.machine.lab.folder, `${name}.log`), "utf8"), SOON).toContain(ready);
  };
const laptop = teammate(["--serve", "web"], ["--serve", "web:80:4000"], "come to localhost:4000");

const ON_ONE_HOST: Readonly<Record<string, Row>> = {
  "weft.egress": { network: options({ "weft.egress": "192.0.2.7" }) },
  "weft.egress and affinity": { network: options({ "weft.egress": "192.0.2.7" }), replicas: 2, steps: [affinity] },
  "weft.ingress with the door": { network: options({ "weft.ingress": "door:80" }) },
  "weft.ingress with the door, and affinity": { network: options({ "weft.ingress": "door:80" }), replicas: 2, steps: [affinity] },
  "weft.ingress with another port": { network: options({ "weft.ingress": "door:81" }), problem: /blocks the front door/ },
  "weft.ingress with another name": { network: options({ "weft.ingress": "other" }), problem: /blocks the front door/ },
  "weft.ingress with a subnet": { network: options({ "weft.ingress": "10.77.0.0/24" }), problem: /blocks the front door/ },
  "a policy that allows the door": { steps: [serving, allow("door", "NAME/web:80")] },
  "a policy that allows others": { steps: [serving, allow("10.77.0.0/24", "NAME/web:80")], problem: /blocks the front door/ },
  "an outbound policy": { steps: [serving, allow("NAME/web", "192.0.2.7")] },
  "an internal network": { network: { internal: true } },
  "IPv6 on its network": { network: { enable_ipv6: true, ipam: { config: [{ subnet: "10.98.0.0/24" }, { subnet: "fd98::/64" }] } } },
  "sleep by stopping": { labels: { "weft.sleep": "3s" }, steps: [asleep] },
  "sleep by pausing": { labels: { "weft.sleep": "3s,pause" }, steps: [asleep] },
  "sleep and weft.wake-by": { labels: { "weft.sleep": "3s", "weft.wake-by": peerAddress(1) }, steps: [asleep] },
  "sleep and weft.egress": { labels: { "weft.sleep": "3s" }, network: options({ "weft.egress": "192.0.2.7" }), steps: [asleep] },
  "sleep, replicas and affinity": { labels: { "weft.sleep": "3s" }, replicas: 2, steps: [affinity, asleep] },
  replicas: { replicas: 3 },
  "a failing HEALTHCHECK": { web: { healthcheck: { test: ["CMD", "/bin/busybox", "false"], interval: "1s" } }, problem: /health check/ },
  "a failing weft.health": { labels: { "weft.health": "tcp:81" }, problem: /81/ },
  "published ports and a rate limit": { web: { ports: ["8080:80"] }, labels: { "weft.publish": "8081:80", "weft.bandwidth": "10mbit" } },
  NET_ADMIN: { web: { cap_add: ["NET_ADMIN"] } },
  macvlan: { network: lan("macvlan", 100) },
  "macvlan and affinity": { network: lan("macvlan", 101), replicas: 2, steps: [affinity] },
  "ipvlan and sleep": { network: lan("ipvlan", 102), labels: { "weft.sleep": "3s" }, steps: [asleep] },
  "a grant": { steps: [serving, teammate(["--to", "web:80"], [], "Your grant allows")] },
  "a grant that serves": { steps: [serving, laptop], answeredBy: /^laptop$/ },
  "a grant that serves, and affinity": { replicas: 2, steps: [affinity, laptop], answeredBy: /^laptop$/ },
};

const SPANNING = { ipam: { driver: "weft" } };
const ON_A_WORKER: Readonly<Record<string, Row>> = {
  "the cluster's network": { network: SPANNING },
  "the cluster's network and affinity": { network: SPANNING, replicas: 2, steps: [affinity] },
  "the cluster's network and sleep": { network: SPANNING, labels: { "weft.sleep": "3s" }, steps: [asleep] },
  "the cluster's network and a policy that allows others": {
    ...{ network: SPANNING, steps: [serving, allow("10.77.0.0/24", "NAME/web:80")] },
    problem: /blocks the front door/,
  },
};

/** `host` runs the containers, and `door` gets the visitor, who is on the other host. */
async function cross(row: Row, host: DockerHost, door: DockerHost): Promise<void> {
  const name = `site${++projects}`;
  const web = { image: "site", labels: { "weft.domain": `${name}.internal,port=80`, ...row.labels }, ...row.web };
  // The last running container on a network stays awake.
  const neighbours = row.steps?.includes(asleep) ? { neighbour: { image: "site" } } : {};
  const file = { services: { web, ...neighbours }, networks: { default: { driver: "weft", ...row.network } } };
  const project = new ComposeProject(host, name, JSON.stringify(file));
  onTestFinished(async () => void (await project.run("down", "-t", "0")), 60_000);
  await project.run("up", "-d", "--scale", `web=${row.replicas ?? 1}`);
  for (const step of row.steps ?? []) await step(name);

  const curl = ["curl", "-sfk", "-m", row.problem ? "2" : "20", "--noproxy", "*", "--connect-to", `::${door.address}:`];
  const visit = async (): Promise<string> =>
    (await (door === a ? b : a).machine.do([...curl, `https://${name}.internal/hostname`])).stdout.trim();
  const listed = async (): Promise<DomainRow | undefined> =>
    (JSON.parse(await door.weft("domain", "ls", "--format", "json")) as DomainRow[]).find(({ Domain }) => Domain === `${name}.internal`);
  if (row.problem === undefined) {
    await expect.poll(listed, SOON).toMatchObject({ Open: true, Problem: "" });
    await expect.poll(visit, SOON).toMatch(row.answeredBy ?? CONTAINER);
    expect(await visit()).toMatch(row.answeredBy ?? CONTAINER);
  } else {
    await expect.poll(listed, SOON).toMatchObject({ Open: false, Problem: expect.stringMatching(row.problem) });
    expect(await visit()).toBe("");
  }
}

beforeAll(async () => {
  world = await dockerHosts(2);
  [a, b] = world.hosts as [DockerHost, DockerHost];
  for (const host of [a, b]) {
    host.machine.environment = { ...host.machine.environment, PATH: `/opt/bin:${host.machine.environment.PATH}` };
    await host.machine.do(["install", "-D", CADDY, "/opt/bin/caddy"]);
  }
  await a.startWeft("--set", `door.private=["local","${b.address}"]`);
  await a.startDocker();
  await serverImage(a, "site", 80);
  a.machine.serve([process.execPath, APP, "laptop", "4000", "127.0.0.1"], "app");
}, 180_000);
afterAll(() => world?.end());

it.each(Object.entries(ON_ONE_HOST))("a domain with %s", (_, row) => cross(row, a, a), 180_000);

describe("on a worker", () => {
  beforeAll(async () => {
    await b.startWeft("--set", `door.private=["local","${a.address}"]`);
    await formCluster(a.address, a, b);
    await a.weft("node", "update", "--deploy", "on", "b");
    await b.startDocker();
    await serverImage(b, "site", 80);
  }, 180_000);

  it.each(Object.entries(ON_A_WORKER))("a domain with %s", (_, row) => cross(row, b, a), 180_000);
  it("a domain with the worker's own network", () => cross({}, b, b), 180_000);
});
