// A healthy project with allowlists raises no alarm, and an alarm ends with its cause: with a real Docker and Compose.
// @needs partner:docker:newest
import { afterAll, beforeAll, describe, expect, it, onTestFinished } from "vitest";
import { expectRemedy, fromStatus, type Shown } from "../support/diagnostics.ts";
import { type DockerHost, type DockerHosts, dockerHosts } from "../support/docker/docker-hosts.ts";
import { ListedProjects } from "../support/docker/listed-projects.ts";
import { unpackPartner } from "../support/packages/partners.ts";

const DOCKER = await unpackPartner("docker", "newest");
const SOON = { timeout: 60_000, interval: 500 };

let world: DockerHosts;
let host: DockerHost;
let projects: ListedProjects;

beforeAll(async () => {
  world = await dockerHosts(1, [], DOCKER);
  host = world.hosts[0]!;
  projects = new ListedProjects(host);
  // A service whose traffic Weft can't see gets no list.
  await host.machine.do(["mount", "-t", "cgroup2", "none", "/sys/fs/cgroup"]);
  await projects.start();
  await host.weft("observe", "on");
}, 600_000);
afterAll(() => world?.end(), 120_000);

const status = async (): Promise<Shown[]> => fromStatus(await host.weft("status", "--format", "json"));

describe("an app that calls its database by container_name and alias", { timeout: 300_000 }, () => {
  const NAMES = ["postgres", "store"];
  const must = (line: string): Promise<string> => projects.must(line, "shop");
  const dropped = async (): Promise<string[]> =>
    JSON.parse(await host.weft("drops", "shop/app", "--format", "json")).Wanted.map(
      ({ Destination }: Record<string, string>) => Destination,
    );
  const recorded = async (): Promise<string[]> =>
    (await host.weft("connections", "--since", "1h", "shop/app")).match(/postgres|store|evil\.test/g) ?? [];

  beforeAll(() =>
    projects.write(
      "shop/compose.yaml",
      `
services:
  app: { image: web, dns_search: [lan], labels: { weft.egress: "shop/db:80" } }
  db: { image: web, container_name: postgres, networks: { default: { aliases: [store] } } }
networks:
  default: { driver: weft }
`,
    ),
  );
  afterAll(() => must("docker-compose down -t 0"), 120_000);

  it("isn't reported before the database's first start, or while that is stopped or removed", async () => {
    await must("docker-compose up --no-start && docker start shop-app-1");
    expect(await projects.reached("shop/app", NAMES)).toEqual([]);
    await must("docker start postgres");
    expect(await projects.reached("shop/app", NAMES)).toEqual(NAMES);
    for (const step of ["stop", "rm"]) {
      await must(`docker ${step} postgres`);
      expect(await projects.reached("shop/app", NAMES)).toEqual([]);
    }
    expect(await dropped()).toEqual([]);
    expect(await recorded()).toEqual([]);
  });

  it("is reported before the database is created, but only until the name resolves", async () => {
    await must("docker-compose up -d -t 0 --force-recreate app");
    expect(await projects.reached("shop/app", ["postgres", "evil.test"])).toEqual([]);
    expect((await recorded()).sort()).toEqual(["evil.test", "postgres"]);
    await must("docker-compose up -d db");
    expect(await projects.reached("shop/app", ["postgres"])).toEqual(["postgres"]);
    expect([await dropped(), await recorded()]).toEqual([["evil.test"], ["evil.test"]]);
  });
});

describe("a VPN container with ports", { timeout: 300_000 }, () => {
  const must = (line: string): Promise<string> => projects.must(line, "media");
  const ofVeths = async (): Promise<string[]> => (await status()).map(({ code }) => code).filter((code) => code.startsWith("net-admin"));

  beforeAll(async () => {
    projects.write(
      "media/compose.yaml",
      `
services:
  vpn: { image: web, cap_add: [NET_ADMIN], ports: ["8080:80"], networks: { default: { ipv4_address: 10.77.0.9 } } }
  "2048": { image: web, network_mode: "service:vpn", entrypoint: [busybox, sleep, "9999"], stop_signal: SIGKILL }
  "1.10": { image: web }
networks:
  default: { driver: weft, ipam: { config: [{ subnet: 10.77.0.0/24 }] } }
`,
    );
    await must("docker-compose up -d");
  }, 120_000);
  afterAll(() => must("docker-compose down -t 0"), 120_000);

  async function expectWorking(): Promise<void> {
    expect(await must("docker exec media-2048-1 busybox ip -4 address")).toContain("10.77.0.9/24");
    expect(await projects.reached("media/2048", ["pay.test"])).toEqual(["pay.test"]);
  }

  it("only gets a note while nothing restricts it", async () => {
    await expect.poll(ofVeths, SOON).toEqual(["net-admin-unconfined"]);
    expect(JSON.parse(await host.weft("status", "--format", "json")).Warnings).toEqual([]);
  });

  it("gets a list that is enforced from `suggest`, in a file that Compose reads", async () => {
    await expectWorking();
    await expect.poll(() => must("weft policy suggest media"), SOON).toContain("pay.test:80");
    const lacking = "echo 'services: { vpn: { labels: { weft.egress: internet } } }' | weft policy check media -f -";
    const bypass = "won't start with its lists";
    expect((await projects.try(lacking)).stderr).toContain(`media/vpn ${bypass}, because it has NET_ADMIN`);
    const applying = /^To apply it, run `(.*)`$/m.exec(await must("weft policy suggest media --write"))![1]!;
    const checked = await projects.try("docker-compose config | weft policy check media -f -", "media");
    expect(checked).toMatchObject({ code: 0, stderr: expect.not.stringContaining(bypass) });
    await must(`${applying} --yes`);
    await expectWorking();
    expect(await projects.reached("media/2048", ["evil.test"])).toEqual([]);
    expect(await ofVeths()).toEqual([]);
    await must(`rm compose.override.yaml; ${applying} --yes`);
  });

  it("doesn't start once it has a list, and the remedy keeps its address and its sidecar's network", async () => {
    const override = (network: string): void =>
      projects.write("media/compose.override.yaml", `services: { vpn: { labels: { weft.egress: pay.test } } }\n${network}`);
    override("");
    const { code, stderr } = await projects.try("docker-compose up -d --force-recreate", "media");
    expect([code === 0, stderr]).toEqual([false, expect.stringMatching(/weft.egress can't restrict .*NET_ADMIN.*weft.gateway.*firewall/)]);
    override('networks: { default: { driver_opts: { weft.gateway: "true" } } }');
    await must(`${/`(weft project apply .*?)`/.exec(stderr)![1]} --yes`);
    await must("docker-compose up -d");
    await expectWorking();
    expect(await ofVeths()).toEqual([]);
  });
});

it("moves a VPN container from a bridge to an enforced list as `suggest` advises", { timeout: 300_000 }, async () => {
  const must = (line: string): Promise<string> => projects.must(line, "tunnel");
  projects.write("tunnel/compose.yaml", 'services: { vpn: { image: web, cap_add: [NET_ADMIN], ports: ["8081:80"] } }');
  await must("docker-compose up -d");
  await expect.poll(() => projects.try("weft policy suggest tunnel"), SOON).toMatchObject({ code: 0 });
  const applying = /^To apply it, run `(.*)`$/m.exec(await must("weft policy suggest tunnel --write"))![1]!;
  await must(`echo y | ${applying}`);
  expect(await projects.reached("tunnel/vpn", ["evil.test"])).toEqual([]);
  expect(await must("curl -sf --noproxy '*' 127.0.0.1:8081/hosts")).toContain("localhost");
  expect((await status()).filter(({ text }) => text.includes("tunnel"))).toEqual([]);
  await must("docker-compose down -t 0");
});

it("tells a `docker compose run` that a policy refuses to use the project's name", { timeout: 300_000 }, async () => {
  const must = (line: string): Promise<string> => projects.must(line, "blog");
  projects.write("blog/compose.yaml", "services: { web: { image: web }, db: { image: web } }\nnetworks: { default: { driver: weft } }");
  await must("docker-compose up -d && weft policy allow -y --network blog_default --from web --to db:80");
  const job = "docker-compose run --rm -T web busybox wget -qO /dev/null http://db/hosts </dev/null";
  expect((await projects.try(job, "blog")).code).toBe(1);
  await expectRemedy("policy-refuses-run", status, async ({ steps }) => {
    expect((await projects.try("weft drops blog/db")).stderr).toContain(steps[0]!.text);
    await must(steps[0]!.text);
  });
  await must(job);
});

it("warns of a crashed database that a site depends on, but not of its migration or of other containers", async () => {
  projects.write(
    "wiki/compose.yaml",
    `
services:
  app: { image: web, depends_on: [db, migrate], labels: { weft.domain: wiki.internal } }
  db: { image: web }
  migrate: { image: web, entrypoint: [busybox, "true"] }
  job: { image: web, entrypoint: [busybox, "false"] }
networks:
  default: { driver: weft }
`,
  );
  onTestFinished(async () => void (await projects.must("docker-compose down -t 0", "wiki")), 120_000);
  await projects.must("docker-compose up -d && kill -9 $(docker inspect -f '{{.State.Pid}}' wiki-db-1)", "wiki");
  const start = ({ steps }: Shown): Promise<string> => projects.must(steps.at(-1)!.text);
  const { text } = await expectRemedy("container-exited", status, start, { timeoutMs: SOON.timeout });
  expect(text).toMatch(/^container wiki-db-1 has exited.* wiki\/app lacks a service that it depends on$/);
}, 300_000);
