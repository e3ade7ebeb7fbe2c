// Answers in place of Docker's resolver, in containers with a list of what they can reach. If the host's resolver is on its loopback, as
// systemd's is, Docker asks it from the host's namespace, for any name and past every list.
//
// A table in the container leads 127.0.0.11:53 to sockets of the daemon, and closes all other ports of that address, where Docker's
// resolver really listens. The table outlives the daemon, so without a daemon the container has no DNS.
//
// The table has to be there before the container's program starts. Docker 28 has the namespace when the container joins a network, and
// waits for the answer. Earlier versions mount it later and tell nobody, so a thread waits for the mount.
import type { LoopbackOptions, LoopbackService, Native } from "../ports/native.ts";
import type { Id, SandboxRecord } from "../records/records.ts";
import { type Answering, ResolverServer } from "./server.ts";
import { RESOLVER_ADDRESS } from "./upstream.ts";

/** The nftables table in the container's namespace. */
export const FRONT_TABLE = "weft_dns_only";
/** How long Docker may take from a container's joining to its namespace. After that, `open` catches up. */
const MOUNT_MS = 60_000;

export type FrontNative = Pick<Native, "awaitLoopbackService" | "namespaceInode" | "openLoopbackService" | "removeLoopbackService">;

interface Front {
  ready: Promise<void>;
  server: ResolverServer | null;
}

const placeIn = ({ namespacePath: namespace }: SandboxRecord): LoopbackOptions => ({
  ...{ namespace, address: RESOLVER_ADDRESS, port: 53 },
  ...{ table: FRONT_TABLE, exclusive: true },
});

export class Fronts {
  readonly #native: FrontNative;
  readonly #resolverOf: (id: Id) => Answering;
  readonly #fronts = new Map<Id, Front>();

  constructor(native: FrontNative, resolverOf: (id: Id) => Answering) {
    this.#native = native;
    this.#resolverOf = resolverOf;
  }

  has(id: Id): boolean {
    return this.#fronts.has(id);
  }

  /** The same as `open` if the namespace exists. Otherwise it returns at once, and the rest happens as soon as it does. */
  async expect(sandbox: SandboxRecord): Promise<void> {
    if (this.#native.namespaceInode(sandbox.namespacePath) !== null) await this.open(sandbox);
    // `open` tries again, and reports a failure.
    else if (!this.has(sandbox.id)) this.#start(sandbox.id, this.#native.awaitLoopbackService(placeIn(sandbox), MOUNT_MS)).catch(() => {});
  }

  /** A running one stays. */
  async open(sandbox: SandboxRecord): Promise<void> {
    const { id } = sandbox;
    await this.#fronts.get(id)?.ready.catch(() => {});
    await (this.#fronts.get(id)?.ready ?? this.#start(id, this.#native.openLoopbackService(placeIn(sandbox))));
  }

  #start(id: Id, opening: Promise<LoopbackService>): Promise<void> {
    const front: Front = { ready: Promise.resolve(), server: null };
    const isWanted = (): boolean => this.#fronts.get(id) === front;
    const serve = async (): Promise<void> => {
      front.server = await ResolverServer.start(this.#resolverOf(id), await opening);
      if (!isWanted()) front.server.close();
    };
    this.#fronts.set(id, front);
    front.ready = serve().catch((error) => {
      if (isWanted()) this.#fronts.delete(id);
      throw error;
    });
    return front.ready;
  }

  /** `namespaceStays`: Docker answers again. That also removes the table of an earlier daemon. */
  async close({ id, namespacePath }: SandboxRecord, namespaceStays: boolean): Promise<void> {
    const exists = namespaceStays && this.#native.namespaceInode(namespacePath) !== null;
    if (exists) await this.#fronts.get(id)?.ready.catch(() => {});
    this.#fronts.get(id)?.server?.close();
    this.#fronts.delete(id);
    if (exists) await this.#native.removeLoopbackService(namespacePath, FRONT_TABLE);
  }

  /** The tables remain. */
  stop(): void {
    for (const { server } of this.#fronts.values()) server?.close();
    this.#fronts.clear();
  }
}
