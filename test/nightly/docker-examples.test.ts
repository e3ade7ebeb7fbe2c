// Runs the Compose files of examples/ exactly as written, with the commands in their heads, and visits each port and name that they declare.
// @needs partner:door:newest
// @reads README.md

import { readdirSync, readFileSync } from "node:fs";
import { dirname, join } from "node:path";
import { afterAll, beforeAll, expect, it } from "vitest";
import { ROOT } from "../../src/base/paths.ts";
import { CONTAINERS } from "../../src/diagnostics/codes/containers.ts";
import { ComposeProject, serverImage } from "../support/docker/compose-project.ts";
import { type DockerHost, type DockerHosts, dockerHosts } from "../support/docker/docker-hosts.ts";
import { HOST_ADDRESS } from "../support/oracle/machine.ts";
import { unpackPartner } from "../support/packages/partners.ts";
import { diagnosticsOn } from "../support/status.ts";

const CADDY = join(await unpackPartner("door", "newest"), "bin/caddy");
const SOON = { timeout: 40_000, interval: 300 };
const HOST_NAME = /^[0-9a-f]{12}$/;
const ALL = readdirSync(join(ROOT, "examples"));
const read = (path: string): string => readFileSync(join(ROOT, path), "utf8");
const FILES = [
  ...ALL.filter((name) => name.endsWith(".yml")).map((name) => [name, read(`examples/${name}`)] as const),
  ...["README.md"].map((page) => [page, /```yaml\n(services:[\s\S]*?)```/.exec(read(page))![1]!] as const),
  // An example that starts a cluster comes last, because the readers of the others have none.
].sort(([, one], [, other]) => Number(one.includes("cluster init")) - Number(other.includes("cluster init")));

let world: DockerHosts;
let host: DockerHost;

beforeAll(async () => {
  world = await dockerHosts(1);
  host = world.hosts[0]!;
  host.machine.environment = { ...host.machine.environment, PATH: `${dirname(CADDY)}:${host.machine.environment.PATH}` };
  await Promise.all([host.startWeft(), host.startDocker()]);
  for (const [image, port] of Object.entries(PORTS)) await serverImage(host, image, port);
}, 180_000);
afterAll(() => world?.end());

const PORTS: Readonly<Record<string, number>> = { nginx: 80, redis: 6379, wiki: 3000, postgres: 5432 };
const found = (text: string, pattern: RegExp): string[] => [...text.matchAll(pattern)].map((match) => match[1]!);
const curl = async (...argv: string[]): Promise<string> =>
  (await host.machine.outside(["curl", "-s", "-m", "3", "--noproxy", "*", ...argv])).stdout.trim();

/** No public authority can certify example.com here. */
async function addCertificate(): Promise<string> {
  const [pem, key] = [join(host.disk, "site.pem"), join(host.disk, "site.key")];
  const subject = ["-subj", "/O=Example", "-addext", "subjectAltName=DNS:*.example.com"];
  await host.machine.do(["openssl", "req", "-x509", "-newkey", "rsa:2048", "-nodes", ...subject, "-out", pem, "-keyout", key]);
  await host.weft("domain", "cert", "--cert", pem, "--key", key);
  return pem;
}

it("knows which test runs each of the other examples", () => {
  const tests: Record<string, string> = {
    "agent.sh": "e2e/limits",
    api: "e2e/api-clients",
    faults: "nightly/fault-examples",
    lima: "nightly/installed-lima",
    "wireguard.sh": "nightly/forward-wireguard",
  };
  for (const name of ALL.filter((one) => !one.endsWith(".yml"))) expect(read(`test/${tests[name]}.test.ts`)).toContain(`examples/${name}`);
});

it.each(FILES)(
  "%s",
  async (name, text) => {
    for (const command of found(text, /^# {3}weft (.*)$/gm)) await host.weft(...command.split(" "));
    const project = new ComposeProject(host, name.toLowerCase().replace(/\W/g, ""), text);
    await project.run("up", "-d");
    const [ports, domains] = [found(text, /(?:"|-p )(\d+):\d+/g), found(text, /weft\.domain: ([\w.]+)/g)];
    expect(ports.length + domains.length).toBeGreaterThan(0);
    for (const port of ports) await expect.poll(() => curl(`${HOST_ADDRESS}:${port}/hostname`), SOON).toMatch(HOST_NAME);
    for (const domain of domains) {
      const root = await addCertificate();
      await expect
        .poll(() => curl("--cacert", root, "--connect-to", `::${HOST_ADDRESS}:`, `https://${domain}/hostname`), SOON)
        .toMatch(HOST_NAME);
    }
    const services = [...text.matchAll(/^ {2}(\w+):\n {4}image: (\w+)((?:\n {4,}.*)*)/gm)];
    const first = await project.run("ps", "-q", services[0]![1]!);
    for (const [, service, image, rest] of services) {
      for (const alias of [service, ...found(rest!, /(?:aliases: \[|ipv4_address: |weft\.service: )([\w.]+)/g)]) {
        const visit = async (): Promise<string> =>
          (await host.try("exec", first, "wget", "-qO-", `${alias}:${PORTS[image!]}/hostname`)).stdout.trim();
        await expect.poll(visit, SOON).toMatch(HOST_NAME);
      }
    }
    expect((await diagnosticsOn(host)).filter(({ Code, Severity }) => Code in CONTAINERS && Severity !== "note")).toEqual([]);
    await project.run("down");
    // The next example may have the same domain.
    const states = (): Promise<string> => host.weft("project", "ls", "--format", "{{.State}}");
    await expect.poll(states, SOON).not.toMatch(/running|stopped/);
    if (domains.length > 0) await host.weft("project", "rm", name.toLowerCase().replace(/\W/g, ""));
  },
  180_000,
);
