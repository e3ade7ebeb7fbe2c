// The descriptors that a shard polls, by port. They belong to the main thread, and the poller has duplicates, so a released port is
// reported with the main thread's descriptor numbers. The framing of each port is kept for trap-file.ts.
import { PORT_ESP, PORT_KIND, PORT_LENGTH, PORT_UDP_PORT } from "../../../wasm/shared/abi.ts";
import { PORTS } from "../../../wasm/shared/layout.ts";
import type { Poller } from "../../ports/native.ts";
import type { Views } from "../memory.ts";
import type { PortHandover } from "../messages.ts";
import type { PortFraming } from "./trap-file.ts";

export class ShardPorts {
  /** The port for ESP in TCP streams, which the poller doesn't know. Null: no stream was needed yet. */
  streams: number | null = null;
  readonly #poller: Poller;
  readonly #views: Views;
  readonly #framings = new Map<number, PortFraming>();
  readonly #handovers = new Map<number, PortHandover>();
  /** Ports on which ESP may arrive: its own, and those of other workers. */
  readonly #encrypted = new Set<number>();

  constructor(poller: Poller, views: Views) {
    this.#poller = poller;
    this.#views = views;
  }

  get framings(): ReadonlyMap<number, PortFraming> {
    return this.#framings;
  }

  /** Whether received datagrams may have to be decrypted. */
  get haveEsp(): boolean {
    return this.#encrypted.size > 0;
  }

  /** Passes the descriptors to the poller, all or none. Returns the reason if it refuses one. */
  attach(handovers: readonly PortHandover[]): string | null {
    const taken: number[] = [];
    try {
      for (const handover of handovers) {
        this.#add(handover);
        taken.push(handover.port);
      }
      return null;
    } catch (error) {
      for (const port of taken) this.release(port);
      return error instanceof Error ? error.message : String(error);
    }
  }

  #add(handover: PortHandover): void {
    const { port, kind, fds, veth, sendsOnly } = handover;
    if (kind === "streams") this.streams = port;
    else if (sendsOnly === true) this.#poller.addSender(port, fds[0]!, kind !== "tap", fds[1]);
    else if (kind === "handover") this.#poller.addHandover(port, fds[0]!);
    else if (kind === "tap") this.#poller.addTap(port, fds[0]!);
    else if (kind === "packet") this.#poller.addPacket(port, fds[0]!, fds[1]);
    else if (kind === "machine") this.#poller.addMachine(port, fds[0]!);
    else if (kind === "icmp") this.#poller.addQuiet(port, fds[0]!);
    else this.#poller.addUdp(port, [...fds]);
    if (veth !== undefined) this.#poller.setVeth(port, veth);
    this.#framings.set(port, this.#framingOf(port, kind));
    this.#handovers.set(port, handover);
    if (kind === "handover" || this.#views.data.getUint8(PORTS + port * PORT_LENGTH + PORT_KIND) === PORT_ESP) this.#encrypted.add(port);
  }

  #framingOf(port: number, kind: PortHandover["kind"]): PortFraming {
    if (kind === "tap" || kind === "packet" || kind === "machine") return { kind };
    return { kind: kind === "icmp" ? kind : "udp", udpPort: this.#udpPort(port) };
  }

  /** Reads the UDP port of an underlay port from its entry. */
  #udpPort(port: number): number {
    return this.#views.data.getUint16(PORTS + port * PORT_LENGTH + PORT_UDP_PORT, true);
  }

  /** Returns what was released; nothing if the port has no descriptors. */
  release(port: number): PortHandover[] {
    const handover = this.#handovers.get(port);
    if (handover === undefined) return [];
    this.#framings.delete(port);
    this.#handovers.delete(port);
    this.#encrypted.delete(port);
    if (port === this.streams) this.streams = null;
    else this.#poller.release(port);
    return [handover];
  }

  releaseAll(): PortHandover[] {
    return [...this.#framings.keys()].flatMap((port) => this.release(port));
  }
}
