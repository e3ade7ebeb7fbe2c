// ESP on the host's side: its sockets, which are opened for the first association that needs them (on a host that encrypts nothing, another
// program may use the port); the keys on their way to the worker; and the engine's events about keys and paths.
//
// The keys end with a worker, whether it dies or is replaced, and so does the record of how far each was used: sending with one of them
// again could repeat a nonce. So its associations are dropped, encrypted networks stop, and the listener has to get new keys.
import * as abi from "../../wasm/shared/abi.ts";
import { PADDED_NOTE_BYTES_MAX } from "../../wasm/shared/limits.ts";
import { ESP_UDP_PORT, HANDSHAKE_HYBRID_LENGTH } from "../../wasm/shared/protocol.ts";
import { unavailable } from "../base/errors.ts";
import type { SocketAddress } from "../net/socket-address.ts";
import { isStreamAddress, OWN_STREAM_ADDRESS } from "../net/stream-address.ts";
import { isIpv6 } from "../net/text.ts";
import { addressBytes, addressText, readAddress } from "./address-codec.ts";
import type { Captures } from "./capture/captures.ts";
import type { DeclaredMtus, EspEvent, EspListener, EspTransport } from "./datapath-api.ts";
import type { DatapathState } from "./datapath-state.ts";
import type { Delta } from "./desired/delta.ts";
import { ALGORITHM_NUMBERS } from "./esp-algorithms.ts";
import { EspStreams } from "./esp-streams.ts";
import type { HandshakeSender } from "./handshakes/envelope.ts";
import type { ExpectedSender, NoteDestination, PortHandover, ReceivedHandshake } from "./messages.ts";
import type { AssociationKey } from "./sync/table-sync.ts";
import { ASSOCIATION_INDEXES, type AssociationDeclaration, associations } from "./tables/associations.ts";
import { checkRange } from "./tables/checks.ts";
import { domains } from "./tables/domains.ts";
import { HOST_INDEXES } from "./tables/hosts.ts";
import { paths } from "./tables/paths.ts";
import type { HostPort } from "./tables/underlay-ports.ts";
import { vtepKey, vteps } from "./tables/vteps.ts";

interface OpenEspPort extends HostPort {
  /** Empty for the port of the TCP streams. */
  readonly fds: number[];
}

const STREAMS_PORT = "esp-tcp";

type PortUser = Pick<AssociationDeclaration, "peer" | "remote" | "udpPort">;

export class Esp {
  readonly streams: EspStreams;
  readonly #state: DatapathState;
  readonly #captures: Captures;
  readonly #ports = new Map<string, OpenEspPort>();
  /** By their peers. */
  readonly #senders = new Map<string, HandshakeSender>();
  #listener: EspListener | null = null;

  constructor(state: DatapathState, captures: Captures) {
    this.#state = state;
    this.#captures = captures;
    this.streams = new EspStreams(state, {
      isOpen: () => this.#ports.has(STREAMS_PORT),
      open: () => state.serially(() => this.hear(OWN_STREAM_ADDRESS, "udp")),
    });
  }

  onEvent(listener: EspListener): void {
    this.#listener = listener;
  }

  report(event: EspEvent): void {
    this.#listener?.(event);
  }

  /** Opens the ports that new associations need, before computing the rows that name them. */
  async open(delta: Delta): Promise<void> {
    await this.#openFor([...delta.of(associations).values()].flatMap(({ after }) => after ?? []));
  }

  /** Opens the port for a peer that has no associations yet. */
  async hear(peer: string, transport: EspTransport): Promise<void> {
    await this.#openFor([{ peer, udpPort: transport === "udp" ? ESP_UDP_PORT : null }]);
  }

  /** Sets or removes the sender whose handshakes are reported as the peer's. */
  async expectHandshakes(peer: string, given: HandshakeSender | null): Promise<void> {
    // A message to the worker copies the whole buffer behind a view, which may be Node's pool.
    const sender = given === null ? null : { id: given.id, macKey: Uint8Array.from(given.macKey) };
    if (sender === null) this.#senders.delete(peer);
    else this.#senders.set(peer, sender);
    // A worker that is starting has already read the senders, so this waits for it.
    await this.#state.serially(async () => {
      const client = this.#state.shards[0]?.client;
      await client?.request({ kind: "expectHandshakes", senders: [{ peer, sender }] }).catch((error: Error) => {
        if (!client.dead) throw error; // its successor gets all senders
      });
    });
  }

  /** The expected senders, for a new worker. */
  allSenders(): ExpectedSender[] {
    return [...this.#senders].map(([peer, sender]) => ({ peer, sender }));
  }

  /** Forgets the expected senders, for a stop. */
  forgetSenders(): void {
    this.#senders.clear();
  }

  /** Reports the handshakes that have passed the worker's filter, unless their sender was removed in the meantime. */
  takeHandshakes(handshakes: readonly ReceivedHandshake[]): void {
    for (const { peer, senderId, message, address, port } of handshakes) {
      if (this.#senders.get(peer)?.id !== senderId) continue;
      this.report({ kind: "handshake", peer, message, sender: addressText(address), senderPort: port });
    }
  }

  async #openFor(users: readonly PortUser[]): Promise<void> {
    const { cipher } = this.#state.firstShard.client;
    if (cipher.by === "none")
      throw unavailable(
        `encrypted networks are not available, because no cipher passes its test (${cipher.reason}): change datapath.crypto, or build Weft again`,
      );
    const opened: OpenEspPort[] = [];
    try {
      for (const user of users) {
        const port = this.#portFor(user);
        if (this.#ports.has(port.name) || opened.some(({ name }) => name === port.name)) continue;
        opened.push({ ...port, fds: port.name === STREAMS_PORT ? [] : [await this.#openSocket(port)] });
      }
      if (opened.length > 0) await this.#attach(opened);
    } catch (error) {
      await this.#state.io.close(opened.filter(({ name }) => !this.#ports.has(name)).flatMap(({ fds }) => fds));
      throw error;
    }
  }

  #openSocket({ address, framing }: HostPort): Promise<number> {
    const namespace = this.#state.requireSettings().options.underlayNamespacePath ?? null;
    return this.#state.io.openEsp(namespace, address, framing === "raw-esp" ? "raw" : "udp");
  }

  /** The port that an association sends from, or where its peer's packets are expected. */
  #portFor({ peer, remote = peer, udpPort }: PortUser): HostPort {
    const { addresses, vxlanPort } = this.#state.requireSettings();
    const isStream = isStreamAddress(remote);
    const address = isStream ? OWN_STREAM_ADDRESS : addresses.find((own) => isIpv6(own) === isIpv6(remote));
    if (address === undefined)
      throw unavailable(`the daemon has no underlay address of the address family of ${remote}; set one with --underlay-address`);
    const common = { address, udpPort: ESP_UDP_PORT, vxlanPort, sourcePorts: [ESP_UDP_PORT], errors: null };
    if (isStream) return { ...common, name: STREAMS_PORT, framing: "udp-esp" };
    return udpPort === null
      ? { ...common, name: `esp-raw/${address}`, framing: "raw-esp" }
      : { ...common, name: `esp/${address}`, framing: "udp-esp" };
  }

  async #attach(opened: readonly OpenEspPort[]): Promise<void> {
    const { rows, desired } = this.#state;
    rows.hostPorts.setEsp([...this.#ports.values(), ...opened]);
    try {
      const patch = rows.hostPatch(desired, this.#captures.selection);
      const attach = opened.map(({ name, fds, framing }): PortHandover => {
        const kind = framing === "raw-esp" ? "raw" : "udp";
        return { port: this.#state.portIndex(name), kind: name === STREAMS_PORT ? "streams" : kind, fds };
      });
      await this.#state.apply(patch, { release: [], attach });
    } catch (error) {
      rows.hostPorts.setEsp([...this.#ports.values()]);
      throw error;
    }
    for (const port of opened) this.#ports.set(port.name, port);
    if (opened.some(({ name }) => name === STREAMS_PORT)) this.streams.portOpened();
  }

  /** The keys of associations that the change adds and that already have indexes. */
  keys(delta: Delta): AssociationKey[] {
    return [...delta.of(associations).values()].flatMap(({ before, after }) => {
      return after === undefined || before?.key === after.key ? [] : [this.#keyOf(after)];
    });
  }

  /** The keys of all associations, for an engine that was replaced. */
  allKeys(): AssociationKey[] {
    return [...this.#state.desired.all(associations)].map((association) => this.#keyOf(association));
  }

  #keyOf({ id, algorithm, key }: AssociationDeclaration): AssociationKey {
    return { slot: this.#state.rows.indexes.of(ASSOCIATION_INDEXES).ensure(id), algorithm: ALGORITHM_NUMBERS[algorithm], key };
  }

  /** Reports the events that the engine has collected in ESP_EVENTS or UNKNOWN_SPIS. */
  takeEvents(events: Uint8Array): void {
    const view = new DataView(events.buffer, events.byteOffset, events.byteLength);
    for (let at = 8; at + abi.ESP_EVENT_HEADER_LENGTH <= events.length;) {
      const length = view.getUint32(at + abi.ESP_EVENT_BYTES, true);
      const start = at + abi.ESP_EVENT_HEADER_LENGTH;
      const event = this.#eventAt(view, at, events.slice(start, start + length));
      if (event !== null) this.report(event);
      at = start + ((length + 7) & ~7);
    }
  }

  /** Null if the event was only logged, or if its association is gone. */
  #eventAt(view: DataView, at: number, bytes: Uint8Array): EspEvent | null {
    const { desired, rows, log } = this.#state;
    const address = (field: number): string => addressText(readAddress(view, at + field));
    const sender = { sender: address(abi.ESP_EVENT_SENDER), senderPort: view.getUint16(at + abi.ESP_EVENT_PORT, true) };
    const kind = view.getUint32(at + abi.ESP_EVENT_KIND, true);
    if (kind === abi.ESP_EVENT_UNKNOWN_SPI) {
      return {
        kind: "unknown-spi",
        spi: view.getUint32(at + abi.ESP_EVENT_SPI, true),
        ...sender,
        local: address(abi.ESP_EVENT_LOCAL),
        datagram: bytes,
      };
    }
    if (kind === abi.ESP_EVENT_PATH_SUSPECTED) {
      // Otherwise the fast path would keep sending oversized packets until its flows expire.
      this.#state
        .serially(() => this.#state.fastPath.judgeAnew(null, async () => {}))
        .catch((error: Error) => log("debug", `cannot take back the flows of the fast path: ${error.message}`));
      return null;
    }
    const index = view.getUint16(at + abi.ESP_EVENT_SA, true);
    if (kind === abi.ESP_EVENT_PLAIN_PATH_MTU) {
      // The only event about unencrypted traffic: it concerns a VTEP.
      const peer = rows.indexes.of(HOST_INDEXES).nameOf(index);
      const bytes = sender.senderPort;
      log("warn", `${sender.sender} reports that the path to ${peer} carries unencrypted packets of at most ${bytes} bytes`, {
        peer,
        bytes,
      });
      return null;
    }
    const association = desired.get(associations, rows.indexes.of(ASSOCIATION_INDEXES).nameOf(index) ?? "");
    if (association === undefined || association.spi !== view.getUint32(at + abi.ESP_EVENT_SPI, true)) return null;
    switch (kind) {
      case abi.ESP_EVENT_FIRST_USE:
        return { kind: "first-use", association: association.id };
      case abi.ESP_EVENT_NEARLY_EXHAUSTED:
        return { kind: "nearly-exhausted", association: association.id };
      case abi.ESP_EVENT_MOVED:
        return { kind: "moved", association: association.id, ...sender };
      case abi.ESP_EVENT_TOLD:
        return { kind: "told", association: association.id, text: bytes, ...sender };
      case abi.ESP_EVENT_PATH_MTU:
        return { kind: "path-mtu", association: association.id, router: sender.sender, bytes: sender.senderPort };
      default:
        return null;
    }
  }

  /** `ownLinkBytes`: the MTU of this host's link. */
  declaredMtus(peer: string, ownLinkBytes: number): DeclaredMtus {
    const { desired } = this.#state;
    let networkBytes = 0;
    for (const { id, encrypted, mtuBytes } of desired.all(domains))
      if (encrypted === true && mtuBytes > networkBytes && desired.get(vteps, vtepKey(id, peer)) !== undefined) networkBytes = mtuBytes;
    return { networkBytes, linkBytes: Math.min(ownLinkBytes, desired.get(paths, peer)?.mtuBytes ?? ownLinkBytes) };
  }

  /** Sends a datagram of the tunnel itself to a peer. Returns false if the peer has no current association. */
  async probe(peer: string, what: "dummy" | "keepalive"): Promise<boolean> {
    const vtep = this.#state.rows.indexes.of(HOST_INDEXES).indexOf(peer);
    if (vtep === undefined) return false;
    const { client } = this.#state.firstShard;
    const { sent } = await client.request({ kind: "probe", vtep, what: what === "dummy" ? abi.PROBE_DUMMY : abi.PROBE_KEEPALIVE });
    return sent > 0;
  }

  /** Sends a note to a peer. Returns false if the peer has no current association, or if this host has no address of the place's family. */
  async tell(peer: string, text: Uint8Array, place: SocketAddress | undefined): Promise<boolean> {
    checkRange(text.length, 1, PADDED_NOTE_BYTES_MAX, "length of a note");
    if (place !== undefined) checkRange(place.port, 1, 65535, "UDP port");
    const vtep = this.#state.rows.indexes.of(HOST_INDEXES).indexOf(peer);
    const to = place === undefined ? null : await this.#destination(place);
    if (vtep === undefined || to === undefined) return false;
    const { sent } = await this.#state.firstShard.client.request({ kind: "tell", vtep, text, place: to });
    return sent > 0;
  }

  /** Sends a datagram unencrypted. Returns false if this host has no address of the place's family. */
  async sendHandshake(datagram: Uint8Array, place: SocketAddress): Promise<boolean> {
    checkRange(datagram.length, 1, HANDSHAKE_HYBRID_LENGTH, "length of a handshake message");
    checkRange(place.port, 0, 65535, "UDP port");
    const to = await this.#destination(place);
    if (to === undefined) return false;
    // A message to the worker copies the whole buffer behind a view, which may be Node's pool.
    const { sent } = await this.#state.firstShard.client.request({ kind: "sendHandshake", datagram: Uint8Array.from(datagram), place: to });
    return sent > 0;
  }

  /** Opens the port that leads to the place, if necessary. Returns undefined if this host has no address of that family. */
  async #destination({ address, port }: SocketAddress): Promise<NoteDestination | undefined> {
    const bytes = addressBytes(address);
    const { addresses } = this.#state.requireSettings();
    if (!isStreamAddress(address) && !addresses.some((own) => isIpv6(own) === isIpv6(address))) return undefined;
    const { name } = this.#portFor({ peer: address, udpPort: port === 0 ? null : port });
    // The rows name a port before the worker has its socket, so they can't show whether it is open.
    if (!this.#ports.has(name)) await this.#state.serially(() => this.hear(address, port === 0 ? "raw" : "udp"));
    return { port: this.#state.portIndex(name), address: bytes, udpPort: port };
  }

  /** Forgets the ports after their worker has ended. Returns their descriptors, which the caller closes. */
  forgetPorts(): number[] {
    const fds = [...this.#ports.values()].flatMap(({ fds }) => fds);
    this.#ports.clear();
    this.#state.rows.hostPorts.setEsp([]);
    return fds;
  }
}
