// Keeps the process alive for sockets and servers, as Node's own do. They have no descriptor, so an idle message port stands in for them.
import { MessageChannel, type MessagePort } from "node:worker_threads";
import { NEUTRAL_CONTEXT } from "./context.ts";

export class Holds {
  readonly #holders = new Set<object>();
  #port: MessagePort | undefined;
  #isClosed = false;

  set(holder: object, isHolding: boolean): void {
    if (this.#isClosed || this.#holders.has(holder) === isHolding) return;
    if (isHolding) this.#holders.add(holder);
    else this.#holders.delete(holder);
    this.#port ??= NEUTRAL_CONTEXT.run(() => new MessageChannel().port1);
    if (this.#holders.size > 0) this.#port.ref();
    else this.#port.unref();
  }

  close(): void {
    this.#isClosed = true;
    this.#holders.clear();
    this.#port?.close();
  }
}
