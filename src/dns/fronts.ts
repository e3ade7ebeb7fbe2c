// Answers in front of Docker's resolver: a table in the container leads 127.0.0.11:53 to sockets of the daemon. There are two kinds.
//
//   passing     Weft adds its own names, and passes all else on (before-docker.ts). The kernel removes the table when both the daemon and
//               the DNS helper have ended, and then Docker answers again.
//   exclusive   For containers with an allowlist. If the host's resolver is on loopback, as systemd's is, Docker asks it from the host's
//               namespace, for any name. So the table also closes all other ports of 127.0.0.11, where Docker's resolver really listens. It
//               outlives the daemon and the helper, so without them the container has no DNS.
//
// The table has to be there before the container's program starts. Docker 28 has the namespace when the container joins a network, and
// waits for the answer. Earlier versions mount it later and tell nobody, so a thread waits for the mount.
import { close } from "node:fs";
import { CONTAINER_RESOLVER_ADDRESS, RESOLVER_ADDRESS } from "../net/resolver-addresses.ts";
import type { LoopbackOptions, LoopbackService, Native } from "../ports/native.ts";
import type { Id, SandboxRecord } from "../records/records.ts";
import { DockerResolver, type DockerResolverNative } from "./docker-resolver.ts";
import type { Serving } from "./server.ts";

/** The nftables table of an exclusive front. */
export const FRONT_TABLE = "weft_dns_only";
/** How long Docker may take from a container's joining to its namespace. After that, `open` catches up. */
const MOUNT_MS = 60_000;

export type FrontKind = "passing" | "exclusive";
export type FrontNative = DockerResolverNative &
  Pick<Native, "awaitLoopbackService" | "namespaceInode" | "openLoopbackService" | "removeLoopbackService">;
/** Serves a container's resolver, and takes ownership of the UDP and TCP sockets. `docker` null: the front is exclusive. */
type Serve = (sandbox: SandboxRecord, sockets: LoopbackService, docker: DockerResolver | null) => Serving;

interface Front {
  readonly kind: FrontKind;
  ready: Promise<void>;
  end: () => Promise<void>;
}

/** Closing the owner of a table waits for the kernel, which mustn't block the daemon. */
const closeOwner = (fd: number | undefined): Promise<void> => new Promise((done) => (fd === undefined ? done() : close(fd, () => done())));

export class Fronts {
  readonly #native: FrontNative;
  readonly #serve: Serve;
  readonly #fronts = new Map<Id, Front>();
  #tables = 0;

  constructor(native: FrontNative, serve: Serve) {
    this.#native = native;
    this.#serve = serve;
  }

  kindOf(id: Id): FrontKind | undefined {
    return this.#fronts.get(id)?.kind;
  }

  /** The same as `open` if the namespace exists. Otherwise it returns at once, and the rest happens as soon as it does. */
  async expect(sandbox: SandboxRecord, kind: FrontKind): Promise<void> {
    if (this.#native.namespaceInode(sandbox.namespacePath) !== null) await this.#open(sandbox, kind);
    else if (this.kindOf(sandbox.id) !== kind) {
      // `open` tries again, and reports a failure.
      this.#start(sandbox, kind, this.#native.awaitLoopbackService(this.#placeIn(sandbox, kind), MOUNT_MS)).catch(() => {});
    }
  }

  /** A running one of this kind stays. */
  async open(sandbox: SandboxRecord, kind: FrontKind): Promise<void> {
    // An earlier daemon may have left it.
    if (kind === "passing") await this.#native.removeLoopbackService(sandbox.namespacePath, FRONT_TABLE);
    await this.#open(sandbox, kind);
  }

  async #open(sandbox: SandboxRecord, kind: FrontKind): Promise<void> {
    await this.#fronts.get(sandbox.id)?.ready.catch(() => {});
    if (this.kindOf(sandbox.id) !== kind && this.#fronts.has(sandbox.id)) await this.close(sandbox, true);
    const front = this.#fronts.get(sandbox.id);
    await (front?.ready ?? this.#start(sandbox, kind, this.#native.openLoopbackService(this.#placeIn(sandbox, kind))));
  }

  #placeIn({ namespacePath: namespace }: SandboxRecord, kind: FrontKind): LoopbackOptions {
    const place = { namespace, address: RESOLVER_ADDRESS, port: 53 };
    if (kind === "exclusive") return { ...place, table: FRONT_TABLE, exclusive: true };
    // The previous table may still be there for a moment, and only its owner can touch it.
    return { ...place, table: `weft_names_${process.pid}_${this.#tables++}`, passing: CONTAINER_RESOLVER_ADDRESS };
  }

  #start(sandbox: SandboxRecord, kind: FrontKind, opening: Promise<LoopbackService>): Promise<void> {
    const { id, namespacePath } = sandbox;
    const front: Front = { kind, ready: Promise.resolve(), end: async () => {} };
    const isWanted = (): boolean => this.#fronts.get(id) === front;
    const serve = async (): Promise<void> => {
      const service = await opening;
      const docker = kind === "passing" ? new DockerResolver(this.#native, namespacePath) : null;
      const server = this.#serve(sandbox, service, docker);
      front.end = () => {
        server.close();
        docker?.close();
        return closeOwner(service.owner);
      };
      if (!isWanted()) await front.end();
    };
    void this.#fronts.get(id)?.end();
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
    const front = this.#fronts.get(id);
    this.#fronts.delete(id);
    // Docker waits for this call when it stops a container.
    void front?.end();
    if (exists && front?.kind !== "passing") await this.#native.removeLoopbackService(namespacePath, FRONT_TABLE);
  }

  /** The tables of exclusive ones remain. */
  stop(): void {
    for (const front of this.#fronts.values()) void front.end();
    this.#fronts.clear();
  }
}
