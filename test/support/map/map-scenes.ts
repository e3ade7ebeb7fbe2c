// Hosts for tests of the map, without a daemon: who talks to whom is made up, by a seed, in the messages of WatchConnections.
import type { Connection__Output } from "../../../src/api/generated/weft/v1/Connection.ts";
import type { ConnectionDrop__Output } from "../../../src/api/generated/weft/v1/ConnectionDrop.ts";
import type { ConnectionEnd__Output } from "../../../src/api/generated/weft/v1/ConnectionEnd.ts";
import type { Fault__Output } from "../../../src/api/generated/weft/v1/Fault.ts";
import type { MapDomain, MapDoor, Reading } from "../../../src/map/line.ts";
import { diagnosePackets } from "../../../src/net/diagnosis.ts";
import { random } from "../random.ts";

const BEGIN_MS = Date.parse("2026-01-31T12:00:00Z");

const ISOLATED = "both ports are isolated (inter-container communication is off), and no link allows this traffic";

const NO_ANSWER = diagnosePackets({ clientPackets: 3, serverPackets: 0, clientBytes: 0, serverBytes: 0, hasEnded: false });

export class MapScene {
  readonly #ends: ConnectionEnd__Output[] = [];
  readonly #connections: { readonly one: Connection__Output; readonly up: number; readonly down: number }[] = [];
  readonly #drops: ConnectionDrop__Output[] = [];
  readonly faults: Fault__Output[] = [];
  readonly domains: MapDomain[] = [];
  readonly door: MapDoor = { service: "door", network: "doors", domains: this.domains };
  missingHosts: Reading["missingHosts"] = [];
  /** Whether it shows a cluster instead of a single host. */
  isCluster = false;
  #second = 0;

  /** Adds a sandbox or another endpoint, and returns its number. */
  end(kind: string, name: string, network = "", more: Partial<ConnectionEnd__Output> = {}): number {
    const number = this.#ends.length + 1;
    const id = ["outside", "gateway"].includes(kind) ? "" : `id-${name}`;
    const address = `10.0.${number >> 8}.${number & 255}`;
    this.#ends.push({
      number,
      kind,
      id,
      name,
      networkId: network && `id-${network}`,
      networkName: network,
      address,
      host: "",
      services: [],
      homeNetworkName: "",
      project: "",
      composeService: "",
      networkDisplayName: "",
      homeNetworkDisplayName: "",
      observed: false,
      allowlists: [],
      audited: false,
      ...more,
    });
    return number;
  }

  /** Adds connections. `up` and `down` are bytes per second. */
  talk(client: number, server: number, serverPort: number, up = 0, down = 0, more: Partial<Connection__Output> = {}): void {
    const number = this.#connections.length + 1;
    const one = {
      ...{
        number: String(number),
        protocol: "tcp",
        client,
        clientPort: 32768 + (number % 28000),
        server,
        serverPort,
        service: 0,
        servicePort: 0,
      },
      ...{ publishedPort: 0, clientBytes: "0", clientPackets: "0", serverBytes: "0", serverPackets: "0" },
      ...{ beganAt: new Date(BEGIN_MS - 60_000).toISOString(), older: false, verdict: "allowed", rule: "", ended: false },
      intervalMs: 0,
      diagnosis: null,
      summed: null,
    };
    this.#connections.push({ one: { ...one, ...more }, up, down });
  }

  /** Adds a domain, which is open unless `more` says otherwise. */
  domain(text: string, service: string, more: Partial<MapDomain> = {}): void {
    this.domains.push({ text, service, port: 80, redirect: "", open: true, problem: "", ...more });
  }

  /** Adds repeated packet drops. */
  drop(from: number, to: number, port: number, reason = "isolated", text = ISOLATED, rule = ""): void {
    this.#drops.push({
      number: this.#drops.length + 1,
      from,
      to,
      protocol: "tcp",
      port,
      reason,
      text,
      rule,
      answers: false,
      diagnosis: null,
      packets: "0",
      lastAt: "",
    });
  }

  /** Cuts sandboxes off from each other for 40 seconds. */
  cut(from: string, to: string, hosts: Record<string, string> = {}): void {
    const ports = { protocol: "any", first: 0, last: 65535 };
    const id = String(this.faults.length + 1);
    const times = { startedAt: new Date(BEGIN_MS).toISOString(), endsAt: new Date(BEGIN_MS + 40_000).toISOString(), endsWithCall: false };
    this.faults.push({
      id,
      from: [from],
      to: [to],
      hosts,
      both: false,
      cut: true,
      loss: 0,
      delayMs: 0,
      reject: false,
      reset: false,
      seed: 1,
      full: "0",
      ports,
      by: "ada, process 4711",
      notes: [],
      ...times,
    });
  }

  /** Returns the changes of one second. The first call returns everything. */
  next(): Reading {
    const at = new Date(BEGIN_MS + this.#second * 1000).toISOString();
    const bytes = (rate: number): string => String(Math.round(rate * this.#second));
    const sending = this.#connections.filter(({ up, down }) => this.#second === 0 || up + down > 0);
    const reading = {
      ...{ at, goneEnds: [], goneDrops: [], unlistedDrops: "0", unlistedConnections: "0", more: false },
      missingHosts: this.missingHosts,
      unseen: [],
      ends: this.#second === 0 ? this.#ends : [],
      connections: sending.map(({ one, up, down }) => ({ ...one, clientBytes: bytes(up), serverBytes: bytes(down) })),
      drops: this.#drops.map((drop) => ({ ...drop, packets: String(3 + 2 * this.#second), lastAt: at })),
    };
    this.#second += 1;
    return reading;
  }
}

/** A typical shop, with a database that gets requests from the wrong network. */
export function shop(): MapScene {
  const scene = new MapScene();
  const customers = ["203.0.113.9", "198.51.100.71", "2001:db8::7"].map((address) => scene.end("outside", "", "", { address }));
  const proxy = scene.end("container", "proxy", "shop");
  const [web1, web2, web3] = [1, 2, 3].map((n) => scene.end("container", `web-${n}`, "shop", { services: ["web"] })) as [
    number,
    number,
    number,
  ];
  scene.end("service", "web", "shop");
  const [api, worker] = [scene.end("container", "api", "shop"), scene.end("sandbox", "worker", "shop")];
  const [db, cache] = [scene.end("machine", "postgres", "shop"), scene.end("container", "redis", "shop")];
  const payments = scene.end("outside", "api.payments.example");
  const [reports, notebook] = [scene.end("sandbox", "reports", "office"), scene.end("sandbox", "notebook", "office")];
  scene.end("sandbox", "scratch", "office");
  for (const [n, one] of customers.entries()) scene.talk(one, proxy, 443, 9_000 * (n + 1), 420_000 * (n + 1), { publishedPort: 443 });
  for (const [n, web] of [web1, web2, web3].entries()) {
    scene.talk(proxy, web, 80, 8_000, 300_000 + 50_000 * n);
    scene.talk(web, api, 8080, 20_000, 80_000);
    scene.talk(web, cache, 6379, 3_000, 40_000);
  }
  for (let n = 0; n < 12; n++) scene.talk(api, db, 5432, 11_000, 900_000);
  scene.talk(api, payments, 443, 600, 900);
  scene.talk(worker, db, 5432, 400_000, 20_000);
  scene.talk(worker, cache, 6379);
  scene.talk(worker, scene.end("outside", "mail.example"), 25, 0, 0, { verdict: "failed", diagnosis: NO_ANSWER });
  scene.talk(notebook, reports, 8888, 2_000, 30_000);
  scene.drop(web2, db, 5432, "policy-refused", "a policy of the network refuses the connection", "policy only-api");
  scene.drop(notebook, db, 5432);
  scene.cut("worker", "redis");
  return scene;
}

/** The shop on three hosts, one of them unreachable. Each host has its own network in addition to the common one. */
export function shopOnHosts(): MapScene {
  const scene = new MapScene();
  scene.isCluster = true;
  scene.missingHosts = [{ name: "db-4", reason: "host 192.0.2.4:7946 can't be reached: connect ECONNREFUSED 192.0.2.4:7946" }];
  const customer = scene.end("outside", "", "", { address: "203.0.113.9" });
  const on = (host: string, name: string, network = "shop", more = {}) => scene.end("container", name, network, { host, ...more });
  const proxy = on("", "proxy");
  const webs = ["", "db-2", "db-server-3"].map((host, n) => on(host, `web-${n + 1}`, "shop", { services: ["web"] }));
  scene.end("service", "web", "shop");
  const [api, db] = [on("db-2", "api"), on("db-3", "postgres")];
  const local = (host: string) => ({ networkId: `bridge-${host}` });
  const [job, cache] = [on("db-2", "nightly-job", "bridge", local("db-2")), on("db-2", "redis", "bridge", local("db-2"))];
  const cron = on("", "cron", "bridge", local("db-1"));
  const other = scene.end("host", "db-2", "shop", { host: "db-2" });
  scene.talk(customer, proxy, 443, 9_000, 420_000, { publishedPort: 443 });
  for (const web of webs) {
    scene.talk(proxy, web, 80, 8_000, 300_000);
    scene.talk(web, api, 8080, 20_000, 80_000);
  }
  scene.talk(api, db, 5432, 11_000, 900_000);
  scene.talk(other, db, 5432, 1_000, 9_000);
  scene.talk(job, cache, 6379, 3_000, 40_000);
  scene.talk(cron, scene.end("outside", "mail.example"), 25, 600, 900);
  scene.drop(webs[1]!, db, 5432, "policy-refused", "a policy of the network refuses the connection", "policy only-api");
  return scene;
}

/** Sites behind the doors of two hosts. The wiki has no visitors, and the blog has no member. */
export function sites(): MapScene {
  const scene = new MapScene();
  scene.isCluster = true;
  const member = (service: string, name: string, network: string, host = "") =>
    scene.end("sandbox", name, network, { host, services: [service] });
  // As in real readings, a door's first end may be on another network than its own.
  const doors = ["", "db-2"].map((host) => ["app", "doors"].map((network) => member("door", `door-${host || "db-1"}`, network, host)));
  scene.end("service", "door", "doors");
  for (const name of ["web", "api", "blog"]) scene.end("service", name, "app");
  scene.end("service", "wiki", "office");
  const [web1, web2, api] = [member("web", "web-1", "app"), member("web", "web-2", "app", "db-2"), member("api", "api-1", "app")];
  member("wiki", "wiki-1", "office");
  for (const [n, [inner, outer]] of doors.entries()) {
    scene.talk(scene.end("outside", "", "", { address: `203.0.113.${n + 1}` }), outer!, 443, 9_000, 420_000, { publishedPort: 443 });
    for (const server of [web1, web2, api]) scene.talk(inner!, server, 80, 3_000, 140_000);
  }
  scene.talk(web1, api, 80, 2_000, 8_000);
  scene.talk(api, scene.end("machine", "postgres", "app"), 5432, 11_000, 90_000);
  scene.domain("blog.example.com", "blog", { open: false, problem: "service blog has no serving member" });
  scene.domain("shop.example.com", "web");
  scene.domain("shop.example.com/api", "api");
  scene.domain("www.example.com", "web", { port: 0, redirect: "shop.example.com" });
  scene.domain("shop.example.org", "web");
  scene.domain("wiki.internal", "wiki");
  return scene;
}

const PARTS = ["web", "api", "auth", "cart", "search", "mail", "orders", "worker", "cache", "db"];

/** Compose projects with ten containers each. The first container is the proxy of all, and the second their DNS server. */
export function crowd(containers: number, connections: number, seed = 7): MapScene {
  const { below, pick } = random(seed);
  const scene = new MapScene();
  const projects = Array.from({ length: containers / PARTS.length }, (_, at) => {
    const project = `customer-${at + 1}`;
    return PARTS.map((part) => scene.end("container", `${project}-${part}-1`, project, { project, composeService: `${project}/${part}` }));
  });
  const servers = Array.from({ length: 60 }, (_, at) => scene.end("outside", `api.supplier-${at}.example`));
  const [proxy, dns] = projects[0] as [number, number];
  for (const own of projects.slice(1)) {
    scene.talk(proxy, own[0]!, 80, 2_000, 50_000);
    for (const one of own) scene.talk(one, dns, 53, 50, 100, { protocol: "udp" });
  }
  for (let n = 0; n < connections; n++) {
    const [own, at, rate] = [pick(projects), below(PARTS.length - 1), 10 ** below(6)];
    if (n % 8 === 0) scene.talk(own[at]!, pick(servers), 443, rate, rate);
    else scene.talk(own[at]!, pick([own[at + 1]!, own.at(-1)!]), 8080, rate, rate);
  }
  scene.drop(proxy, projects.at(-1)!.at(-1)!, 5432);
  return scene;
}

const TIERS = {
  edge: "gateway ingress storefront mobile partners admin assets webhooks",
  apps: `accounts cart catalog checkout coupons delivery fraud images invoices loyalty mailer orders payments pricing profiles ratings
    refunds reports returns reviews search sessions shipping stock taxes wishlist`,
  data: "archive blobs cache events geo graph index kafka ledger memcached mongo mysql postgres queue redis replica vault warehouse",
  ops: "alerts backup cron dashboards deploy logs metrics traces",
};

/** 60 sandboxes and 83 connections on four networks. Traffic starts at the smallest: edge calls apps, and apps and ops call data. */
export function company(seed = 1): MapScene {
  const { below, pick } = random(seed);
  const scene = new MapScene();
  const on = (network: keyof typeof TIERS): number[] => TIERS[network].split(/\s+/).map((name) => scene.end("container", name, network));
  const [edge, apps, data, ops] = [on("edge"), on("apps"), on("data"), on("ops")];
  const talk = (client: number, server: number, port: number): void => scene.talk(client, server, port, 2_000, 10 ** (3 + below(4)));
  for (let n = 0; n < 20; n++) talk(edge[n % edge.length]!, apps[n]!, 8080);
  for (let n = 0; n < 18; n++) talk(apps[below(20)]!, apps[20 + (n % 6)]!, 8080);
  for (let n = 0; n < 36; n++) talk(pick(apps), data[n % data.length]!, 5432);
  for (let n = 0; n < 5; n++) talk(ops[n]!, ops[5 + (n % 3)]!, 9090);
  for (let n = 0; n < 4; n++) talk(ops[n]!, pick(data), 9100);
  for (let n = 0; n < 3; n++) scene.drop(pick(edge), pick(data), 5432);
  return scene;
}
