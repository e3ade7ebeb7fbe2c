// Docker's API, as the user's own `docker` command reaches it. So Weft can do nothing that the user couldn't do by hand.
import { type IncomingHttpHeaders, type IncomingMessage, request } from "node:http";
import { buffer } from "node:stream/consumers";
import { pipeline } from "node:stream/promises";
import { unavailable, WeftError } from "../../base/errors.ts";
import { COMPOSE_SERVICE_LABEL, PROJECT_LABEL } from "../../records/projects.ts";
import { type Environment, runProgram } from "../docker-programs.ts";

export type Labels = Readonly<Record<string, string>>;
export type Bindings = Readonly<Record<string, readonly { readonly HostIp: string; readonly HostPort: string }[] | null>>;

/** A container's settings on one network. */
export interface Endpoint {
  readonly Aliases?: readonly string[] | null;
  readonly Links?: readonly string[] | null;
  readonly IPAMConfig?: { readonly IPv4Address?: string; readonly IPv6Address?: string } | null;
  readonly DriverOpts?: Labels | null;
  readonly GwPriority?: number;
  readonly NetworkID?: string;
  readonly MacAddress?: string;
  readonly IPAddress?: string;
  readonly GlobalIPv6Address?: string;
}

/** Durations are in nanoseconds. */
export interface HealthCheck {
  readonly Test?: readonly string[];
  readonly Interval?: number;
  readonly Timeout?: number;
  readonly StartPeriod?: number;
  readonly StartInterval?: number;
  readonly Retries?: number;
}

export interface Mount {
  readonly Type: string;
  readonly Name?: string;
  readonly Source?: string;
  readonly Destination: string;
  readonly RW?: boolean;
}

/** What Weft reads of `docker inspect`. */
export interface Container {
  readonly Id: string;
  readonly Name: string;
  readonly Created: string;
  readonly Image: string;
  readonly Config: {
    readonly Image: string;
    readonly Env: readonly string[] | null;
    readonly Labels: Labels | null;
    readonly Healthcheck?: HealthCheck | null;
    readonly [key: string]: unknown;
  };
  readonly State: {
    /** created, running, paused, restarting, exited, removing or dead. */
    readonly Status: string;
    readonly Running: boolean;
    readonly ExitCode: number;
    /** Why its last start failed. */
    readonly Error: string;
    readonly StartedAt: string;
    readonly Health?: { readonly Status: string; readonly Log?: readonly { readonly Output: string }[] | null } | null;
  };
  readonly HostConfig: {
    readonly NetworkMode: string;
    readonly IpcMode: string;
    readonly PidMode: string;
    readonly VolumesFrom: readonly string[] | null;
    readonly Privileged: boolean;
    readonly CapAdd: readonly string[] | null;
    readonly PortBindings: Bindings | null;
    readonly [key: string]: unknown;
  };
  readonly Mounts: readonly Mount[] | null;
  readonly NetworkSettings: { readonly Ports: Bindings | null; readonly Networks: Readonly<Record<string, Endpoint>> | null };
}

export interface Pool {
  readonly Subnet?: string;
  readonly Gateway?: string;
  readonly IPRange?: string;
  readonly AuxiliaryAddresses?: Labels | null;
}

export interface Network {
  readonly Id: string;
  readonly Name: string;
  readonly Driver: string;
  readonly Internal: boolean;
  readonly Attachable?: boolean;
  readonly EnableIPv4?: boolean;
  readonly EnableIPv6?: boolean;
  readonly Options?: Labels | null;
  readonly Labels: Labels | null;
  readonly IPAM: { readonly Driver: string; readonly Config: readonly Pool[] | null };
}

export interface Image {
  readonly Id: string;
  readonly Config?: (Partial<Container["Config"]> & { readonly Volumes?: object | null; readonly ExposedPorts?: object | null }) | null;
  /** Compose 1 needs this field, which newer Dockers omit. */
  readonly ContainerConfig?: object;
}

/** A line of `docker diff`. */
export interface Change {
  readonly Path: string;
  readonly Kind: number;
}

/** The kind of a change. */
export const DELETED = 2;

export interface PathStat {
  readonly size: number;
  /** Go's os.FileMode. */
  readonly mode: number;
  readonly mtime: string;
  /** The absolute path at the end of all links. Empty: it is no symbolic link. */
  readonly linkTarget: string;
}

export const nameOf = ({ Name }: Container): string => Name.slice(1);
/** One of Compose's labels, such as "project.working_dir". Empty: it lacks that. */
export const composeLabel = ({ Config }: Container, key: string): string => Config.Labels?.[`com.docker.compose.${key}`] ?? "";
/** Compose also writes the project into the images that it builds, but not the hash. Empty: Compose hasn't created it. */
export const projectOf = (one: Container): string => (composeLabel(one, "config-hash") && one.Config.Labels?.[PROJECT_LABEL]) || "";
export const serviceOf = ({ Config }: Container): string => Config.Labels?.[COMPOSE_SERVICE_LABEL] ?? "";
/** What a container has in common with the one that replaces it: "web 2". */
export const replicaOf = (one: Container): string => `${serviceOf(one)} ${composeLabel(one, "container-number")}`;
export const networksOf = ({ NetworkSettings }: Container): string[] => Object.keys(NetworkSettings.Networks ?? {});
export const hasStarted = ({ State }: Container): boolean => State.Status !== "created";
export const sharesNamespace = ({ HostConfig }: Container): boolean =>
  [HostConfig.NetworkMode, HostConfig.IpcMode, HostConfig.PidMode].some((mode) => mode.startsWith("container:"));
export const subnetsOf = ({ IPAM }: Network): string[] => (IPAM.Config ?? []).flatMap(({ Subnet }) => Subnet ?? []);

/** Some versions of Compose name an external network by its id. Until its first start, the container lists it like that. */
function withNetworkNames(container: Container, networks: readonly Network[]): Container {
  const named = (key: string): string => networks.find(({ Id }) => Id === key)?.Name ?? key;
  const endpoints = Object.entries(container.NetworkSettings.Networks ?? {}).map(([key, endpoint]) => [named(key), endpoint]);
  return { ...container, NetworkSettings: { ...container.NetworkSettings, Networks: Object.fromEntries(endpoints) } };
}

/** Docker waits long for a network plugin that is down. */
const ANSWER_MS = 180_000;
const SOCKET = "unix://";
const TAR_BLOCK_BYTES = 512;

type Method = "GET" | "HEAD" | "POST" | "PUT" | "DELETE";
type Chunks = Iterable<Buffer> | AsyncIterable<Buffer>;

const archiveUrl = (container: string, path: string): string => `/containers/${container}/archive?path=${encodeURIComponent(path)}`;
const statIn = (headers: IncomingHttpHeaders): PathStat =>
  JSON.parse(String(Buffer.from(String(headers["x-docker-container-path-stat"]), "base64"))) as PathStat;

export class Docker {
  readonly #socketPath: string;

  private constructor(socketPath: string) {
    this.#socketPath = socketPath;
  }

  /** Follows DOCKER_HOST and the current context, as Compose will. */
  static async find(env: Environment): Promise<Docker> {
    const { code, stdout, stderr } = await runProgram(["docker", "context", "inspect", "--format", "{{.Endpoints.docker.Host}}"], { env });
    if (code !== 0) throw unavailable(`cannot run docker (${stderr.trim()}): run this command on the host, where you run Compose`);
    const address = stdout.trim();
    if (!address.startsWith(SOCKET))
      throw unavailable(`docker uses ${address}, but this command needs the Docker of this computer: log in there, and run this command`);
    return new Docker(address.slice(SOCKET.length));
  }

  #unreachable(error: NodeJS.ErrnoException): never {
    const remedy = error.code === "EACCES" ? "use sudo, or join the group docker" : "check that Docker is running";
    throw unavailable(`cannot ask Docker at ${this.#socketPath} (${error.message}): ${remedy}`);
  }

  /** Resolves when the answer begins. Without a signal, there is no time limit. */
  #open(method: Method, path: string, body?: string | Chunks, signal?: AbortSignal): Promise<IncomingMessage> {
    const headers = { "content-type": typeof body === "object" ? "application/x-tar" : "application/json" };
    return new Promise<IncomingMessage>((done, fail) => {
      const sent = request({ socketPath: this.#socketPath, method, path, agent: false, headers, signal }, done);
      sent.on("error", fail);
      if (typeof body === "object") pipeline(body, sent).catch(fail);
      else sent.end(body);
    }).catch((error: NodeJS.ErrnoException) => (error instanceof WeftError ? Promise.reject(error) : this.#unreachable(error)));
  }

  /** Reads the whole answer, and throws if it is an error. */
  async #read(response: IncomingMessage): Promise<Buffer> {
    const bytes = await buffer(response).catch((error) => this.#unreachable(error));
    if (response.statusCode! < 400) return bytes;
    // The answer to HEAD has no body.
    const { message } = bytes.length === 0 ? { message: response.statusMessage } : (JSON.parse(String(bytes)) as { message: string });
    throw new WeftError("FORBIDDEN", `Docker says: ${message}`);
  }

  /** Null: the object doesn't exist. */
  async #send(method: Method, path: string, body?: object): Promise<{ bytes: Buffer; headers: IncomingHttpHeaders } | null> {
    const response = await this.#open(method, path, body && JSON.stringify(body), AbortSignal.timeout(ANSWER_MS));
    if (response.statusCode !== 404 || method === "POST") return { bytes: await this.#read(response), headers: response.headers };
    response.destroy();
    return null;
  }

  /** Returns Docker's answer. Null: the object doesn't exist, or the answer has no body. */
  async call<T>(method: Method, path: string, body?: object): Promise<T | null> {
    const answer = await this.#send(method, path, body);
    return answer === null || answer.bytes.length === 0 ? null : (JSON.parse(String(answer.bytes)) as T);
  }

  /** Returns a container's file. `modifiedAt` is as in RFC 3339. Null: it doesn't exist. */
  async file(container: string, path: string): Promise<{ readonly content: Buffer; readonly modifiedAt: string } | null> {
    const answer = await this.#send("GET", archiveUrl(container, path));
    if (answer === null) return null;
    const { size, mtime, linkTarget } = statIn(answer.headers);
    if (linkTarget !== "" && linkTarget !== path) return await this.file(container, linkTarget);
    // The tar archive has headers of varying length, the content in whole blocks, and two empty blocks.
    const start = answer.bytes.length - (Math.ceil(size / TAR_BLOCK_BYTES) + 2) * TAR_BLOCK_BYTES;
    return { content: answer.bytes.subarray(start, start + size), modifiedAt: mtime };
  }

  /** Null: the container has no such path. */
  async stat(container: string, path: string): Promise<PathStat | null> {
    const answer = await this.#send("HEAD", archiveUrl(container, path));
    return answer && statIn(answer.headers);
  }

  /** Docker compares each file with the image's, which can take minutes. */
  async changes(container: string): Promise<Change[]> {
    const bytes = await this.#read(await this.#open("GET", `/containers/${container}/changes`));
    return (JSON.parse(String(bytes)) as Change[] | null) ?? [];
  }

  /** Yields a tar archive of all the container's files, without its mounts. */
  async *export(container: string): AsyncGenerator<Buffer> {
    const response = await this.#open("GET", `/containers/${container}/export`);
    if (response.statusCode !== 200) await this.#read(response);
    try {
      yield* response;
    } catch (error) {
      this.#unreachable(error as Error);
    }
  }

  /** Unpacks a tar archive in the container's root folder, with the owners in it. A file may replace a folder, and the reverse. */
  async extract(container: string, archive: Chunks): Promise<void> {
    await this.#read(await this.#open("PUT", archiveUrl(container, "/"), archive));
  }

  /** All containers of the host, or those of one project, the oldest first. */
  async containers(project?: string): Promise<Container[]> {
    const filters = project === undefined ? {} : { label: [`${PROJECT_LABEL}=${project}`] };
    const listed = await this.call<{ Id: string }[]>(
      "GET",
      `/containers/json?all=1&filters=${encodeURIComponent(JSON.stringify(filters))}`,
    );
    const networks = await this.networks();
    const all: Container[] = [];
    for (const { Id } of listed ?? []) {
      const one = await this.call<Container>("GET", `/containers/${Id}/json`);
      if (one !== null) all.push(withNetworkNames(one, networks));
    }
    return all.sort((a, b) => Date.parse(a.Created) - Date.parse(b.Created));
  }

  async networks(): Promise<Network[]> {
    return (await this.call<Network[]>("GET", "/networks")) ?? [];
  }

  image(reference: string): Promise<Image | null> {
    return this.call("GET", `/images/${reference}/json`);
  }
}
