// Containers whose start failed because Weft was down, or its manager. Docker never tries again, whatever their restart policy, and sends
// no event.
//
//   Docker would have kept it running ─> Weft starts it, once ─ fails again ─┐
//   any other ───────────────────────────────────────────────────────────────┴─> `weft status` names it, until it runs or is removed
//
// A container for which Weft had no address is only named: its host is drained, or the subnet is full.
//
// The only sign is the text of the container's last error. Each container is stored before Weft starts it, so one that harms the daemon
// isn't started again by the next.
//
// A container that has never run stays off: its user has seen the error, and Compose may have meant it to wait for others. Docker's API
// doesn't say whether a user has stopped a container, but its recent events do. A `docker stop` after the failure leaves no trace at all,
// so such a container starts, as it would with Docker's own next start.
import { command, type Diagnostic, diagnostic, remedy } from "../../diagnostics/diagnostic.ts";
import { lackedDaemon, lackedManager, refusalIn } from "../../diagnostics/sentences.ts";
import type { DockerContext } from "../host.ts";
import { type Listed, ownerOf } from "../mirror/answers.ts";
import type { FailedStart } from "../records.ts";

const RESTARTING = ["always", "unless-stopped", "on-failure"];
/** Docker waits for volumes and other plugins. */
const START_MS = 120_000;

/** See stale-endpoints.ts. */
const STALE_ENDPOINT = /endpoint with name \S+ already exists in network (\S+)/;

/** See gateway/gateways.ts. */
const HELD_INTERFACE = /failed to get link by name \\*"wf[0-9a-f]{12}\b/;

interface Inspected {
  readonly Id: string;
  readonly Name: string;
  readonly Created: string;
  readonly State: { readonly Status: string; readonly Error: string; readonly StartedAt: string };
  readonly HostConfig: { readonly NetworkMode: string; readonly RestartPolicy?: { readonly Name: string } };
}

export interface FailedStartsOptions extends DockerContext {
  /** Reports whether Weft has stopped the container, and starts it for the next client. */
  readonly isAsleep: (container: string) => boolean;
  readonly lacksManager: () => boolean;
}

/**
 * Reports whether this error of a container means that the plugin or its manager didn't answer. The texts are those of Docker 20.10 to 28:
 * pkg/plugins, plugin/errors.go, and libnetwork's network.go and controller.go. `networks`: the names of the networks that need the plugin.
 */
export function isOfOutage(error: string, driver: string, networks: readonly string[]): boolean {
  const texts = [`plugin "${driver}" not found`, `could not resolve driver ${driver} in registry`, `invalid ipam driver: "${driver}"`];
  if (texts.some((text) => error.includes(text)) || HELD_INTERFACE.test(error) || lackedDaemon(error) || lackedManager(error)) return true;
  const [, network] = STALE_ENDPOINT.exec(error) ?? [];
  if (network !== undefined) return networks.includes(network);
  // 20.10 has the socket's path in the URL. Later versions only name it if they can't connect.
  const sockets = Array.from(error.replaceAll("%2F", "/").matchAll(/([\w.-]+)\.sock\b/g), ([, name]) => name);
  return /Post "?http:\/\/\S+\/(NetworkDriver|IpamDriver|Plugin)\.\w+"?: /.test(error) && sockets.every((name) => name === driver);
}

const isStopped = (status: string): boolean => status === "exited" || status === "created";

const needsManager = ({ State }: Pick<Inspected, "State">): boolean => lackedManager(State.Error);

const isInside = (container: Inspected, { Id, Name }: Inspected): boolean => Id === ownerOf(container) || Name === `/${ownerOf(container)}`;

function warningOf({ name, refusal, isPortKept, lackedManager, whyRefused }: FailedStart): Diagnostic {
  const [warn, start] = [diagnostic("container-not-started", name), command(`docker start ${name}`)];
  if (whyRefused !== undefined)
    return diagnostic("container-no-address", name)`container ${name} didn't start: ${whyRefused}. ${remedy`Then run ${start}`}`;
  if (isPortKept)
    return warn`container ${name} didn't start because Weft was down, and Docker still holds the ports of its last run: ${remedy`run ${command("systemctl restart docker")}. With live-restore, other containers keep running`}`;
  const failed = `container ${name} didn't start because ${lackedManager ? "no manager of the cluster answered" : "Weft was down"}`;
  if (refusal === null) return warn`${failed}: ${remedy`start it with ${start}`}`;
  return warn`${failed}, and its next start failed too (${refusal}): ${remedy`fix that, and run ${start}`}`;
}

export class FailedStarts {
  readonly #options: FailedStartsOptions;
  /** The container that Weft is starting. */
  #starting: string | null = null;
  /** The names of those that need a manager, while there is none. */
  #waiting = new Map<string, string>();

  constructor(options: FailedStartsOptions) {
    this.#options = options;
  }

  /** Whether containers have waited for a manager that is back. */
  get isDue(): boolean {
    return this.#waiting.size > 0 && !this.#options.lacksManager();
  }

  warnings(): Diagnostic[] {
    const waiting = [...this.#waiting.values()].map(
      (name) => diagnostic("container-not-started", name)`container ${name} can't start until a manager of the cluster answers`,
    );
    const failed = [...this.#options.records.failedStarts].filter(([id]) => id !== this.#starting);
    return [...waiting, ...failed.map(([, one]) => warningOf(one))];
  }

  /** Call this with Docker's events for containers. */
  async happened(action: string, container: string, name: string): Promise<void> {
    const { records } = this.#options;
    if (action === "start" || action === "destroy") this.#waiting.delete(container);
    const failed = records.failedStarts.get(container);
    if (failed === undefined) return;
    if (action === "rename") await records.setFailedStart(container, { ...failed, name });
    if (action === "start" || action === "destroy") await records.setFailedStart(container, null);
  }

  /** Forgets the containers that have run or were removed while Docker's events weren't followed. */
  async forgetSettled(): Promise<void> {
    const { records } = this.#options;
    for (const [id, { startedAt }] of [...records.failedStarts]) {
      if ((await this.#inspect(id))?.State.StartedAt !== startedAt) await records.setFailedStart(id, null);
    }
  }

  /** `networks`: the names of the networks that need the plugin, by Docker's ids. Never call this during a request from Docker. */
  async review(networks: ReadonlyMap<string, string>): Promise<void> {
    await this.forgetSettled();
    const found = await this.#find(networks);
    const needy = this.#options.lacksManager() ? found.filter(needsManager) : [];
    const waiting = found.filter((one) => needy.some((other) => one === other || isInside(one, other)));
    this.#waiting = new Map(waiting.map(({ Id, Name }) => [Id, Name.slice(1)]));
    for (const container of found) if (!waiting.includes(container)) await this.#handle(container);
  }

  /** The oldest first, because Compose creates a container after those that it depends on. */
  async #find(networks: ReadonlyMap<string, string>): Promise<Inspected[]> {
    const { api, records, driver, isAsleep } = this.#options;
    const names = [...networks.values()];
    const isOnWeft = ({ NetworkSettings }: Listed): boolean =>
      Object.entries(NetworkSettings?.Networks ?? {}).some(
        ([name, { NetworkID }]) => networks.has(NetworkID || name) || names.includes(name),
      );
    // A swarm replaces its own tasks.
    const isNew = ({ Id, Labels }: Listed): boolean =>
      !records.failedStarts.has(Id) && !isAsleep(Id) && !Labels?.["com.docker.swarm.task.id"];
    const listed = await api.get<Listed[]>("/containers/json?all=1");
    const stopped: Inspected[] = [];
    for (const one of listed.filter((one) => isStopped(one.State) && isNew(one) && (isOnWeft(one) || ownerOf(one) !== undefined))) {
      const container = await this.#inspect(one.Id);
      if (container !== null && isStopped(container.State.Status)) stopped.push(container);
    }
    const failed = stopped.filter(({ State }) => isOfOutage(State.Error, driver, names) || refusalIn(State.Error) !== null);
    const needsFailed = (container: Inspected): boolean =>
      container.State.Error.includes("cannot join network") &&
      failed.some((owner) => isInside(container, owner) && refusalIn(owner.State.Error) === null);
    return [...failed.sort((a, b) => Date.parse(a.Created) - Date.parse(b.Created)), ...stopped.filter(needsFailed)];
  }

  async #handle({ Id, Name, State, HostConfig }: Inspected): Promise<void> {
    const { api, records, log } = this.#options;
    const failed: FailedStart = {
      name: Name.slice(1),
      startedAt: State.StartedAt,
      refusal: null,
      isPortKept: false,
      ...(needsManager({ State }) && { lackedManager: true as const }),
    };
    const whyRefused = refusalIn(State.Error);
    if (whyRefused !== null) return await records.setFailedStart(Id, { ...failed, whyRefused });
    const hasPolicy = State.Status === "exited" && RESTARTING.includes(HostConfig.RestartPolicy?.Name ?? "");
    const isWanted = hasPolicy && (await api.recentActions(Id, ["start", "stop"])).at(-1) !== "stop";
    // Its user may have started or removed it while Weft started others.
    if ((await this.#inspect(Id))?.State.StartedAt !== State.StartedAt) return;
    if (!isWanted) return await records.setFailedStart(Id, failed);
    this.#starting = Id;
    try {
      await records.setFailedStart(Id, failed);
      const refusal = await api.send("POST", `/containers/${Id}/start`, undefined, START_MS).then(
        () => null,
        (error: Error) => error.message,
      );
      // Weft is stopping, which has cut the request short. The next daemon looks again.
      if (api.isClosed) return await records.setFailedStart(Id, null);
      if (refusal === null) log.info({ container: failed.name }, "started a container that Docker couldn't start while Weft was down");
      const isPortKept = STALE_ENDPOINT.test(State.Error) && refusal?.includes("port is already allocated") === true;
      if (records.failedStarts.has(Id)) await records.setFailedStart(Id, refusal === null ? null : { ...failed, refusal, isPortKept });
    } finally {
      this.#starting = null;
    }
  }

  /** Null: it was removed. */
  #inspect(container: string): Promise<Inspected | null> {
    return this.#options.api.find<Inspected>(`/containers/${container}/json`);
  }
}
