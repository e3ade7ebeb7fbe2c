// `fetch` over the sockets of a stack, with Weft's own copy of undici. The global `fetch` can't be used: frameworks wrap it, other runtimes
// replace it, and these may drop the option that chooses the sockets, so the request would use the machine's network.
//
// undici only knows its own Request, FormData and Response, so this file converts from and to the global ones. undici is large, and is
// loaded at the first call.
import { once } from "node:events";
import type { Socket } from "node:net";
import type { Duplex } from "node:stream";
import type { ConnectionOptions } from "node:tls";
import type * as Undici from "undici";
import { NEUTRAL_CONTEXT } from "./context.ts";
import { formBody } from "./form-body.ts";
import { connectTls, type Dial } from "./tls.ts";

/** The options that a Request has as fields, too. */
const OPTIONS = [
  "method",
  "headers",
  "referrer",
  "referrerPolicy",
  "mode",
  "credentials",
  "cache",
  "redirect",
  "integrity",
  "keepalive",
  "signal",
] as const;

/** As long as undici waits for a response. */
const HANDSHAKE_MS = 300_000;

const handshakeTimeout = (host: string): Error =>
  Object.assign(new Error(`${host} hasn't answered the TLS handshake for five minutes`), { code: "ETIMEDOUT" });

/** Keeps each value alive for as long as its key. */
const keptAlive = new WeakMap<object, unknown>();

/** `tlsOptions` is called for each connection. */
function connector(dial: Dial, tlsOptions: () => ConnectionOptions): Undici.buildConnector.connector {
  async function connect({ protocol, hostname: host, port }: Undici.buildConnector.Options): Promise<Duplex> {
    const isTls = protocol === "https:";
    const socket = dial({ host, port: Number(port || (isTls ? 443 : 80)) });
    // TLS starts afterwards, because Bun's crashes if the stream below it fails first.
    await once(socket, "connect");
    if (!isTls) return socket;
    const secure = connectTls(socket, { ...tlsOptions(), host, ALPNProtocols: ["http/1.1"] });
    secure.setTimeout(HANDSHAKE_MS, () => secure.destroy(handshakeTimeout(host)));
    await once(secure, "secureConnect");
    return secure.setTimeout(0);
  }
  return (options, connected) => {
    // The connection goes on to serve other callers.
    NEUTRAL_CONTEXT.run(() => connect(options)).then(
      (socket) => connected(null, socket as Socket),
      (error: Error) => connected(error, null),
    );
  };
}

/**
 * A body that wasn't given as a stream needs a Content-Length, and is sent again after a redirect. A Request only shows which kind it has
 * by refusing the mode no-cors for a stream.
 */
async function bodyOf(request: Request): Promise<ArrayBuffer | ReadableStream | null> {
  if (request.body === null) return null;
  let copy: Request;
  try {
    copy = new Request(request, { method: "POST", mode: "no-cors" });
  } catch {
    return request.body;
  }
  return await copy.arrayBuffer();
}

/** Fields are read by name, because those of a Request are getters, which a copy would lose. */
async function optionsOf(request: Request | undefined, init: RequestInit | undefined): Promise<Undici.RequestInit> {
  const options: Record<string, unknown> = {};
  for (const name of OPTIONS) {
    const given: unknown = Reflect.get(init ?? {}, name);
    options[name] = given === undefined ? Reflect.get(request ?? {}, name) : given;
  }
  const body = init?.body ?? (request && (await bodyOf(request)));
  const isForm = Object.prototype.toString.call(body) === "[object FormData]";
  options.body = isForm ? formBody(body as FormData) : body;
  // Node demands this for a stream, but Bun and Deno don't.
  options.duplex = "half";
  return options;
}

/** The constructor can't set these fields, and refuses some statuses that servers send. */
function withFieldsOf(fetched: Undici.Response, response: Response): Response {
  for (const name of ["url", "redirected", "type", "status", "statusText", "ok"] as const)
    Object.defineProperty(response, name, { value: fetched[name], configurable: true });
  // undici cancels the body when its own response is garbage collected.
  keptAlive.set(response, fetched);
  const clone = response.clone.bind(response);
  return Object.defineProperty(response, "clone", { value: () => withFieldsOf(fetched, clone()), configurable: true, writable: true });
}

function globalResponse(fetched: Undici.Response): Response {
  const status = fetched.status >= 200 && fetched.status <= 599 ? fetched.status : 500;
  return withFieldsOf(fetched, new Response(fetched.body as ReadableStream | null, { status, headers: [...fetched.headers] }));
}

/** Returns a `fetch` whose connections all come from `dial`. It speaks HTTP/1.1. */
export function fetchThrough(dial: Dial, tlsOptions: () => ConnectionOptions): typeof fetch {
  let dispatcher: Undici.Agent | undefined;
  return async (input, init) => {
    const undici = await import("undici");
    dispatcher ??= new undici.Agent({ connect: connector(dial, tlsOptions) });
    const request = typeof input === "object" && input !== null && "url" in input ? input : undefined;
    const options = await optionsOf(request, init);
    const fetched = await undici.fetch(request?.url ?? String(input), { ...options, dispatcher });
    // A Request's signal stops following the caller's when the Request is garbage collected.
    if (fetched.body !== null) keptAlive.set(fetched.body, request);
    return globalResponse(fetched);
  };
}
