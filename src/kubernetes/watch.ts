// Follows a cluster's objects through its API server, and keeps those that Weft needs. Each kind is listed and then watched. When a watch
// ends for any reason, the next one starts, or a new list if the server no longer has that version.
//
// Kubernetes' own client isn't used: its informers have been seen to stop without an error, and the node would have kept outdated rules.
// Here, a watch is replaced if it is silent for longer than the server ever is.
import { backOff } from "../base/backoff.ts";
import { pause, type Timers } from "../base/clock.ts";
import type { Logger } from "../base/log.ts";
import { onAbort } from "../base/waiting.ts";
import type { Store } from "../store/store.ts";
import type { Access } from "./access.ts";
import { ApiRefusal, KubernetesClient, type WatchEvent } from "./client.ts";
import { KINDS, type Kind, type Kinds, type KubernetesObjects, keyOf, type PodObject, type PolicyObject, readObject } from "./objects.ts";
import { readPolicySpec } from "./policy-spec.ts";
import { StoredObjects } from "./stored.ts";

const PATHS: Readonly<Record<Kind, string>> = {
  nodes: "/api/v1/nodes",
  namespaces: "/api/v1/namespaces",
  pods: "/api/v1/pods",
  policies: "/apis/networking.k8s.io/v1/networkpolicies",
  services: "/api/v1/services",
  slices: "/apis/discovery.k8s.io/v1/endpointslices",
};
const GONE = 410;
/** The server ends a watch after this time or up to twice as long, so the watches of all nodes don't start together. */
const WATCH_SECONDS = 300;
/** The server sends a bookmark every minute. */
const SILENCE_MS = 150_000;
const [FIRST_RETRY_MS, LAST_RETRY_MS] = [500, 30_000];

export interface WatchOptions {
  readonly access: Access;
  /** A part of the host's store that nothing else uses. */
  readonly store: Store;
  readonly timers: Timers;
  readonly log: Logger;
  /** Called after changes of these kinds. Empty: `isConnected`, `failure` or `hasListedPolicies` has changed. */
  readonly changed: (kinds: ReadonlySet<Kind>) => void;
}

interface Progress {
  isListed: boolean;
  failure: string | null;
}

export class KubernetesWatch {
  /** For other requests, such as patches. */
  readonly client: KubernetesClient;
  readonly #options: WatchOptions;
  readonly #stored: StoredObjects;
  readonly #objects: { readonly [K in Kind]: Map<string, Kinds[K]> } = {
    nodes: new Map(),
    namespaces: new Map(),
    pods: new Map(),
    policies: new Map(),
    services: new Map(),
    slices: new Map(),
  };
  readonly #progress = new Map<Kind, Progress>(KINDS.map((kind) => [kind, { isListed: false, failure: null }]));
  readonly #waiting = new Set<() => void>();
  readonly #ending = new AbortController();
  #running: Promise<unknown> = Promise.resolve();
  #generation = 0;

  constructor(options: WatchOptions) {
    this.#options = options;
    this.client = new KubernetesClient(options.access);
    this.#stored = new StoredObjects(options.store, options.timers);
  }

  /** Reads what the last daemon stored. */
  async open(): Promise<void> {
    await this.#stored.read((kind, key, object) => void (this.#objects[kind] as Map<string, unknown>).set(key, object));
    this.#generation++;
  }

  start(): void {
    this.#running = Promise.all(KINDS.map((kind) => this.#follow(kind)));
  }

  async stop(): Promise<void> {
    this.#ending.abort();
    this.client.close();
    await this.#running;
    await this.#stored.close();
    for (const check of [...this.#waiting]) check();
  }

  /** Always the same maps, which change in place. */
  get objects(): KubernetesObjects {
    return this.#objects;
  }

  /** Grows with each change of the objects. */
  get generation(): number {
    return this.#generation;
  }

  /** Whether the objects match the API server's. */
  get isConnected(): boolean {
    return [...this.#progress.values()].every(({ isListed, failure }) => isListed && failure === null);
  }

  /** Whether the API server has listed the policies since this daemon started. */
  get hasListedPolicies(): boolean {
    return this.#progress.get("policies")!.isListed;
  }

  /** Why it isn't connected, with a remedy. Null as long as nothing has failed. */
  get failure(): string | null {
    return [...this.#progress.values()].find(({ failure }) => failure !== null)?.failure ?? null;
  }

  /** Waits until the pod and its namespace are known. `uid` "": any. Resolves to null if that takes too long. */
  async pod(namespace: string, name: string, uid: string, timeoutMs: number): Promise<PodObject | null> {
    const { pods, namespaces } = this.#objects;
    const find = (): PodObject | null => {
      const found = pods.get(`${namespace}/${name}`);
      return found !== undefined && (uid === "" || found.uid === uid) && namespaces.has(namespace) ? found : null;
    };
    const known = find();
    if (known !== null) return known;
    return await new Promise((resolve) => {
      const finish = (pod: PodObject | null): void => {
        cancel();
        this.#waiting.delete(check);
        resolve(pod);
      };
      const check = (): void => {
        const pod = find();
        if (pod !== null || this.#ending.signal.aborted) finish(pod);
      };
      const cancel = this.#options.timers.after(timeoutMs, () => finish(null));
      this.#waiting.add(check);
      check();
    });
  }

  async #follow(kind: Kind): Promise<void> {
    const { timers } = this.#options;
    const { signal } = this.#ending;
    let version: string | null = null;
    let failures = 0;
    while (!signal.aborted) {
      let hasHeard = false;
      try {
        if (version === null || (await this.#isAhead(kind, version))) version = await this.#list(kind);
        await this.#watch(kind, version, (last) => {
          hasHeard = true;
          version = last;
        });
        failures = 0;
      } catch (error) {
        if (signal.aborted) return;
        failures = hasHeard ? 1 : failures + 1;
        const isGone = error instanceof ApiRefusal && error.status === GONE;
        if (isGone) version = null;
        // A watch that is cut off or refused is followed by another watch or a list, so nothing was missed.
        if (failures > (isGone ? 2 : 1) || !this.#progress.get(kind)!.isListed)
          this.#report(kind, { ...this.#progress.get(kind)!, failure: (error as Error).message });
      }
      const longestMs = backOff(FIRST_RETRY_MS, LAST_RETRY_MS, failures);
      await pause(timers, longestMs * (0.5 + Math.random() / 2), signal);
    }
  }

  /**
   * Reports whether the server doesn't know the version yet, because its data were restored from an earlier copy. It would then send
   * nothing until it has caught up, without an error.
   */
  async #isAhead(kind: Kind, version: string): Promise<boolean> {
    return (await this.client.version(PATHS[kind], this.#ending.signal)) < Number(version);
  }

  async #list(kind: Kind): Promise<string> {
    const all = new Map<string, Kinds[Kind]>();
    let version = "";
    for await (const page of this.client.list(PATHS[kind], this.#ending.signal)) {
      version = page.version;
      for (const item of page.items) {
        const object = this.#read(kind, item);
        if (object !== null) all.set(keyOf(object), object);
      }
    }
    const gone = [...this.#objects[kind].keys()].filter((key) => !all.has(key));
    const hasChanged = [...gone.map((key) => this.#set(kind, key, null)), ...Array.from(all, ([key, one]) => this.#set(kind, key, one))];
    this.#connected(kind);
    if (hasChanged.includes(true)) this.#changed(kind);
    return version;
  }

  async #watch(kind: Kind, version: string, heard: (version: string) => void): Promise<void> {
    const { timers } = this.#options;
    const ending = new AbortController();
    const end = (): void => ending.abort();
    const detach = onAbort(this.#ending.signal, end);
    let cancel = (): void => {};
    const listen = (): void => {
      cancel();
      cancel = timers.after(SILENCE_MS, end);
    };
    listen();
    try {
      const options = {
        version,
        seconds: Math.round(WATCH_SECONDS * (1 + Math.random())),
        signal: ending.signal,
        heard: () => {
          listen();
          this.#connected(kind);
        },
      };
      await this.client.watch(PATHS[kind], options, (events) => {
        let hasChanged = false;
        for (const event of events) {
          if (event.type === "ERROR") throw refusalOf(event);
          const { metadata } = event.object as { metadata?: { resourceVersion?: string } };
          if (event.type !== "BOOKMARK") {
            const object = this.#read(kind, event.object);
            if (object !== null) hasChanged = this.#set(kind, keyOf(object), event.type === "DELETED" ? null : object) || hasChanged;
          }
          if (metadata?.resourceVersion) heard(metadata.resourceVersion);
        }
        if (hasChanged) this.#changed(kind);
      });
    } finally {
      cancel();
      detach();
    }
  }

  #read<K extends Kind>(kind: K, given: unknown): Kinds[K] | null {
    try {
      return readObject(kind, given);
    } catch (err) {
      this.#options.log.warn({ err, kind }, "ignoring a Kubernetes object that can't be read");
      return null;
    }
  }

  /** Returns whether this changes anything. */
  #set<K extends Kind>(kind: K, key: string, object: Kinds[K] | null): boolean {
    const all = this.#objects[kind] as Map<string, Kinds[K]>;
    const known = all.get(key);
    if (object === null ? known === undefined : known !== undefined && JSON.stringify(known) === JSON.stringify(object)) return false;
    if (object === null) all.delete(key);
    else all.set(key, object);
    this.#stored.change(kind, key, object);
    if (kind === "policies" && object !== null)
      for (const problem of readPolicySpec(object as PolicyObject).problems) this.#options.log.warn(problem);
    return true;
  }

  #changed(kind: Kind): void {
    this.#generation++;
    this.#options.changed(new Set([kind]));
    for (const check of [...this.#waiting]) check();
  }

  #connected(kind: Kind): void {
    this.#report(kind, { isListed: true, failure: null });
  }

  #report(kind: Kind, progress: Progress): void {
    const { isConnected, failure, hasListedPolicies } = this;
    this.#progress.set(kind, progress);
    if (isConnected === this.isConnected && failure === this.failure && hasListedPolicies === this.hasListedPolicies) return;
    this.#options.changed(new Set());
  }
}

function refusalOf({ object }: WatchEvent): ApiRefusal {
  const { code = 0, message = "no reason" } = object as { code?: number; message?: string };
  return new ApiRefusal(code, `the API server ended a watch: ${message}`);
}
