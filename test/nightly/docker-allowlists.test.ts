// The allowlists of Compose's services, with real Dockers: in `driver_opts` with the newest Compose, and as labels with Debian 12's.
// @needs partner:docker:newest partner:docker:debian12
import { afterAll, beforeAll, describe, expect, it } from "vitest";
import { expectRemedy, fromStatus, type Shown } from "../support/diagnostics.ts";
import { serverImage } from "../support/docker/compose-project.ts";
import { type DockerHost, type DockerHosts, dockerHosts } from "../support/docker/docker-hosts.ts";
import { ListedProjects, SERVERS } from "../support/docker/listed-projects.ts";
import { HOST_ADDRESS } from "../support/oracle/machine.ts";
import { unpackPartner } from "../support/packages/partners.ts";

const DOCKERS = { newest: await unpackPartner("docker", "newest"), debian12: await unpackPartner("docker", "debian12") };
const SOON = { timeout: 60_000, interval: 500 };
const OUTSIDE = ["pay.test", "mail.test", "evil.test", SERVERS["evil.test"]];

describe.each(["newest", "debian12"] as const)("with the %s Docker", { timeout: 300_000 }, (edition) => {
  const isNew = edition === "newest";
  let world: DockerHosts;
  let host: DockerHost;
  let projects: ListedProjects;

  /** The keys of a service with these lists. */
  const listed = (lists: string, others = ""): string =>
    isNew
      ? `networks: { default: { driver_opts: { ${lists} } }, ${others} }`
      : `labels: { ${lists} }, networks: { default: {}, ${others.replace("gw_priority: 9", "")} }`;
  const service = (keys: string): string => `{ image: web, restart: unless-stopped, ${keys} }`;
  const shop = (options = ""): string => `
services:
  app: ${service(`ports: ["8080:80"], ${listed('weft.egress: "pay.test:80, db:80, blog/api"', "proxy: { gw_priority: 9 }, shared: {}")}`)}
  worker: ${service(`deploy: { replicas: 2 }, ${listed('weft.egress: "mail.test, db"')}`)}
  db: ${service(listed('weft.egress: none, weft.ingress: "app:80"'))}
  helper: ${service('network_mode: "service:db", entrypoint: [busybox, sleep, "9999"]')}
networks:
  default: { driver: weft, driver_opts: { weft.driver: bridge, ${options} } }
  proxy: { external: true }
  shared: { external: true }
`;
  const status = async (): Promise<Shown[]> => fromStatus(await host.weft("status", "--format", "json"));

  beforeAll(async () => {
    world = await dockerHosts(1, [], DOCKERS[edition]);
    host = world.hosts[0]!;
    projects = new ListedProjects(host);
    await projects.start();
    await projects.must("docker network create proxy && docker network create -d weft shared");
    const [api, admin] = ["api", "admin"].map(() => service("networks: [shared]"));
    projects.write("blog/compose.yaml", `services: { api: ${api}, admin: ${admin} }\nnetworks: { shared: { external: true } }`);
    projects.write("shop/compose.yaml", shop());
    for (const project of ["blog", "shop"]) await projects.must("docker-compose up -d", project);
  }, 600_000);
  afterAll(() => world?.end(), 120_000);

  const everything = async (): Promise<string[][]> => [
    await projects.reached("shop/app", [...OUTSIDE, "db", "worker", "api", "admin"]),
    await projects.reached("shop/worker", [...OUTSIDE, "db", "app"], 0),
    await projects.reached("shop/worker", [...OUTSIDE, "db", "app"], 1),
    await projects.reached("shop/db", [...OUTSIDE, "app"]),
  ];
  const ALLOWED = [["pay.test", "db", "api"], ["mail.test"], ["mail.test"], []];

  it("gives each service its own lists, on all its networks, and keeps its ports", async () => {
    expect(await everything()).toEqual(ALLOWED);
    expect(await projects.reached("shop/helper", OUTSIDE)).toEqual([]);
    expect(await projects.reached("blog/api", OUTSIDE)).toEqual(OUTSIDE);
    expect((await host.machine.outside(["curl", "-sf", "--noproxy", "*", `${HOST_ADDRESS}:8080/hosts`])).code).toBe(0);
    expect(await host.command("ps", "--format", "{{.Ports}}")).toContain(":8080->80");
  });

  it("explains a refusal in Compose's words", async () => {
    const explain = async (ends: string): Promise<string> => (await projects.try(`weft policy explain ${ends}`)).stdout;
    expect(await explain("shop/app evil.test:80")).toMatch(/^refused[\s\S]*may not send to evil.test:80 \(weft.egress\)/);
    expect(await explain("shop/app shop/db:80")).toMatch(/^allowed[\s\S]*accepts shop\/app \(weft.ingress\)/);
    expect(await explain("shop/helper pay.test:80")).toMatch(/^refused[\s\S]*db.1 may not send to pay.test:80/);
    expect(await explain("shop/app pay.test:80")).toMatch(/^allowed/);
    expect(await explain(`shop/app ${SERVERS["pay.test"]}:80`)).toMatch(/^allowed/);
    const [db] = await projects.containers("shop/db");
    expect((await projects.try(`weft sandbox update --no-egress ${db}`)).stderr).toContain("set weft.egress in its labels or driver_opts");
  });

  it("restricts jobs that connect at once", async () => {
    const calls = ["evil.test", SERVERS["evil.test"], "mail.test"].map((to) => `busybox wget -qO /dev/null http://${to}/hosts; echo \\$?`);
    const job = `docker-compose run --rm -T --no-deps worker /bin/sh -c "${calls.join("; ")}"`;
    for (let round = 0; round < 3; round++) expect((await projects.must(job, "shop")).split(/\s+/)).toEqual(["1", "1", "0"]);
  });

  it("doesn't start a container whose list is wrong, has two values, or can't restrict it", async () => {
    await projects.must("docker network create -d weft --internal inner");
    const refusal = async (first: string, second: string): Promise<string> => {
      const line = `id=$(docker create ${first} web) && docker network connect ${second} $id && docker start $id; docker rm -f $id`;
      return (await projects.try(line)).stderr;
    };
    expect(await refusal("--network proxy", "--driver-opt weft.egress=a.test:99999 shared")).toContain("use a port from 1 to 65535");
    expect(await refusal("--network proxy -l weft.egress=a.test", "--driver-opt weft.egress=b.test shared")).toContain("has two values");
    expect(await refusal("--network proxy -l weft.egress=none", "inner")).toContain("its only way out is Docker's network proxy");
  });

  it("takes a list from the options of Docker's bridge, from a later network, and from an image", async () => {
    const reaches = async (name: string): Promise<boolean> =>
      (await host.try("exec", name, "wget", "-qO-", "http://evil.test/hosts")).code === 0;
    await serverImage(host, "strict", 80, "LABEL weft.egress=none");
    await projects.must(`docker create --name one --network shared web && docker network connect --driver-opt weft.egress=none proxy one
      docker start one && docker run -d --name two --network shop_default web && docker run -d --name three --network shared strict
      docker run -d --name four --network name=shared,driver-opt=weft.egress=evil.test strict`);
    expect(await Promise.all(["one", "two", "three", "four"].map(reaches))).toEqual([false, true, false, true]);
    await projects.must("docker network connect --driver-opt weft.egress=none shared two");
    expect(await reaches("two")).toBe(false);
    await projects.must("docker rm -f one two three four");
  });

  it("closes a container with a list and no Weft network", async () => {
    const file = (driver: string): string =>
      `services: { job: ${service(listed("weft.egress: none"))} }\nnetworks: { default: { driver: ${driver} } }`;
    projects.write("open/compose.yaml", file("bridge"));
    await projects.must("docker-compose up -d", "open");
    const found = await expectRemedy("allowlist-closed", status, async () => {
      expect(await projects.reached("open/job", OUTSIDE)).toEqual([]);
      projects.write("open/compose.yaml", file("weft"));
      return projects.must("docker-compose down && docker-compose up -d", "open");
    });
    expect(found.text).toContain("instead of applying weft.egress");
    expect(await projects.reached("open/job", OUTSIDE)).toEqual([]);
    await projects.must("docker-compose down", "open");
  });

  it("wakes a listed service, which has its lists again", async () => {
    const db = 'labels: { weft.sleep: 2s, weft.egress: none, weft.ingress: "short, long" }';
    const clients = `short: ${service(listed("weft.egress: db"))}, long: ${service(listed("weft.egress: nap/db"))}`;
    projects.write(
      "nap/compose.yaml",
      `services: { db: ${service(db)}, ${clients}, other: { image: web } }\nnetworks: { default: { driver: weft } }`,
    );
    await projects.must("docker-compose up -d", "nap");
    for (const client of ["nap/short", "nap/long"]) {
      await expect.poll(() => host.command("ps", "--format", "{{.Names}}"), SOON).not.toMatch(/nap.db/);
      expect(await projects.reached(client, ["db", "other"]), client).toEqual(["db"]);
    }
    expect(await projects.reached("nap/other", ["db", "short"])).toEqual(["short"]);
    await projects.must("docker-compose down", "nap");
  });

  it("judges the real client that wakes a listed service at its published port, although the network masquerades", async () => {
    const [api] = await projects.containers("blog/api");
    const friend = await host.command("inspect", "--format", "{{.NetworkSettings.Networks.shared.IPAddress}}", api!);
    const db = service(`ports: ["8090:80"], labels: { weft.sleep: 2s, weft.ingress: "${friend.trim()}" }`);
    const network = 'default: { driver: weft, driver_opts: { weft.ports.masquerade: "true" } }';
    projects.write("doze/compose.yaml", `services: { db: ${db}, other: { image: web } }\nnetworks: { ${network} }`);
    await projects.must("docker-compose up -d", "doze");
    const port = `${HOST_ADDRESS}:8090`;
    const awaitSleep = (): Promise<void> => expect.poll(() => host.command("ps", "--format", "{{.Names}}"), SOON).not.toMatch(/doze.db/);
    await awaitSleep();
    expect(await projects.reached("blog/api", [port])).toEqual([port]);
    for (const stranger of ["blog/admin", "doze/other"]) {
      await awaitSleep();
      expect(await projects.reached(stranger, [port]), stranger).toEqual([]);
    }
    await awaitSleep();
    await projects.must(`curl -sf --noproxy '*' ${port}/hosts`);
    await projects.must("docker-compose down", "doze");
  });

  it("keeps the lists after kill -9, a restart and a reboot", async () => {
    await host.killWeft();
    await host.startWeft();
    expect(await everything()).toEqual(ALLOWED);
    await projects.must("docker-compose restart app worker", "shop");
    expect(await everything()).toEqual(ALLOWED);
    await host.reboot();
    await projects.serveOutside();
    await host.startWeft();
    await host.startDocker();
    await expect.poll(() => everything().catch(String), SOON).toEqual(ALLOWED);
  });

  it("keeps a list when the container is reconnected without its options, as Compose does for a changed network", async () => {
    const [worker] = await projects.containers("shop/worker");
    await projects.must(`docker stop ${worker} && for how in disconnect connect; do docker network $how shop_default ${worker}; done`);
    await host.command("start", worker!);
    expect(await projects.reached("shop/worker", OUTSIDE)).toEqual(["mail.test"]);
  });

  it("only allows what the network's list allows too", async () => {
    projects.write("shop/compose.yaml", shop('weft.egress: "pay.test, evil.test, db"'));
    await projects.must("docker-compose down && docker-compose up -d", "shop");
    expect(await everything()).toEqual([["pay.test", "db", "api"], [], [], []]);
  });
});
