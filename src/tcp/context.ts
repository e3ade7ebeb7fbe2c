// Asynchronous contexts, which carry the stores of AsyncLocalStorage. An app keeps its current user there, so each context must only reach
// the callbacks that Node would give it to.
//
// A timer takes the context of the code that starts it, and passes it on to all that it calls. So whatever serves several sockets is
// started in the context of its own creation, and each socket and server enters its own context before it calls the app.
import { AsyncResource } from "node:async_hooks";

/** The context in which it was created. */
export class Context {
  readonly #resource = new AsyncResource("Weft");

  run<T>(work: () => T): T {
    return this.#resource.runInAsyncScope(work);
  }
}

/** For what outlives the call that starts it. Node has no way to make an empty context, so this is the one that loaded the library. */
export const NEUTRAL_CONTEXT = new Context();
