// The key service's twin: remembers which peers have secrets, and gives figures that a test sets. `stored` outlives a restart.
import { KeyedInputs } from "../../../src/base/tracked.ts";
import type { HandshakeKind } from "../../../src/datapath/handshakes/envelope.ts";
import type {
  AssociationView,
  KeyedPeer,
  KeyService,
  PeerAbility,
  PeerPath,
  PeerSecret,
  PeerTraffic,
  ProbedMtu,
  RelayedPair,
} from "../../../src/keys/key-service.ts";

export interface StoredSecret {
  readonly vxlanPort: number;
  readonly secret: PeerSecret;
}

export class MemoryKeys implements KeyService {
  readonly stored: Map<string, StoredSecret>;
  associations: AssociationView[] = [];
  rotations = 0;
  /** Called before each change; throws to make it fail. */
  onChange: () => void = () => {};
  /** Thrown by the next call that makes a change. */
  failNext: Error | undefined;
  /** Where peers receive ESP in UDP; null: at their own addresses. */
  remote: { readonly address: string; readonly port: number } | null = null;

  /** When their keys came into use. */
  since = "2026-01-31T12:00:00.000Z";
  heard = true;
  /** The kind that has made the keys of peers with a seed. Null: they have none. */
  handshake: HandshakeKind | null = "classic";
  /** Whether peers complete the handshake of a rotation. */
  answers = true;
  traffic: PeerTraffic = { heardAt: null, sentSince: 0 };

  /** What the cluster reported about the peers. */
  abilities: ReadonlyMap<string, PeerAbility> = new Map();
  /** What this host relays. */
  pairs: readonly RelayedPair[] = [];
  readonly #inputs = new KeyedInputs<string>();
  /** What probes have found, by the peer's address. */
  readonly mtus = new Map<string, ProbedMtu>();
  readonly #paths = new Map<string, PeerPath>();
  readonly #listeners: (() => void)[] = [];

  constructor(stored: Map<string, StoredSecret> = new Map()) {
    this.stored = stored;
  }

  async start(): Promise<void> {}
  async stop(): Promise<void> {}

  async setPeer(address: string, vxlanPort: number, secret: PeerSecret): Promise<void> {
    this.#fail();
    this.stored.set(address, { vxlanPort, secret });
    this.#inputs.changed(address);
  }

  async removePeer(address: string): Promise<void> {
    this.#fail();
    this.stored.delete(address);
    this.#inputs.changed(address);
  }

  async greet(): Promise<readonly string[]> {
    return [];
  }

  hasPeer(address: string): boolean {
    this.#inputs.read(address);
    return this.stored.has(address);
  }

  peers(): readonly KeyedPeer[] {
    return [...this.stored].sort().map(([address, { secret, vxlanPort }]) => {
      const transport = secret.kind === "seed" ? secret.transport : secret.out.transport;
      return {
        address,
        kind: secret.kind,
        ...(secret.kind === "seed" && this.handshake !== null && { handshake: this.handshake }),
        transport,
        ...(secret.kind === "seed" && { localId: secret.localId, peerId: secret.peerId }),
        vxlanPort,
        index: secret.kind === "seed" ? 7 + (this.answers ? this.rotations : 0) : null,
        since: this.since,
        heard: this.heard,
        ...this.traffic,
        remote: transport === "raw" ? null : (this.remote ?? { address, port: 4500 }),
        path: this.#paths.get(address) ?? { kind: "direct", roundTripMs: null },
        ...(this.mtus.has(address) && { mtu: this.mtus.get(address)! }),
      };
    });
  }

  async setAbilities(abilities: ReadonlyMap<string, PeerAbility>): Promise<void> {
    this.abilities = abilities;
  }

  onPath(listener: () => void): void {
    this.#listeners.push(listener);
  }

  /** Changes the path for the peer's traffic. */
  take(address: string, path: PeerPath): void {
    this.#paths.set(address, path);
    for (const listener of this.#listeners) listener();
  }

  async relayed(): Promise<readonly RelayedPair[]> {
    return this.pairs;
  }

  async rotate(): Promise<void> {
    this.#fail();
    this.rotations++;
  }

  async list(): Promise<readonly AssociationView[]> {
    return this.associations;
  }

  #fail(): void {
    this.onChange();
    const failure = this.failNext;
    this.failNext = undefined;
    if (failure !== undefined) throw failure;
  }
}
