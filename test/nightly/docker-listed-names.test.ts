// Names in allowlists and policies keep their meaning while Compose creates, renames and removes containers, with a real Docker.
// @needs partner:docker:newest
import { afterAll, beforeAll, expect, it } from "vitest";
import { type DockerHosts, dockerHosts } from "../support/docker/docker-hosts.ts";
import { ListedProjects } from "../support/docker/listed-projects.ts";
import { unpackPartner } from "../support/packages/partners.ts";

const DOCKER = await unpackPartner("docker", "newest");
const SOON = { timeout: 60_000, interval: 500 };
const OWN_NETWORK = "networks: { default: { driver: weft } }";

let world: DockerHosts;
let projects: ListedProjects;

beforeAll(async () => {
  world = await dockerHosts(1, [], DOCKER);
  projects = new ListedProjects(world.hosts[0]!);
  await projects.start();
}, 600_000);
afterAll(() => world?.end(), 120_000);

it("looks up no service or alias outside, before its first container or after its last", { timeout: 300_000 }, async () => {
  // The search domain makes pay.test of pay.
  const web = 'web: { image: web, dns_search: test, labels: { weft.egress: "pay, mail.test, *.test" } }';
  const others = "pay: { image: web }, mail: { image: web, networks: { default: { aliases: [mail.test] } } }";
  const reached = (): Promise<string[]> => projects.reached("shop/web", ["pay", "mail.test", "evil.test"]);
  projects.write("shop/compose.yaml", `services: { ${web}, ${others} }\n${OWN_NETWORK}`);
  await projects.must("docker-compose up -d web", "shop");
  expect(await reached()).toEqual(["evil.test"]);
  await projects.must("docker-compose up -d", "shop");
  expect(await reached()).toEqual(["pay", "mail.test", "evil.test"]);
  projects.write("shop/compose.yaml", `services: { ${web} }\n${OWN_NETWORK}`);
  await projects.must("docker-compose up -d --force-recreate --remove-orphans", "shop");
  expect(await reached()).toEqual(["evil.test"]);
});

it("resolves db.NETWORK as db", { timeout: 300_000 }, async () => {
  await projects.must("docker network create -d weft shared");
  for (const name of ["blog", "wiki"]) {
    const services = `services: { web: { image: web }, db: { image: web, hostname: of-${name} } }`;
    projects.write(`${name}/compose.yaml`, `${services}\nnetworks: { default: { external: true, name: shared } }`);
    await projects.must("docker-compose up -d", name);
  }
  const script = "for n in 1 2 3 4 5 6 7 8 9 10; do busybox wget -qO- db.shared/hostname || echo nobody; done";
  const answers = async (): Promise<Set<string>> =>
    new Set((await projects.must(`docker-compose exec -T web sh -c '${script}'`, "blog")).trim().split("\n"));
  expect(await answers()).toEqual(new Set(["of-blog"]));
  await projects.must("docker-compose rm -sf db", "blog");
  expect(await answers()).toEqual(new Set(["nobody"]));
});

it("keeps a renamed database's policy, with and without the old container", { timeout: 300_000 }, async () => {
  const deploy = async (name: string, options = ""): Promise<void> => {
    const services = `web: { image: web }, other: { image: web }, ${name}: { image: web, volumes: ["data:/data"] }`;
    projects.write("erp/compose.yaml", `services: { ${services} }\nvolumes: { data: {} }\n${OWN_NETWORK}`);
    await projects.must(`docker-compose up -d ${options}`, "erp");
  };
  await deploy("db");
  await projects.must("weft policy allow -y --network erp --from erp/web --to erp/db:80");
  for (const [name, options] of Object.entries({ postgres: "", pg: "--remove-orphans" })) {
    await deploy(name, options);
    expect(await projects.reached("erp/other", [name, "web"])).toEqual(["web"]);
    await expect.poll(() => projects.reached("erp/web", [name]), SOON).toEqual([name]);
  }
});
