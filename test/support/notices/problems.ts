// Ten problems that the server of projects.ts can get: how each comes about, what harm it does, and how its advice is followed.
import { expect } from "vitest";
import { pasted } from "../diagnostics.ts";
import type { Definition } from "./projects.ts";
import { type Server, STRANGE_NAMES, type Warning } from "./server.ts";

export interface Problem {
  readonly name: string;
  /** The Compose project in which it is planted. */
  readonly project: string;
  /** What a line must have to name the problem, in a notice and on the map. */
  readonly words: readonly string[];
  /** The start of a true notice that `doesHarm` causes. */
  readonly news?: readonly string[];
  plant(server: Server): Promise<unknown>;
  /** Tries it out, without asking Weft. */
  doesHarm(server: Server): Promise<boolean>;
}

/** `weft status` has a warning or an error for it. */
export interface Diagnosed extends Problem {
  readonly code: string;
  follow(server: Server, warning: Warning): Promise<unknown>;
}

/** The history has a row for it. */
export interface Recorded extends Problem {
  follow(server: Server, advice: Advice): Promise<unknown>;
}

/** What is said about a connection. */
export interface Advice {
  /** The whole message. */
  readonly notice: string;
  readonly map: string;
}

/** Edits a service in its Compose file, and recreates it. */
async function change(server: Server, service: string, edit: (definition: Definition) => void): Promise<void> {
  const [project, name] = service.split("/") as [string, string];
  server.edit(project, ({ services }) => edit(services[name]!));
  await server.run(project, `docker compose up -d --no-deps ${name}`);
}

const setLabel = (server: Server, service: string, key: string, value: string): Promise<void> =>
  change(server, service, ({ labels }) => {
    labels[key] = value;
  });

/** Fails if the advice has changed, so that the test wouldn't follow it any more. */
function partOf(advice: string, pattern: RegExp): string {
  expect(advice).toMatch(pattern);
  return pattern.exec(advice)![1] ?? "";
}

const runFirstStep =
  (project: string): Diagnosed["follow"] =>
  (server, { Steps }) =>
    server.run(project, `echo y | ${Steps[0]!.Text}`);

const POOL = `${STRANGE_NAMES.pool}:3333`;
const MINING = `while :; do /bin/busybox wget -qO /dev/null http://${POOL}/hosts; /bin/busybox sleep 4; done`;
const MAIL = `${STRANGE_NAMES.mail}:443`;

const MINER: Recorded = {
  name: "a miner in the busiest container",
  project: "torrent",
  words: ["torrent/client", STRANGE_NAMES.pool],
  plant: (server) => server.host.command("exec", "-d", "torrent-client-1", "/bin/sh", "-c", MINING),
  async doesHarm(server) {
    const isRunning = (await server.host.command("top", "torrent-client-1")).includes(POOL);
    return isRunning && (await server.reaches("torrent-client-1", POOL));
  },
  async follow(server, { notice }) {
    const advice = partOf(notice, /^(If you don't expect .*)$/m);
    for (const [, command] of advice.matchAll(/`(.*?)`/g)) await server.run("torrent", command!);
  },
};

export const REFUSED: Recorded = {
  name: "an update that needs a server which its list lacks",
  project: "proxy",
  words: ["proxy/traefik", STRANGE_NAMES.mail],
  plant: (server) =>
    change(server, "proxy/traefik", ({ environment }) => {
      environment.CALLS += ` ${MAIL}`;
    }),
  doesHarm: async (server) => !(await server.reaches("proxy-traefik-1", MAIL)),
  follow: (server, { map }) =>
    change(server, "proxy/traefik", ({ labels }) => {
      labels["weft.egress"] += ` ${partOf(map, /add `?([^\s`]+)`? to weft.egress of proxy\/traefik/)}`;
    }),
};

export const DIAGNOSED: readonly Diagnosed[] = [
  {
    name: "a closed path below another project's password",
    project: "home",
    code: "domain-path-closed",
    words: ["cloud.example.com/office", "503"],
    plant: (server) => setLabel(server, "home/office", "weft.domain", "cloud.example.com/office,strip"),
    doesHarm: async (server) => (await server.visit("https://cloud.example.com/office")) === "503",
    follow: (server, { Remedy }) => setLabel(server, "home/office", "weft.domain", partOf(Remedy, /weft\.domain: "(.*?)"/)),
  },
  {
    name: "a second database",
    project: "shop",
    code: "second-copy",
    words: ["shop-db-1", "spare"],
    plant: (server) => server.run("shop", "docker compose up -d"),
    doesHarm: (server) => server.reaches("shop-db-1", "127.0.0.1:5432"),
    follow: runFirstStep("shop"),
  },
  {
    name: "a bridge that leads past an allowlist",
    project: "git",
    code: "rules-bypassed",
    words: ["git-database", "backups"],
    async plant(server) {
      await server.run("git", "docker network create backups && docker run -d --name backup --network backups app");
      server.edit("git", ({ networks }) => {
        networks.backups = { external: true };
      });
      await change(server, "git/db", (db) => {
        db.networks = ["default", "backups"];
        db.labels["weft.ingress"] = "forgejo:5432";
      });
    },
    doesHarm: (server) => server.reaches("backup", "git-database:5432"),
    follow(server, { Remedy }) {
      expect(Remedy).toContain("remove that network from its service in the Compose file");
      return change(server, "git/db", (db) => {
        db.networks = ["default"];
      });
    },
  },
  {
    name: "a site whose domain leads to the wrong port",
    project: "git",
    code: "port-not-listening",
    words: ["forgejo", "3000", "8000"],
    plant: (server) => setLabel(server, "git/forgejo", "weft.domain", "git.example.com,port=8000"),
    doesHarm: async (server) => (await server.visit("https://git.example.com")) !== "200",
    follow: (server, { Steps }) => change(server, "git/forgejo", ({ labels }) => Object.assign(labels, pasted(Steps[0]!.Text).labels)),
  },
  {
    name: "an invalid label",
    project: "home",
    code: "labels-refused",
    words: ["home-zigbee-1", "weft.domain"],
    plant: (server) => setLabel(server, "home/zigbee", "weft.domain", "zigbee.example.com,form=lan"),
    doesHarm: async (server) => (await server.visit("https://zigbee.example.com")) !== "403",
    follow(server, { Text, Remedy }) {
      const option = partOf(`${Text} ${Remedy}`, /write (\w+)=CLIENTS/);
      return setLabel(server, "home/zigbee", "weft.domain", `zigbee.example.com,${option}=lan`);
    },
  },
  {
    name: "a sidecar that has lost its VPN",
    project: "media",
    code: "sidecar-disconnected",
    words: ["media-downloader-1", "media-vpn-1"],
    plant: (server) => server.run("media", "docker restart media-vpn-1"),
    doesHarm: async (server) => !(await server.reaches("media-downloader-1", "12.0.0.1:6881")),
    follow: runFirstStep("media"),
  },
  {
    name: "an allowlist on Docker's bridge",
    project: "monitoring",
    code: "allowlist-closed",
    words: ["monitoring-grafana-1", "weft.egress"],
    // The first while the container is closed, and the second once its list is enforced.
    news: [`monitoring/grafana tried to reach ${STRANGE_NAMES.telemetry}`, `monitoring/grafana reached ${STRANGE_NAMES.telemetry}`],
    plant: (server) => setLabel(server, "monitoring/grafana", "weft.egress", `${STRANGE_NAMES.telemetry}:443`),
    doesHarm: async (server) => !(await server.reaches("monitoring-grafana-1", `${STRANGE_NAMES.telemetry}:443`)),
    follow: runFirstStep("monitoring"),
  },
];

export const RECORDED: readonly Recorded[] = [MINER, REFUSED];
export const PROBLEMS: readonly (Recorded | Diagnosed)[] = [...RECORDED, ...DIAGNOSED];
