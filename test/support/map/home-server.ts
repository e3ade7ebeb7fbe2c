// A home server with 8 Compose projects and 25 containers. Docker, Compose and the connections are real, but BusyBox stands in for the
// applications. All names and addresses only exist in the test's namespaces.
import { join } from "node:path";
import { stringify } from "yaml";
import { ROOT } from "../../../src/base/paths.ts";
import { eventually } from "../daemon.ts";
import { serverImage } from "../docker/compose-project.ts";
import type { DockerHost } from "../docker/docker-hosts.ts";
import { ListedProjects } from "../docker/listed-projects.ts";
import { HOST_ADDRESS, OUTSIDE_ADDRESS } from "../oracle/machine.ts";

interface Service {
  readonly port?: number;
  /** Separated by spaces. The default port is 443. */
  readonly calls?: string;
  /** It is also on the proxy's network, and queries the DNS server there. */
  readonly isShared?: boolean;
  readonly isPublished?: boolean;
  readonly egress?: string;
  readonly isAudited?: boolean;
  readonly replicas?: number;
}

const PROJECTS: Readonly<Record<string, Readonly<Record<string, Service>>>> = {
  dns: { pihole: { isShared: true, calls: "dns.quad9.net:853 big.oisd.nl" } },
  git: {
    forgejo: { port: 3000, isShared: true, calls: "db:5432 github.com api.github.com codeberg.org" },
    db: { port: 5432 },
    runner: { calls: "forgejo:3000 registry.npmjs.org pypi.org", egress: "forgejo:3000, registry.npmjs.org:443" },
  },
  home: {
    assistant: { port: 8123, isShared: true, calls: "mosquitto:1883 api.met.no api.telegram.org" },
    mosquitto: { port: 1883 },
    zigbee2mqtt: { calls: "mosquitto:1883 github.com" },
  },
  media: {
    jellyfin: { port: 8096, isShared: true, calls: "api.themoviedb.org repo.jellyfin.org" },
    sonarr: { calls: "jellyfin:8096 api.thetvdb.com" },
    backup: { calls: [1, 2, 3, 4, 5].map((pod) => `pod-${pod}.backblaze.com`).join(" ") },
  },
  monitoring: {
    grafana: { port: 3000, isShared: true, calls: "prometheus:9090 grafana.com stats.grafana.org" },
    prometheus: { port: 9090, calls: "alertmanager:9093" },
    alertmanager: { port: 9093, calls: "ntfy.sh smtp.fastmail.com:25" },
  },
  nextcloud: {
    app: { port: 80, isShared: true, calls: "db:3306 redis:6379 apps.nextcloud.com smtp.fastmail.com:587" },
    cron: { calls: "db:3306 updates.nextcloud.com", egress: "db:3306, *.nextcloud.com:443", isAudited: true },
    db: { port: 3306, egress: "none" },
    redis: { port: 6379, egress: "none" },
  },
  proxy: {
    traefik: {
      port: 443,
      isShared: true,
      isPublished: true,
      calls: "forgejo:3000 assistant:8123 jellyfin:8096 grafana:3000 app:80 web:8000 crowdsec:8080 acme-v02.api.letsencrypt.org",
    },
    crowdsec: { port: 8080, calls: "api.crowdsec.net" },
  },
  shop: {
    web: { port: 8000, isShared: true, replicas: 3, calls: "postgres:5432 redis:6379 api.stripe.com" },
    worker: { calls: "redis:6379 api.mailgun.net pastebin.com", egress: "redis:6379, api.mailgun.net:443" },
    postgres: { port: 5432, isPublished: true },
    redis: { port: 6379, egress: "none" },
  },
};

const DNS_ADDRESS = "172.30.0.53";
/** The history doesn't count the ranges for documentation as the internet. */
const PUBLIC = "11.0.0";
const DNS_SERVER = join(ROOT, "test/support/dns/dns-double.py");

const callsOf = ({ calls }: Service): string[] => calls?.split(" ") ?? [];
const CALLS = Object.values(PROJECTS).flatMap((services) => Object.values(services).flatMap(callsOf));
const NAMES = new Set(CALLS.filter((call) => call.includes(".")).map((call) => call.split(":")[0]));
const ZONE = [...Array.from(NAMES, (name, at) => `${name}=${PUBLIC}.${at + 1}`), "*=nxdomain"];

const PIHOLE = {
  image: "web",
  command: ["/usr/bin/python3", "/dns.py", DNS_ADDRESS, ...ZONE],
  volumes: ["/usr:/usr:ro", "/lib:/lib:ro", "/lib64:/lib64:ro", `${DNS_SERVER}:/dns.py:ro`],
  networks: { proxy: { ipv4_address: DNS_ADDRESS } },
};

function composeFile(project: Readonly<Record<string, Service>>): string {
  const hasLists = Object.values(project).some(({ egress }) => egress !== undefined);
  const definitionOf = ({ port = 80, isShared, isPublished, egress, isAudited, replicas }: Service): object => ({
    image: "web",
    command: `/bin/busybox httpd -f -p ${port} -h /etc`,
    networks: isShared ? ["default", "proxy"] : ["default"],
    ports: isPublished ? [`${port}:${port}`] : [],
    labels: { "weft.egress": egress, "weft.audit": isAudited && "true" },
    scale: replicas,
  });
  return stringify({
    services: new Map(Object.entries(project).map(([name, one]) => [name, name === "pihole" ? PIHOLE : definitionOf(one)])),
    networks: { default: { driver: hasLists ? "weft" : "bridge" }, proxy: { external: true } },
  });
}

/** Starts both daemons, the servers outside and all projects. */
export async function startHomeServer(host: DockerHost): Promise<void> {
  const { machine } = host;
  const projects = new ListedProjects(host);
  await machine.outside(["ip", "route", "add", "local", `${PUBLIC}.0/24`, "dev", "lo"]);
  machine.serveOutside(["python3", DNS_SERVER, OUTSIDE_ADDRESS, ...ZONE], "dns");
  for (const port of ["443", "587", "853"]) machine.serveOutside(["python3", "-m", "http.server", "--directory", "/etc", port], port);
  await machine.do(["mount", "-t", "cgroup2", "none", "/sys/fs/cgroup"]);
  await host.startWeft();
  await host.startDocker();
  await host.weft("observe", "on");
  await serverImage(host, "web", 80);
  await host.command("network", "create", "--subnet", `${DNS_ADDRESS.replace(/\d+$/, "0")}/24`, "proxy");
  for (const [name, services] of Object.entries(PROJECTS)) {
    projects.write(`${name}/compose.yaml`, composeFile(services));
    await projects.must("docker compose up -d", name);
  }
  await eventually("the servers answer", async () => (await projects.try(`curl -sf --noproxy '*' ${PUBLIC}.1:443`)).code === 0, 60_000);
}

/** Each service of these projects makes its calls once, and a client on the internet visits the published ports. */
export async function makeCalls(host: DockerHost, names: readonly string[] = Object.keys(PROJECTS)): Promise<void> {
  const get = (call: string): string => `/bin/busybox wget -qO /dev/null http://${call.includes(":") ? call : `${call}:443`}/hosts`;
  for (const project of names) {
    for (const [name, service] of Object.entries(PROJECTS[project]!)) {
      const lookup = service.isShared && name !== "pihole" ? [`/bin/busybox nslookup -type=a example.org ${DNS_ADDRESS}`] : [];
      const script = [...callsOf(service).map(get), ...lookup, "true"].join("; ");
      if (service.calls) await host.command("exec", `${project}-${name}-1`, "/bin/sh", "-c", script);
      if (service.isPublished)
        await host.machine.outside(["curl", "--noproxy", "*", "--interface", `${PUBLIC}.200`, `${HOST_ADDRESS}:${service.port}/hosts`]);
    }
  }
}
