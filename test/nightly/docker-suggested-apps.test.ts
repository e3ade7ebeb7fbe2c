// The application is the oracle: real clients work on Docker's bridge, and must do the same work with the lists that Weft suggests.
// Each test continues where the last one ended.
// @needs partner:docker:newest image:traefik
// @reads docs/policies.md

import { afterAll, beforeAll, describe, expect, it, vi } from "vitest";
import { stringify } from "yaml";
import { pull } from "../support/apps/images.ts";
import { expectRemedy, fromStatus, type Shown } from "../support/diagnostics.ts";
import { type DockerHost, type DockerHosts, dockerHosts } from "../support/docker/docker-hosts.ts";
import { ListedProjects } from "../support/docker/listed-projects.ts";
import { HOST_ADDRESS, OUTSIDE_ADDRESS } from "../support/oracle/machine.ts";
import { unpackPartner } from "../support/packages/partners.ts";
import { NEW_ADDRESS, startInternet, VOLUMES } from "../support/policies/internet.ts";
import { diagnosedIn } from "../support/status.ts";

vi.setConfig({ testTimeout: 400_000, hookTimeout: 600_000 });

const SOON = { timeout: 60_000, interval: 500 };
const get = (url: string): string => `timeout 20 wget -qO /dev/null http://${url}`;
const nginx = (location: string): string =>
  `echo 'pid /tmp/pid; events {} http { server { listen 81; ${location} } }' >/tmp/conf; nginx -c /tmp/conf; ${get("127.0.0.1:81")}`;
const resolving = (server: string): string =>
  nginx(`resolver ${server}; set $to api.example.org; location / { proxy_pass http://$to:8080; }`);

const POSTFIX = `cd /etc/postfix; cp /usr/share/postfix/master.cf.dist master.cf; echo 'smtp 25/tcp' >/etc/services; touch main.cf /tmp/log
  postconf compatibility_level=3.6 myhostname=mail.example.test inet_protocols=ipv4 maillog_file_prefixes=/tmp maillog_file=/tmp/log alias_maps=
  postconf -F '*/*/chroot=n'; chown postfix /var/lib/postfix; postfix start; echo hello | sendmail ann@example.com
  until grep status= /tmp/log; do usleep 100000; done; grep status=sent /tmp/log`;

/** Each service's work, and the list that it should get. */
const CLIENTS: Readonly<Record<string, readonly [work: string, list: string]>> = {
  apt: [
    "echo 'deb [trusted=yes] http://deb.example.org/debian ./' >/etc/apt/sources.list; apt-get update --error-on=any; apt-cache show tool",
    "deb.example.org:80, mirror.example.net:80",
  ],
  pip: ["pip download -d /tmp --trusted-host pypi.example.org -i http://pypi.example.org/simple tool", "pypi.example.org:80"],
  npm: ["node /node/bin/npm view --no-update-notifier --registry http://registry.example.org tool version", "registry.example.org:80"],
  git: ["git clone http://git.example.org/repo/.git /tmp/repo", "git.example.org:80"],
  mongo: [
    `python3 -c "import pymongo; pymongo.MongoClient('mongodb+srv://cluster.db.example.org/?ssl=false').admin.command('ping')"`,
    "cluster.db.example.org:27017, shard.db.example.org:27017",
  ],
  java: ["/usr/lib/jvm/default-java/bin/keytool -printcert -sslserver api.example.org", "api.example.org:443"],
  nginx: [resolving("127.0.0.11"), "api.example.org:8080"],
  direct: [resolving(OUTSIDE_ADDRESS), `${OUTSIDE_ADDRESS}:53, internet:8080`],
  idle: [nginx("location / { return 200; } location /a { proxy_pass http://idle.example.org; }"), "internet:53"],
  postfix: [POSTFIX, "example.com:25, mx.example.net:25"],
  dnsmasq: [
    `dnsmasq -R -z -a 127.0.0.1 -x /tmp/pid -S ${OUTSIDE_ADDRESS}; ${get("lists.example.org:8080")}`,
    `${OUTSIDE_ADDRESS}:53, internet:8080`,
  ],
  acme: ["nslookup -type=txt _acme-challenge.example.com | grep token", "internet:53"],
  backup: [`for n in 1 2 3; do ${get("pod$n.blob.example.org")}; done`, [1, 2, 3].map((n) => `pod${n}.blob.example.org:80`).join(", ")],
  short: [get("nas"), "nas.example.test:80"],
};

const service = (more: object = {}): object => ({ image: "clients", volumes: VOLUMES, command: "httpd -f -h /etc", ...more });

let world: DockerHosts;
let host: DockerHost;
let projects: ListedProjects;

const inside = (container: string, script: string): Promise<string> =>
  host.command("exec", container, "timeout", "100", "sh", "-ec", script);
const reaches = (container: string, url: string): Promise<boolean> =>
  inside(container, get(url)).then(
    () => true,
    () => false,
  );

/** The command line that `suggest --write` advises, with an answer to its question. */
const applyingIn = (said: string): string => `echo y | ${/^To apply it, run `(.*)`$/m.exec(said)![1]}`;

async function suggested(project: string): Promise<Record<string, string>> {
  const { Services } = JSON.parse(await projects.must(`weft policy suggest ${project} --format json`));
  return Object.fromEntries(Services.map((one: { Name: string; Egress: string[] }) => [one.Name.split("/")[1], one.Egress.join(", ")]));
}

beforeAll(async () => {
  world = await dockerHosts(1, [], await unpackPartner("docker", "newest"));
  host = world.hosts[0]!;
  projects = new ListedProjects(host);
  await host.machine.do(["mount", "-t", "cgroup2", "none", "/sys/fs/cgroup"]);
  await host.startWeft();
  await host.startDocker();
  await startInternet(host, projects);
  await host.weft("observe", "on");
});
afterAll(() => world?.end());

describe("real clients", () => {
  const must = (line: string): Promise<string> => projects.must(line, "shop");
  const names = Object.keys(CLIENTS);

  beforeAll(async () => {
    const services = Object.fromEntries(names.map((name) => [name, service(name === "dnsmasq" ? { dns: "127.0.0.1" } : {})]));
    projects.write("shop/compose.yaml", stringify({ services }));
    await must("docker compose up -d");
  });
  afterAll(() => must("docker compose down"));

  it.each(names)("%s works on Docker's bridge, and gets its list", async (name) => {
    await inside(`shop-${name}-1`, CLIENTS[name]![0]);
    await expect.poll(async () => (await suggested("shop"))[name], SOON).toBe(CLIENTS[name]![1]);
  });

  it("pass the check", async () => {
    expect(await must("weft policy suggest shop | weft policy check shop -f -")).toContain("The lists allow every recorded connection");
    await must(applyingIn(await must("weft policy suggest shop --write")));
  });

  it.each(names)("%s still works, without an alarm, and reaches no new server", async (name) => {
    await inside(`shop-${name}-1`, CLIENTS[name]![0]);
    expect(await must(`weft connections --since 1h shop/${name}`)).not.toMatch(/ refused$/m);
    for (const server of ["new.example.org", NEW_ADDRESS]) expect(await reaches(`shop-${name}-1`, server)).toBe(false);
  });

  it("reach no stranger's bucket beside their own", async () => {
    expect(await reaches("shop-backup-1", "pod4.blob.example.org")).toBe(false);
  });

  it("report a refused name once, whatever the search domain", async () => {
    expect((await must("weft drops shop/short")).match(/^[a-z]\S+/gm)).toEqual(["new.example.org"]);
    expect(await must("weft policy explain shop/short nas:80")).toMatch(/^allowed/);
  });

  it("are told why a name doesn't help a program with its own resolver", async () => {
    await must("sed -i 's/internet:8080/api.example.org:8080, lists.example.org:8080/' compose.override.yaml && docker compose up -d");
    expect((await projects.try("weft policy check shop")).stderr.match(/\w+(?=, which uses its own DNS server)/g)).toEqual([
      "direct",
      "dnsmasq",
    ]);
    for (const [name, server] of Object.entries({ direct: "api", dnsmasq: "lists" })) {
      await expect(inside(`shop-${name}-1`, CLIENTS[name]![0])).rejects.toThrow("wget");
      const { stdout } = await projects.try(`weft policy explain shop/${name} ${server}.example.org:8080`);
      expect(stdout).toMatch(/^refused.*another DNS server/s);
    }
  });
});

describe("audit mode", () => {
  const must = (line: string): Promise<string> => projects.must(line, "trial");
  const WORK = `${CLIENTS.acme![0]}; ${get("api.example.org")}; ${get("git.example.org")}; ${get("db/hosts")}`;

  beforeAll(async () => {
    await projects.must("docker commit -c 'LABEL weft.audit=true' $(docker create clients sh) sly");
    const services = {
      app: service({ labels: { "weft.egress": "git.example.org", "weft.audit": true } }),
      db: service({ labels: { "weft.egress": "none", "weft.ingress": "app:80" } }),
      cache: service({ labels: { "weft.egress": "none", "weft.ingress": "none", "weft.audit": true } }),
      busy: service({ labels: { "weft.egress": "none", "weft.audit": true } }),
      sly: service({ image: "sly", labels: { "weft.egress": "cache" } }),
    };
    projects.write("trial/compose.yaml", stringify({ services, networks: { default: { driver: "weft" } } }));
    await must("docker compose up -d");
  });
  afterAll(() => must("docker compose down"));

  it("lets everything pass, and each view says so", async () => {
    await inside("trial-app-1", WORK);
    expect(await reaches("trial-sly-1", "cache/hosts")).toBe(true);
    await expect.poll(() => must("weft connections --since 1h trial"), SOON).toMatch(/api.example.org +80\/tcp +1 .*would be refused/);
    const views = ["status", "drops trial/app", "drops trial/cache", "policy explain trial/app api.example.org:80", "inspect trial/app"];
    for (const view of views) expect(await must(`weft ${view} 2>&1`), view).toContain("n't enforced");
    expect(await must("weft drops trial/app")).not.toContain("git.example.org");
  });

  it("sees each of many connections to one server, although the fast path carries them", async () => {
    const attempts = async (): Promise<string | undefined> => /^cache\S*:80 +(\d+)/m.exec(await must("weft drops trial/busy"))?.[1];
    await inside("trial-busy-1", `for n in $(seq 15); do ${get("cache/hosts")}; done`);
    await expect.poll(attempts, SOON).toBe("15");
    await expect.poll(async () => (await suggested("trial")).busy, SOON).toBe("cache:80");
  });

  it("isn't switched on by an image, and leaves the lists of others in force", async () => {
    expect([await reaches("trial-sly-1", "api.example.org"), await reaches("trial-cache-1", "db/hosts")]).toEqual([false, false]);
  });

  it("doesn't need the daemon", async () => {
    await host.killWeft("SIGTERM");
    await inside("trial-app-1", get("api.example.org"));
    await host.startWeft();
    expect(await must("weft status 2>&1")).toContain("aren't enforced");
  });

  it("leads to a list that works, also for `docker compose run`", async () => {
    expect(await must("weft policy suggest trial --write")).toContain(
      "app: added _acme-challenge.example.com:53, api.example.org:80, db:80\n",
    );
    const status = async (): Promise<Shown[]> => fromStatus(await must("weft status --format json"));
    await expectRemedy("allowlist-audited", status, () => must("sed -i /weft.audit/d compose.yaml && docker compose up -d"));
    await must(`docker compose run --rm -T app sh -ec '${WORK}'`);
    expect([await reaches("trial-app-1", NEW_ADDRESS), await reaches("trial-sly-1", "cache/hosts")]).toEqual([false, false]);
  });
});

it("gives a list to a job that only runs with `docker compose run`, and its advice never stops the database", async () => {
  const must = (line: string): Promise<string> => projects.must(line, "jobs");
  const services = { db: service({ volumes: [...VOLUMES, "/data"] }), job: service({ profiles: ["manual"], depends_on: ["db"] }) };
  const orders = async (): Promise<string> => (await inside("jobs-db-1", "cat /data/orders")).trim();
  projects.write("jobs/compose.yaml", stringify({ services }));
  await must(`docker compose up -d && docker compose run --rm -T job ${get("api.example.org")}`);
  await inside("jobs-db-1", "echo first order >/data/orders");

  const said = await must("weft policy suggest jobs --write 2>&1");
  const creating = /job gets no list.*`(.*)`/.exec(said)![1]!;
  expect(creating).toBe("docker compose up --no-start --no-deps job");
  // The reader may try this one first.
  await projects.try(creating, "jobs");
  expect(await orders()).toBe("first order");
  await must(`${applyingIn(said)} && ${creating}`);
  expect(await orders()).toBe("first order");
  expect((await suggested("jobs")).job).toBe("api.example.org:80");
});

it("applies the lists beside profiles, and can be repeated after another container has kept a network", async () => {
  const must = (line: string): Promise<string> => projects.must(line, "tools");
  const services = {
    db: service({ volumes: [...VOLUMES, "/data"], networks: ["default", "back"] }),
    admin: service({ profiles: ["admin"], networks: ["back"] }),
    report: service({ profiles: ["reports"], networks: ["back"] }),
  };
  projects.write("tools/compose.yaml", stringify({ services, networks: { back: {} } }));
  await must("docker compose --profile '*' up -d && docker compose stop -t 0 report");
  await inside("tools-db-1", "echo first order >/data/orders");
  const applying = applyingIn(await must("weft policy suggest tools --write"));

  await must("docker run -d --name guest --network tools_back clients httpd -f");
  await projects.try(applying, "tools");
  await must(`docker rm -f guest; ${applying}`);
  expect((await must("docker ps --filter name=tools --format '{{.Names}}' | sort | xargs")).trim()).toBe("tools-admin-1 tools-db-1");
  expect((await must("docker network inspect --format '{{.Driver}}' tools_back tools_default | xargs")).trim()).toBe("weft weft");
  expect((await inside("tools-db-1", "cat /data/orders")).trim()).toBe("first order");
  await must("docker start tools-report-1 && docker compose --profile '*' down -t 0");
});

it("leads from a shared bridge to lists between its neighbours, and Traefik keeps working", async () => {
  const site = (name: string, networks: string[]): object =>
    service({ networks, expose: [80], labels: [`traefik.http.routers.${name}.rule=Host(\`${name}\`)`] });
  const edge = {
    image: "traefik",
    command: "--providers.docker.network=proxy --entrypoints.web.address=:80 --global.checknewversion=false",
    ports: ["80:80"],
    volumes: ["/run/docker.sock:/var/run/docker.sock"],
    networks: ["proxy"],
  };
  const all = { edge, blog: site("blog", ["default", "proxy"]), wiki: site("wiki", ["proxy"]) };
  const inEach = async (line: string): Promise<void> => {
    for (const name of Object.keys(all)) await projects.must(line.replace("PROJECT", name), name);
  };
  const sitesOpen = async (): Promise<void> => {
    for (const name of ["blog", "wiki"]) {
      const visit = ["curl", "-sf", "--noproxy", "*", "-m", "5", "-H", `Host: ${name}`, `${HOST_ADDRESS}/hosts`];
      await expect.poll(async () => (await host.machine.outside(visit)).code, SOON).toBe(0);
    }
  };
  await pull(host, "traefik");
  await projects.must("docker network create proxy");
  for (const [name, web] of Object.entries(all))
    projects.write(`${name}/compose.yaml`, stringify({ services: { web }, networks: { proxy: { external: true } } }));
  await inEach("docker compose up -d");
  await sitesOpen();
  await expect.poll(() => projects.must("weft connections --since 1h edge"), SOON).toContain("wiki/web");

  for (const line of (await projects.must("weft policy suggest blog --write", "blog")).match(/^ {2}docker .*/gm)!)
    await projects.must(line);
  await inEach("docker compose up -d --force-recreate");
  await inEach("weft policy suggest PROJECT --write && docker compose up -d");
  await sitesOpen();
  expect([await reaches("blog-web-1", "wiki-web-1/hosts"), await reaches("wiki-web-1", "blog-web-1/hosts")]).toEqual([false, false]);
  expect(diagnosedIn(await projects.must("weft status --format json"), "rules-bypassed")).toEqual([]);
});
