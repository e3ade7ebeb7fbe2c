// A server with 13 projects, most of which have one service. A monitor calls the host's own sites.
import { withDomains } from "../../../src/map/domains.ts";
import type { MapLine } from "../../../src/map/line.ts";
import { type Row, row } from "./busy-server.ts";
import { MapScene } from "./map-scenes.ts";

const SITES = ["blog", "docs", "photos", "recipes", "status", "wiki"];
const EXPORTERS = ["alertmanager", "blackbox", "cadvisor", "grafana", "node-exporter", "postgres-exporter"];

const ROWS: readonly Row[] = [
  ...EXPORTERS.map((name) => row("mon/prometheus", `mon/${name}`, 9100)),
  ...SITES.map((name) => row("mon/blackbox", `${name}.example.com`, 443)),
  row("mon/prometheus", "", 9090, { direction: "in", peerKind: "internet" }),
  row("mon/alertmanager", "smtp.example.com", 587),
  // Only a wildcard serves this name.
  row("auth/login", "git.example.com", 443, { hostAddress: "192.0.2.1" }),
  row("git/gitea", "git/db", 5432),
  row("git/gitea", "github.com", 443),
  row("news/app", "news/db", 5432),
  ...["blog.rust-lang.org", "lwn.net", "xkcd.com", "go.dev"].map((name) => row("news/app", name, 443)),
  row("shop/wordpress", "shop/db", 3306),
  row("shop/wordpress", "shop.example.com", 443),
  row("shop/wordpress", "api.wordpress.org", 443),
  row("backup/restic", "s3.backblazeb2.com", 443),
];

export function smallSites(): MapLine[] {
  const scene = new MapScene();
  const talking = ROWS.flatMap(({ service, peer, peerKind }) => (peerKind === "service" ? [service, peer] : service));
  for (const composeService of new Set([...talking, "ntfy/ntfy", ...SITES.map((name) => `${name}/web`)])) {
    const [project, name] = composeService.split("/") as [string, string];
    const allowlists = project === "mon" ? ["weft.egress"] : [];
    scene.end("container", `${project}-${name}-1`, `${project}_default`, { project, composeService, allowlists });
  }
  for (const name of [...SITES, "shop", "*"]) scene.domain(`${name}.example.com`, `${name}-web`);
  const history = withDomains({ history: { rows: ROWS, limits: [], isYoung: false } });
  return [{ host: "homelab" }, { door: scene.door }, history, { reading: scene.next() }];
}
