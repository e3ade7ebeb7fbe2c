// Closes or stops the containers whose allowlists Weft can't apply, because they aren't on a Weft network.
//
//   Docker lists a container ─> its verdict (verdict.ts), which is stored ─> a running one is stopped, if it can't be closed
//   Docker's network store changes ─> the veths of the closed containers (places.ts) ─> the host's rules (nat/bridge-closures.ts)
//
// Docker doesn't wait for any of this, so a container can be open for a moment. To keep that short, the verdict is reached when the
// container is created, and the rules follow Docker's files instead of its events. They stay as they are while Docker can't be read.

import { isDeepStrictEqual } from "node:util";
import { systemTimers } from "../../base/clock.ts";
import { orNull } from "../../base/errors.ts";
import { ignore, type Job, job } from "../../base/jobs.ts";
import type { Diagnostic } from "../../diagnostics/diagnostic.ts";
import type { ClosedPort } from "../../nat/bridge-closures.ts";
import type { ContainerKernel } from "../../netns/container-kernel.ts";
import { AUDIT_LABEL } from "../../policy/audit.ts";
import type { Labels } from "../../projects/labels.ts";
import { PROJECT_LABEL } from "../../records/projects.ts";
import type { DockerContext } from "../host.ts";
import { sortLabels } from "../labels.ts";
import { endpointsOf, isRunning, type Listed, nameOf } from "../mirror/answers.ts";
import type { Snapshot } from "../mirror/mirror.ts";
import type { Closure } from "../records.ts";
import { originOfListed } from "../successions.ts";
import { hostEndsOf, placesOf } from "./places.ts";
import { closureWarning } from "./report.ts";
import { isOnWeft, listsAmong, verdictOn } from "./verdict.ts";

/** How often Weft looks for Docker, which starts its containers without a word to Weft. */
const SEARCH_MS = 250;

export interface ClosuresOptions extends DockerContext {
  readonly kernel: Pick<ContainerKernel, "links" | "namespaceInode" | "watchFile">;
}

export class Closures {
  readonly #context: ClosuresOptions;
  readonly #judging: Job = job("docker-allowlists", () => this.#context.docker.api.unlessStopping(() => this.#judgeAll()));
  /** A job of its own, because Docker only describes a container when its start is over. */
  readonly #inspecting: Job = job("docker-options", () => this.#inspectAll());
  readonly #closing: Job = job("docker-closures", () => this.#closeAll());
  /** By Docker's ids: the lists in the containers' `driver_opts`, which are valid for these endpoints. */
  readonly #options = new Map<string, { readonly endpoints: string; readonly lists: Closure["lists"] }>();
  readonly #labels = new WeakMap<Listed, Labels>();
  readonly #stopping = new Set<string>();
  /** Docker's ids of the containers for which the kernel has rules. */
  #closed: ReadonlySet<string> = new Set();
  #watched: { readonly path: string; readonly end: (() => void) | null } | null = null;
  #cancelSearch = ignore;

  constructor(context: ClosuresOptions) {
    this.#context = context;
    context.docker.listen({ changed: () => this.review() });
    this.review();
  }

  /** Call this when a verdict may have changed. */
  review(): void {
    for (const one of [this.#judging, this.#inspecting, this.#closing]) one.cause();
  }

  /** Reports whether one of the Compose project's containers is closed or stopped, or will be when it starts. */
  hasProject(name: string): boolean {
    const { docker, records } = this.#context;
    return (docker.snapshot?.containers ?? []).some(({ Id, Labels }) => Labels?.[PROJECT_LABEL] === name && records.closures.has(Id));
  }

  warnings(): Diagnostic[] {
    const { docker, records } = this.#context;
    return (docker.snapshot?.containers ?? []).flatMap((container) => {
      const closure = records.closures.get(container.Id);
      return closure === undefined ? [] : closureWarning(docker, container, closure, this.#closed.has(container.Id));
    });
  }

  async end(): Promise<void> {
    await Promise.all([this.#judging, this.#inspecting, this.#closing].map((one) => one.end()));
    this.#cancelSearch();
    this.#watch(null);
  }

  async #judgeAll(): Promise<void> {
    const { snapshot } = this.#context.docker;
    if (snapshot !== null) await Promise.all(snapshot.containers.map((one) => this.#judge(snapshot, one)));
  }

  async #judge(snapshot: Snapshot, container: Listed): Promise<void> {
    const { records } = this.#context;
    const before = records.closures.get(container.Id) ?? null;
    let closure: Closure | null = null;
    if (!isOnWeft(this.#context, snapshot, container)) {
      // Until Docker has told its options again, it keeps the lists that it had.
      const options = this.#optionsOf(container) ?? before?.lists.filter(({ network }) => network === undefined) ?? [];
      closure = verdictOn(this.#context, snapshot, container, { labels: await this.#labelsOf(container), options });
    }
    if (closure?.action === "stop" && isRunning(container)) void this.#stop(container);
    if (isDeepStrictEqual(closure, before)) return;
    const stored = records.setClosure(container.Id, closure);
    this.#closing.cause();
    await stored;
  }

  /** Returns none unless some are about allowlists. If Docker can't tell which are the image's, all count. */
  async #labelsOf(container: Listed): Promise<Labels> {
    const { docker, records } = this.#context;
    const { Id, Labels = null, ImageID = "", ImageManifestDescriptor = null } = container;
    let labels = this.#labels.get(container);
    if (labels === undefined && (listsAmong(Labels).length > 0 || Labels?.[AUDIT_LABEL])) {
      const described = { Name: nameOf(container), Image: ImageID, ImageManifestDescriptor, Config: { Labels } };
      const sorted = await sortLabels(docker.api, records, Id, described);
      labels = records.givenLabels(Id) === undefined ? Labels! : sorted.labels;
    }
    this.#labels.set(container, labels ?? {});
    return labels ?? {};
  }

  /** Undefined: they aren't known. */
  #optionsOf(container: Listed): Closure["lists"] | undefined {
    const known = this.#options.get(container.Id);
    return known?.endpoints === endpointsKey(container) ? known.lists : undefined;
  }

  /** Docker's list lacks the `driver_opts`. A host may have thousands of containers that have exited, so those are left out. */
  async #inspectAll(): Promise<void> {
    const { docker, host, records } = this.#context;
    const { snapshot } = docker;
    if (snapshot === null) return;
    const listed = new Set(snapshot.containers.map(({ Id }) => Id));
    for (const id of this.#options.keys()) if (!listed.has(id)) this.#options.delete(id);
    for (const container of snapshot.containers) {
      if (container.State === "exited" || this.#optionsOf(container) !== undefined) continue;
      if (isOnWeft(this.#context, snapshot, container) || host.grandfathering.predates("0.8.0", originOfListed(records, container)))
        continue;
      // After a failure, the next snapshot tries again.
      const answer = await docker.details(container.Id).catch(() => null);
      if (answer === null) continue;
      const lists = endpointsOf(answer).flatMap(({ DriverOpts }) => listsAmong(DriverOpts as Labels));
      this.#options.set(container.Id, { endpoints: endpointsKey(container), lists });
      this.#judging.cause();
    }
  }

  /** After a failure, the next snapshot tries again. */
  async #stop(container: Listed): Promise<void> {
    const { docker, log } = this.#context;
    if (this.#stopping.has(container.Id)) return;
    this.#stopping.add(container.Id);
    log.warn({ container: nameOf(container) }, "stopping a container, because Weft can't apply its allowlist on its network");
    await docker.api
      .send("POST", `/containers/${container.Id}/stop`)
      .catch(({ message }: Error) => log.warn({ container: nameOf(container), reason: message }, "cannot stop a container"));
    this.#stopping.delete(container.Id);
  }

  async #closeAll(): Promise<void> {
    const { host, docker, records } = this.#context;
    const wanted = [...records.closures].filter(([, { action }]) => action === "close");
    this.#cancelSearch();
    const found = await Promise.all(wanted.map(([id, closure]) => this.#portsOf(id, closure))).catch(() => null);
    if (this.#watch(wanted.length === 0 ? null : docker.files.storePath)) this.#closing.cause();
    if (found === null) {
      this.#cancelSearch = systemTimers.after(SEARCH_MS, this.#closing.cause);
      return;
    }
    const isApplied = await host.engines.closeBridgePorts(found.flat());
    this.#closed = new Set(wanted.flatMap(([id], at) => (isApplied && found[at]!.length > 0 ? id : [])));
  }

  async #portsOf(id: string, { lists }: Closure): Promise<ClosedPort[]> {
    const directions = lists.map(({ direction }) => direction);
    const ports: ClosedPort[] = [];
    for (const place of await placesOf(this.#context, id))
      for (const interfaceName of await hostEndsOf(this.#context.kernel, place))
        ports.push({ interfaceName, directions, addresses: place.addresses, published: place.published });
    return ports;
  }

  /** The store's path changes when dockerd restarts. Reports whether a change may have been missed. */
  #watch(path: string | null): boolean {
    if (path === (this.#watched?.path ?? null)) return false;
    this.#watched?.end?.();
    this.#watched = path === null ? null : { path, end: orNull(() => this.#context.kernel.watchFile(path, this.#closing.cause)) };
    return path !== null;
  }
}

const endpointsKey = (container: Listed): string => JSON.stringify(endpointsOf(container).map(({ EndpointID }) => EndpointID));
