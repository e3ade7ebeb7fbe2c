// The network shapes of popular public Compose files: docker/awesome-compose, and the files that self-hosted apps publish. Only the shapes
// are theirs. Every service runs the image `server`.

export interface Shape {
  /** YAML's flow form of each service's keys, apart from its image. */
  readonly services: Readonly<Record<string, string>>;
  /** The same for networks, apart from their driver. Absent: only the default one. */
  readonly networks?: Readonly<Record<string, string>>;
  /** What containers try to reach besides the services' names and addresses. */
  readonly names?: readonly string[];
}

const HEALTHY = 'healthcheck: { test: ["CMD", "/bin/busybox", "wget", "-qO-", "127.0.0.1/hostname"], interval: 1s }';
const AFTER = (name: string): string => `depends_on: { ${name}: { condition: service_healthy } }`;
const subnet = (...all: string[]): string => `ipam: { config: [${all.map((one) => `{ subnet: "${one}" }`).join(", ")}] }`;

export const SHAPES: Readonly<Record<string, Shape>> = {
  "WordPress with MySQL": { services: { wordpress: 'ports: ["8080:80"], restart: always', db: "expose: [3306, 33060]" } },
  "Flask behind nginx, with MySQL": {
    services: {
      proxy: 'ports: ["80:80"], networks: [front]',
      backend: `networks: [front, back], ${AFTER("db")}`,
      db: `networks: [back], ${HEALTHY}`,
    },
    networks: { front: "", back: "" },
  },
  "React, Express and MongoDB": {
    services: {
      frontend: 'ports: ["3000:80"], networks: [ui]',
      backend: "networks: [ui, data], expose: [3000]",
      mongo: "networks: [data]",
    },
    networks: { ui: "", data: "" },
  },
  "the voting app": {
    services: {
      ...{ vote: 'ports: ["5000:80"], networks: [front, back]', result: 'ports: ["5001:80"], networks: [front, back]' },
      ...{ worker: `networks: [back], ${AFTER("redis")}`, redis: `networks: [back], ${HEALTHY}` },
    },
    networks: { front: "", back: "" },
  },
  "Nextcloud with Redis and MariaDB": {
    services: { nc: 'ports: ["80:80"], networks: [redisnet, dbnet]', redis: "networks: [redisnet]", db: "networks: [dbnet]" },
    networks: { redisnet: "", dbnet: "" },
  },
  "Nextcloud with links": { services: { app: 'ports: ["8080:80"], links: ["db:mysql"]', db: "" }, names: ["mysql"] },
  Immich: {
    services: {
      "immich-server": 'container_name: immich_server, ports: ["2283:80"], depends_on: [database]',
      database: `container_name: immich_postgres, ${HEALTHY}`,
    },
    names: ["immich_server", "immich_postgres", "IMMICH_POSTGRES"],
  },
  Paperless: { services: { webserver: 'ports: ["127.0.0.1:8000:80"], depends_on: [broker, db]', broker: "", db: "" } },
  "Pi-hole with cloudflared": {
    services: {
      pihole: 'ports: ["5353:53/udp", "5353:53/tcp", "8080:80"], dns: [127.0.0.1, 192.0.2.2], cap_add: [NET_ADMIN], networks: [dns]',
      cloudflared: "networks: { dns: { ipv4_address: 172.28.0.2 } }",
    },
    networks: { dns: "ipam: { config: [{ subnet: 172.28.0.0/24, ip_range: 172.28.0.128/25 }] }" },
  },
  "Mastodon's internal network": {
    services: {
      web: 'ports: ["127.0.0.1:3000:80"], networks: [outer, inner]',
      db: "networks: [inner]",
      redis: 'networks: [inner], ports: ["6379:80"]',
    },
    networks: { outer: "", inner: "internal: true" },
  },
  "qBittorrent behind Gluetun": {
    services: {
      gluetun: 'ports: ["8080:80"], cap_add: [NET_ADMIN]',
      torrent: 'network_mode: "service:gluetun", command: /bin/busybox sleep 9999',
      sonarr: "",
    },
  },
  "Home Assistant on the host's network": {
    services: {
      assistant: "network_mode: host, command: /bin/busybox sleep 9999",
      mqtt: 'ports: ["1883:80"]',
      offline: "network_mode: none",
    },
  },
  "Open WebUI with a program on the host": {
    services: { webui: 'ports: ["3000:80"], extra_hosts: ["host.docker.internal:host-gateway", "models:192.0.2.2"]', ollama: "" },
    names: ["host.docker.internal:3000"],
  },
  "mailcow's fixed addresses": {
    services: {
      unbound: "networks: { mail: { ipv4_address: 172.22.1.254, aliases: [resolver] } }",
      postfix:
        'ports: ["2525:80"], dns: [172.22.1.254], networks: { mail: { ipv4_address: 172.22.1.253, aliases: [smtp, mail.example.org] } }',
      nginx: "networks: [mail]",
    },
    networks: { mail: `enable_ipv6: true, ${subnet("172.22.1.0/24", "fd4d:6169:6c63:6f77::/64")}` },
    names: ["resolver", "smtp", "mail.example.org"],
  },
  "Jitsi's network with a dotted name": {
    services: { web: 'ports: ["8443:80"], networks: [meet.jitsi]', prosody: "networks: { meet.jitsi: { aliases: [xmpp.meet.jitsi] } }" },
    networks: { "meet.jitsi": "" },
    names: ["xmpp.meet.jitsi", "web.shape_meet.jitsi"],
  },
  "Traefik with a named network": {
    services: { traefik: 'ports: ["80:80"], networks: [proxy]', app: "networks: [proxy, default]", db: "" },
    networks: { proxy: "name: proxy", default: "" },
    names: ["app.proxy", "db.shape_default", "db.proxy"],
  },
  "Elasticsearch nodes with one alias": {
    services: {
      es1: "networks: { elastic: { aliases: [search] } }",
      kibana: 'ports: ["5601:80"], networks: [elastic], hostname: dashboards',
    },
    networks: { elastic: "" },
    names: ["search", "dashboards"],
  },
  "Gitea with a socket proxy": {
    services: {
      gitea: 'ports: ["3000:80", "2222:22"], networks: [gitea]',
      runner: "networks: [gitea, socket]",
      socket: "networks: [socket]",
    },
    networks: { gitea: "", socket: `internal: true, ${subnet("10.77.0.0/29")}` },
  },
  "WireGuard with a fixed gateway": {
    services: {
      wg: 'ports: ["51820:51820/udp", "51821:80"], cap_add: [NET_ADMIN], sysctls: { net.ipv4.ip_forward: 1 }, networks: { wg: { ipv4_address: 10.42.42.42 } }',
    },
    networks: { wg: "ipam: { config: [{ subnet: 10.42.42.0/24, gateway: 10.42.42.254 }] }" },
  },
  "Prometheus beside Docker's own bridge": {
    services: { prometheus: 'ports: ["9090-9091:80-81"], networks: [default, plain]', exporter: "networks: [plain]", grafana: "" },
    networks: { default: "", plain: "driver: bridge" },
  },
};

export function composeFileOf({ services, networks = { default: "" } }: Shape, driver: string): string {
  const entry = (name: string, ...keys: string[]): string => `  ${name}: { ${keys.filter(Boolean).join(", ")} }`;
  return [
    "services:",
    ...Object.entries(services).map(([name, keys]) => entry(name, "image: server", keys)),
    "networks:",
    ...Object.entries(networks).map(([name, keys]) => entry(name, keys.startsWith("driver:") ? "" : `driver: ${driver}`, keys)),
  ].join("\n");
}
