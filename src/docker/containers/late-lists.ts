// The allowlists of containers whose labels Weft couldn't read in Docker's files. Docker's API only answers once a container runs.
//
//   Join ─> closed ─> the program starts ─> the API describes the container ─┬─> open, with its lists or without any
//                                                                            └─> stays closed, where Join would have refused it
//
// A closed container has the lists `none`, and a table in its namespace drops what other drivers' networks would carry. Its packets are
// dropped silently and its DNS queries wait, so its first connections only take longer. The lists are stored, and outlast the daemon.
import { pause, systemTimers } from "../../base/clock.ts";
import { hasCode, invalidArgument } from "../../base/errors.ts";
import type { Phrase, Said } from "../../base/phrase.ts";
import { command, type Diagnostic, diagnostic, remedy, say } from "../../diagnostics/diagnostic.ts";
import type { OwnLists } from "../../policy/audit.ts";
import type { SandboxRecord } from "../../records/records.ts";
import type { Gateways } from "../gateway/gateways.ts";
import { startIn } from "../gateway/phases.ts";
import type { DockerContext } from "../host.ts";
import type { Connected } from "../mirror/answers.ts";
import { GATEWAY_BRIDGE } from "../mirror/files/container.ts";
import { containerLists, hasLists, type ListSources } from "./lists.ts";
import { LEARN_MS } from "./names.ts";

export const UNTIL_KNOWN: OwnLists = { egress: ["none"], ingress: ["none"] };

export interface LateListsOptions extends Pick<DockerContext, "host" | "records" | "log"> {
  readonly gateways: Pick<Gateways, "open">;
}

/** The maps are by the paths of containers' namespaces. */
export class LateLists {
  readonly #options: LateListsOptions;
  /** Why containers stay closed. */
  readonly #reasons = new Map<string, Said>();
  /** For open containers with lists: a network of another driver that leads outside. */
  readonly #otherWays = new Map<string, string>();
  /** Aborted for the DNS queries that wait, when their container opens. */
  readonly #openings = new Map<string, AbortController>();

  constructor(options: LateListsOptions) {
    this.#options = options;
  }

  #isClosed(path: string): boolean {
    return startIn(this.#options.records, path).awaitsLists;
  }

  /** See `EngineNames.awaitLists`. */
  wait({ namespacePath: path }: SandboxRecord): Promise<boolean> | null {
    if (!this.#isClosed(path)) return null;
    for (const other of this.#openings.keys()) if (!this.#isClosed(other)) this.#openings.delete(other);
    if (this.#openings.get(path)?.signal.aborted !== false) this.#openings.set(path, new AbortController());
    return pause(systemTimers, LEARN_MS, this.#openings.get(path)!.signal).then(() => !this.#isClosed(path));
  }

  /** Call this when Docker's API has failed for a while to describe the endpoint's container. */
  unanswered(endpoint: string, reason: string): void {
    const { joined, awaitsLists } = this.#options.records.endpoint(endpoint) ?? {};
    if (joined && awaitsLists)
      this.#reasons.set(
        joined,
        say`Weft can't read its allowlists in Docker's files, nor from Docker's API (${reason}): ${remedy`check that ${command("docker ps")} answers at the socket in Weft's setting docker.api`}`,
      );
  }

  /** Call this with each answer of Docker's API about a running container. */
  async apply({ id, namespacePath: path }: SandboxRecord, sources: ListSources, container: Connected): Promise<void> {
    const { host, records, gateways, log } = this.#options;
    const endpoints = records.endpointsIn(path).map(([, one]) => one);
    const isClosed = this.#isClosed(path);
    const way = this.#otherWay(path, container);
    if (way === undefined) this.#otherWays.delete(path);
    else this.#otherWays.set(path, way);
    let lists: OwnLists;
    try {
      lists = await containerLists(records, endpoints, sources);
      if (isClosed && hasLists(lists) && way !== undefined) throw invalidArgument(bypass(way));
    } catch (error) {
      if (!hasCode(error, "INVALID_ARGUMENT")) throw error;
      if (isClosed) this.#reasons.set(path, error);
      return;
    }
    if (!isClosed) {
      // A running container never stays without a list that Docker's API shows, however it was started.
      if (await host.containers.changeLists(id, (present) => ({ ...lists, ...present }))) await host.containers.refreshNames(id);
      return;
    }
    await host.containers.changeLists(id, () => lists);
    await gateways.open(path);
    for (const [endpoint, { awaitsLists: _, ...rest }] of records.endpointsIn(path)) await records.setEndpoint(endpoint, rest);
    this.#reasons.delete(path);
    this.#openings.get(path)?.abort();
    // The queries that have waited need the present resolver for their answers.
    pause(systemTimers, LEARN_MS)
      .then(() => host.containers.refreshNames(id))
      .catch(({ message }: Error) => log.warn({ reason: message }, "cannot unblock Docker's resolver in a container"));
  }

  /** Only Docker's files let Weft take the default route from such a network, and confine the container there. */
  #otherWay(path: string, { NetworkSettings }: Connected): string | undefined {
    const { records } = this.#options;
    if (records.endpointsIn(path).some(([, one]) => one.path === "shared")) return GATEWAY_BRIDGE;
    const others = Object.entries(NetworkSettings?.Networks ?? {}).filter(([, { NetworkID = "" }]) => !records.network(NetworkID));
    return others.find(([, { Gateway, IPv6Gateway }]) => Gateway || IPv6Gateway)?.[0];
  }

  warnings(): Diagnostic[] {
    const { host, records } = this.#options;
    for (const path of this.#reasons.keys()) if (!this.#isClosed(path)) this.#reasons.delete(path);
    for (const path of this.#otherWays.keys()) if (records.endpointsIn(path).length === 0) this.#otherWays.delete(path);
    if (this.#reasons.size + this.#otherWays.size === 0) return [];
    return host.sandboxes.list().flatMap(({ sandbox: { name, namespacePath: path, egress, ingress, foreign } }) => {
      const [reason, way] = [this.#reasons.get(path), this.#otherWays.get(path)];
      if (reason !== undefined) return diagnostic("container-closed", name)`container ${name} has no traffic: ${reason}`;
      // It was connected while it ran. Networks that Docker's files show have their own warning.
      const isBypassed = way !== undefined && foreign === undefined && (egress ?? ingress) !== undefined && !this.#isClosed(path);
      return isBypassed ? diagnostic("rules-bypassed", name)`container ${name}: ${bypass(way)}` : [];
    });
  }
}

const bypass = (network: string): Phrase =>
  say`Docker's network ${network} can carry its traffic past its allowlist, because Weft can't read Docker's files: ${remedy`connect it only to Weft's networks`}`;
