// TCP connections that were opened before the watching started. The data path only sees them with their next packet, which may take hours,
// for example in a pool of database connections. The sandboxes' kernels know them, and also those whose SYN gets no answer.
//
//   data path ─ reading ───────────────────────────> merge ─> reporter
//   kernels ─── look, a few sandboxes each time ───────┘ with the next reading, which has the active ones
import { threadsMs } from "../../base/clock.ts";
import type { Controller } from "../../controller/controller.ts";
import type { EndView } from "../../controller/views/ends.ts";
import type { WatchedChanges, WatchedConnection } from "../../datapath/datapath-api.ts";
import { PROTOCOL_NUMBERS } from "../../net/port-spec.ts";
import type { SocketAddress } from "../../net/socket-address.ts";

/** How long the kernel can take between two readings. For each sandbox, it searches the connections of all, which takes milliseconds. */
const LOOK_MS = 200;
/** How often to check whether silent connections are still open. */
const AGAIN_MS = 5000;
/** The data path's own numbers start at 1. */
const FIRST_NUMBER = 2 ** 40;

type OpenConnection = Awaited<ReturnType<Controller["networks"]["openConnections"]>>[number];

/** What the controller knows of sandboxes. */
interface Sandboxes {
  readonly networks: Pick<Controller["networks"], "ends" | "openConnections">;
}

interface Silent {
  connection: WatchedConnection;
  /** The sandbox whose kernel has it. */
  readonly sandbox: string;
  /** The client connected to a service. Its kernel doesn't know the member that answers. */
  readonly isToService: boolean;
  isTold: boolean;
}

const placeText = ({ address, port }: SocketAddress): string => `${address} ${port}`;
/** The same for both directions. */
const keyOf = (one: SocketAddress, other: SocketAddress): string => [placeText(one), placeText(other)].sort().join(" ");
const callOf = ({ client, server }: WatchedConnection): string => `${placeText(client)} ${server.port}`;
const calledOf = ({ server, vip }: WatchedConnection): SocketAddress => ({ address: vip ?? server.address, port: server.port });
const ended = (connection: WatchedConnection): WatchedConnection => ({ ...connection, hasEnded: true });

/** What the data path reports about a connection that was known as silent. It can only guess which side opened it. */
function woken(known: WatchedConnection, one: WatchedConnection): WatchedConnection {
  const isTurned = placeText(known.client) !== placeText(one.client);
  const turned = {
    ...{ client: one.server, clientBytes: one.serverBytes, clientPackets: one.serverPackets },
    ...{ server: one.client, serverBytes: one.clientBytes, serverPackets: one.clientPackets },
  };
  const isUnanswered = known.isUnanswered === true && one.serverPackets === 0;
  return { ...one, ...(isTurned ? turned : {}), ...(isUnanswered && { isUnanswered }), number: known.number, beganMs: known.beganMs };
}

class SilentConnections {
  readonly #controller: Sandboxes;
  readonly #silent = new Map<string, Silent>();
  /** Those that the data path has seen since, by its number. */
  readonly #woken = new Map<number, WatchedConnection>();
  /** Sandboxes whose kernel wasn't queried yet. Sandboxes that appear later have no older connection. Null: none was queried. */
  #waiting: Set<string> | null = null;
  /** The connections that the data path has, as long as such sandboxes exist. */
  readonly #known = new Set<string>();
  readonly #askedMs = new Map<string, number>();
  #next = FIRST_NUMBER;

  constructor(controller: Sandboxes) {
    this.#controller = controller;
  }

  /** Returns the reading with silent connections. They keep their numbers when the data path sees them. */
  merge(changes: WatchedChanges): WatchedChanges {
    const isComplete = this.#waiting?.size === 0;
    if (isComplete) this.#known.clear();
    if (isComplete && this.#silent.size === 0 && this.#woken.size === 0) return changes;
    const over: WatchedConnection[] = [];
    const connections = changes.connections.map((one) => {
      for (const key of [keyOf(one.client, one.server), keyOf(one.client, calledOf(one))]) {
        if (!isComplete) this.#known.add(key);
        const found = this.#silent.get(key);
        this.#silent.delete(key);
        if (found?.connection.isUnanswered) this.#woken.set(one.number, found.isTold ? found.connection : { ...one, isUnanswered: true });
        else if (!found?.isTold) continue;
        else if (one.isOlder && !found.isToService) this.#woken.set(one.number, found.connection);
        else over.push(ended(found.connection));
      }
      const known = this.#woken.get(one.number);
      if (one.hasEnded) this.#woken.delete(one.number);
      return known === undefined ? one : woken(known, one);
    });
    return { ...changes, connections: [...over, ...connections, ...this.#news(changes.atMs)] };
  }

  /** What was found or has ended since the last reading. */
  #news(atMs: number): WatchedConnection[] {
    this.#findMembers();
    return [...this.#silent].flatMap(([key, one]) => {
      if (one.connection.hasEnded) this.#silent.delete(key);
      else if (!one.isTold) one.connection = { ...one.connection, beganMs: atMs };
      const isNews = one.isTold === one.connection.hasEnded;
      one.isTold = true;
      return isNews ? one.connection : [];
    });
  }

  /** Merges a connection to a service with the same connection as seen by its member. */
  #findMembers(): void {
    const found = [...this.#silent].filter(([, { isTold }]) => !isTold);
    const calls = new Map(found.flatMap(([key, one]) => (one.isToService ? [[callOf(one.connection), { key, one }]] : [])));
    if (calls.size === 0) return;
    for (const [, one] of found) {
      const call = one.isToService ? undefined : calls.get(callOf(one.connection));
      if (call === undefined) continue;
      one.connection = { ...one.connection, vip: call.one.connection.server.address };
      this.#silent.delete(call.key);
    }
  }

  /** Asks the kernel about a few sandboxes. */
  async look(): Promise<void> {
    if (this.#waiting?.size === 0 && this.#silent.size === 0) return;
    const { networks } = this.#controller;
    const ends = networks.ends();
    const isHere = ({ id, host, kind }: EndView): boolean => id !== "" && host === "" && kind !== "service";
    this.#waiting ??= new Set(ends.filter(isHere).map(({ id }) => id));
    const startedMs = threadsMs();
    const isDue = (id: string): boolean => startedMs - this.#askedMs.get(id)! > AGAIN_MS;
    const again = new Set([...this.#silent.values()].map(({ sandbox }) => sandbox).filter(isDue));
    for (const id of [...this.#waiting, ...again]) {
      if (threadsMs() - startedMs > LOOK_MS) return;
      this.#take(id, ends, await networks.openConnections(id));
      this.#askedMs.set(id, threadsMs());
      this.#waiting.delete(id);
    }
  }

  #take(sandbox: string, ends: readonly EndView[], open: readonly OpenConnection[]): void {
    const own = new Map(ends.flatMap(({ id, network, address }) => (id === sandbox && network !== null ? [[address, network.id]] : [])));
    const services = new Set(ends.flatMap(({ kind, address }) => (kind === "service" ? address : [])));
    const stillOpen = new Set<string>();
    for (const { local, localPort, remote, remotePort, isCallers, isUnanswered } of open) {
      const domain = own.get(local);
      // Other connections stay inside the sandbox.
      if (domain === undefined || own.has(remote)) continue;
      // The engine may be holding the SYN for a member that wakes up.
      if (isUnanswered && services.has(remote)) continue;
      const [here, there] = [
        { address: local, port: localPort },
        { address: remote, port: remotePort },
      ];
      const key = keyOf(here, there);
      stillOpen.add(key);
      if (!this.#waiting!.has(sandbox) || this.#known.has(key) || this.#silent.has(key)) continue;
      const connection = {
        ...{ number: this.#next++, domain, protocol: PROTOCOL_NUMBERS.tcp, vip: null, beganMs: 0, isOlder: true, hasEnded: false },
        ...{ client: isCallers ? there : here, server: isCallers ? here : there },
        ...{ clientBytes: 0, clientPackets: 0, serverBytes: 0, serverPackets: 0 },
        ...(isUnanswered && { isUnanswered, isOlder: false, clientPackets: 1 }),
      };
      this.#silent.set(key, { connection, sandbox, isToService: services.has(remote), isTold: false });
    }
    for (const [key, one] of this.#silent) if (one.sandbox === sandbox && !stillOpen.has(key)) one.connection = ended(one.connection);
  }
}

/** Adds silent connections to the data path's readings. */
export async function* withSilent(readings: AsyncIterable<WatchedChanges>, controller: Sandboxes): AsyncGenerator<WatchedChanges> {
  const silent = new SilentConnections(controller);
  for await (const changes of readings) {
    yield silent.merge(changes);
    await silent.look();
  }
}
