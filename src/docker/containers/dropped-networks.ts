// When a start fails while Docker 29 joins a network, as at a busy port, Docker deletes that network from the container's record, with its
// aliases and fixed addresses. The next start succeeds without it. So Weft remembers these settings, and puts the network back.
//
//   Join ─> its settings are stored ─> the start ends ─> the network is missing ─┬─ the container is stopped ─> Weft connects it again
//                                                                                └─ it runs already ─> `weft status` names it (reports.ts)
//
// Connecting a stopped container only changes Docker's record. If a start overtakes that request, Docker connects the running container.
// Otherwise a program that has started without its network is left to its user.
//
// `docker network disconnect` leaves the same record, so a missing network only counts with a sign of failure: Docker never confirmed a
// Join that Weft has seen, or the container has a new error from that step. Otherwise Weft forgets the network.
import { isDeepStrictEqual } from "node:util";
import { ignore } from "../../base/jobs.ts";
import { lackedDaemon } from "../../diagnostics/sentences.ts";
import type { DockerContext } from "../host.ts";
import { type Connected, type Inspected, isStopped, type Listed } from "../mirror/answers.ts";
import { type DockerEvent, DockerRefusal } from "../mirror/api.ts";
import type { StoredPlace } from "../mirror/files/identity.ts";
import type { Connections } from "../records.ts";

const FIRST_VERSION = 29;
const NONE: Connections = { settings: {}, joins: [], dropped: [], error: "", byHand: [] };

const OF_JOIN = /NetworkDriver\.Join|failed to get link by name|programming external connectivity|failed to bind host port/;

/** Reports whether this error of a container may come from joining a network. Earlier failures, as for an address, drop nothing. */
const isOfJoin = (error: string): boolean => OF_JOIN.test(error) || lackedDaemon(error);

type Join = Connections["joins"][number];
/** A container in a list, or Docker's answer about it. */
type Placed = Connected & Pick<Listed, "Id" | "HostConfig">;

export class DroppedNetworks {
  readonly #context: DockerContext;
  readonly #changed: () => void;
  readonly #checking = new Set<string>();

  /** `changed` is called after each check of a container. */
  constructor(context: DockerContext, changed: () => void) {
    this.#context = context;
    this.#changed = changed;
  }

  /** Call this at Join. `places`: the container's networks in Docker's files. */
  joining(id: string, networkId: string, places: readonly StoredPlace[]): void {
    const { records } = this.#context;
    const record = this.#recordOf(id);
    const place = places.find((one) => one.networkId === networkId);
    // Docker only stores the network of `docker network connect` afterwards.
    if (place === undefined) this.#store(id, { ...record, byHand: [...new Set([...record.byHand, networkId])] });
    if (place === undefined || !this.#mayDrop) return;
    const kept = Object.entries(record.settings).filter(([name]) => record.dropped.includes(name) || this.#isJoining(id, name));
    const own = places.filter((one) => records.network(one.networkId) !== undefined).map(({ name, settings }) => [name, settings] as const);
    const joins = [...record.joins, { networkId, name: place.name }];
    this.#store(id, { ...record, settings: Object.fromEntries([...kept, ...own]), joins, error: "" });
    void this.#check(id);
  }

  happened({ Type, Action, Actor }: DockerEvent): void {
    if (Type === "network" && Action === "connect") this.#settle(Actor.Attributes?.container ?? "", (one) => one.networkId === Actor.ID);
  }

  /** Checks the containers that may have lost or regained a network. Call this with each snapshot, and every few seconds. */
  review(): void {
    for (const one of this.#context.docker.snapshot?.containers ?? [])
      if (this.#recordOf(one.Id).joins.length > 0 || this.#isInDoubt(one, isStopped(one))) void this.#check(one.Id);
  }

  /** The names of the networks that Docker has dropped from the container, and that Weft doesn't put back. */
  of(container: Listed): string[] {
    const { dropped, settings } = this.#recordOf(container.Id);
    return dropped.filter((name) => !this.#isOn(container, name) && !(isStopped(container) && name in settings));
  }

  /** Reports whether a start might leave the container without one of its networks. */
  mayLack(container: Placed): boolean {
    const { joins, dropped } = this.#recordOf(container.Id);
    return joins.length + dropped.length > 0 || this.#isInDoubt(container, true);
  }

  /** Reports whether it was created for a Weft network that it lacks. Its last error may tell why. */
  lacksFirst(container: Placed): boolean {
    return this.#firstMissing(container) !== undefined;
  }

  get #mayDrop(): boolean {
    const { version } = this.#context.records;
    return version === null || Number.parseInt(version, 10) >= FIRST_VERSION;
  }

  #recordOf(id: string): Connections {
    return this.#context.records.connections.get(id) ?? NONE;
  }

  /** On a full disk, the record is only in memory. */
  #store(id: string, record: Connections): void {
    if (!isDeepStrictEqual(record, this.#recordOf(id))) this.#context.records.setConnections(id, record).catch(ignore);
  }

  #isJoining(id: string, name: string): boolean {
    return this.#recordOf(id).joins.some((one) => one.name === name);
  }

  #settle(id: string, isOver: (join: Join) => boolean): void {
    const record = this.#recordOf(id);
    this.#store(id, { ...record, joins: record.joins.filter((one) => !isOver(one)) });
  }

  #isOn(container: Connected, name: string): boolean {
    const { docker } = this.#context;
    return (
      name in (container.NetworkSettings?.Networks ?? {}) || docker.networksOf(container).some((id) => docker.networkName(id) === name)
    );
  }

  /** The only sign for a container that Weft knows nothing about: NetworkMode keeps the network with which it was created. */
  #firstMissing(container: Placed): string | undefined {
    const { docker, records } = this.#context;
    if (!this.#mayDrop || records.connections.has(container.Id)) return undefined;
    const mode = container.HostConfig?.NetworkMode;
    const network = docker.snapshot?.networks.find(({ Id, Name }) => Name === mode || Id === mode);
    return network === undefined || records.network(network.Id) === undefined || this.#isOn(container, network.Name)
      ? undefined
      : network.Name;
  }

  #isInDoubt(container: Placed, isRestorable: boolean): boolean {
    const { dropped, settings } = this.#recordOf(container.Id);
    const hasFailed = isOfJoin(this.#context.docker.known(container.Id)?.State?.Error ?? "");
    return (
      (hasFailed && this.lacksFirst(container)) ||
      dropped.some((name) => this.#isOn(container, name)) ||
      Object.keys(settings).some((name) => !this.#isOn(container, name) && (isRestorable || !dropped.includes(name)))
    );
  }

  /** Never rejects: the next review repeats it. */
  async #check(id: string): Promise<void> {
    const { docker, log } = this.#context;
    if (this.#checking.has(id) || !docker.isRunning) return;
    this.#checking.add(id);
    try {
      const { joins } = this.#recordOf(id);
      // The answer comes after the start.
      const answer = await docker.inspect(id);
      // Docker may be running without its disk, so the record stays until the container is known to be removed.
      if (answer === null) return this.#reread(id);
      const isChanged = this.#note(answer, joins);
      this.#settle(id, (one) => joins.includes(one));
      const isRestored = !answer.State?.Running && (await this.#restore(answer));
      if (isChanged || isRestored) this.#reread(id);
    } catch (error) {
      return log.debug({ container: id, reason: (error as Error).message }, "cannot check a container's networks");
    } finally {
      this.#checking.delete(id);
    }
    this.#changed();
    if (this.#recordOf(id).joins.length > 0) await this.#check(id);
  }

  #reread(id: string): void {
    this.#context.docker.forget(id);
    this.#context.docker.refresh(id);
  }

  /** Stores which networks were dropped, and forgets those that the user has disconnected. Reports whether that is news. */
  #note(answer: Inspected, joins: readonly Join[]): boolean {
    const { Id, State } = answer;
    const record = this.#recordOf(Id);
    const error = State?.Error ?? "";
    const hasFailed = error !== record.error && isOfJoin(error);
    const known = [...Object.keys(record.settings), this.#firstMissing(answer) ?? []].flat();
    const unconfirmed = joins.filter((one) => record.joins.includes(one)).map(({ name }) => name);
    const suspects = [...record.dropped, ...unconfirmed, ...(hasFailed ? known : [])];
    const dropped = [...new Set(suspects)].filter((name) => !this.#isOn(answer, name));
    const isKept = (name: string): boolean => dropped.includes(name) || this.#isOn(answer, name) || this.#isJoining(Id, name);
    const settings = Object.fromEntries(Object.entries(record.settings).filter(([name]) => isKept(name)));
    if (isDeepStrictEqual([dropped, settings], [record.dropped, record.settings])) return false;
    this.#store(Id, { ...record, settings, dropped, error });
    return true;
  }

  /** Reports whether it has tried anything. */
  async #restore({ Id, Name }: Inspected): Promise<boolean> {
    const { docker, log } = this.#context;
    const { dropped, settings } = this.#recordOf(Id);
    const names = dropped.filter((name) => name in settings);
    for (const name of names) {
      const fields = { container: Name.slice(1), network: name };
      try {
        await docker.api.send("POST", `/networks/${name}/connect`, { Container: Id, EndpointConfig: settings[name] });
        log.info(fields, "put back a network that Docker dropped from a container at a failed start");
        // A start may have failed again since, which the next check finds.
        const record = this.#recordOf(Id);
        this.#store(Id, { ...record, dropped: record.dropped.filter((other) => other !== name) });
      } catch (error) {
        if (!(error instanceof DockerRefusal)) throw error;
        log.info({ ...fields, reason: error.message }, "cannot put back a network that Docker dropped from a container");
        const record = this.#recordOf(Id);
        const { [name]: _, ...others } = record.settings;
        this.#store(Id, { ...record, settings: others });
      }
    }
    return names.length > 0;
  }
}
