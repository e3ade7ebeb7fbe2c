// What the library uses in place of the app's globals, which tests replace with fake timers and network mocks. No source file imports this
// one: it runs first in the library's bundle, where scripts/bind-globals.ts binds the names to it. So it covers the bundled packages too.
import { createRequire } from "node:module";
import { pastMocks } from "../io/past-mocks.ts";
import { timers, withRealTimers } from "./clocks.ts";
import { timerPromises } from "./timer-promises.ts";

export { globals, hrtime, nextTick } from "./clocks.ts";

const require = createRequire(import.meta.url);

// These modules keep the timers that they find when they are first loaded.
withRealTimers(() => {
  for (const name of ["net", "tls", "http", "https", "http2", "child_process"]) require(`node:${name}`);
  void AbortSignal.timeout;
});

function connectingPastMocks(module: Record<string | symbol, unknown>): object {
  const connect = (...given: unknown[]): unknown => pastMocks(() => (module.connect as (...given: unknown[]) => unknown)(...given));
  return new Proxy(module, { get: (_, name) => (name === "connect" || name === "createConnection" ? connect : module[name]) });
}

/** In place of Node's modules with these names. */
export const modules = {
  timers,
  "timers/promises": timerPromises,
  net: connectingPastMocks(require("node:net")),
  tls: connectingPastMocks(require("node:tls")),
};
