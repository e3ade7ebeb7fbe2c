// Awaits the response to a request of node:http or node:https. Weft's own clients don't use undici, which takes 170 ms and 20 MB to load,
// nor the global `fetch`, which needs undici's dispatcher for a Unix socket or a CA.
import type { ClientRequest, IncomingMessage } from "node:http";

/** Sends the request, and resolves when the response begins. Unlike `events.once`, it still listens for errors afterwards. */
export const responseTo = (request: ClientRequest, body?: string): Promise<IncomingMessage> =>
  new Promise((resolve, reject) => request.on("error", reject).on("response", resolve).end(body));
