// Decides which connection of each host counts: the latest on which it follows this manager. Requests on an earlier connection may arrive
// late, and would undo what the host has done since, such as releasing an address and claiming it again.
//
// A host whose state directory was copied to another machine shares its identity with the copy. The two differ in the random numbers of
// their starts: while one is connected, the other is refused, and after a while it is treated as a copy for good.
//
// A host that lost its power or its address looks the same when it comes back, because its old connection still seems to be open. The
// manager therefore ends the old connection when another start first connects. A live process reconnects by itself.
//
// A host that knows that it may be a clone (../member/clone-check.ts) disturbs no connection, and waits until the other one has been gone
// for a while.
import { unavailable, WeftError } from "../../base/errors.ts";
import { placesOf } from "../node-places.ts";
import type { NodeId, NodeRow } from "../rows.ts";

interface Session {
  readonly id: string;
  /** Random numbers of the latest starts of the host's daemon, the newest last. Empty: unknown. */
  readonly starts: readonly string[];
  isOpen: boolean;
  endedMs?: number;
  /** Ends the connection. */
  readonly over: AbortController;
  /** Until when another connection of the same start is expected. Null: none is expected. */
  awaitedUntilMs: number | null;
}

/** How long a process may take to come back after its connection was ended. */
const RETURN_MS = 5000;
const COPY_MS = 20_000;
/** After this time, keepalives have ended the connection of a host that is gone. */
const ALIVE_MS = 30_000;
/** A host that has lost its manager may first wait in vain at another of the manager's addresses. */
const RECONNECT_MS = 20_000;

const isHeld = ({ isOpen, awaitedUntilMs }: Session, nowMs: number): boolean => (awaitedUntilMs === null ? isOpen : nowMs < awaitedUntilMs);

/** The error for a host that has another host's identity. */
export const copied = (name: string): WeftError =>
  new WeftError(
    "PERMISSION_DENIED",
    `this host has a copy of the state directory of host ${name}, which is in the cluster: run \`weft cluster leave --force\` on it, and join with a new token`,
  );

const connectedElsewhere = (name: string): WeftError =>
  unavailable(`another process with the identity of host ${name} is connected: this one keeps trying, unless it is a copy`);

export class Sessions {
  readonly #current = new Map<NodeId, Session>();
  /** When another start of a connected host first tried to follow. */
  readonly #refusedMs = new Map<string, number>();
  readonly #openedMs: number;

  constructor(nowMs = 0) {
    this.#openedMs = nowMs;
  }

  /** To be called before `begin` for a host that may be a clone. Throws as `begin` does, while the original may be running. */
  giveWay(node: NodeRow, starts: readonly string[], nowMs: number): void {
    const current = this.#current.get(node.id);
    const start = starts.at(-1) ?? "";
    if (current?.starts.at(-1) === start) return;
    if (current?.isOpen) {
      const sinceMs = this.#refusedMs.getOrInsert(start, nowMs);
      throw nowMs - sinceMs >= ALIVE_MS ? copied(node.name) : connectedElsewhere(node.name);
    }
    // An original that accepts connections would have answered the clone itself.
    if (placesOf(node).length === 0 && nowMs - (current?.endedMs ?? this.#openedMs) < RECONNECT_MS)
      throw unavailable(`host ${node.name} may still be running on another machine: this one keeps trying, unless it is a copy`);
  }

  /**
   * Throws UNAVAILABLE while another process with this identity is connected, and PERMISSION_DENIED once it is certain that this is a copy.
   * The signal aborts when the connection has to end.
   */
  begin({ id: node, name }: NodeRow, id: string, starts: readonly string[], nowMs: number): AbortSignal {
    const current = this.#current.get(node);
    const start = starts.at(-1) ?? "";
    const isOther =
      current !== undefined && isHeld(current, nowMs) && current.starts.length > 0 && start !== "" && current.starts.at(-1) !== start;
    if (!isOther) {
      this.#refusedMs.delete(start);
      const over = new AbortController();
      this.#current.set(node, { id, starts, isOpen: true, over, awaitedUntilMs: null });
      return over.signal;
    }
    // The request is late: the process that sent it has ended.
    if (current.starts.includes(start)) throw unavailable(`host ${name} has restarted since`);
    const sinceMs = this.#refusedMs.get(start) ?? nowMs;
    if (!this.#refusedMs.has(start) && current.awaitedUntilMs === null) {
      current.awaitedUntilMs = nowMs + RETURN_MS;
      current.over.abort();
    }
    this.#refusedMs.set(start, sinceMs);
    if (nowMs - sinceMs >= COPY_MS) throw copied(name);
    throw connectedElsewhere(name);
  }

  /** The connection has ended. */
  end(node: NodeId, id: string, nowMs = 0): void {
    const current = this.#current.get(node);
    if (current?.id !== id) return;
    current.isOpen = false;
    current.endedMs = nowMs;
  }

  /** Forgets the ended connections of hosts that are no longer members. */
  keepOnly(members: ReadonlyMap<NodeId, NodeRow>): void {
    for (const [node, { isOpen }] of this.#current) if (!isOpen && !members.has(node)) this.#current.delete(node);
  }

  /** Reports whether the host is connected. */
  isOpen(node: NodeId): boolean {
    return this.#current.get(node)?.isOpen === true;
  }

  /** Throws UNAVAILABLE if the host has started another session. */
  check(node: NodeId, id: string): void {
    const current = this.#current.get(node);
    if (current === undefined || current.id === id) return;
    throw unavailable("this request is out of date, because its host has connected again since: try again");
  }
}
