// Locks by key, shared or exclusive. Operations on the same object run one after the other; others don't wait.
//
// An operation takes all its keys in one call, which sorts them, so two operations can't deadlock. Each lock serves its waiters in order:
// otherwise a steady stream of shared holders could make an exclusive waiter wait forever.
import type { NetworkRecord, SandboxRecord, ServiceRecord } from "../../records/records.ts";

export interface LockRequest {
  readonly key: string;
  readonly mode: "shared" | "exclusive";
}

export const shared = (key: string): LockRequest => ({ key, mode: "shared" });
export const exclusive = (key: string): LockRequest => ({ key, mode: "exclusive" });

interface Waiter {
  readonly mode: LockRequest["mode"];
  readonly resume: () => void;
}

interface Lock {
  shared: number;
  exclusive: boolean;
  readonly waiters: Waiter[];
}

export class KeyedLocks {
  readonly #locks = new Map<string, Lock>();

  /** How many keys are held. */
  get size(): number {
    return this.#locks.size;
  }

  /** Runs `work` while holding all keys. A key that is requested twice is held exclusively if either request asks for that. */
  async run<T>(requests: readonly LockRequest[], work: () => Promise<T>): Promise<T> {
    const modes = new Map<string, LockRequest["mode"]>();
    for (const { key, mode } of requests) modes.set(key, modes.get(key) === "exclusive" ? "exclusive" : mode);
    const held = [...modes].sort(([a], [b]) => (a < b ? -1 : 1));
    for (const [key, mode] of held) await this.#acquire(key, mode);
    try {
      return await work();
    } finally {
      for (const [key, mode] of held.reverse()) this.#release(key, mode);
    }
  }

  #acquire(key: string, mode: LockRequest["mode"]): Promise<void> | undefined {
    const lock = this.#locks.getOrInsert(key, { shared: 0, exclusive: false, waiters: [] });
    if (lock.waiters.length === 0 && admits(lock, mode)) {
      enter(lock, mode);
      return undefined;
    }
    const { waiters } = lock;
    return new Promise((resume) => waiters.push({ mode, resume }));
  }

  #release(key: string, mode: LockRequest["mode"]): void {
    const lock = this.#locks.get(key)!;
    if (mode === "shared") lock.shared--;
    else lock.exclusive = false;
    while (lock.waiters.length > 0 && admits(lock, lock.waiters[0]!.mode)) {
      const next = lock.waiters.shift()!;
      enter(lock, next.mode);
      next.resume();
    }
    if (lock.shared === 0 && !lock.exclusive) this.#locks.delete(key);
  }
}

const admits = (lock: Lock, mode: LockRequest["mode"]): boolean => !lock.exclusive && (mode === "shared" || lock.shared === 0);

function enter(lock: Lock, mode: LockRequest["mode"]): void {
  if (mode === "shared") lock.shared++;
  else lock.exclusive = true;
}

/**
 * Sorts after all other keys. So nothing waits for another lock while it holds this one, and the holder of others may take it later. They
 * can be held for a minute, by a sandbox that waits for a DHCP server.
 */
export const PORTS_LOCK = "~published-ports";

/** Held by operations that add or remove a network, or that change what all networks declare. */
export const NETWORKS_LOCK = "networks";

/** Held while services follow the labels of containers. Holders of other locks never wait for it. */
export const LABELS_LOCK = "labels";

export const networkLock = (network: Pick<NetworkRecord, "id">): string => `network/${network.id}`;

export const sandboxLock = (sandbox: Pick<SandboxRecord, "id">): string => `sandbox/${sandbox.id}`;

/** Held exclusively to change a service, and shared to create a member of it. */
export const serviceLock = ({ id }: Pick<ServiceRecord, "id">): string => `service/${id}`;
