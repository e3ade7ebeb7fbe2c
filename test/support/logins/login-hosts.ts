// The projects of docs/logins.md on a host with Docker, behind two proxies at once: Weft's front door, and Traefik at another port. A
// second host has the identity provider and the browser. There is no registry, so containers get their programs from this machine.
// @needs chromium tcpdump tshark oauth2-proxy oidc-provider image:traefik partner:door:newest
import { existsSync, mkdirSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { type Browser, chromium } from "playwright-core";
import { parse, stringify } from "yaml";
import { imageFolder } from "../apps/images.ts";
import { eventually } from "../daemon.ts";
import { BUSYBOX, ComposeProject } from "../docker/compose-project.ts";
import type { DockerHost } from "../docker/docker-hosts.ts";
import { selfSigned } from "../domains/door-hosts.ts";
import { must } from "../hosts.ts";
import { codeOf } from "../manual/pages.ts";
import { unpackPartner } from "../packages/partners.ts";
import { oauth2Proxy } from "../programs/oauth2-proxy.ts";
import { oidcProvider } from "../programs/oidc-provider.ts";

const CADDY = join(await unpackPartner("door", "newest"), "bin/caddy");
const TRAEFIK = join(await imageFolder("traefik"), "image/usr/bin/traefik");
const OAUTH2_PROXY = await oauth2Proxy();
const PROVIDER = await oidcProvider();

export const PORTS = { weft: 443, traefik: 8443 } as const;
export type ProxyName = keyof typeof PORTS;

/** A request or a response. The names of headers are in lower case. */
export interface Message {
  readonly line: string;
  readonly headers: Readonly<Record<string, string>>;
}

interface Service {
  readonly image?: string;
  readonly command?: string | readonly string[];
  readonly labels: Readonly<Record<string, string>>;
}

export interface ComposeFile {
  readonly name: string;
  readonly services: Readonly<Record<string, Service>>;
  readonly networks: object;
}

/** Returns the first block of a section in this language. */
export const shown = (page: string, heading: string, wanted: string): string =>
  codeOf(`docs/${page}`).find(({ section, language }) => section === heading && language === wanted)!.text;

export const yamlOf = <T = ComposeFile>(page: string, heading: string): T => parse(shown(page, heading, "yaml"));

const linesOf = <T>(path: string): T[] =>
  readFileSync(path, "utf8")
    .split("\n")
    .filter((line) => line !== "")
    .map((line) => JSON.parse(line));

export class LoginHosts {
  readonly a: DockerHost;
  readonly b: DockerHost;
  readonly #files: string;

  constructor([a, b]: readonly DockerHost[]) {
    this.a = a!;
    this.b = b!;
    this.#files = join(this.a.disk, "files");
  }

  #path(name: string): string {
    return join(this.#files, name);
  }

  /** Starts the provider, Weft and Docker. */
  async start(): Promise<void> {
    const { a, b } = this;
    mkdirSync(this.#files);
    for (const name of ["app.log", "provider.log"]) writeFileSync(this.#path(name), "");
    const own = await selfSigned(this.#files, "provider", "DNS:id.example.net");
    b.machine.serve(
      [process.execPath, join(import.meta.dirname, "provider.mjs"), PROVIDER, ...own, this.#path("provider.log")],
      "provider",
    );
    await a.machine.do(["install", "-D", CADDY, "/opt/bin/caddy"]);
    a.machine.environment = { ...a.machine.environment, PATH: `/opt/bin:${a.machine.environment.PATH}` };
    await a.startWeft();
    await a.startDocker();
    const [cert, key] = await selfSigned(this.#files, "sites", "DNS:*.example.com");
    await a.weft("domain", "cert", "--cert", cert, "--key", key);
    await eventually("the provider listens", async () => (await b.execute(["ss", "-Hlt", "sport = :443"])).stdout !== "", 60_000);
  }

  /** Starts a project, with app.mjs in place of nginx. `secrets`: the text of login.env. */
  async up({ name, services, networks }: ComposeFile, secrets = ""): Promise<void> {
    const volumes = [
      `${this.#files}:/files`,
      `${import.meta.dirname}:/scripts:ro`,
      `${OAUTH2_PROXY}:/oauth2-proxy:ro`,
      `${process.execPath}:/node:ro`,
      ...["lib", "lib64"].map((folder) => `/usr/${folder}:/${folder}:ro`),
    ];
    const app = { entrypoint: ["/node", "/scripts/app.mjs", "/files/app.log"] };
    const login = {
      entrypoint: ["/oauth2-proxy"],
      extra_hosts: [`id.example.net:${this.b.address}`],
      environment: { SSL_CERT_FILE: "/files/provider.pem" },
    };
    const runnable = Object.entries(services).map(([key, service]) => [
      key,
      { ...service, ...(service.image === "nginx" ? app : login), image: BUSYBOX, stop_signal: "SIGKILL", volumes },
    ]);
    const file = { version: "2.4", services: Object.fromEntries(runnable), networks };
    const project = new ComposeProject(this.a, name, stringify(file, { lineWidth: 0, aliasDuplicateObjects: false }));
    writeFileSync(join(this.a.disk, name, "login.env"), secrets);
    await project.runWithin(180_000, "up", "-d");
  }

  async #inspect(project: string, format: string): Promise<string> {
    const id = await this.a.command("ps", "-q", "--filter", `label=com.docker.compose.project=${project}`);
    return (await this.a.command("inspect", "--format", format, id.trim())).trim();
  }

  /** Returns the address of a project's only container. */
  addressOf(project: string): Promise<string> {
    return this.#inspect(project, "{{range .NetworkSettings.Networks}}{{.IPAddress}}{{end}}");
  }

  /** `http`: its routers, middlewares and services. */
  startTraefik(http: object): void {
    const certificates = [{ certFile: this.#path("sites.pem"), keyFile: this.#path("sites.key") }];
    const file = this.#path("routes.yml");
    writeFileSync(file, stringify({ http, tls: { certificates } }, { aliasDuplicateObjects: false }));
    const quiet = ["--global.checknewversion=false", "--global.sendanonymoususage=false"];
    const entry = [`--entrypoints.https.address=:${PORTS.traefik}`, "--entrypoints.https.http.tls=true"];
    this.a.machine.serve([TRAEFIK, ...quiet, ...entry, `--providers.file.filename=${file}`], "traefik");
  }

  /** Returns the status that a client without cookies gets. */
  async status(proxy: ProxyName, url: string, ...flags: readonly string[]): Promise<number> {
    const curl = ["curl", "-sk", "-m", "5", "--noproxy", "*", "--connect-to", `::${this.a.address}:${PORTS[proxy]}`];
    return Number((await this.b.execute([...curl, "-o", "/dev/null", "-w", "%{http_code}", ...flags, url])).stdout);
  }

  /** Starts a browser for which all sites are behind this proxy. It resolves no other name than theirs and the provider's. */
  browser(proxy: ProxyName): Promise<Browser> {
    const { lab, short } = this.b.machine;
    const program = this.#path("chromium");
    writeFileSync(program, `#!/bin/sh\nexec nsenter --net=${lab.namespacePath(short)} /usr/bin/chromium "$@"\n`, { mode: 0o755 });
    const rules = `MAP *.example.com ${this.a.address}:${PORTS[proxy]}, MAP id.example.net ${this.b.address}, MAP * ~NOTFOUND`;
    const args = ["--disable-background-networking", "--no-proxy-server", "--ignore-certificate-errors", "--disable-quic"];
    return chromium.launch({ executablePath: program, args: [...args, `--host-resolver-rules=${rules}`] });
  }

  /** Captures what the project's only container receives at port 4180. */
  async capture(project: string): Promise<void> {
    const enter = ["nsenter", "--net", "--target", await this.#inspect(project, "{{.State.Pid}}")];
    const tcpdump = ["tcpdump", "-Z", "root", "-n", "-i", "eth0", "--immediate-mode", "-U", "-B", "32768", "-w", this.#path("login.pcap")];
    this.a.machine.serve([...enter, ...tcpdump, "tcp port 4180"], "tcpdump");
    await eventually("tcpdump captures", () => existsSync(this.#path("login.pcap")), 60_000);
  }

  /** Returns the captured requests, as tshark decodes them. */
  async captured(): Promise<(Message & { readonly atMs: number })[]> {
    const fields = ["frame.time_epoch", "http.request.method", "http.request.uri", "http.request.line"];
    const tshark = ["tshark", "-n", "-r", this.#path("login.pcap"), "-d", "tcp.port==4180,http", "-Y", "http.request", "-T", "json"];
    const packets: { _source: { layers: Record<string, string[]> } }[] = JSON.parse(
      await must([...tshark, ...fields.flatMap((field) => ["-e", field])]),
    );
    return packets.map(({ _source: { layers } }) => {
      const [time, method, uri, lines = []] = fields.map((field) => layers[field]);
      const headers: Record<string, string> = {};
      for (const line of lines) {
        const [, name = "", value = ""] = /^([^:]+): ?(.*)/.exec(line) ?? [];
        const key = name.toLowerCase();
        headers[key] = key in headers ? `${headers[key]}, ${value}` : value;
      }
      return { atMs: Number(time) * 1000, line: `${method} ${uri}`, headers };
    });
  }

  /** The requests that all apps have got so far. */
  get appRequests(): Message[] {
    return linesOf(this.#path("app.log"));
  }

  /** The requests for tokens so far, such as "refresh_token grant.success". */
  get grants(): string[] {
    return linesOf(this.#path("provider.log"));
  }
}
