// Hosts with front doors, and what surrounds them. The namespace of their link is the internet: it has the visitors, a DNS server, and the
// ACME authority pebble. Caddy and pebble are the newest that Debian has, because Debian 12's Caddy is too old.
// @needs partner:door:newest
import { chmodSync, copyFileSync, mkdirSync, mkdtempSync, renameSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { fileURLToPath } from "node:url";
import { bracketed, isIpv6 } from "../../../src/net/text.ts";
import { type Daemon, eventually } from "../daemon.ts";
import { withEtcd } from "../etcd/managed-etcd.ts";
import { type Background, type Lab, must, type Outcome } from "../hosts.ts";
import { unpackPartner } from "../packages/partners.ts";
import { addressOf, type ClusterHosts, clusterHosts, onLink } from "../topologies/cluster-hosts.ts";

export const SITE = fileURLToPath(new URL("site.mjs", import.meta.url));
const PICKY = fileURLToPath(new URL("picky-site.mjs", import.meta.url));
const VISITORS = fileURLToPath(new URL("visitors.mjs", import.meta.url));
/** The index of the internet's address on the link. */
const INTERNET = 99;
const NEW_KEY = ["-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:P-256", "-nodes"];

/** What a member has seen of a request. */
export interface Seen {
  readonly member: string;
  readonly method: string;
  readonly url: string;
  readonly headers: Readonly<Record<string, string | undefined>>;
  readonly httpVersion: string;
  readonly bytes: number;
}

export interface Visits {
  readonly answered: number;
  readonly slowestMs: number;
  readonly failures: readonly { readonly kind: string; readonly startedAt: number; readonly endedAt: number; readonly reason: string }[];
}

export interface DomainRow {
  readonly Domain: string;
  readonly Issuer: string;
  readonly Serial: string;
  readonly Open: boolean;
  readonly Problem: string;
}

export interface DoorOptions {
  /** The indexes of the hosts that have Caddy. Default: all. */
  readonly withCaddy?: readonly number[];
  /** More arguments for the daemon of the host with this index. */
  readonly args?: (index: number) => readonly string[];
  /** The address of the DNS server of pebble and the hosts, which the test then starts. Default: one that `point` changes. */
  readonly nameServer?: () => string;
}

/** Creates a self-signed certificate with OpenSSL. `names`: as in subjectAltName. Returns the paths of the certificate and its key. */
export async function selfSigned(folder: string, file: string, ...names: readonly string[]): Promise<[cert: string, key: string]> {
  const [cert, key] = [join(folder, `${file}.pem`), join(folder, `${file}.key`)];
  const subject = ["-subj", `/O=${file}`, "-addext", `subjectAltName=${names.join(",")}`];
  await must(["openssl", "req", "-x509", ...NEW_KEY, "-days", "90", ...subject, "-out", cert, "-keyout", key]);
  return [cert, key];
}

export class DoorHosts {
  /** The door's user can read it. */
  readonly folder: string;
  readonly programs: string;
  readonly lab: Lab;
  cluster!: ClusterHosts;
  #pebble: Background | undefined;

  private constructor(lab: Lab, programs: string) {
    this.lab = lab;
    this.programs = programs;
    this.folder = mkdtempSync(join(tmpdir(), `${lab.prefix}-doors-`));
    chmodSync(this.folder, 0o755);
    lab.defer(() => rmSync(this.folder, { recursive: true }));
  }

  /** The hosts aren't in a cluster yet. */
  static async start(
    lab: Lab,
    count: number,
    { withCaddy, args = () => [], nameServer = visitorAddress }: DoorOptions = {},
  ): Promise<DoorHosts> {
    const doors = new DoorHosts(lab, join(await unpackPartner("door", "newest"), "bin"));
    const { folder } = doors;
    const internet = addressOf(INTERNET);
    const [root, key] = await selfSigned(folder, "acme", `IP:${internet}`);
    writeFileSync(join(folder, "resolv.conf"), `nameserver ${nameServer()}\n`);
    for (let index = 0; index < count; index++) if (withCaddy?.includes(index) ?? true) doors.installCaddy(index);
    const settings = {
      "acme.directory": `https://${bracketed(internet)}:14000/dir`,
      "acme.root": root,
      resolvConf: join(folder, "resolv.conf"),
    };
    const flags = Object.entries(settings).flatMap(([name, value]) => ["--set", `${name}=${value}`]);
    const env = (index: number) => ({ PATH: `${doors.pathOf(index)}:${withEtcd().PATH}`, no_proxy: internet });
    doors.cluster = await clusterHosts(lab, count, (index) => [...flags, ...args(index)], env);
    const addresses = new Set([onLink(INTERNET), `fd79::${INTERNET + 1}/64`]);
    await doors.cluster.link.ip(Array.from(addresses, (one) => `address add ${one} dev br0${isIpv6(one) ? " nodad" : ""}`).join("\n"));
    await doors.#startAuthority(root, key, nameServer());
    return doors;
  }

  async #startAuthority(certificate: string, privateKey: string, nameServer: string): Promise<void> {
    const { folder, programs, lab } = this;
    const { link } = this.cluster;
    const internet = bracketed(addressOf(INTERNET));
    const pebble = {
      ...{ listenAddress: `${internet}:14000`, managementListenAddress: `${internet}:15000`, certificate, privateKey },
      ...{ httpPort: 80, tlsPort: 443, retryAfter: { authz: 1, order: 1 }, keyAlgorithm: "ecdsa" },
      profiles: { default: { description: "", validityPeriod: 90 * 86_400 } },
    };
    writeFileSync(join(folder, "pebble.json"), JSON.stringify({ pebble }));
    const off = ["defaultIPv4", "defaultIPv6", "http01", "https01", "tlsalpn01", "doh"].map((flag) => `-${flag}=`);
    lab.background(link, [join(programs, "pebble-challtestsrv"), ...off, `-dnsserver=${internet}:53`, `-management=${internet}:8055`]);
    const argv = [join(programs, "pebble"), "-config", join(folder, "pebble.json"), "-dnsserver", `${bracketed(nameServer)}:53`];
    this.#pebble = lab.background(link, argv, { PEBBLE_VA_NOSLEEP: "1", PEBBLE_AUTHZREUSE: "0", PEBBLE_WFE_NONCEREJECT: "0" });
    const fetch = ["curl", "-sf", "--noproxy", "*", "--cacert", certificate, "-o", this.issuer, `https://${internet}:15000/roots/0`];
    await eventually("pebble answers", async () => (await link.execute(fetch)).code === 0);
  }

  get daemons(): readonly Daemon[] {
    return this.cluster.daemons;
  }

  /** The file with the root of pebble's certificates. */
  get issuer(): string {
    return join(this.folder, "issuer.pem");
  }

  /** How many certificates pebble was asked for. */
  get orders(): number {
    return `${this.#pebble!.stdout}${this.#pebble!.stderr}`.split("Added order").length - 1;
  }

  /** The first folder in a host's PATH. */
  pathOf(index: number): string {
    return join(this.folder, `bin${index}`);
  }

  /** Replaces the file as a package manager does. */
  installCaddy(index: number, from = join(this.programs, "caddy")): void {
    const path = join(this.pathOf(index), "caddy");
    mkdirSync(this.pathOf(index), { recursive: true });
    copyFileSync(from, `${path}.new`);
    renameSync(`${path}.new`, path);
  }

  /** Gives the host the program for DNS-01 and TLS-ALPN-01. */
  installAcme(index: number, from: string): void {
    mkdirSync(this.pathOf(index), { recursive: true });
    copyFileSync(from, join(this.pathOf(index), "weft-acme"));
  }

  /** Gives the name these addresses in DNS, and no others. */
  async point(name: string, ...addresses: readonly string[]): Promise<void> {
    const tell = (path: string, body: object): Promise<string> =>
      this.cluster.link.must([
        "curl",
        "-sf",
        "--noproxy",
        "*",
        "-d",
        JSON.stringify(body),
        `${bracketed(addressOf(INTERNET))}:8055/${path}`,
      ]);
    for (const kind of ["a", "aaaa"]) {
      await tell(`clear-${kind}`, { host: name });
      const own = addresses.filter((one) => isIpv6(one) === (kind === "aaaa"));
      if (own.length > 0) await tell(`add-${kind}`, { host: name, addresses: own });
    }
  }

  /** What pebble says about a certificate. `Reason` is a code of RFC 5280. */
  async certificateStatus(serial: string): Promise<{ readonly Status: "Valid" | "Revoked"; readonly Reason?: number }> {
    const url = `https://${bracketed(addressOf(INTERNET))}:15000/cert-status-by-serial/${serial}`;
    return JSON.parse(await this.cluster.link.must(["curl", "-sSf", "--noproxy", "*", "--cacert", join(this.folder, "acme.pem"), url]));
  }

  /** Has pebble ask for the renewal of the first certificate in this text. */
  async demandRenewal(chain: string): Promise<void> {
    const [Certificate] = /-----BEGIN CERTIFICATE-----[^-]*-----END CERTIFICATE-----/.exec(chain)!;
    const ARIResponse = JSON.stringify({ suggestedWindow: { start: "2020-01-01T00:00:00Z", end: "2020-01-02T00:00:00Z" } });
    const curl = [
      "curl",
      "-sSf",
      "--noproxy",
      "*",
      "--cacert",
      join(this.folder, "acme.pem"),
      "-d",
      JSON.stringify({ Certificate, ARIResponse }),
    ];
    await this.cluster.link.must([...curl, `https://${bracketed(addressOf(INTERNET))}:15000/set-renewal-info/`]);
  }

  /** Runs curl on the internet, with the URL's name leading to `address`. It trusts pebble, unless `more` names another root. */
  curl(address: string, url: string, ...more: readonly string[]): Promise<Outcome> {
    const to = ["--connect-to", `::${bracketed(address)}:`, "--noproxy", "*"];
    const argv = ["curl", "-sS", "--max-time", "30", "--cacert", this.issuer, ...to, ...more, url];
    // curl limits its own time, and a long download raises that limit in `more`.
    return this.cluster.link.execute(argv, { timeoutMs: 300_000 });
  }

  async visit(address: string, url: string, ...more: readonly string[]): Promise<Seen> {
    const { code, stdout, stderr } = await this.curl(address, url, "--fail-with-body", ...more);
    if (code !== 0) throw new Error(`${url} at ${address}: ${stderr}${stdout}`);
    return JSON.parse(stdout) as Seen;
  }

  /** "308 https://...", or "502 " followed by the body. */
  async status(address: string, url: string, ...more: readonly string[]): Promise<string> {
    const { stdout } = await this.curl(address, url, "-w", "\n%{http_code} %{redirect_url}", ...more);
    const [, body = "", status = ""] = /^(.*)\n(.*?)$/s.exec(stdout) ?? [];
    return `${status}${status.endsWith(" ") ? body.trim() : ""}`.trim();
  }

  /** Resolves when a visitor gets an answer from a member. */
  opened(address: string, url: string, ...more: readonly string[]): Promise<Seen> {
    return eventually(`${url} opens at ${address}`, () => this.visit(address, url, ...more).catch(() => null));
  }

  /** Starts visitors (visitors.mjs). The returned function stops them. */
  async visitors(name: string, addresses: readonly string[], kinds: readonly string[]): Promise<() => Promise<Visits>> {
    const visitors = this.lab.background(this.cluster.link, [process.execPath, VISITORS, name, addresses.join(), kinds.join()]);
    await visitors.until(/answered/);
    return async () => {
      await visitors.end();
      return JSON.parse(visitors.stdout.slice(visitors.stdout.indexOf("{"))) as Visits;
    };
  }
}

/** The address from which visitors come. */
export const visitorAddress = (): string => addressOf(INTERNET);

/** Starts a member that serves HTTP/1.1 at port 5000, and HTTP/2 at 5001. */
export const startMember = (daemon: Daemon, name: string, service: string, ...flags: readonly string[]): Promise<string> =>
  daemon.must("run", "-qd", "--name", name, "--service", service, ...flags, "--", process.execPath, SITE, name, "5000");

/** Starts the member SERVICE-1. `args`: those of picky-site.mjs. */
export const startPicky = (daemon: Daemon, service: string, ...args: readonly string[]): Promise<string> =>
  daemon.must("run", "-qd", "--name", `${service}-1`, "--service", service, "--", process.execPath, PICKY, ...args);

/** Resolves when exactly these members of the service serve. */
export const serving = (daemon: Daemon, service: string, ...names: readonly string[]): Promise<unknown> =>
  eventually(`${names.join(", ")} serve`, async () => {
    const { stdout } = await daemon.cli(["service", "ps", "--filter", "state=serving", "--format", "{{.Name}}", service]);
    return stdout.trim() === names.join("\n");
  });

/** The process of a sandbox's program; 0: it isn't running. */
export const pidOf = async (daemon: Daemon, sandbox: string): Promise<number> =>
  (await daemon.json("sandbox", "inspect", sandbox))[0].State.Pid;

export async function domainRow(daemon: Daemon, domain: string): Promise<DomainRow | undefined> {
  return ((await daemon.json("domain", "ls")) as DomainRow[]).find(({ Domain }) => Domain === domain);
}

/** Creates the service web, with a member on each of three managers, and waits for their doors. */
export async function openShop({ daemons }: DoorHosts): Promise<void> {
  const [first] = daemons as [Daemon];
  await first.must("network", "create", "-d", "overlay", "--opt", "encrypted", "shop");
  await first.must(
    "service",
    "create",
    "--network",
    "shop",
    "--health",
    "http:5000/",
    "--drain",
    "2s",
    "--domain",
    "first.internal",
    "web",
  );
  for (const [at, daemon] of daemons.entries()) {
    await eventually("the host has the service", async () => (await daemon.must("service", "ls")).includes("web"));
    await startMember(daemon, `web-${at}`, "web");
  }
  await serving(first, "door", "door-a", "door-b", "door-c");
  await serving(first, "web", "web-0", "web-1", "web-2");
}
