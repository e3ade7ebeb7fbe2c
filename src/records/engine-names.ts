// What a container's engine knows about names, for containers in which Weft answers instead of the engine's own resolver. It isn't stored:
// the engine has it. src/docker provides it, and src/dns uses it.
import type { DnsSettings, EndpointRecord, SandboxRecord } from "./records.ts";

export interface Neighbour extends Pick<EndpointRecord, "name" | "aliases" | "ipv4" | "ipv6"> {
  /** The engine's id of the container. */
  readonly id: string;
  readonly hostname: string;
  /** Its Compose project. */
  readonly project?: string;
}

export interface EngineNetwork {
  /** The engine's name for it. */
  readonly name: string;
  /** Its containers on this host. */
  readonly neighbours: readonly Neighbour[];
  /** The names and aliases of its stopped containers on this host. Absent: there are none. */
  readonly stopped?: readonly string[];
  /** The same for all its containers on this host, also those that have yet to start. Undefined: Docker hasn't told them yet. */
  readonly allNames?: readonly string[] | undefined;
  /** Those of the container that asks. */
  readonly links: EndpointRecord["links"];
}

export interface EngineView {
  /** The container's networks that have names, whatever their driver is. */
  readonly networks: readonly EngineNetwork[];
  readonly dns: DnsSettings;
  /** Whether a network of another driver connects it with the outside, past Weft's lists. */
  readonly hasOtherEgress: boolean;
  /** Whether the aliases of a neighbour on such a network are still unknown. */
  readonly isPartial?: boolean;
}

export interface EngineNames {
  /** The last answer of the engine. Undefined: there is none. */
  known(sandbox: SandboxRecord): EngineView | undefined;
  /** Asks the engine if something may have changed. Never rejects, and takes at most two seconds. Null: there is nothing to wait for. */
  learn(sandbox: SandboxRecord): Promise<void> | null;
  /** The same for neighbours that are starting: it waits until they have their names and services. */
  awaitNeighbours(sandbox: SandboxRecord): Promise<void> | null;
  /** The same for the container's own allowlists. Resolves to whether they are known by then. */
  awaitLists(sandbox: SandboxRecord): Promise<boolean> | null;
}
