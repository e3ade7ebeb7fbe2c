// A small API server of Kubernetes for quick tests: it lists in pages, watches, sends bookmarks and patches as the real one does, and fails on demand.
import { copyFileSync, readFileSync, writeFileSync } from "node:fs";
import type { IncomingMessage, ServerResponse } from "node:http";
import { createServer, type Server } from "node:https";
import type { AddressInfo, Socket } from "node:net";
import { join } from "node:path";
import type { TLSSocket } from "node:tls";
import { type Certificate, TestAuthority } from "../certificates.ts";

export interface RawObject {
  readonly metadata: { readonly name: string; readonly namespace?: string; readonly [field: string]: unknown };
  readonly [field: string]: unknown;
}

type Kind = "nodes" | "namespaces" | "pods" | "networkpolicies" | "services" | "endpointslices";

interface Event {
  readonly version: number;
  readonly kind: Kind;
  readonly type: "ADDED" | "MODIFIED" | "DELETED";
  readonly object: RawObject;
}

export interface KubernetesBackup {
  readonly version: number;
  readonly objects: Readonly<Record<Kind, ReadonlyMap<string, RawObject>>>;
}

const PATHS: Readonly<Record<string, Kind>> = {
  "/api/v1/nodes": "nodes",
  "/api/v1/namespaces": "namespaces",
  "/api/v1/pods": "pods",
  "/apis/networking.k8s.io/v1/networkpolicies": "networkpolicies",
  "/api/v1/services": "services",
  "/apis/discovery.k8s.io/v1/endpointslices": "endpointslices",
};
const TOKEN = "a-token";
/** The name of a user without rights. */
const NOBODY = "nobody";

const keyOf = ({ metadata }: RawObject): string => `${metadata.namespace ?? ""}/${metadata.name}`;

const lineOf = ({ type, object }: Event): string => `${JSON.stringify({ type, object })}\n`;

/** Works like a strategic merge patch: null removes a field, and lists are merged according to the type of their items. */
function merged(target: unknown, patch: unknown): unknown {
  if (Array.isArray(patch)) {
    const types = patch.map(({ type }: { type: string }) => type);
    const others = Array.isArray(target) ? target.filter(({ type }: { type: string }) => !types.includes(type)) : [];
    return [...patch, ...others];
  }
  if (typeof patch !== "object" || patch === null) return patch;
  const result: Record<string, unknown> = typeof target === "object" && target !== null ? { ...target } : {};
  for (const [key, value] of Object.entries(patch)) {
    if (value === null) delete result[key];
    else result[key] = merged(result[key], value);
  }
  return result;
}

export class KubernetesApi {
  /** Each request as "GET /api/v1/nodes?limit=500". */
  readonly requests: string[] = [];
  /** The name requested by the last client (SNI). */
  serverName: string | false = false;
  readonly #objects: Record<Kind, Map<string, RawObject>> = {
    nodes: new Map(),
    namespaces: new Map(),
    pods: new Map(),
    networkpolicies: new Map(),
    services: new Map(),
    endpointslices: new Map(),
  };
  readonly #authority: TestAuthority;
  readonly #folder: string;
  readonly #client: Certificate;
  readonly #server: Server;
  /** Node's `closeAllConnections` misses those that are still in their TLS handshake. */
  readonly #sockets = new Set<Socket>();
  readonly #watches = new Map<ServerResponse, Kind>();
  readonly #heard = new Set<() => void>();
  readonly #forbidden = new Set<Kind>();
  #events: Event[] = [];
  #isStalled = false;
  /** The events that watches of a kind haven't got yet. */
  readonly #held = new Map<Kind, Event[]>();
  /** Earlier versions are forgotten. */
  #oldest = 0;
  #version = 100;

  /** `folder`: for its certificates and its kubeconfig. */
  static async start(folder: string, port = 0): Promise<KubernetesApi> {
    const api = new KubernetesApi(folder);
    await api.listen(port);
    return api;
  }

  private constructor(folder: string) {
    this.#folder = folder;
    this.#authority = new TestAuthority(folder, "authority");
    const { cert, key } = this.#authority.sign("kube-apiserver", "IP:127.0.0.1,IP:::1,DNS:kubernetes");
    this.#client = this.#authority.sign("weft", "DNS:weft");
    const ca = readFileSync(this.#authority.cert);
    const options = { ca, cert: readFileSync(cert), key: readFileSync(key), requestCert: true, rejectUnauthorized: false };
    this.#server = createServer(options, (request, response) => void this.#answer(request, response));
    this.#server.on("connection", (socket: Socket) => {
      this.#sockets.add(socket);
      socket.once("close", () => this.#sockets.delete(socket));
    });
  }

  async listen(port: number, host = "127.0.0.1"): Promise<void> {
    await new Promise<void>((resolve) => this.#server.listen(port, host, resolve));
  }

  get port(): number {
    return (this.#server.address() as AddressInfo).port;
  }

  get url(): string {
    const { address, family } = this.#server.address() as AddressInfo;
    return `https://${family === "IPv6" ? `[${address}]` : address}:${this.port}`;
  }

  /** Writes a kubeconfig and returns its path. `by`: the credentials. */
  kubeconfig(by: "token" | "tokenFile" | "certificate" | "data" | "nobody" = "token"): string {
    const [path, tokenFile] = [join(this.#folder, `${by}.conf`), join(this.#folder, "token")];
    writeFileSync(tokenFile, `${TOKEN}\n`);
    const data = (file: string): string => readFileSync(file).toString("base64");
    const { cert, key } = this.#client;
    const user = {
      token: { token: TOKEN },
      nobody: { token: NOBODY },
      tokenFile: { tokenFile: "token" },
      certificate: { "client-certificate": cert, "client-key": key },
      data: { "client-certificate-data": data(cert), "client-key-data": data(key) },
    }[by];
    const authority =
      by === "data" ? { "certificate-authority-data": data(this.#authority.cert) } : { "certificate-authority": this.#authority.cert };
    const config = {
      ...{ apiVersion: "v1", kind: "Config", "current-context": "test" },
      contexts: [{ name: "test", context: { cluster: "test", user: "weft" } }],
      clusters: [{ name: "test", cluster: { server: this.url, ...authority } }],
      users: [{ name: "weft", user }],
    };
    writeFileSync(path, JSON.stringify(config));
    return path;
  }

  /** Writes the files that kubelet mounts into a pod, and returns the folder. */
  serviceAccount(): string {
    copyFileSync(this.#authority.cert, join(this.#folder, "ca.crt"));
    writeFileSync(join(this.#folder, "token"), TOKEN);
    return this.#folder;
  }

  put(kind: Kind, object: RawObject): void {
    const key = keyOf(object);
    const version = ++this.#version;
    const known = this.#objects[kind].get(key);
    const uid = object.metadata.uid ?? known?.metadata.uid ?? `uid-${version}`;
    const stored = { ...object, metadata: { ...object.metadata, uid, resourceVersion: String(version) } };
    this.#objects[kind].set(key, stored);
    this.#happened({ version, kind, type: known === undefined ? "ADDED" : "MODIFIED", object: stored });
  }

  /** `key`: "NAME", or "NAMESPACE/NAME". */
  delete(kind: Kind, key: string): void {
    const full = key.includes("/") ? key : `/${key}`;
    const object = this.#objects[kind].get(full)!;
    this.#objects[kind].delete(full);
    const version = ++this.#version;
    this.#happened({
      version,
      kind,
      type: "DELETED",
      object: { ...object, metadata: { ...object.metadata, resourceVersion: String(version) } },
    });
  }

  get(kind: Kind, key: string): RawObject | undefined {
    return this.#objects[kind].get(key.includes("/") ? key : `/${key}`);
  }

  /** Forgets the history. Watches and continued lists from earlier versions are then refused. */
  compact(): void {
    this.#events = [];
    this.#oldest = ++this.#version;
  }

  /** Reverts all changes since then, like restoring a backup. Watches aren't notified. */
  restore(backup: KubernetesBackup): void {
    this.cut();
    for (const kind of Object.values(PATHS)) this.#objects[kind] = new Map(backup.objects[kind]);
    this.#events = this.#events.filter(({ version }) => version <= backup.version);
    this.#version = backup.version;
  }

  backup(): KubernetesBackup {
    const copies = Object.values(PATHS).map((kind) => [kind, new Map(this.#objects[kind])]);
    return { version: this.#version, objects: Object.fromEntries(copies) };
  }

  forbid(kind: Kind, isForbidden = true): void {
    if (isForbidden) this.#forbidden.add(kind);
    else this.#forbidden.delete(kind);
  }

  /** Sends the current version to all watches. */
  bookmark(): void {
    for (const response of this.#watches.keys()) {
      const object = { kind: "Any", metadata: { resourceVersion: String(this.#version), creationTimestamp: null } };
      response.write(`${JSON.stringify({ type: "BOOKMARK", object })}\n`);
    }
  }

  /** Makes each list stall halfway from now on. */
  stall(): void {
    this.#isStalled = true;
  }

  /** Makes the watches of a kind lag. Returns the function that lets them catch up. */
  hold(kind: Kind): () => void {
    const events: Event[] = [];
    this.#held.set(kind, events);
    return () => {
      this.#held.delete(kind);
      for (const event of events) this.#send(event);
    };
  }

  /** Closes all connections without notice. */
  cut(): void {
    for (const socket of this.#sockets) socket.destroy();
  }

  /** How many watches are open. */
  get watches(): number {
    return this.#watches.size;
  }

  /** Resolves when a request makes the test pass, or immediately if it already does. */
  async until(test: () => boolean): Promise<void> {
    while (!test()) await new Promise<void>((resolve) => this.#heard.add(resolve));
  }

  /** It may listen again later. */
  async close(): Promise<void> {
    const closed = new Promise<void>((resolve) => this.#server.close(() => resolve()));
    this.cut();
    await closed;
  }

  #happened(event: Event): void {
    this.#events.push(event);
    const held = this.#held.get(event.kind);
    if (held === undefined) this.#send(event);
    else held.push(event);
  }

  #send(event: Event): void {
    for (const [response, kind] of this.#watches) {
      if (kind === event.kind) response.write(lineOf(event));
    }
  }

  #tell(): void {
    for (const wake of this.#heard) wake();
    this.#heard.clear();
  }

  async #answer(request: IncomingMessage, response: ServerResponse): Promise<void> {
    const url = new URL(request.url!, "https://kubernetes");
    this.requests.push(`${request.method} ${request.url}`);
    this.serverName = (request.socket as TLSSocket & { readonly servername: string | false }).servername;
    const isKnown = request.headers.authorization === `Bearer ${TOKEN}` || (request.socket as TLSSocket).authorized;
    const kind = PATHS[url.pathname];
    const node = request.method === "GET" ? /^\/api\/v1\/nodes\/([^/]+)$/.exec(url.pathname) : null;
    if (request.headers.authorization === `Bearer ${NOBODY}`) refuse(response, 403, "Forbidden", forbidden(kind ?? "nodes"));
    else if (!isKnown) refuse(response, 401, "Unauthorized", "Unauthorized");
    else if (kind !== undefined && this.#forbidden.has(kind)) refuse(response, 403, "Forbidden", forbidden(kind));
    else if (node !== null && this.#objects.nodes.has(`/${node[1]}`)) reply(response, 200, this.#objects.nodes.get(`/${node[1]}`)!);
    else if (request.method === "PATCH") await this.#patch(url.pathname, request, response);
    else if (kind === undefined) refuse(response, 404, "NotFound", "the server could not find the requested resource");
    else if (this.#isStalled) response.write('{"items":[');
    else if (url.searchParams.get("watch")) this.#watch(kind, url.searchParams, response);
    else this.#list(kind, url.searchParams, response);
    this.#tell();
  }

  #list(kind: Kind, query: URLSearchParams, response: ServerResponse): void {
    const given = query.get("continue");
    const from = given ? (JSON.parse(Buffer.from(given, "base64url").toString()) as { version: number; after: string }) : null;
    if (from !== null && from.version < this.#oldest) {
      refuse(response, 410, "Expired", "The provided continue parameter is too old to display a consistent list result.");
      return;
    }
    const keys = [...this.#objects[kind].keys()].sort().filter((key) => from === null || key > from.after);
    const page = keys.slice(0, Number(query.get("limit") ?? keys.length));
    const version = from?.version ?? this.#version;
    const isLast = page.length === keys.length;
    const next = isLast ? {} : { continue: Buffer.from(JSON.stringify({ version, after: page.at(-1) })).toString("base64url") };
    const items = page.map((key) => this.#objects[kind].get(key));
    reply(response, 200, { kind: "List", apiVersion: "v1", metadata: { resourceVersion: String(version), ...next }, items });
  }

  #watch(kind: Kind, query: URLSearchParams, response: ServerResponse): void {
    const version = Number(query.get("resourceVersion"));
    response.writeHead(200, { "Content-Type": "application/json" });
    response.flushHeaders();
    if (version < this.#oldest) {
      const object = statusOf(410, "Expired", `too old resource version: ${version} (${this.#oldest})`);
      response.end(`${JSON.stringify({ type: "ERROR", object })}\n`);
      return;
    }
    for (const event of this.#events) {
      if (event.kind === kind && event.version > version) response.write(lineOf(event));
    }
    this.#watches.set(response, kind);
    response.on("close", () => {
      this.#watches.delete(response);
      this.#tell();
    });
  }

  async #patch(path: string, request: IncomingMessage, response: ServerResponse): Promise<void> {
    const [, name, part] = /^\/api\/v1\/nodes\/([^/]+)(\/status)?$/.exec(path) ?? [];
    const known = name === undefined ? undefined : this.#objects.nodes.get(`/${name}`);
    let text = "";
    for await (const piece of request.setEncoding("utf8") as AsyncIterable<string>) text += piece;
    if (known === undefined) return refuse(response, 404, "NotFound", `nodes "${name}" not found`);
    if (request.headers["content-type"] !== "application/strategic-merge-patch+json")
      return refuse(response, 415, "UnsupportedMediaType", "the body of the request was in an unknown format");
    const changed = merged(known, JSON.parse(text)) as RawObject;
    // Each of the two paths only changes its own part.
    const status = part === undefined ? known.status : changed.status;
    this.put("nodes", part === undefined ? { ...changed, status } : { ...known, metadata: changed.metadata, status });
    reply(response, 200, this.#objects.nodes.get(`/${name}`)!);
  }
}

const forbidden = (kind: Kind): string =>
  `${kind} is forbidden: User "weft" cannot list resource "${kind}" in API group "" at the cluster scope`;

const statusOf = (code: number, reason: string, message: string): object => ({
  ...{ kind: "Status", apiVersion: "v1", metadata: {}, status: "Failure" },
  ...{ message, reason, code },
});

function reply(response: ServerResponse, status: number, body: object): void {
  response.writeHead(status, { "Content-Type": "application/json" });
  response.end(JSON.stringify(body));
}

const refuse = (response: ServerResponse, code: number, reason: string, message: string): void =>
  reply(response, code, statusOf(code, reason, message));
