// HTTPS requests per second to nginx: through Weft's front door, and through Traefik and a plain Caddy on Docker's bridge.
//
//   outside: wrk ══ veth ══ host ─┬─ :443   the door ── containers on `driver: weft`, with an allowlist
//                                 ├─ :8443  Traefik ─┬─ containers on Docker's bridge
//                                 └─ :9443  Caddy ───┘
//
// The three take turns in random order, and each figure is the median of the turns. The plain Caddy is Debian's newest. The later subjects
// add 200 domains with `from=` and `password=` to the door. The other proxies keep their three sites.
import { mkdirSync, readFileSync, writeFileSync } from "node:fs";
import { dirname, join } from "node:path";
import { setTimeout as wait } from "node:timers/promises";
import { debianArchitecture } from "../scripts/package.ts";
import { caddyFor } from "../scripts/release/caddy.ts";
import { StepError } from "../scripts/steps.mjs";
import { imageFolder } from "../test/support/apps/images.ts";
import { HOST_ADDRESS } from "../test/support/oracle/machine.ts";
import { unpackPartner } from "../test/support/packages/partners.ts";
import { DockerHost, IMAGE, IN_IMAGE, INSTALLED } from "./docker-host.ts";
import { percentOfCore, usage } from "./footprint.ts";
import { median, shuffled } from "./statistics.ts";
import { requestRate } from "./wrk.ts";

export const rounds = 1;
export const metrics = {
  rate: { title: "the door", unit: "requests/s", digits: 0 },
  caddy: { title: "the door / a plain Caddy", unit: "ratio", digits: 2 },
  traefik: { title: "the door / Traefik", unit: "ratio", digits: 2 },
  percentOfCore: { title: "the daemon and the door", unit: "% of a core", digits: 2 },
};

const TURNS = 7;
const RESTRICTED = 200;
const MANY = `, ${RESTRICTED} domains`;
const SETTLE_MS = 20_000;
/** The slowest periodic work comes once a minute. */
const IDLE_MS = 60_000;
const PORTS = { door: 443, traefik: 8443, caddy: 9443 };
const FOLDER = `${INSTALLED}/door`;

/** The containers and the door's options for each site. */
const SITES = {
  shop: { members: ["shop-1"], labels: [] },
  sticky: { members: ["sticky-1", "sticky-2"], labels: ["weft.affinity=client"] },
  spread: { members: ["spread-1", "spread-2"], labels: [] },
};

/** The site, the path and the number of connections. */
const LOADS: Record<string, [keyof typeof SITES, string, number]> = {
  "16 connections": ["shop", "/", 16],
  "one connection": ["shop", "/", 1],
  "files of 1 MB": ["shop", "/big", 4],
  "16 connections, affinity": ["sticky", "/", 16],
  "16 connections, two replicas": ["spread", "/", 16],
};

const FIRST = [...Object.keys(LOADS), "idle"];
export const subjects = [...FIRST, ...FIRST.map((subject) => subject + MANY)];

const sites = Object.entries(SITES);
const FILES = {
  "nginx.conf": `daemon off; master_process off; user root; pid /tmp/nginx.pid; events { worker_connections 4096; }
http { access_log off; sendfile on; server { listen 80 backlog=4096; location / { return 200 hello; } location /big { root /b; } } }\n`,
  Caddyfile: `{\nauto_https off\nadmin off\n}\n${sites
    .map(([name, { members }]) => {
      const policy = name === "sticky" ? "{\nlb_policy client_ip_hash\n}" : "";
      return `${name}.example.com:443 {\ntls /b/cert /b/key\nreverse_proxy ${members.map((one) => `${one}:80`).join(" ")} ${policy}\n}\n`;
    })
    .join("")}`,
  "traefik.yml": JSON.stringify({
    http: {
      routers: Object.fromEntries(sites.map(([name]) => [name, { rule: `Host(\`${name}.example.com\`)`, service: name, tls: {} }])),
      services: Object.fromEntries(
        sites.map(([name, { members }]) => {
          const servers = members.map((one) => ({ url: `http://${one}` }));
          return [name, { loadBalancer: { servers, strategy: name === "sticky" ? "hrw" : "wrr" } }];
        }),
      ),
    },
    tls: { certificates: [{ certFile: "/b/cert", keyFile: "/b/key" }] },
  }),
};

const host = new DockerHost("weft-bench-door");

async function untilOpen(name: string, port: number) {
  const patiently = ["--retry", "60", "--retry-delay", "1", "--retry-all-errors", "--max-time", "3"];
  const url = `https://${name}.example.com:${port}/`;
  const { code, stderr } = await host.machine.outside([
    "curl",
    "-fsSk",
    "--noproxy",
    "*",
    ...patiently,
    "--connect-to",
    `::${HOST_ADDRESS}:`,
    url,
  ]);
  if (code !== 0) throw new StepError(`${url} doesn't answer`, `${stderr}${await host.weft("status")}`);
}

async function install() {
  const plain = await unpackPartner("door", "newest");
  const traefik = await imageFolder("traefik");
  const script = `mkdir ${FOLDER} && cd ${FOLDER} && cp "$2/bin/caddy" "$1/image/usr/bin/traefik" . && cp "$0/caddy" ../bin
    head -c 1000000 /dev/urandom >big
    openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -subj /O=bench -addext 'subjectAltName=DNS:*.example.com' -out cert -keyout key`;
  await host.must(["sh", "-ec", script, await caddyFor(debianArchitecture()), traefik, plain]);
  for (const [name, text] of Object.entries(FILES)) await host.must(["sh", "-c", 'printf %s "$1" >"$0"', `${FOLDER}/${name}`, text]);
  writeFileSync(join(IN_IMAGE[1] ?? "", "etc/hosts"), sites.map(([name]) => `${HOST_ADDRESS} ${name}.example.com\n`).join(""));
}

async function prepare() {
  await install();
  await host.stopWeft();
  await host.startWeft();
  await host.docker("network", "create", "--driver", "weft", "shop");
  await host.docker("network", "create", "peers");
  const start = (network: string, options: string[], command: string[]) =>
    host.docker("run", "--detach", "--network", network, "--volume", `${FOLDER}:/b`, ...options, IMAGE, ...command);
  const nginx = ["nginx", "-c", "/b/nginx.conf", "-e", "stderr"];
  for (const [name, { members, labels }] of sites) {
    const all = [`weft.service=${name}`, `weft.domain=${name}.example.com,port=80`, "weft.egress=api.example.com:443", ...labels];
    for (const member of members) {
      await start(
        "shop",
        all.flatMap((label) => ["--label", label]),
        nginx,
      );
      await start("peers", ["--name", member], nginx);
    }
  }
  const traefik = ["--entrypoints.s.address=:443", "--providers.file.filename=/b/traefik.yml", "--global.checknewversion=false"];
  await start("peers", ["--publish", `${PORTS.traefik}:443`], ["/b/traefik", ...traefik]);
  await start("peers", ["--publish", `${PORTS.caddy}:443`], ["/b/caddy", "run", "--config", "/b/Caddyfile"]);
  await host.weft("domain", "cert", "--cert", `${FOLDER}/cert`, "--key", `${FOLDER}/key`);
  for (const [name] of sites) for (const port of Object.values(PORTS)) await untilOpen(name, port);
}

/** With systemd, the door has a scope beside the containers, without the daemon's CPU weight. */
async function besideContainers(work: () => Promise<Record<string, number>>) {
  const daemons = dirname(host.groupFile("cpu.stat"));
  const scope = join(daemons, "../docker/door");
  const pids = readFileSync(join(daemons, "cgroup.procs"), "utf8").trim().split("\n");
  const caddy = pids.find((pid) => readFileSync(`/proc/${pid}/comm`, "utf8") === "caddy\n") ?? "";
  mkdirSync(scope, { recursive: true });
  writeFileSync(join(scope, "cgroup.procs"), caddy);
  return await work().finally(() => writeFileSync(join(daemons, "cgroup.procs"), caddy));
}

/** Ten services get twenty each. A last domain shows when the door has them all. */
async function addDomains() {
  await host.must(["sh", "-c", `umask 077; echo sesame >${FOLDER}/password`]);
  for (let service = 0; service < RESTRICTED / 20; service++) {
    const domains = Array.from({ length: 20 }, (_, at) => `site-${service}-${at}.example.com,port=80,from=lan,from=198.51.100.${at}`);
    const password = ["--password", `ann=@${FOLDER}/password`];
    await host.weft("service", "create", "--network", "shop", ...password, "--domain", domains.join(" "), `more-${service}`);
  }
  await host.weft("service", "create", "--network", "shop", "--domain", "last.example.com,redirect=shop.example.com", "last");
  await untilOpen("last", PORTS.door);
}

/** Returns requests per second. */
async function requests([site, path, connections]: (typeof LOADS)[string], port: number) {
  const url = `https://${site}.example.com:${port}${path}`;
  const output = await host.lab.run("a-out", [...IN_IMAGE, "wrk", "-t1", `-c${connections}`, "-d1s", url]);
  return requestRate(output, url);
}

async function compare(load: (typeof LOADS)[string]) {
  const turns: Record<string, number>[] = [];
  while (turns.length < TURNS) {
    const rates: Record<string, number> = {};
    for (const [proxy, port] of shuffled(Object.entries(PORTS))) rates[proxy] = await requests(load, port);
    turns.push(rates);
  }
  const ratioTo = (other: string) => median(turns.map((one) => one.door! / one[other]!));
  return { rate: median(turns.map((one) => one.door!)), caddy: ratioTo("caddy"), traefik: ratioTo("traefik") };
}

async function idle() {
  await wait(SETTLE_MS);
  const first = usage(host);
  const last = await wait(IDLE_MS).then(() => usage(host));
  return { percentOfCore: percentOfCore(first, last) };
}

export async function measure(subject: string): Promise<Record<string, number>> {
  const at = subjects.indexOf(subject);
  if (at === 0) await host.start();
  let isOver = true;
  try {
    if (at === 0) await prepare();
    if (at === FIRST.length) await addDomains();
    const load = LOADS[subject.replace(MANY, "")];
    const figures = await (load === undefined ? idle() : besideContainers(() => compare(load)));
    isOver = at === subjects.length - 1;
    return figures;
  } finally {
    if (isOver) await host.lab.tearDown();
  }
}
