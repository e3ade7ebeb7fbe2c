// Names in Docker's containers on a network with weft.egress, on a host whose resolver is on its loopback, as systemd-resolved's is. Docker
// would ask that from the host's namespace, past the list.
import { readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { afterAll, afterEach, beforeAll, expect, it } from "vitest";
import { ROOT } from "../../src/base/paths.ts";
import { eventually } from "../support/daemon.ts";
import { composeProgram } from "../support/docker/compose.ts";
import { type DockerHost, type DockerHosts, dockerHosts } from "../support/docker/docker-hosts.ts";
import { HOST_ADDRESS, OUTSIDE_ADDRESS } from "../support/oracle/machine.ts";

const IMAGE = "weft-oracle:busybox";
const OTHER_ANSWER = "198.51.100.8";

let world: DockerHosts;
let host: DockerHost;
let compose: string;

const printedBy = (server: string): string => readFileSync(join(host.machine.lab.folder, `${server}.log`), "utf8");

async function serve(name: string, address: string, answer: string): Promise<void> {
  host.machine.serve(["python3", join(ROOT, "test/support/dns/dns-double.py"), address, `*=${answer}`], name);
  await eventually(`${name} listens`, () => printedBy(name).includes("ready"));
}

beforeAll(async () => {
  compose = await composeProgram();
  world = await dockerHosts(1);
  [host] = world.hosts as [DockerHost];
  await host.machine.do(["sh", "-c", "echo nameserver 127.0.0.53 > /etc/resolv.conf"]);
  await serve("stub", "127.0.0.53", OUTSIDE_ADDRESS);
  await serve("chosen", HOST_ADDRESS, OTHER_ANSWER);
  await host.startWeft();
  await host.startDocker();
  await host.machine.do(["iptables", "-P", "FORWARD", "ACCEPT"]);
  await host.docker("network", "create", "-d", "weft", "-o", "weft.egress=allowed.test,db", "agents");
}, 180_000);
afterEach(() => expect(printedBy("stub") + printedBy("chosen")).not.toContain("secret"));
afterAll(() => world?.end());

/** Runs a program of the host in the container's network. */
async function inside(container: string, ...argv: string[]): Promise<string> {
  const path = await host.command("inspect", "--format", "{{.NetworkSettings.SandboxKey}}", container);
  return (await host.machine.do(["nsenter", `--net=${path}`, "--", ...argv])).stdout.trim();
}

/** The addresses in the answer. */
const dig = async (container: string, ...argv: string[]): Promise<string> =>
  (await inside(container, "dig", "+short", "+time=3", "+tries=1", "@127.0.0.11", ...argv)).match(/^\d[\d.]+$/gm)?.join(" ") ?? "";
const ping = async (container: string, name: string): Promise<number> =>
  (await host.try("exec", container, "ping", "-c", "1", "-W", "2", name)).code;
const addressOf = (container: string): Promise<string> =>
  host.command("inspect", "--format", "{{range .NetworkSettings.Networks}}{{.IPAddress}}{{end}}", container);

it("only allowed names leave, by any port and protocol, also while the daemon is dead", async () => {
  await host.docker("start", "agent", "--network", "agents");
  expect(await ping("agent", "allowed.test")).toBe(0);
  const askEverywhere = async (): Promise<void> => {
    const sockets = (await inside("agent", "ss", "-Hlntu", "src", "127.0.0.11")).split("\n");
    const variants = sockets.map((line) => [line.startsWith("tcp") ? "+tcp" : "+notcp", "-p", /127\.0\.0\.11:(\d+)/.exec(line)![1]!]);
    expect(variants.length).toBeGreaterThanOrEqual(2);
    const answers = await Promise.all([["+tcp"], ["+notcp"], ...variants].map((variant) => dig("agent", ...variant, "secret.test")));
    expect(answers.join("")).toBe("");
  };
  await askEverywhere();
  expect(await host.weft("drops", "agent")).toContain("secret.test");
  await host.killWeft();
  await askEverywhere();
  await host.startWeft();
  expect(await dig("agent", "+tcp", "allowed.test")).toBe(OUTSIDE_ADDRESS);
  await host.docker("remove", "agent");
});

it("a program's first queries are refused or answered like later ones", async () => {
  await host.docker("start", "db", "--network", "agents");
  const first = "busybox nslookup secret.test & busybox ping -c 1 -W 2 db && busybox nslookup -type=a linked; found=$?; wait; exit $found";
  for (let run = 0; run < 10; run++)
    await host.command("run", "--rm", "--network", "agents", "--link", "db:linked", IMAGE, "sh", "-c", first);
  await host.docker("remove", "db");
}, 180_000);

it("follow a running container onto the network, and off it", async () => {
  await host.docker("network", "create", "--internal", "own");
  await host.docker("start", "late", "--network", "own");
  await host.docker("network", "connect", "agents", "late");
  expect([await dig("late", "secret.test"), await dig("late", "allowed.test"), await dig("late", "cache")]).toEqual([
    "",
    OUTSIDE_ADDRESS,
    "",
  ]);
  await host.docker("start", "cache", "--network", "own");
  expect(await dig("late", "cache")).toBe(await addressOf("cache"));
  await host.docker("network", "disconnect", "agents", "late");
  expect(await inside("late", "nft", "list", "tables")).not.toContain("weft");
  expect(await dig("late", "cache")).toBe(await addressOf("cache"));
  await host.docker("remove", "late", "cache");
});

it("a container that only a policy limits can look up all names, as docs/policies.md says", async () => {
  await host.weft("network", "create", "--subnet", "10.86.0.0/24", "shop");
  const options = ["--subnet", "10.86.0.0/24", "--ipam-driver", "weft", "--ipam-opt", "weft.network=shop", "-o", "weft.network=shop"];
  await host.docker("network", "create", "-d", "weft", ...options, "-o", "weft.gateway=true", "shop");
  await host.weft("policy", "allow", "-y", "--network", "shop", "--from", "role=agent", "--to", `${OUTSIDE_ADDRESS}:443`);
  await host.docker("start", "closed", "--network", "shop", "--label", "role=agent");
  expect(await dig("closed", "any.test")).toBe(OUTSIDE_ADDRESS);
  await host.docker("remove", "closed");
});

it("a Compose file keeps its names, links and servers", async () => {
  const service = (name: string, more: string): string =>
    `  ${name}: { image: "${IMAGE}", container_name: ${name}-1, command: /bin/busybox sleep 100000, stop_grace_period: 0s, ${more} }`;
  const lines = [
    ...['version: "3.7"', "services:"],
    service("app", 'networks: [cell, back], links: ["db:linked"]'),
    service("db", "networks: { cell: { aliases: [database] } }"),
    service("cache", "networks: [back]"),
    service("chosen", `networks: [cell], dns: [${HOST_ADDRESS}]`),
    service("old", "networks: [cell], dns: [127.0.0.12]"),
    service("proxy", "networks: [cell, default]"),
    "networks:",
    '  cell: { name: cell, driver: weft, driver_opts: { weft.egress: "allowed.test,db" } }',
    "  back: { internal: true }",
  ];
  const path = join(host.disk, "docker-compose.yml");
  writeFileSync(path, lines.join("\n"));
  const run = async (...argv: string[]): Promise<void> =>
    expect(await host.machine.do([compose, "-p", "names", "-f", path, ...argv])).toMatchObject({ code: 0 });
  await run("up", "-d");
  for (const name of ["db", "db-1", "database", "db.cell", "linked"]) expect(await dig("app-1", name), name).toBe(await addressOf("db-1"));
  expect(await dig("app-1", "cache")).toBe(await addressOf("cache-1"));
  expect([await ping("app-1", "db"), await ping("old-1", "db"), await ping("old-1", "allowed.test")]).toEqual([0, 0, 0]);
  expect([await dig("chosen-1", "allowed.test"), await dig("proxy-1", "allowed.test")]).toEqual([OTHER_ANSWER, OUTSIDE_ADDRESS]);
  for (const name of ["app-1", "chosen-1", "old-1", "proxy-1"]) expect(await dig(name, "secret.test"), name).toBe("");
  await run("down");
}, 180_000);
