// The examples of docs/traefik.md and docs/access.md, with a real Docker, Compose, Caddy, nginx and oauth2-proxy. Host b is the visitor.
// @needs oauth2-proxy partner:door:newest partner:nginx:debian12
// @reads docs/traefik.md docs/access.md
import { mkdirSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { afterAll, beforeAll, beforeEach, expect, it } from "vitest";
import { parse, stringify } from "yaml";
import { ROOT } from "../../src/base/paths.ts";
import { BUSYBOX, ComposeProject, serverImage } from "../support/docker/compose-project.ts";
import { type DockerHost, type DockerHosts, dockerHosts } from "../support/docker/docker-hosts.ts";
import { SITE, selfSigned } from "../support/domains/door-hosts.ts";
import { must } from "../support/hosts.ts";
import { unpackPartner } from "../support/packages/partners.ts";
import { oauth2Proxy } from "../support/programs/oauth2-proxy.ts";

const CADDY = join(await unpackPartner("door", "newest"), "bin/caddy");
const NGINX = await unpackPartner("nginx", "debian12");
const OAUTH2_PROXY = await oauth2Proxy();
const page = (name: string): string => readFileSync(join(ROOT, "docs", name), "utf8");
const [LAN, NAS, STRANGER] = ["192.168.1.7", "192.168.1.5", "198.51.100.7"];
const ANNA = ["-u", "anna:sesame"];
/** Weft retries every ten seconds. */
const RETRIED = { timeout: 40_000, interval: 500 };

const NGINX_CONF = `daemon off; master_process off; user root root; pid /pid; events {}
http {
  access_log off; ${["client_body", "proxy", "fastcgi", "uwsgi", "scgi"].map((kind) => `${kind}_temp_path /temp;`).join(" ")}
  ssl_certificate /files/own.pem; ssl_certificate_key /files/own.key;
  server { listen 80; listen 3000; listen 8443 ssl; listen 50051 http2;
    set $got $http_authorization; if ($got = "") { set $got none; } if ($uri ~ /authorization$) { return 200 $got; }
    return 200 "$server_port $request_uri user=$http_remote_user$http_x_auth_request_user"; }
  server { listen 4180; if ($http_cookie != "in=1") { return 401; } add_header Remote-User bert; return 200; }
}`;

let world: DockerHosts;
let [a, b] = [] as unknown as [DockerHost, DockerHost];
let files: string;
/** As `htpasswd` writes it. */
const HASH = "$2y$05$YsFpQoLhFVOiV0k319oZzOoXP8v5aVregqkKWo3MR78FgqywTuiae";
const IN_COMPOSE = HASH.split("$").join("$$");

/** There is no registry, so containers get the programs and libraries from here. */
const program = (command: string) => ({
  ...{ image: BUSYBOX, command, stop_signal: "SIGKILL" },
  volumes: [
    `${files}:/files:ro`,
    `${files}/passwd:/etc/passwd:ro`,
    `${files}/group:/etc/group:ro`,
    `${NGINX}:/usr:ro`,
    `${NGINX}/lib:/lib:ro`,
    `${NGINX}/lib64:/lib64:ro`,
    `${OAUTH2_PROXY}:/oauth2-proxy:ro`,
  ],
});
const nginx = (labels: Record<string, string>) => ({ ...program("/usr/sbin/nginx -e stderr -c /files/nginx.conf"), labels });
const fileOf = (services: object): string =>
  stringify({ version: "2.4", services, networks: { default: { driver: "weft" } } }, { lineWidth: 0, aliasDuplicateObjects: false });

/** "200 BODY", or only the status of other answers, with the target of a redirect. */
async function visit(from: string, url: string, ...flags: readonly string[]): Promise<string> {
  const curl = ["curl", "-sk", "-m", "5", "--noproxy", "*", "--interface", from, "--connect-to", `::${a.address}:`];
  const { stdout } = await b.machine.do([
    ...curl,
    "-w",
    "\n%{http_code} %{redirect_url}",
    ...flags,
    url.includes("://") ? url : `https://${url}`,
  ]);
  const [, body = "", status = ""] = /^(.*)\n(.*?)$/s.exec(stdout) ?? [];
  return (status.startsWith("200") ? `200 ${body}` : status).trim();
}

/** The label in each row of the table, by the row's first cell. */
const ROWS = page("traefik.md")
  .split("\n")
  .flatMap((line) => {
    const [, traefik, weft] = /^\| (.*) \| (.*) \|$/.exec(line) ?? [];
    return weft === undefined || weft === "Weft"
      ? []
      : { traefik: traefik!, labels: (weft.startsWith("`") ? parse(weft.slice(1, -1)) : {}) as Record<string, string> };
  });
/** Each row has names of its own. */
const ofRow = (text: string, at: number): string => text.replace(/\b(app2?)\.example/g, `$1-${at}.example`);

beforeAll(async () => {
  world = await dockerHosts(2);
  [a, b] = world.hosts as [DockerHost, DockerHost];
  files = join(a.disk, "files");
  mkdirSync(files);
  writeFileSync(join(files, "nginx.conf"), NGINX_CONF);
  writeFileSync(join(files, "passwd"), "root:x:0:0::/:/bin/sh\n");
  writeFileSync(join(files, "group"), "root:x:0:\n");
  writeFileSync(join(files, "htpasswd"), `anna:${HASH}\n`);
  const [cert, key] = await selfSigned(files, "own", "DNS:*.example.com");
  await a.machine.do(["install", "-D", CADDY, "/opt/bin/caddy"]);
  a.machine.environment = { ...a.machine.environment, PATH: `/opt/bin:${a.machine.environment.PATH}` };
  for (const address of [LAN, NAS, STRANGER]) {
    await b.machine.do(["ip", "address", "add", address, "dev", "lo"]);
    await a.machine.do(["ip", "route", "add", address, "via", b.address]);
  }
  b.machine.serve([process.execPath, SITE, "nas", "5000"], "nas");
  await a.startWeft();
  await a.startDocker();
  await a.weft("domain", "cert", "--cert", cert, "--key", key);
  const services = ROWS.map(({ labels }, at) => {
    const all = Object.entries({ "weft.domain": "app.example.com", ...labels });
    return [`row${at}`, nginx(Object.fromEntries(all.map(([key, value]) => [key, ofRow(value, at).replace("HASH", () => IN_COMPOSE)])))];
  });
  const login = nginx({ "weft.health": "tcp:4180" });
  await new ComposeProject(a, "table", fileOf({ ...Object.fromEntries(services), login })).runWithin(240_000, "up", "-d");
}, 400_000);
afterAll(() => world?.end());
beforeEach(({ onTestFailed }) => onTestFailed(async () => console.log(await a.weft("domain", "ls"), await a.weft("status"))));

type Visit = readonly [from: string, url: string, flags: readonly string[], answer: string | RegExp];
const open = (url: string, answer: string | RegExp = "200 80 / user="): Visit => [STRANGER, url, [], answer];
const APP = "app.example.com";
const LAN_ONLY: readonly Visit[] = [[LAN, APP, [], "200 80 / user="], open(APP, "403")];

/** By a part of Traefik's cell. `setting`: what `weft service inspect` shows. */
const CHECKS: readonly { readonly row: RegExp; readonly visits: readonly Visit[]; readonly setting?: object }[] = [
  { row: /^``rule=Host\S+$/, visits: [open(APP)] },
  { row: /\| Host/, visits: [open(APP), open("app2.example.com")] },
  { row: /PathPrefix/, visits: [open(`${APP}/api/a`, "200 80 /api/a user="), open(`${APP}/apiary`, "404")] },
  { row: /stripprefix/, visits: [open(`${APP}/api/a?b`, "200 80 /a?b user=")] },
  { row: /server\.port/, visits: [open(APP, "200 3000 / user=")] },
  { row: /scheme=https/, visits: [open(APP, "200 8443 / user=")] },
  { row: /scheme=h2c/, visits: [open(APP, "200 50051 / user=")] },
  { row: /server\.url/, visits: [open(APP, new RegExp(`^200 .*"member":"nas".*"x-forwarded-for":"${STRANGER}"`))] },
  { row: /redirectregex/, visits: [open("app2.example.com/a", `308 https://${APP}/a`)] },
  { row: /basicauth/, visits: [[STRANGER, APP, ANNA, "200 80 / user=anna"], open(APP, "401"), [LAN, APP, ["-u", "anna:x"], "401"]] },
  { row: /second router/, visits: [open(APP), open(`${APP}/admin`, "401"), [STRANGER, `${APP}/admin`, ANNA, "200 80 /admin user=anna"]] },
  { row: /ipallowlist/, visits: LAN_ONLY },
  { row: /private ranges/, visits: LAN_ONLY },
  { row: /forwardauth/, visits: [[STRANGER, APP, ["-b", "in=1"], "200 80 / user=bert"], open(APP, "401")] },
  { row: /healthcheck/, visits: [open(APP)], setting: { Health: { Test: "http:80/ready" } } },
  { row: /sticky/, visits: [open(APP)], setting: { Affinity: "client" } },
  { row: /certresolver/, visits: [open(`http://${APP}/a`, `308 https://${APP}/a`)] },
];

it("has a check for each row of the table", () => {
  expect(ROWS.map(({ traefik }) => CHECKS.findIndex(({ row }) => row.test(traefik)))).toEqual(CHECKS.map((_, at) => at));
});

it.each(ROWS.map(({ traefik }, at) => [traefik, at] as const))("does what %s does", { timeout: 90_000 }, async (_, at) => {
  const { visits, setting } = CHECKS[at]!;
  for (const [from, url, flags, answer] of visits)
    await expect
      .poll(() => visit(from, ofRow(url, at), ...flags), RETRIED)
      .toEqual(typeof answer === "string" ? ofRow(answer, at) : expect.stringMatching(answer));
  if (setting !== undefined) expect(JSON.parse(await a.weft("service", "inspect", `table/row${at}`))[0]).toMatchObject(setting);
});

it("shows oauth2-proxy's login page, and then admits the user", async () => {
  const example = Array.from(page("access.md").matchAll(/```yaml\n(.*?)```/gs), ([, text]) => text!).find((one) => one.includes("oauth2"));
  const { app, login } = parse(example!).services;
  // Instead of a provider, it has a file of users.
  const provider = `--provider=github --client-id=a --client-secret=b --cookie-secret=${"c".repeat(32)} --email-domain=* --htpasswd-file=/files/htpasswd`;
  const services = { app: nginx(app.labels), login: { ...program(`/oauth2-proxy ${login.command} ${provider}`), labels: login.labels } };
  await new ComposeProject(a, "sso", fileOf(services)).run("up", "-d");
  await expect.poll(() => visit(STRANGER, `${APP}/a`, "-o", join(a.disk, "page")), RETRIED).toBe("403");
  expect(readFileSync(join(a.disk, "page"), "utf8")).toContain('action="/oauth2/sign_in"');
  const jar = ["-b", join(a.disk, "jar"), "-c", join(a.disk, "jar")];
  expect(await visit(STRANGER, `${APP}/oauth2/sign_in`, ...jar, "-d", "username=anna&password=sesame&rd=/a")).toBe(`302 https://${APP}/a`);
  await expect.poll(() => visit(STRANGER, `${APP}/a`, ...jar), RETRIED).toBe("200 80 /a user=anna");
  expect(await a.weft("status")).not.toContain("oauth2");
}, 120_000);

it("never lets a stranger in while a site gets its password, with every mistake on the way", async () => {
  const site = "wiki.example.com";
  const project = new ComposeProject(a, "wiki", fileOf({ web: nginx({ "weft.domain": site }) }));
  await project.run("up", "-d");
  await expect.poll(() => visit(STRANGER, site), RETRIED).toMatch(/^200/);
  const labelled = (labels: string): string => fileOf({ web: nginx({ a: "b" }) }).replace(/labels:\n.*/, () => `labels: ${labels}`);
  for (const [labels, reason] of [
    [`{ weft.domain: "${site},pasword=anna:${IN_COMPOSE}" }`, "isn't an option: write password=USER:HASH"],
    [`{ weft.domain: "${site},password=anna:sesame" }`, "weft domain password anna"],
    [`{ weft.domain: ${site}, weft.password: "anna:${IN_COMPOSE}" }`, "the unknown label weft.password"],
    [`{ weft.domain: ${site},from=lan }`, "YAML splits"],
    [`{ weft.domain: "${site},auth=http://nobody:4180/" }`, "there is no service nobody"],
  ] as const) {
    project.write(labelled(labels));
    await project.run("up", "-d");
    expect(await visit(STRANGER, site)).not.toMatch(/^200/);
    await expect.poll(() => a.weft("domain", "ls"), RETRIED).toContain(reason);
    await expect.poll(() => visit(STRANGER, site), RETRIED).toBe("503");
  }
  const option = (await must(["sh", "-c", 'echo sesame | "$0" domain password anna', join(ROOT, "bin/weft")])).trim();
  project.write(labelled(`{ weft.domain: "${site},${option}" }`));
  for (const before of [["up", "-d"], ["down"]]) {
    await project.run(...before);
    await project.run("up", "-d");
    expect(await visit(STRANGER, site)).not.toMatch(/^200/);
    await expect.poll(() => visit(STRANGER, site, ...ANNA), RETRIED).toBe("200 80 / user=anna");
    expect(await visit(STRANGER, site)).toBe("401");
  }
  expect(`${a.log}${await a.weft("status")}`).not.toMatch(/sesame|\$2[by]\$/);
}, 300_000);

it("leads to a container with network_mode: host by the command that the warning names", async () => {
  await serverImage(a, "ha", 8123);
  const name = "ha.example.com";
  const run = ["run", "-d", "--name", "ha", "--network", "host"];
  await a.command(...run, "--label", `weft.domain=${name}`, "ha");
  await expect.poll(() => a.weft("status"), RETRIED).toContain("`weft service create --domain DOMAIN,to=host:PORT NAME`");
  await a.command("rm", "-f", "ha");
  await a.command(...run, "ha");
  await a.weft("service", "create", "--domain", `${name},to=host:8123`, "ha");
  await expect.poll(() => visit(STRANGER, `${name}/hostname`), RETRIED).toMatch(/^200/);
  await expect.poll(() => a.weft("domain", "ls"), RETRIED).toMatch(/ha\.example\.com +host:8123 .* open\n/);
  await expect.poll(() => a.weft("status"), RETRIED).not.toMatch(/\bha\b/);
}, 90_000);

it("gives an image's label no port of the host", async () => {
  await serverImage(a, "sly", 80, "LABEL weft.domain=sly.example.com,to=host:22");
  await a.command("run", "-d", "--name", "sly", "--network", "table_default", "sly");
  await expect.poll(() => a.weft("status"), RETRIED).toContain("labels of container sly can restrict it but grant it nothing");
  expect(await a.weft("domain", "ls")).not.toContain("sly");
}, 90_000);

it("keeps the restricted path of a removed service from the service above it, until the user frees it", async () => {
  const [web, admin] = ["split.example.com,port=80", "split.example.com/admin,port=80,from=lan"].map((one) =>
    nginx({ "weft.domain": one }),
  );
  const project = new ComposeProject(a, "split", fileOf({ web, admin }));
  const answers = (): Promise<string[]> =>
    Promise.all(["", "admin/", "Admin.json"].map(async (path) => (await visit(STRANGER, `split.example.com/${path}`)).slice(0, 3)));
  await project.runWithin(120_000, "up", "-d");
  await expect.poll(answers, RETRIED).toEqual(["200", "403", "403"]);
  await project.runWithin(120_000, "down");
  await project.runWithin(120_000, "up", "-d", "web");
  await expect.poll(async () => (await answers())[0], RETRIED).toBe("200");
  expect(await answers()).toEqual(["200", "503", "503"]);
  expect(await a.weft("domain", "ls")).toContain("split/admin");
  await a.weft("project", "rm", "split/admin");
  await expect.poll(answers, RETRIED).toEqual(["200", "200", "200"]);
}, 300_000);

it("closes another project's restricted path from the creation of its container", async () => {
  const [web, admin] = ["two.example.com,port=80", "two.example.com/admin,port=80,from=lan"].map((one) => nginx({ "weft.domain": one }));
  const site = new ComposeProject(a, "site", fileOf({ web }));
  const staff = new ComposeProject(a, "staff", fileOf({ admin }));
  const answers = (): Promise<string[]> =>
    Promise.all(["", "admin/", "Admin.json"].map(async (path) => (await visit(STRANGER, `two.example.com/${path}`)).slice(0, 3)));
  await site.runWithin(120_000, "up", "-d");
  await staff.runWithin(120_000, "up", "--no-start");
  await expect.poll(answers, RETRIED).toEqual(["200", "503", "503"]);
  expect(await a.weft("domain", "ls")).toContain("staff/admin");
  await staff.runWithin(120_000, "rm", "-f");
  await expect.poll(answers, RETRIED).toEqual(["200", "200", "200"]);
  await staff.runWithin(120_000, "up", "-d");
  await expect.poll(answers, RETRIED).toEqual(["200", "403", "403"]);
}, 300_000);

it("protects the paths of a project's other services from their first start, and closes another project's", async () => {
  const site = "chain.example.com";
  const at = (domain: string) => nginx({ "weft.domain": `${site}${domain},port=80` });
  const web = { ...at(`,password=anna:${IN_COMPOSE}`), depends_on: ["api", "admin"] };
  const project = new ComposeProject(a, "chain", fileOf({ web, api: at("/api"), admin: at("/api/admin,from=lan") }));
  /** What a stranger without the password has ever got. */
  const got = new Set<string>();
  let isKnocking = true;
  const knocking = (async () => {
    while (isKnocking) got.add(await visit(STRANGER, `${site}/api/a`));
  })();
  const expectAnswer = (answer: string) => expect.poll(() => visit(STRANGER, `${site}/api/a`, ...ANNA), RETRIED).toBe(answer);
  try {
    // As `up` does, but the site is slow to start.
    await project.runWithin(120_000, "up", "--no-start");
    await project.runWithin(120_000, "start", "api");
    await expectAnswer("503");
    expect(await a.weft("domain", "ls")).toMatch(/chain\.example\.com\/api: .*of service chain\/web/);
    for (const step of ["up -d", "stop web", "up -d --force-recreate", "rm -sf web", "down", "up -d"]) {
      await project.runWithin(120_000, ...step.split(" "));
      if (step !== "down") await expectAnswer("200 80 /api/a user=anna");
    }
  } finally {
    isKnocking = false;
    await knocking;
  }
  expect([...got].filter((answer) => answer.startsWith("200"))).toEqual([]);
  expect([...got]).toContain("401");

  const realmAt = async (path: string): Promise<string | undefined> => {
    await visit(LAN, `${site}${path}`, "-D", join(a.disk, "headers"));
    return /realm=".*"/.exec(readFileSync(join(a.disk, "headers"), "utf8"))?.[0];
  };
  expect([await realmAt("/"), await realmAt("/api"), await realmAt("/api/admin")]).toEqual(Array(3).fill('realm="restricted"'));
  await expect.poll(() => visit(LAN, `${site}/api/admin`, ...ANNA, "-H", "Remote-User: root"), RETRIED).toBe("200 80 /api/admin user=anna");
  expect([await visit(STRANGER, `${site}/api/admin`, ...ANNA), await visit(STRANGER, `${site}/api/Admin`, ...ANNA)]).toEqual([
    "403",
    "403",
  ]);
  expect(await visit(STRANGER, `${site}/api/authorization`, ...ANNA)).toBe("200 none");

  const guest = new ComposeProject(a, "guest", fileOf({ docs: at("/docs") }));
  await guest.runWithin(120_000, "up", "-d");
  await expect.poll(() => visit(STRANGER, `${site}/docs`, ...ANNA), RETRIED).toBe("503");
  const advice = /`labels: \{ weft\.domain: "(chain.*?)" \}`/;
  const [, label] = advice.exec((await a.weft("status")).replace(/\s+/g, " "))!;
  expect(await a.weft("domain", "ls")).toMatch(advice);
  guest.write(fileOf({ docs: nginx({ "weft.domain": label! }) }));
  await guest.runWithin(120_000, "up", "-d");
  await expect.poll(() => visit(STRANGER, `${site}/docs`), RETRIED).toBe("200 80 /docs user=");
}, 600_000);
