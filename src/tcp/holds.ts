// Keeps the process alive for sockets and servers, as Node's own do. They have no descriptor, so an idle message port stands in for them.
import { MessageChannel, type MessagePort } from "node:worker_threads";
import { NEUTRAL_CONTEXT } from "./context.ts";

export class Holds {
  /** No Set, because each request changes it (src/base/young-copy.ts). */
  readonly #isHolding = new WeakMap<object, boolean>();
  #count = 0;
  #port: MessagePort | undefined;
  #isClosed = false;

  set(holder: object, isHolding: boolean): void {
    if (this.#isClosed || (this.#isHolding.get(holder) ?? false) === isHolding) return;
    this.#isHolding.set(holder, isHolding);
    this.#count += isHolding ? 1 : -1;
    this.#port ??= NEUTRAL_CONTEXT.run(() => new MessageChannel().port1);
    if (this.#count > 0) this.#port.ref();
    else this.#port.unref();
  }

  close(): void {
    this.#isClosed = true;
    this.#port?.close();
  }
}
