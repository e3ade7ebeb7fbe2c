// weft policy suggest and check for a project on Docker's bridges. Each Compose judges the override, and runs it as it is printed. The
// history is written here, so that it can be weeks old.
// @needs partner:docker:newest partner:docker:debian12
import { join } from "node:path";
import { afterAll, beforeAll, describe, expect, it } from "vitest";
import { parse } from "yaml";
import { historyPath, writeHistory } from "../../src/history/file.ts";
import { History } from "../../src/history/history.ts";
import { type DockerHost, type DockerHosts, dockerHosts } from "../support/docker/docker-hosts.ts";
import { ListedProjects } from "../support/docker/listed-projects.ts";
import { call, visit } from "../support/map/sightings.ts";
import { HOST_ADDRESS } from "../support/oracle/machine.ts";
import { unpackPartner } from "../support/packages/partners.ts";

const DOCKERS = { newest: await unpackPartner("docker", "newest"), debian12: await unpackPartner("docker", "debian12") };

const SHOP = `
version: "3.8"
services:
  app: { image: web, ports: ["8080:80"], networks: [default, back, front, spare], extra_hosts: ["host.docker.internal:host-gateway"] }
  db: { image: web, volumes: [/data], networks: { back: { aliases: [store], ipv4_address: 10.77.0.9 } } }
  "no": { image: web, labels: ["team=mail"] }
  helper: { image: web, network_mode: "service:no", entrypoint: [busybox, sleep, "9999"] }
  home: { image: web, network_mode: host }
  page: { image: web, networks: [front] }
networks:
  back: { internal: true, ipam: { config: [{ subnet: 10.77.0.0/24 }] }, driver_opts: { com.docker.network.driver.mtu: 1400 } }
  spare: { name: private }
  front: { external: true, name: proxy }
`;
const SERVERS = ["pay.test", "mail.test", "evil.test", "store", "page", "host.docker.internal", HOST_ADDRESS];

describe.each(["newest", "debian12"] as const)("with the %s Docker", { timeout: 400_000 }, (edition) => {
  let world: DockerHosts;
  let host: DockerHost;
  let projects: ListedProjects;
  const must = (line: string): Promise<string> => projects.must(line, "shop");
  /** The command line that the override advises. */
  let applying: string;

  /** Its volume is anonymous, and its address is fixed. */
  async function expectDatabase(): Promise<void> {
    expect((await must("docker-compose exec -T db busybox cat /data/orders")).trim()).toBe("first order");
    expect(await must("docker-compose exec -T db busybox ip -4 address")).toContain("10.77.0.9/24");
  }

  beforeAll(async () => {
    world = await dockerHosts(1, [], DOCKERS[edition]);
    host = world.hosts[0]!;
    const history = new History(() => Date.now() - 14 * 86_400_000);
    for (const name of ["app", "db", "no", "helper", "home", "page"]) history.present(`shop/${name}`, true);
    const ofApp = ["pay.test", "shop/db", "shop/page", "host"].map((to) => call("shop/app", to, 80));
    const others = [visit("shop/app", "shop/db", 80), call("shop/helper", "mail.test", 80), call("shop/no", "host", 80)];
    for (const one of [...ofApp, ...others]) history.add(one);
    projects = new ListedProjects(host);
    projects.write("weft/.keep", "");
    await writeHistory(historyPath(join(host.disk, "weft")), history.contents());
    // A service whose traffic Weft can't see gets no list.
    await host.machine.do(["mount", "-t", "cgroup2", "none", "/sys/fs/cgroup"]);
    await projects.start();
    await host.weft("observe", "on");
    projects.write("shop/docker-compose.yml", SHOP);
    await must("docker network create proxy && docker-compose up -d");
    await must("docker-compose exec -T db busybox sh -c 'echo first order >/data/orders'");
  }, 600_000);
  afterAll(() => world?.end(), 120_000);

  it("prints an override that Compose accepts, and that keeps what has worked", async () => {
    const override = await must("weft policy suggest shop >compose.override.yaml && cat compose.override.yaml");
    expect(override.includes("labels:")).toBe(edition === "debian12");
    const [, line] = /^# {3}(docker-compose --profile .*|weft project apply shop)$/m.exec(override)!;
    applying = `echo y | { ${line}; }`;
    const { services, networks } = parse(await must("docker-compose config"));
    expect(networks).toMatchObject({ default: { driver: "weft" }, back: { driver: "weft", internal: true } });
    expect(networks.back.driver_opts).toEqual({ "com.docker.network.driver.mtu": "1400" });
    expect(override.includes("Make later changes here")).toBe(edition === "debian12");
    expect(Object.keys(networks).sort()).toEqual(["back", "default", "front", "spare"]);
    expect(networks.front).toEqual({ external: true, name: "proxy" });
    expect(Object.keys(services.db.networks)).toEqual(["back"]);
    await must("weft policy check shop -f compose.override.yaml && docker-compose config | weft policy check shop -f -");

    await must(applying);
    await expectDatabase();
    expect(await projects.reached("shop/app", SERVERS)).toEqual(["pay.test", "store", "page", "host.docker.internal"]);
    expect(await projects.reached("shop/helper", SERVERS)).toEqual(["mail.test", HOST_ADDRESS]);
    expect(await projects.reached("shop/db", [...SERVERS.slice(0, 3), "app"])).toEqual([]);
    expect(await projects.reached("shop/page", ["app", "evil.test"])).toEqual(["app", "evil.test"]);
    expect((await host.machine.outside(["curl", "-sf", "--noproxy", "*", `${HOST_ADDRESS}:8080/hosts`])).code).toBe(0);
  });

  it("suggests the same again, and doesn't learn what was refused", async () => {
    const [before, again] = [await must("cat compose.override.yaml"), await must("weft policy suggest shop")];
    expect(parse(again)).toEqual(parse(before));
    expect(again).toContain("left out, because it was refused: evil.test");
  });

  it("says what an edited list breaks, as it then does", async () => {
    await must("sed -i 's/ pay.test:80,//' compose.override.yaml");
    const LOST = { code: 1, stdout: expect.stringMatching(/^CLIENT.*\nshop\/app +pay.test +80\/tcp .*weft.egress of shop\/app\n$/) };
    expect(await projects.try("weft policy check shop -f compose.override.yaml", "shop")).toMatchObject(LOST);
    await must("weft policy check shop && docker-compose up -d");
    const REFUSED = { code: 0, stderr: expect.stringContaining("is already refused by weft.egress of shop/app: pay.test (80/tcp)") };
    expect(await projects.try("weft policy check shop -f compose.override.yaml", "shop")).toMatchObject(REFUSED);
    expect(await projects.reached("shop/app", ["pay.test", "store"])).toEqual(["store"]);
  });

  it("is undone without the file", async () => {
    await must(`rm compose.override.yaml && ${applying}`);
    await expectDatabase();
    expect(await projects.reached("shop/app", SERVERS)).toEqual(SERVERS);
  });
});
