// UDP of one network's sandboxes to the outside. Each pair of ends gets a connected socket, so only that server can answer. A refusal of
// the guards or of the server becomes "port unreachable".
import type { Socket } from "node:dgram";
import { once } from "node:events";
import type { Clock } from "../../base/clock.ts";
import { orNull } from "../../base/errors.ts";
import { isIpv6 } from "../../net/text.ts";
import type { Datagram } from "../../tcp/udp.ts";
import type { Flow, Flows } from "../relay/flows.ts";
import type { Senders } from "../relay/senders.ts";
import { bindUdp } from "../underlay/sockets.ts";
import type { Admitted, Attempt, Guards } from "./guards.ts";

/** As in Linux's conntrack, before and after the first answer. */
const UNANSWERED_MS = 30_000;
const ANSWERED_MS = 120_000;
/** What may wait for a flow's socket. Further datagrams are dropped. */
const WAITING_BYTES = 128 << 10;
/** What a waiting datagram costs besides its bytes. */
const OVERHEAD_BYTES = 512;

class UdpFlow implements Flow {
  readonly address: string;
  activeMs: number;
  readonly #attempt: Attempt;
  readonly #clock: Pick<Clock, "monotonicMs">;
  readonly #ended: () => void;
  #waiting: Buffer[] = [];
  #waitingBytes = 0;
  #admitted: Admitted | null = null;
  #socket: Socket | undefined;
  #isAnswered = false;
  #isOver = false;
  /** Refuses the latest datagram. */
  #refuse = (): void => {};

  constructor(attempt: Attempt, clock: Pick<Clock, "monotonicMs">, ended: () => void) {
    this.address = attempt.source.address;
    this.activeMs = clock.monotonicMs();
    this.#attempt = attempt;
    this.#clock = clock;
    this.#ended = ended;
  }

  /** Rejects if no socket can be opened. */
  async open(guards: Pick<Guards, "admit">): Promise<void> {
    this.#admitted = await guards.admit(this.#attempt);
    if (this.#admitted === null || this.#isOver) return this.fail();
    const { address, port } = this.#admitted.target;
    const socket = await bindUdp(isIpv6(address) ? "::" : "0.0.0.0", 0);
    try {
      socket.connect(port, address);
      await once(socket, "connect");
    } catch (error) {
      socket.close();
      throw error;
    }
    if (this.#isOver) return void socket.close();
    this.#socket = socket;
    socket.on("message", (data) => this.#answer(data));
    socket.on("error", (error) => this.#noteError(error));
    for (const data of this.#waiting.splice(0)) this.#transmit(socket, data);
  }

  send(data: Buffer, refuse: () => void): void {
    this.activeMs = this.#clock.monotonicMs();
    this.#refuse = refuse;
    if (this.#waitingBytes > WAITING_BYTES) return;
    this.#waitingBytes += data.length + OVERHEAD_BYTES;
    if (this.#socket === undefined) this.#waiting.push(data);
    else this.#transmit(this.#socket, data);
  }

  #transmit(socket: Socket, data: Buffer): void {
    socket.send(data, (error) => {
      this.#waitingBytes -= data.length + OVERHEAD_BYTES;
      if (error !== null) this.#noteError(error);
    });
  }

  /** With other errors, only a datagram is lost. */
  #noteError({ code }: NodeJS.ErrnoException): void {
    if (["ECONNREFUSED", "EHOSTUNREACH", "ENETUNREACH", "EACCES"].includes(code ?? "") && !this.#isOver) this.#refuse();
  }

  #answer(data: Buffer): void {
    const { senders, source, destination } = this.#attempt;
    this.activeMs = this.#clock.monotonicMs();
    this.#isAnswered = true;
    // The network may be gone by now.
    orNull(() => senders.gateway.sockets.sendUdp(destination, source, data));
  }

  lasts(own: ReadonlySet<string>): boolean {
    const idleMs = this.#clock.monotonicMs() - this.activeMs;
    return idleMs < (this.#isAnswered ? ANSWERED_MS : UNANSWERED_MS) && (this.#admitted?.lasts(own) ?? true);
  }

  fail(): void {
    if (!this.#isOver) this.#refuse();
    this.end();
  }

  end(): void {
    if (this.#isOver) return;
    this.#isOver = true;
    this.#socket?.close();
    this.#ended();
  }
}

/** Returns the function that takes the datagrams which arrive at the gateway. */
export function datagramsOutside(
  guards: Pick<Guards, "admit">,
  flows: Flows,
  senders: Senders,
  clock: Pick<Clock, "monotonicMs">,
): (datagram: Datagram, refuse: () => void) => void {
  const open = new Map<string, UdpFlow>();
  return ({ source, destination, data }, refuse) => {
    const key = `${source.address} ${source.port} ${destination.address} ${destination.port}`;
    const known = open.get(key);
    if (known !== undefined) return known.send(data, refuse);
    const sender = senders.at(source.address);
    const flow = new UdpFlow({ senders, protocol: "udp", source, destination }, clock, () => {
      open.delete(key);
      flows.remove(flow);
    });
    if (sender === undefined || !flows.add({ id: sender.id, name: `sandbox ${sender.name}` }, flow)) return refuse();
    open.set(key, flow);
    flow.send(data, refuse);
    flow.open(guards).catch(() => flow.fail());
  };
}
