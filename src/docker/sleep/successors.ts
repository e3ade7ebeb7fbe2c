// Lets a new container take the place of a sleeping one. Updaters such as Watchtower replace a stopped container without starting the new
// one, so nothing would ever wake it.
//
//   a sleeper is removed ─> its place is kept ─> a container that never ran has its name, and asks for its service ─> a new placeholder
//
// The new container may be created before or after the removal, and under another name. A container that a user has stopped has no
// placeholder, so it leaves no place.

import { WeftError } from "../../base/errors.ts";
import type { SleeperPlace } from "../../controller/changes/sleep/placeholders.ts";
import { exclusive, KeyedLocks } from "../../controller/state/locks.ts";
import { command, type Diagnostic, diagnostic, remedy } from "../../diagnostics/diagnostic.ts";
import { canonicalAddress } from "../../net/address.ts";
import { isMadeByLabels, readOptions, SERVICE_LABEL, serviceNameOf, wantsOptions, wantsService } from "../../projects/labels.ts";
import type { PublishedPort, SandboxRecord } from "../../records/records.ts";
import type { DockerContext, DockerHost } from "../host.ts";
import { sortLabels } from "../labels.ts";
import type { Inspected } from "../mirror/answers.ts";
import { namesAddress } from "./engine-sleeper.ts";

/** As long as a service that labels made outlives its last member. */
const VACANT_MS = 5 * 60_000;

interface Vacancy {
  readonly place: SleeperPlace;
  readonly untilMs: number;
  /** Why the container that has the name now can't have the place. */
  refusal: string | null;
}

export interface SuccessorsOptions extends Pick<DockerContext, "docker" | "records"> {
  readonly sleep: DockerHost["sleep"];
  /** Called with the name of a container that has taken a place. */
  readonly taken: (name: string) => void;
}

export class Successors {
  readonly #options: SuccessorsOptions;
  /** By the container's name. */
  readonly #vacancies = new Map<string, Vacancy>();
  /** Containers that have taken a place and never run, by Docker's ids. */
  readonly #unstarted = new Set<string>();
  readonly #locks = new KeyedLocks();

  constructor(options: SuccessorsOptions) {
    this.#options = options;
  }

  /** Call this when a sleeping container and its placeholder have been removed. */
  async vacated(place: SleeperPlace): Promise<void> {
    const { name } = place;
    this.#vacancies.set(name, { place, untilMs: performance.now() + VACANT_MS, refusal: null });
    await this.#review(name);
  }

  /** Call this when containers have been created, renamed, started or removed, and from time to time. */
  async review(): Promise<void> {
    await Promise.all([...this.#vacancies.keys()].map((name) => this.#review(name)));
  }

  /** Call this when Weft starts the container, or when it is removed. */
  forget(container: string): void {
    this.#unstarted.delete(container);
  }

  /**
   * Call this when a container runs. One that somebody else has started is simply a new member, and its clients don't wait for the ports of
   * the old one, which it may not have.
   */
  async running(container: string, name: string, placeholderOf: () => SandboxRecord | undefined): Promise<void> {
    await this.#locks.run([exclusive(name)], async () => {
      this.#vacancies.delete(name);
      const placeholder = this.#unstarted.delete(container) ? placeholderOf() : undefined;
      if (placeholder !== undefined && placeholder.asleep!.wokenBy === undefined)
        await this.#options.sleep.removePlaceholder(placeholder.id);
    });
  }

  warnings(): Diagnostic[] {
    return [...this.#vacancies].flatMap(([name, { refusal: reason }]) => {
      if (reason === null) return [];
      const warn = diagnostic("container-not-wakeable", name);
      return warn`container ${name} has replaced a sleeping one, but clients can't wake it, because ${reason}: ${remedy`run ${command(`docker start ${name}`)}`}`;
    });
  }

  #review(name: string): Promise<void> {
    return this.#locks.run([exclusive(name)], async () => {
      const vacancy = this.#vacancies.get(name);
      if (vacancy === undefined) return;
      const isOver = vacancy.refusal === null && performance.now() > vacancy.untilMs;
      if ((isOver || (await this.#fill(name, vacancy))) && this.#vacancies.get(name) === vacancy) this.#vacancies.delete(name);
    });
  }

  /** Reports whether the place is no longer vacant, or gone with its service. */
  async #fill(name: string, vacancy: Vacancy): Promise<boolean> {
    const { docker, records, taken } = this.#options;
    const { place } = vacancy;
    const service = place.service();
    if (service === null) return true;
    const refuse = (reason: string | null): false => {
      vacancy.refusal = reason;
      return false;
    };
    const found = await docker.inspect(name);
    // Docker also takes the name for the start of an id.
    if (found?.Name !== `/${name}`) return refuse(null);
    if (found.State?.Status !== "created") return true;
    const asking = { engine: "docker" as const, name, labels: (await sortLabels(docker.api, records, found.Id, found)).labels };
    const isMember = wantsOptions(asking) && (wantsService(asking) || Boolean(asking.labels[SERVICE_LABEL]));
    if (!isMember || serviceNameOf(asking) !== service.name) return refuse(`its labels don't name service ${service.name}`);
    const maySleep = service.sleep !== undefined && (!isMadeByLabels(service) || "weft.sleep" in readOptions(asking.labels).texts);
    if (!maySleep) return refuse("its labels don't enable sleep");
    await docker.current();
    const own = docker.networksOf(found).map((id) => records.network(id)?.network);
    if (!place.networks.some(({ network }) => own.includes(network))) return refuse(`it isn't on any network of service ${service.name}`);
    try {
      const lent = place.lent.filter((port) => publishes(found, port));
      await place.take(
        found.Id,
        lent.map(({ isDefaultAddress: _, ...port }) => (namesAddress(found, port) ? port : { ...port, isDefaultAddress: true })),
      );
    } catch (error) {
      if (!(error instanceof WeftError)) throw error;
      return refuse(error.message);
    }
    this.#unstarted.add(found.Id);
    taken(name);
    return true;
  }
}

/** A port that the new container doesn't publish mustn't stay open. */
function publishes({ HostConfig }: Inspected, { protocol, hostAddress, hostPort, port, count }: PublishedPort): boolean {
  return Array.from({ length: count }, (_, n) => n).every((n) =>
    HostConfig?.PortBindings?.[`${port + n}/${protocol}`]?.some(
      ({ HostIp, HostPort }) =>
        Number(HostPort) === hostPort + n &&
        (HostIp ? canonicalAddress(HostIp) === hostAddress : [null, "0.0.0.0", "::"].includes(hostAddress)),
    ),
  );
}
