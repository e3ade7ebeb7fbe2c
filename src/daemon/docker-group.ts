// Lets the group docker use the API socket while Docker makes that group root anyway: root's Docker socket is open to it, and no
// authorization plugin restricts it. The API doesn't check who calls, so access to it is root, too.
//
// The daemon does this, because `SocketGroup=docker` would fail on hosts without the group, and wouldn't notice that Docker comes or goes.
// Weft starts before Docker, and must not start it by asking. So a file in the state directory remembers Docker's last answer. It also
// tells a group that the daemon has set from one that an administrator has, which is left alone.
import { chownSync, type FSWatcher, readFileSync, rmSync, type Stats, statSync, watch, writeFileSync } from "node:fs";
import { dirname, join } from "node:path";
import { systemClock } from "../base/clock.ts";
import { type Group, hostGroups } from "../base/groups.ts";
import { type Job, job } from "../base/jobs.ts";
import type { Logger } from "../base/log.ts";
import { IS_ROOTLESS } from "../base/platform.ts";
import type { Config } from "../config/load.ts";
import { DockerApi } from "../docker/mirror/api.ts";

const GROUP = "docker";
const MEMORY_FILE = "docker-group";
const ROOT_ID = 0;
const GROUP_WRITES = 0o020;
const LOOK_MS = 5000;
const PAUSE_MS = 50;
/** Docker loads authorization plugins without a restart. */
const ASK_AGAIN_MS = 60_000;

export interface DockerInfo {
  readonly Plugins?: { readonly Authorization?: readonly string[] | null };
  readonly SecurityOptions?: readonly string[] | null;
}

export interface DockerGroupOptions {
  readonly config: Pick<Config, "socket" | "stateDir"> & { readonly docker: Pick<Config["docker"], "api" | "groupAccess"> };
  readonly log: Pick<Logger, "info">;
  readonly groups: () => readonly Group[];
  readonly isDockerRunning: () => boolean;
  readonly askDocker: () => Promise<DockerInfo>;
  readonly nowMs: () => number;
}

const givesRoot = ({ Plugins, SecurityOptions }: DockerInfo): boolean =>
  Plugins !== undefined && !Plugins.Authorization?.length && !SecurityOptions?.includes("name=rootless");

/** Null: there is no such file. */
const statOf = (path: string): Stats | null => statSync(path, { throwIfNoEntry: false }) ?? null;

export class DockerGroup {
  readonly #options: DockerGroupOptions;
  readonly #memoryPath: string;
  /** The group that was root by Docker's last answer; null: none. */
  #trusted: number | null = null;
  /** Null: the running Docker hasn't answered yet. */
  #answeredMs: number | null = null;

  constructor(options: DockerGroupOptions) {
    this.#options = options;
    this.#memoryPath = join(options.config.stateDir, MEMORY_FILE);
    if (statOf(this.#memoryPath) !== null) this.#trusted = Number(readFileSync(this.#memoryPath, "utf8")) || null;
  }

  /** Sets the socket's group from what is known without asking Docker. Reports whether the group docker has access. */
  apply(): boolean {
    const isOpen = this.#trusted !== null && this.#trusted === this.#candidate();
    if (this.#trusted !== null) this.#setGroup(isOpen ? this.#trusted : ROOT_ID);
    return isOpen;
  }

  /** The same, but also asks Docker if that is due. */
  async review(): Promise<void> {
    const { config, isDockerRunning, askDocker, nowMs } = this.#options;
    if (!config.docker.groupAccess) return this.#trust(null);
    this.apply();
    const gid = this.#candidate();
    if (gid === null || !isDockerRunning()) this.#answeredMs = null;
    else if (this.#answeredMs === null || nowMs() - this.#answeredMs >= ASK_AGAIN_MS) {
      // An authorization plugin may refuse the question itself.
      const info = await askDocker().catch((error: Error) => ("status" in error ? {} : null));
      if (info === null) return;
      this.#trust(givesRoot(info) ? gid : null);
      this.#answeredMs = nowMs();
    }
  }

  /** The id of the group docker, if it may open a Docker socket that belongs to root. */
  #candidate(): number | null {
    const { config, groups } = this.#options;
    const socket = config.docker.groupAccess ? statOf(config.docker.api) : null;
    if (!socket?.isSocket() || socket.uid !== ROOT_ID || socket.gid === ROOT_ID || (socket.mode & GROUP_WRITES) === 0) return null;
    return groups().some(({ name, gid }) => name === GROUP && gid === socket.gid) ? socket.gid : null;
  }

  /** The file names the group for as long as the socket has it, so a crash leaves no access that the next daemon wouldn't withdraw. */
  #trust(gid: number | null): void {
    if (gid === this.#trusted) return;
    if (this.#trusted !== null) this.#setGroup(ROOT_ID);
    rmSync(this.#memoryPath, { force: true });
    this.#trusted = null;
    if (gid === null || statSync(this.#options.config.socket).gid !== ROOT_ID) return;
    writeFileSync(this.#memoryPath, `${gid}\n`, { mode: 0o600 });
    this.#trusted = gid;
    this.apply();
  }

  #setGroup(wanted: number): void {
    const { config, log } = this.#options;
    const { uid, gid } = statSync(config.socket);
    if (gid === wanted || (gid !== ROOT_ID && gid !== this.#trusted)) return;
    chownSync(config.socket, uid, wanted);
    log.info(`members of the group ${GROUP} ${wanted === ROOT_ID ? "can no longer" : "can"} use the API socket`);
  }
}

/** Resolves when the socket has its group, and keeps that current. */
export async function followDockerGroup(config: Config, log: Logger): Promise<Pick<Job, "end">> {
  if (IS_ROOTLESS) return { end: async () => {} };
  const api = new DockerApi(config.docker.api);
  const askDocker = (): Promise<DockerInfo> => api.get("/info");
  let reported = "";
  const failed = ({ message }: Error): void => {
    if (message !== reported) log.warn({ reason: message }, `cannot update the access of the group ${GROUP} to the API socket`);
    reported = message;
  };
  let group: DockerGroup;
  try {
    group = new DockerGroup({
      config,
      log,
      groups: hostGroups,
      isDockerRunning: () => api.isDockerRunning,
      askDocker,
      nowMs: () => systemClock.monotonicMs(),
    });
    if (!group.apply()) await group.review();
  } catch (error) {
    failed(error as Error);
  }
  const reviews = job("docker-group", async () => await group?.review(), { everyMs: LOOK_MS, pauseMs: PAUSE_MS, failed });
  const watcher = watchDocker(config.docker.api, reviews.cause);
  return {
    async end() {
      watcher?.close();
      const ended = reviews.end();
      api.close();
      await ended;
    },
  };
}

/** Reports changes of Docker's socket, and of the pid file beside it. Null: the folder can't be watched, and only the timer is left. */
function watchDocker(socketPath: string, changed: () => void): FSWatcher | null {
  try {
    return watch(dirname(socketPath), { persistent: false }, (_, name) => name?.startsWith("docker") && changed()).on("error", () => {});
  } catch {
    return null;
  }
}
