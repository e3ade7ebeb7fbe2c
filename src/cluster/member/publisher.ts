// Publishes what this host has on the cluster's networks. The host's own store decides what that is, and the rows follow it.
//
//   a change of the store or of a service's member ─> the rows that differ from those published before
//   a new manager, a failure, now and then ─> all rows, which the manager compares with those it has
import { isDeepStrictEqual } from "node:util";
import { WeftError } from "../../base/errors.ts";
import { type Doubtful, toldDoubts } from "../../records/doubtful.ts";
import { ipv6Of } from "../../records/ipv6.ts";
import type { PolicyRecord } from "../../records/policies.ts";
import { composeNamesOf } from "../../records/projects.ts";
import type { Id } from "../../records/records.ts";
import { isProgram } from "../../records/roles.ts";
import { ENDPOINT_PREFIX, NETWORK_PREFIX, SANDBOX_PREFIX } from "../../store/keys.ts";
import type { Store } from "../../store/store.ts";
import type { ManagerLink, NetworkAddress } from "../protocol.ts";
import type { EndpointRow, NodeId } from "../rows.ts";
import type { ClusterHost, OwnEndpoint } from "../view.ts";
import type { ClusterPools } from "./pools.ts";

export interface PublisherOptions {
  readonly node: NodeId;
  readonly host: ClusterHost;
  readonly pools: ClusterPools;
  readonly call: <T>(request: (link: ManagerLink) => Promise<T>) => Promise<T>;
  readonly policiesOf: (network: Id) => readonly PolicyRecord[] | undefined;
  readonly failed: (error: Error) => void;
}

interface Published extends OwnEndpoint {
  readonly row: EndpointRow;
}

/** So many calls can be in progress. Changes in the meantime are collected for the next one. */
const CALLS_MAX = 4;

export class Publisher {
  readonly #options: PublisherOptions;
  #published = new Map<Id, Published>();
  #isComplete = false;
  /** The networks on which rows may have changed. */
  #due: Set<Id> | "all" | null = null;
  /** The endpoints in each call that is in progress. Their next changes wait for its end, because calls may overtake each other. */
  readonly #calls = new Map<Promise<void>, ReadonlySet<Id>>();
  /** Whether a change is waiting for the end of a call. */
  #isHeldBack = false;
  #running: Promise<void> | null = null;
  /** Makes `#run` check again. */
  #wake = (): void => {};
  #isEnded = false;
  /** Why the managers refuse part of what this host has; null: they don't. */
  lastError: Error | null = null;

  constructor(options: PublisherOptions) {
    this.#options = options;
  }

  /** Publishes each change of this host's store. Returns a function that stops this. */
  follow(store: Pick<Store, "watch">): () => void {
    const stops = [
      ...[ENDPOINT_PREFIX, SANDBOX_PREFIX].map((prefix) => store.watch(prefix, () => void this.changed())),
      store.watch(NETWORK_PREFIX, (changes) => void this.changed(changes.map(({ key }) => key.slice(NETWORK_PREFIX.length)))),
    ];
    return () => {
      for (const stop of stops) stop();
    };
  }

  /** Rows may have changed, on these networks or on any. Resolves when the manager has the differences. Never rejects. */
  changed(networks?: readonly Id[]): Promise<void> {
    this.#due = networks === undefined || this.#due === "all" ? "all" : new Set([...(this.#due ?? []), ...networks]);
    this.#wake();
    this.#running ??= this.#run().finally(() => {
      this.#running = null;
    });
    return this.#running;
  }

  /** Publishes everything, because the manager may have something else. */
  all(): Promise<void> {
    this.#isComplete = false;
    return this.changed();
  }

  /** The same with the next change. */
  doubt(): void {
    this.#isComplete = false;
  }

  async end(): Promise<void> {
    this.#isEnded = true;
    await this.#running;
  }

  async #run(): Promise<void> {
    for (;;) {
      const due = this.#due;
      if (due !== null && !this.#isEnded) {
        this.#due = null;
        if (this.#isComplete) this.#publishChanges(due === "all" ? undefined : due);
        else await this.#attempt(() => this.#publishAll());
      } else if (this.#calls.size > 0) {
        await new Promise<void>((resolve) => {
          this.#wake = resolve;
        });
      } else return;
    }
  }

  async #attempt(publish: () => Promise<void>): Promise<void> {
    try {
      await publish();
      this.lastError = null;
    } catch (error) {
      if (error instanceof WeftError && error.code !== "UNAVAILABLE") this.lastError = error;
      // The next session publishes everything.
      this.#isComplete = false;
      this.#isHeldBack = false;
      this.#options.failed(error as Error);
    }
  }

  /** The current rows. Rows of unchanged records are reused. */
  #rows(networks?: ReadonlySet<Id>): Map<Id, Published> {
    const { node, host, policiesOf } = this.#options;
    const rows = new Map<Id, Published>();
    for (const own of host.ownEndpoints(networks)) {
      const before = this.#published.get(own.endpoint.id);
      const doubtful = toldDoubts(policiesOf(own.endpoint.networkId), own.sandbox.doubtful);
      const isSame =
        before?.endpoint === own.endpoint &&
        before.sandbox === own.sandbox &&
        before.hasEnded === own.hasEnded &&
        isDeepStrictEqual(before.labels, own.labels) &&
        isDeepStrictEqual(before.row.doubtful, doubtful) &&
        isDeepStrictEqual(before.member, own.member);
      rows.set(own.endpoint.id, isSame ? before : { ...own, row: endpointRow(node, own, doubtful) });
    }
    return rows;
  }

  async #publishAll(): Promise<void> {
    const { host, pools, call } = this.#options;
    await Promise.all(this.#calls.keys());
    await pools.publishing(async (held) => {
      const rows = this.#rows();
      const addresses = new Map<string, NetworkAddress>();
      for (const one of [...host.ownAddresses(), ...held]) addresses.set(`${one.networkId} ${one.address}`, one);
      const endpoints = [...rows.values()].map(({ row }) => row);
      await call((link) => link.publish({ endpoints, removed: [], complete: true, addresses: [...addresses.values()] }));
      this.#published = rows;
      this.#isComplete = true;
    });
  }

  #publishChanges(networks?: ReadonlySet<Id>): void {
    const rows = this.#rows(networks);
    const before = new Map<Id, Published>();
    for (const one of this.#published.values()) if (networks?.has(one.row.networkId) ?? true) before.set(one.row.id, one);
    const busy = new Set([...this.#calls.values()].flatMap((ids) => [...ids]));
    const ids = new Set<Id>();
    for (const id of new Set([...before.keys(), ...rows.keys()])) {
      const [old, own] = [before.get(id), rows.get(id)];
      const isChanged = old?.row !== own?.row && JSON.stringify(old?.row) !== JSON.stringify(own?.row);
      if (isChanged && (busy.has(id) || this.#calls.size >= CALLS_MAX)) {
        this.#isHeldBack = true;
        continue;
      }
      if (isChanged) ids.add(id);
      if (own === undefined) this.#published.delete(id);
      else this.#published.set(id, own);
    }
    if (ids.size === 0) return;
    const endpoints = [...ids].flatMap((id) => rows.get(id)?.row ?? []);
    const removed = [...ids].flatMap((id) => (rows.has(id) ? [] : [{ networkId: before.get(id)!.row.networkId, id }]));
    const call = this.#attempt(() =>
      this.#options.call((link) => link.publish({ endpoints, removed, complete: false, addresses: [] })),
    ).finally(() => {
      this.#calls.delete(call);
      if (this.#isHeldBack) this.#due = "all";
      this.#isHeldBack = false;
      this.#wake();
    });
    this.#calls.set(call, ids);
  }
}

function endpointRow(node: NodeId, { endpoint, sandbox, hasEnded = false, labels, member }: OwnEndpoint, doubtful?: Doubtful): EndpointRow {
  // Null would say that it lacks the label, for which a policy may admit it.
  const sure = Object.entries(labels ?? {}).filter(([key, value]) => value !== null || !Object.hasOwn(sandbox.doubtful?.labels ?? {}, key));
  const { id, networkId, name, aliases, mac, ipv4, requested } = endpoint;
  return {
    ...{ id, networkId, node, name, sandboxId: sandbox.id, hostname: sandbox.hostname, aliases: [...aliases] },
    ...{ mac, ipv4, ipv6: ipv6Of(sandbox, endpoint), linkLocal: [...requested.linkLocal] },
    serves: [
      ...sandbox.exposed.map(({ protocol, ports: { first, last } }) => ({ protocol, first, last })),
      ...sandbox.ports.map(({ protocol, port, count }) => ({ protocol, first: port, last: port + count - 1 })),
    ],
    ...(hasEnded ? { hasEnded } : {}),
    ...(isProgram(sandbox) ? { isProgram: true } : {}),
    ...(sure.length === 0 ? {} : { labels: Object.fromEntries(sure) }),
    ...(doubtful === undefined ? {} : { doubtful }),
    ...composeNamesOf({ labels: {}, ...sandbox }),
    ...(member === null ? {} : { member }),
  };
}
