// Load balancers between a client and a server, each on a host of its own. All send every connection to the same single member, so that
// only the balancer's cost differs.
//
//   Weft       client ── engine: VIP ─> member ── server
//   nftables   client ── bridge ── host: dnat by a map ── bridge ── server
//   haproxy    client ── bridge ── host: haproxy in TCP mode ── bridge ── server
import { mkdirSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import type { Lab } from "../scripts/lab/lab.ts";
import type { Subject } from "./topology.ts";

/** What this file needs from topology.ts. */
export interface Ground {
  lab: Lab;
  namespace: (short: string) => Promise<void>;
  ip: (short: string, lines: string[]) => Promise<string>;
  at: (short: string, argv: string[]) => Promise<string>;
  kernelContainer: (host: string, name: string, address: string, mtu: number) => Promise<void>;
  startDaemon: (host: string, underlay: string | null, more?: string[]) => Promise<number>;
  weft: (host: string, argv: string[]) => Promise<string>;
}

/** The port of the small HTTP server. */
export const HTTP_PORT = 8080;
/** Its port for clients that connect to the member directly. The member's kernel remembers their ports at the other for a while. */
export const DIRECT_PORT = 8081;
export const IPERF_PORT = 5201;

async function byWeft({ lab, namespace, startDaemon, weft }: Ground): Promise<Subject[]> {
  await namespace("sv");
  const daemons = [await startDaemon("sv", null)];
  await weft("sv", ["network", "create", "--subnet", "10.219.0.0/24", "shop"]);
  await weft("sv", ["service", "create", "--network", "shop,ip=10.219.0.100", "web"]);
  for (const [name, more] of [
    ["sv1", []],
    ["sv2", ["--service", "web"]],
  ] as const) {
    await namespace(name);
    const attach = ["--network", `shop,ip=10.219.0.1${name.at(-1)}`];
    await weft("sv", ["sandbox", "create", "--netns", lab.namespacePath(name), ...attach, ...more, name]);
  }
  const path = { client: lab.namespacePath("sv1"), server: lab.namespacePath("sv2"), serverAddress: "10.219.0.12", daemons };
  return [
    { ...path, key: "service", title: "Weft, service", address: "10.219.0.100" },
    { ...path, key: "direct", title: "Weft, the member itself", address: "10.219.0.12", httpPort: DIRECT_PORT },
  ];
}

/**
 * Creates a host with a bridge, a client and a server.
 * @param net "10.220.0"
 */
async function bridgeHost({ namespace, ip, at, kernelContainer }: Ground, host: string, net: string) {
  await namespace(host);
  await ip(host, ["link add bridge0 type bridge", `address add ${net}.100/24 dev bridge0`, "link set bridge0 up"]);
  await at(host, [
    "sysctl",
    "-qw",
    "net.ipv4.ip_forward=1",
    "net.ipv4.conf.all.send_redirects=0",
    "net.ipv4.conf.bridge0.send_redirects=0",
  ]);
  for (const n of [1, 2]) await kernelContainer(host, `${host}${n}`, `${net}.1${n}`, 1500);
}

async function byNftables(ground: Ground): Promise<Subject> {
  await bridgeHost(ground, "nf", "10.220.0");
  const rules = `table ip balancer {
    chain to { type nat hook prerouting priority -100; ip daddr 10.220.0.100 dnat to jhash ip saddr . th sport mod 1 map { 0 : 10.220.0.12 }; }
    chain from { type nat hook postrouting priority 100; ip daddr 10.220.0.12 masquerade; }
  }`;
  const { lab } = ground;
  await lab.run("nf", ["nft", "-f", "-"], { input: rules });
  const path = { client: lab.namespacePath("nf1"), server: lab.namespacePath("nf2"), serverAddress: "10.220.0.12", daemons: [] };
  return { ...path, key: "nftables", title: "nftables map, kernel bridge", address: "10.220.0.100" };
}

async function byHaproxy(ground: Ground): Promise<Subject> {
  await bridgeHost(ground, "hp", "10.221.0");
  const { lab } = ground;
  const lines = [HTTP_PORT, IPERF_PORT].map((port) => `listen p${port}\n  bind 10.221.0.100:${port}\n  server member 10.221.0.12:${port}`);
  const daemon = startHaproxy(ground.lab, "hp", [
    "defaults",
    "  mode tcp",
    "  timeout connect 5s",
    "  timeout client 60s",
    "  timeout server 60s",
    ...lines,
  ]);
  const path = { client: lab.namespacePath("hp1"), server: lab.namespacePath("hp2"), serverAddress: "10.221.0.12", daemons: [daemon] };
  return { ...path, key: "haproxy", title: "haproxy, kernel bridge", address: "10.221.0.100" };
}

/** Starts haproxy in a namespace, and returns its pid. */
export function startHaproxy(lab: Lab, short: string, lines: string[], namespacePath: string = lab.namespacePath(short)): number {
  const folder = join(lab.folder, short);
  mkdirSync(folder, { recursive: true });
  const path = join(folder, "haproxy.cfg");
  writeFileSync(path, `${["global", "  maxconn 4000", "  nbthread 1", ...lines].join("\n")}\n`);
  return lab.start(namespacePath, ["haproxy", "-db", "-f", path], { log: join(folder, "haproxy.log") });
}

/** Creates all balancers, with a small HTTP server behind each. */
export async function balancerSubjects(ground: Ground): Promise<Subject[]> {
  const subjects = [...(await byWeft(ground)), await byNftables(ground), await byHaproxy(ground)];
  for (const server of ["sv2", "nf2", "hp2"]) serveHttp(ground.lab, server);
  return subjects;
}

/** Starts the small HTTP server in a namespace, by default the lab's of that name. */
export function serveHttp(lab: Lab, short: string, namespacePath?: string): void {
  const answer = '  http-request return status 200 content-type text/plain string "ok"';
  const settings = ["defaults", "  mode http", "  option httpclose", "  timeout client 5s", "  timeout server 5s", "  timeout connect 5s"];
  startHaproxy(lab, short, [...settings, "frontend web", `  bind :${HTTP_PORT}`, `  bind :${DIRECT_PORT}`, answer], namespacePath);
}
