// Containers whose start failed because Weft or its manager was down, or because Weft refused it. Docker never tries again, whatever their
// restart policy, and sends no event.
//
//   Docker would have kept it running ─> Weft starts it ─ fails for another reason ─┐
//   any other ──────────────────────────────────────────────────────────────────────┴─> `weft status` names it, until it runs or is removed
//
// If Weft is the reason again, it repeats the start at growing intervals, of up to a minute.
// A container for which Weft had no address is only named: its host is drained, or the subnet is full. So is one whose network Docker has
// dropped, unless Weft has put that back (dropped-networks.ts).
//
// The only sign is the text of the container's last error. Each container is stored before Weft starts it, so one that harms the daemon
// isn't started again by the next.
//
// A container that has never run stays off: its user has seen the error, and Compose may have meant it to wait for others. Docker's API
// doesn't say whether a user has stopped a container, but its recent events do. A `docker stop` after the failure leaves no trace at all,
// so such a container starts, as it would with Docker's own next start.
import { backOff } from "../../base/backoff.ts";
import { ignore } from "../../base/jobs.ts";
import { lackedDaemon, lackedManager, pluginErrorIn, refusalIn } from "../../diagnostics/sentences.ts";
import type { DockerContext } from "../host.ts";
import type { Listed } from "../mirror/answers.ts";
import { DockerRefusal } from "../mirror/api.ts";
import type { FailedStart } from "../records.ts";
import type { DroppedNetworks } from "./dropped-networks.ts";
import type { Facts } from "./states.ts";

const RESTARTING = ["always", "unless-stopped", "on-failure"];
/** Docker waits for volumes and other plugins. */
const START_MS = 120_000;

/** See stale-endpoints.ts. */
const STALE_ENDPOINT = /endpoint with name \S+ already exists in network (\S+)/;

/** What a daemon that ends can leave unfinished: see gateway/gateways.ts and gateway/bridge.ts. */
const UNFINISHED = /failed to get link by name \\*"wf[0-9a-f]{12}\b|network with name docker_gwbridge already exists/;

const RETRY_MS = { first: 2000, last: 60_000 };

/**
 * Reports whether this error of a container means that the plugin or its manager didn't answer. The texts are those of Docker 20.10 to 28:
 * pkg/plugins, plugin/errors.go, and libnetwork's network.go and controller.go. `networks`: the names of the networks that need the plugin.
 */
export function isOfOutage(error: string, driver: string, networks: readonly string[]): boolean {
  const texts = [`plugin "${driver}" not found`, `could not resolve driver ${driver} in registry`, `invalid ipam driver: "${driver}"`];
  if (texts.some((text) => error.includes(text)) || UNFINISHED.test(error) || lackedDaemon(error) || lackedManager(error)) return true;
  const [, network] = STALE_ENDPOINT.exec(error) ?? [];
  if (network !== undefined) return networks.includes(network);
  // 20.10 has the socket's path in the URL. Later versions only name it if they can't connect.
  const sockets = Array.from(error.replaceAll("%2F", "/").matchAll(/([\w.-]+)\.sock\b/g), ([, name]) => name);
  return /Post "?http:\/\/\S+\/(NetworkDriver|IpamDriver|Plugin)\.\w+"?: /.test(error) && sockets.every((name) => name === driver);
}

/** Reports whether the user stopped a container that Docker was restarting. If the stop itself killed it, the failed start came later. */
export const isCalledOff = (endings: readonly string[]): boolean => endings.includes("stop") && endings[0] !== "kill";

export class FailedStarts {
  readonly #context: DockerContext;
  readonly #prepare: () => Promise<void>;
  readonly #dropped: Pick<DroppedNetworks, "mayLack">;
  /** By Docker's ids of the containers that Weft has started in vain. */
  readonly #pauses = new Map<string, { readonly pauseMs: number; readonly untilMs: number }>();

  /** `prepare` removes what Docker and Weft have left in the way. */
  constructor(context: DockerContext, prepare: () => Promise<void>, dropped: Pick<DroppedNetworks, "mayLack">) {
    this.#context = context;
    this.#prepare = prepare;
    this.#dropped = dropped;
  }

  /** `owner`: the container whose namespace it uses. */
  factsOf(container: Listed, owner = ""): Pick<Facts, "hasFailed" | "failure"> {
    const id = container.Id;
    const { host, docker, records } = this.#context;
    const [state, record, ofOwner] = [docker.known(id)?.State, records.failedStarts.get(id), records.failedStarts.get(owner)];
    if (record === undefined) {
      const isOwnerLate = ofOwner === undefined ? docker.known(owner)?.State?.Status === "running" : ofOwner.whyRefused === undefined;
      const lacksOwner = isOwnerLate && state?.Error?.includes("cannot join network");
      return { hasFailed: lacksOwner || this.#causeOf(state?.Error ?? "") !== null, failure: "none" };
    }
    if (state !== undefined && state.StartedAt !== record.startedAt) return { hasFailed: false, failure: "outdated" };
    const isEarly = performance.now() < (this.#pauses.get(id)?.untilMs ?? 0);
    const lacksManager = record.lackedManager && host.engines.lacksManager();
    const isBlocked = isEarly || ofOwner !== undefined || lacksManager || this.#dropped.mayLack(container);
    return { hasFailed: true, failure: !record.isWanted ? "unwanted" : isBlocked ? "blocked" : "wanted" };
  }

  /** Null: the error isn't Weft's doing. */
  #causeOf(error: string): Pick<FailedStart, "lackedManager" | "whyRefused" | "reason"> | null {
    if (error === "") return null;
    const { records, driver, networkName } = this.#context;
    const [whyRefused, reason] = [refusalIn(error), pluginErrorIn(error)];
    if (whyRefused !== null) return { whyRefused };
    if (lackedManager(error)) return { lackedManager: true };
    if (isOfOutage(error, driver, [...records.networks.keys()].map(networkName))) return {};
    return reason === undefined ? null : { reason };
  }

  async note(id: string): Promise<void> {
    const { docker } = this.#context;
    const { Name, State, HostConfig } = docker.known(id)!;
    const cause = this.#causeOf(State?.Error ?? "");
    const hasPolicy = State?.Status === "exited" && RESTARTING.includes(HostConfig?.RestartPolicy?.Name ?? "");
    const isWanted = hasPolicy && cause?.whyRefused === undefined && !isCalledOff(await docker.endings(id));
    await this.#store(id, { name: Name.slice(1), startedAt: State?.StartedAt ?? "", refusal: null, isPortKept: false, ...cause, isWanted });
  }

  forget(id: string): Promise<void> {
    this.#pauses.delete(id);
    return this.#store(id, null);
  }

  async start(id: string): Promise<void> {
    const { docker, records, log } = this.#context;
    await this.#prepare();
    // Its user may have started or removed it while Weft started others.
    docker.forget(id);
    const answer = await docker.details(id);
    const State = answer?.State;
    const failed = records.failedStarts.get(id);
    if (failed === undefined || State?.StartedAt !== failed.startedAt) return await this.forget(id);
    if (this.#dropped.mayLack(answer!)) return docker.refresh(id);
    await this.#store(id, { ...failed, isWanted: false });
    try {
      await docker.api.send("POST", `/containers/${id}/start`, undefined, START_MS);
      docker.forget(id);
      const why = failed.reason === undefined ? "Docker couldn't start while Weft was down" : "Weft had refused";
      log.info({ container: failed.name }, `started a container that ${why}`);
      await this.forget(id);
    } catch (error) {
      const { message: refusal } = error as Error;
      const pauseMs = backOff(this.#pauses.get(id)?.pauseMs ?? RETRY_MS.first / 2, RETRY_MS.last);
      this.#pauses.set(id, { pauseMs, untilMs: performance.now() + pauseMs });
      // Weft or Docker is stopping, which has cut the request short.
      if (!(error instanceof DockerRefusal)) return await this.#store(id, failed);
      const [cause, { name, startedAt, reason }] = [this.#causeOf(refusal), failed];
      const isPortKept = STALE_ENDPOINT.test(State.Error ?? "") && refusal.includes("port is already allocated");
      const isWanted = cause !== null && cause.whyRefused === undefined;
      await this.#store(id, { name, startedAt, refusal, isPortKept, ...(cause ?? (reason && { reason: refusal })), isWanted });
    }
  }

  /** On a full disk, the record is only in memory. */
  #store(id: string, record: FailedStart | null): Promise<void> {
    return this.#context.records.setFailedStart(id, record).catch(ignore);
  }
}
