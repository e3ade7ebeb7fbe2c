// The Compose files of a healthy server with eight projects. app.sh stands in for the applications.
import { join } from "node:path";
import { ROOT } from "../../../src/base/paths.ts";
import { HOST_ADDRESS } from "../oracle/machine.ts";

export const SCRIPTS = join(ROOT, "test/support/notices");
/** The history doesn't count the ranges for documentation as the internet. All of these only exist in the test's namespaces. */
export const PUBLIC = { range: "11.0.0.0/8", names: "11.0.0", router: "11.0.0.250", stranger: "11.0.0.251", vpn: "11.0.0.252" };
/** Only the VPN's server reaches these. */
export const TUNNELLED_RANGE = "12.0.0.0/8";
/** A site of the server that one of its containers calls. Its DNS record has the host's own address. */
export const MONITORED_SITE = "status.example.com";
export const VPN_PORT = "51820";
/** An option of weft.domain, as it stands in a Compose file. */
export const PASSWORD = "password=anna:$$2y$$05$$YsFpQoLhFVOiV0k319oZzOoXP8v5aVregqkKWo3MR78FgqywTuiae";

export interface Definition {
  labels: Record<string, string>;
  environment: Record<string, string>;
  networks?: string[];
  ports?: string[];
  [key: string]: unknown;
}

export interface ComposeFile {
  services: Record<string, Definition>;
  networks: Record<string, object>;
}

interface Service {
  readonly port?: number;
  /** Separated by spaces. */
  readonly calls?: string;
  /** The list that its owner has written, if the calls aren't one. Null: it can't have any. */
  readonly egress?: string | null;
  /** It is in an anonymous volume, which is the easiest to lose. */
  readonly hasData?: boolean;
  readonly environment?: Record<string, string>;
  readonly compose?: Partial<Definition>;
}

const VPN: Partial<Definition> = {
  command: `/usr/bin/python3 -S /scripts/tunnel.py client ${PUBLIC.vpn} ${VPN_PORT}`,
  cap_add: ["NET_ADMIN"],
  devices: ["/dev/net/tun"],
  ports: ["8112:80"],
  volumes: ["/usr:/usr:ro", "/lib:/lib:ro", "/lib64:/lib64:ro", `${SCRIPTS}:/scripts:ro`],
};

export const PROJECTS: Readonly<Record<string, Readonly<Record<string, Service>>>> = {
  cloud: {
    app: { calls: "db:3306 apps.nextcloud.com:443", compose: { labels: { "weft.domain": `cloud.example.com,${PASSWORD}` } } },
    db: { port: 3306, hasData: true },
    status: { compose: { labels: { "weft.domain": `${MONITORED_SITE},plain` } } },
  },
  git: {
    forgejo: { port: 3000, calls: "git-database:5432 github.com:443", compose: { networks: ["default", "proxy"] } },
    // Its client starts first, and calls it by its container's name.
    db: { port: 5432, hasData: true, compose: { container_name: "git-database", depends_on: ["forgejo"] } },
  },
  home: {
    assistant: { port: 8123, calls: "127.0.0.1:1883 api.met.no:443", egress: null, compose: { network_mode: "host" } },
    mosquitto: { port: 1883, hasData: true, compose: { ports: ["1883:1883"] } },
    zigbee: { calls: "mosquitto:1883" },
    office: {},
  },
  media: {
    vpn: { egress: `${PUBLIC.vpn}:${VPN_PORT}/udp`, compose: VPN },
    downloader: { egress: null, environment: { PEERS: "12", DEVICE: "128.0.0.0/1 dev tun0" }, compose: { network_mode: "service:vpn" } },
  },
  monitoring: {
    uptime: { calls: `${HOST_ADDRESS}:8443 grafana:3000 hc-ping.com:443 ${MONITORED_SITE}:80` },
    grafana: { port: 3000, hasData: true },
  },
  proxy: {
    traefik: { calls: "forgejo:3000 acme-v02.api.letsencrypt.org:443", compose: { networks: ["default", "proxy"], ports: ["8443:80"] } },
  },
  shop: {
    web: { calls: "db:5432 api.stripe.com:443" },
    db: { port: 5432, hasData: true },
  },
  torrent: {
    client: { calls: "tracker.opentrackr.org:1337", egress: "internet", environment: { PEERS: "11" } },
  },
};

/** Such as "shop/web". */
export function servicesWhere(isWanted: (service: Service) => boolean): string[] {
  return Object.entries(PROJECTS).flatMap(([project, services]) =>
    Object.entries(services).flatMap(([name, service]) => (isWanted(service) ? `${project}/${name}` : [])),
  );
}

/** The public names that the services call. */
export const CALLED_NAMES: readonly string[] = Object.values(PROJECTS)
  .flatMap((services) => Object.values(services))
  .flatMap(({ calls }) => calls?.match(/[\w.-]+\.[a-z]+(?=:)/g) ?? [])
  .filter((name) => name !== MONITORED_SITE);

/** On Docker's bridge, unless it has a domain. `reports`: the folder in which app.sh says what has failed. */
export function plainFile(project: string, reports: string): ComposeFile {
  const file: ComposeFile = { services: {}, networks: {} };
  for (const [name, { port = 80, calls = "", hasData, environment, compose }] of Object.entries(PROJECTS[project]!)) {
    file.services[name] = {
      image: "app",
      command: "/bin/sh /scripts/app.sh",
      restart: "unless-stopped",
      labels: {},
      environment: { NAME: `${project}-${name}`, PORT: String(port), CALLS: calls, ...environment },
      volumes: [`${SCRIPTS}:/scripts:ro`, `${reports}:/var/log`, ...(hasData ? ["/data"] : [])],
      ...structuredClone(compose),
    };
    if (compose?.networks?.includes("proxy")) file.networks.proxy = { external: true };
    if (compose?.labels?.["weft.domain"]) file.networks.default = { driver: "weft" };
  }
  return file;
}

/** On Weft's networks, with a list for each service that can have one. */
export function lockedFile(project: string, reports: string): ComposeFile {
  const file = plainFile(project, reports);
  for (const [name, { calls = "none", egress = calls }] of Object.entries(PROJECTS[project]!))
    if (egress !== null) file.services[name]!.labels["weft.egress"] = egress;
  file.networks.default = { driver: "weft", driver_opts: "vpn" in file.services ? { "weft.gateway": "true" } : {} };
  return file;
}
