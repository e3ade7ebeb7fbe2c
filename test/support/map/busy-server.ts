// A made-up server with what crowds a map: a feed reader, a torrent client, and a project of 15 services.
import { isIP } from "node:net";
import { withDomains } from "../../../src/map/domains.ts";
import type { MapHistory, MapLine } from "../../../src/map/line.ts";
import { MapScene } from "./map-scenes.ts";

export type Row = MapHistory["rows"][number];

const LAST_AT = "2026-01-31T11:00:00.000Z";
export const NEW: Partial<Row> = { isNew: true, firstAt: "2026-01-30T12:00:00.000Z" };
export const REFUSED: Partial<Row> = { ...NEW, result: "refused", workedAt: "", connections: "0", refused: "1" };
export const UNANSWERED: Partial<Row> = { result: "unanswered", workedAt: "", connections: "0", unanswered: "1" };

/** A row of the history: `service` has called `peer` for weeks. */
export const row = (service: string, peer: string, port: number, more: Partial<Row> = {}): Row => ({
  service,
  direction: "out",
  peerKind: peer.includes("/") ? "service" : isIP(peer) === 0 ? "name" : "address",
  peer,
  public: !peer.includes("/") && !peer.startsWith("192.168."),
  protocol: "tcp",
  port,
  connections: "12",
  sentBytes: "1200",
  receivedBytes: "48000",
  closed: "0",
  unanswered: "0",
  refused: "0",
  firstAt: "2026-01-01T12:00:00.000Z",
  lastAt: LAST_AT,
  workedAt: LAST_AT,
  result: "ok",
  noticedAt: "",
  sharedAddress: "",
  hostAddress: "",
  calledAddresses: [],
  askedNames: [],
  direct: false,
  tunnelled: false,
  unpublished: false,
  isNew: false,
  ...more,
});

const visited = (service: string, port: number): Row => row(service, "", port, { direction: "in", peerKind: "internet" });

/** Whom each service of the shop calls. */
export const SHOP: Readonly<Record<string, readonly string[]>> = {
  api: ["auth", "cache", "db", "queue", "search", "storage", "api.stripe.com", "ingest.sentry.io"],
  auth: ["cache", "db", "accounts.google.com"],
  backup: ["db", "storage", "s3.backblazeb2.com"],
  cache: [],
  db: [],
  gateway: ["api", "auth", "web"],
  mailer: ["queue", "api.mailgun.org"],
  metrics: ["api", "cache", "db", "gateway", "queue", "worker"],
  migrate: ["db"],
  queue: [],
  scheduler: ["db", "queue"],
  search: [],
  storage: [],
  web: ["api", "cache", "ingest.sentry.io"],
  worker: ["db", "mailer", "queue", "search", "storage", "ingest.sentry.io", "hooks.slack.com"],
};

const many = (count: number, make: (n: number) => Row): Row[] => Array.from({ length: count }, (_, n) => make(n));

/** Each week has new feeds, and peers come and go. */
const usualRows = (): Row[] => [
  row("blog/wordpress", "blog/db", 3306),
  row("blog/wordpress", "api.wordpress.org", 443),
  row("feeds/miniflux", "feeds/db", 5432),
  ...many(120, (n) => row("feeds/miniflux", `amber-${n}.example`, 443, n < 27 ? NEW : {})),
  row("home/frigate", "home/mosquitto", 1883),
  ...many(2, (n) => row("home/frigate", `192.168.1.${41 + n}`, 554)),
  row("home/assistant", "home/mosquitto", 1883),
  ...["api.github.com", "api.met.no"].map((name) => row("home/assistant", name, 443)),
  row("media/vpn", "11.200.0.1", 51820, { protocol: "udp" }),
  row("media/sonarr", "media/downloader", 8080),
  ...["telemetry.servarr.com", "api.thetvdb.com"].map((name) => row("media/sonarr", name, 443)),
  ...many(140, (n) => row("media/downloader", `11.100.${n}.7`, n % 2 === 0 ? 6881 : 20000 + n, { ...NEW, ...(n % 5 === 0 && UNANSWERED) })),
  visited("proxy/traefik", 443),
  row("proxy/traefik", "blog/wordpress", 80),
  row("proxy/traefik", "shop/gateway", 80),
  ...Object.entries(SHOP).flatMap(([client, servers]) =>
    servers.map((one) => (one.includes(".") ? row(`shop/${client}`, one, 443) : row(`shop/${client}`, `shop/${one}`, 8080))),
  ),
  ...many(12, (n) => row("uptime/kuma", `site-${n}.example`, 443)),
  visited("torrent/aria2", 6881),
  row("torrent/aria2", "tracker.opentrackr.org", 1337),
  ...many(140, (n) => row("torrent/aria2", n % 2 === 0 ? `11.101.${n}.9` : `2a0e:1::${n}`, 6881, NEW)),
];

/** The lines of the healthy server, with `more` rows in its history. All of its services run. */
export function busyServer(more: readonly Row[] = []): MapLine[] {
  const rows = [...usualRows(), ...more];
  const scene = new MapScene();
  for (const composeService of new Set(
    rows.flatMap(({ service, peer, peerKind }) => (peerKind === "service" ? [service, peer] : service)),
  )) {
    const [project, name] = composeService.split("/") as [string, string];
    scene.end("container", `${project}-${name}-1`, `${project}_default`, { project, composeService });
  }
  return [{ host: "homelab" }, withDomains({ history: { rows, limits: [], isYoung: false } }), { reading: scene.next() }];
}
