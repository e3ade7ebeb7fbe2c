// A server that runs the projects of projects.ts, with the internet around it and its owner's phone. Docker, Compose, Caddy and the
// connections are real, and Weft has no setting but notify.url.
// @needs partner:docker:newest partner:door:newest
import { mkdirSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { expect, vi } from "vitest";
import { parse, stringify } from "yaml";
import { ROOT } from "../../../src/base/paths.ts";
import { readText } from "../../../src/base/read-text.ts";
import { historyPath, readHistory, writeHistory } from "../../../src/history/file.ts";
import { eventually } from "../daemon.ts";
import { serverImage } from "../docker/compose-project.ts";
import type { DockerHost } from "../docker/docker-hosts.ts";
import { ListedProjects } from "../docker/listed-projects.ts";
import { selfSigned } from "../domains/door-hosts.ts";
import { HOST_ADDRESS, OUTSIDE_ADDRESS } from "../oracle/machine.ts";
import { programPath } from "../oracle/packages.ts";
import { unpackPartner } from "../packages/partners.ts";
import { succeeded } from "../weft-host.ts";
import { CALLED_NAMES, type ComposeFile, MONITORED_SITE, PUBLIC, SCRIPTS, servicesWhere, TUNNELLED_RANGE, VPN_PORT } from "./projects.ts";

export const DOCKER = await unpackPartner("docker", "newest");
const CADDY = join(await unpackPartner("door", "newest"), "bin/caddy");

/** For what follows from a change within seconds on an idle machine. Shorter than the two minutes after which a warning is posted. */
export const SOON = { timeout: 90_000, interval: 1000 };
/** Servers that no service calls while all is well. */
export const STRANGE_NAMES = { pool: "pool.minexmr.com", mail: "api.mailgun.net", telemetry: "stats.grafana.org" };

/** The map calls a connection new for seven days. */
const PAST_MS = 8 * 86_400_000;
const PHONE_PORT = "8090";
const DATA = "first order";
/** More than a service's history keeps. */
const BURST_PEERS = "250";

const NAMES = [...CALLED_NAMES, ...Object.values(STRANGE_NAMES)].map((name, at) => `${name}=${PUBLIC.names}.${at + 1}`);
/** The host is behind a NAT, so its domains have the router's address. */
const ZONE = [...NAMES, `${MONITORED_SITE}=${HOST_ADDRESS}`, `*.example.com=${PUBLIC.router}`, "*=nxdomain"];

/** One web server answers at all public addresses and ports. The router has no hairpin NAT. */
const INTERNET = `ip route add local ${PUBLIC.range} dev lo
nft -f - <<RULES
table ip internet {
  chain arriving {
    type nat hook prerouting priority dstnat
    ip daddr ${PUBLIC.router} drop
    ip daddr ${PUBLIC.range} meta l4proto tcp redirect to :80
    iifname tun0 ip daddr ${TUNNELLED_RANGE} meta l4proto tcp redirect to :80
  }
}
RULES`;

export interface Notice {
  readonly title: string;
  readonly text: string;
  readonly atMs: number;
}

/** One for each problem or connection. The advice on connections follows an empty line. */
export const linesOf = ({ text }: Notice): string[] => text.split("\n\n")[0]!.split("\n");

/** A diagnostic in `weft status --format json`. */
export interface Warning {
  readonly Code: string;
  readonly Severity: string;
  readonly Text: string;
  readonly Remedy: string;
  readonly Steps: readonly { readonly Kind: string; readonly Text: string }[];
}

export class Server {
  readonly host: DockerHost;
  /** The folder in which the services say which of their calls have failed. */
  readonly reports: string;
  readonly #projects: ListedProjects;
  readonly #phonePath: string;
  readonly #settingsPath: string;

  constructor(host: DockerHost) {
    this.host = host;
    this.reports = join(host.disk, "reports");
    this.#projects = new ListedProjects(host);
    this.#phonePath = join(host.disk, "phone.jsonl");
    this.#settingsPath = join(host.disk, "weft.json");
  }

  /** No project runs yet. */
  async start(): Promise<void> {
    mkdirSync(this.reports);
    writeFileSync(this.#settingsPath, "{}", { mode: 0o600 });
    const { machine } = this.host;
    machine.environment = { ...machine.environment, PATH: `/opt/bin:${machine.environment.PATH}` };
    await this.#boot();
    await this.host.weft("observe", "on");
    await serverImage(this.host, "app", 80);
  }

  /** Gives the front door a certificate for all sites, so that it asks no CA. */
  async addCertificate(): Promise<void> {
    const [cert, key] = await selfSigned(this.host.disk, "own", "DNS:*.example.com");
    await this.host.weft("domain", "cert", "--cert", cert, "--key", key);
  }

  /** Runs a shell command that must succeed, in a project's folder. */
  run(project: string, line: string): Promise<string> {
    return this.#projects.must(line, project);
  }

  write(project: string, file: ComposeFile): void {
    this.#projects.write(`${project}/compose.yaml`, stringify(file, { lineWidth: 0, aliasDuplicateObjects: false }));
  }

  edit(project: string, change: (file: ComposeFile) => void): void {
    const file: ComposeFile = parse(readFileSync(join(this.host.disk, project, "compose.yaml"), "utf8"));
    change(file);
    this.write(project, file);
  }

  /**
   * Lets the running projects have a week behind them, and then sets notify.url. Their traffic is real, and only the times at which it
   * began are moved back, because nothing counts as new on a service's first day.
   */
  async passWeek(): Promise<void> {
    await this.expectWorking();
    for (const service of ["torrent/client", "media/downloader"])
      await this.#inside(service, `/bin/sh /scripts/app.sh peers ${BURST_PEERS}`);
    await this.expectVisitors();
    const recorded = (): Promise<string> => this.host.weft("connections", "--since", "1h");
    for (const visited of [/^internet +proxy\//m, /^internet +media\//m])
      await vi.waitFor(async () => expect(await recorded()).toMatch(visited), SOON);

    await this.host.killWeft("SIGTERM");
    const path = historyPath(join(this.host.disk, "weft"));
    const history = (await readHistory(path, expect.fail))!;
    const earlier = (atMs: number): number => (atMs === 0 ? 0 : atMs - PAST_MS);
    await writeHistory(path, {
      ...history,
      fromMs: earlier(history.fromMs),
      gaps: history.gaps.map(({ fromMs, untilMs }) => ({ fromMs: earlier(fromMs), untilMs: earlier(untilMs) })),
      services: history.services.map((one) => ({ ...one, firstMs: earlier(one.firstMs) })),
      rows: history.rows.map((one) => ({ ...one, firstMs: earlier(one.firstMs), noticedMs: earlier(one.noticedMs) })),
    });
    writeFileSync(this.#settingsPath, JSON.stringify({ notify: { url: `http://${OUTSIDE_ADDRESS}:${PHONE_PORT}/topic` } }));
    await this.#startWeft();
    await vi.waitFor(() => expect(this.#messages()[0]).toMatchObject({ text: expect.stringContaining("will arrive here") }), SOON);
  }

  /** In the order in which systemd stops and starts the daemons. */
  async reboot(): Promise<void> {
    await this.host.stopDocker();
    await this.host.killWeft("SIGTERM");
    await this.host.reboot();
    await this.#boot();
  }

  /** What the phone has got after the greeting. */
  notices(): Notice[] {
    return this.#messages().slice(1);
  }

  /** With the errors, and without notes. */
  async warnings(): Promise<Warning[]> {
    const all: Warning[] = (await this.host.json("status")).Diagnostics;
    return all.filter(({ Severity }) => Severity !== "note");
  }

  /** Waits until these services have made all their calls once more, and none has failed. */
  async expectWorking(services = servicesWhere(({ calls, environment }) => Boolean(calls ?? environment))): Promise<void> {
    const pathOf = (service: string): string => join(this.reports, service.replace("/", "-"));
    for (const service of services) rmSync(pathOf(service), { force: true });
    const failed = (): string[] =>
      services.flatMap((service) => {
        const report = readText(pathOf(service))?.trim() ?? "no report";
        return report === "ok" ? [] : `${service}: ${report}`;
      });
    await vi.waitFor(() => expect(failed()).toEqual([]), SOON);
  }

  /** Waits until one of the service's calls to this server has failed. */
  async expectFailing(service: string, server: string): Promise<void> {
    await vi.waitFor(() => expect(readText(join(this.reports, service.replace("/", "-")))).toContain(server), SOON);
  }

  /** Waits until the public sites answer a stranger, and the VPN's port answers the LAN. */
  async expectVisitors(): Promise<void> {
    await vi.waitFor(async () => expect(await this.visit("https://cloud.example.com")).toBe("401"), SOON);
    await vi.waitFor(async () => expect(await this.visit("http://git.example.com:8443")).toBe("200"), SOON);
    await vi.waitFor(async () => expect(await this.visit("http://media.example.com:8112", OUTSIDE_ADDRESS)).toBe("200"), SOON);
  }

  /** Returns the HTTP status for a client without a password. "000": there is no answer. */
  async visit(site: string, from: string = PUBLIC.stranger): Promise<string> {
    const curl = ["curl", "-sk", "-m", "5", "--noproxy", "*", "--interface", from, "--connect-to", `::${HOST_ADDRESS}:`];
    return (await this.host.machine.outside([...curl, "-o", "/dev/null", "-w", "%{http_code}", `${site}/hosts`])).stdout;
  }

  /** Reports whether a container reaches a web server. */
  async reaches(container: string, server: string): Promise<boolean> {
    return (await this.host.try("exec", container, "timeout", "5", "/bin/busybox", "wget", "-qO-", `http://${server}/hosts`)).code === 0;
  }

  /** `service`: such as "shop/db". */
  async storeData(service: string): Promise<void> {
    await this.#inside(service, `/bin/sh -c 'echo ${DATA} >/data/orders'`);
  }

  async expectData(service: string): Promise<void> {
    expect(await this.#inside(service, "/bin/busybox cat /data/orders")).toBe(DATA);
  }

  async #inside(service: string, line: string): Promise<string> {
    const [container] = await this.#projects.containers(service);
    return this.host.shell(`docker exec ${container} ${line}`);
  }

  #messages(): Notice[] {
    return (readText(this.#phonePath)?.match(/.+\n/g) ?? []).map((line) => JSON.parse(line));
  }

  #startWeft(): Promise<void> {
    return this.host.startWeft("--config", this.#settingsPath);
  }

  /** A reboot loses what this installs. */
  async #boot(): Promise<void> {
    await this.#startInternet();
    await this.host.shell(`mount -t cgroup2 none /sys/fs/cgroup; install -D ${CADDY} /opt/bin/caddy`);
    await this.#startWeft();
    await this.host.startDocker();
  }

  async #startInternet(): Promise<void> {
    const { machine } = this.host;
    succeeded("sh", [INTERNET], await machine.outside(["sh", "-ec", INTERNET]));
    machine.serveOutside(["python3", join(ROOT, "test/support/dns/dns-double.py"), OUTSIDE_ADDRESS, ...ZONE], "dns");
    machine.serveOutside(["python3", join(SCRIPTS, "tunnel.py"), "server", PUBLIC.vpn, VPN_PORT], "vpn");
    machine.serveOutside([programPath("busybox"), "httpd", "-f", "-p", "80", "-h", "/etc"], "web");
    machine.serveOutside([process.execPath, join(SCRIPTS, "phone.mjs"), PHONE_PORT, this.#phonePath], "phone");
    const ports = ["53", "80", PHONE_PORT, VPN_PORT];
    const isServing = async (): Promise<boolean> => {
      const { stdout } = await machine.outside(["ss", "-Hltun"]);
      return ports.every((port) => stdout.includes(`:${port} `));
    };
    await eventually("the servers outside listen", isServing, SOON.timeout);
  }
}
