// TCP connections of sandboxes to the outside. The host connects first, and only then answers the sandbox's SYN. Every failure becomes a
// reset.
import { once } from "node:events";
import { Socket } from "node:net";
import { onAbort } from "../../base/waiting.ts";
import type { Accept, ConnectionRequest } from "../../tcp/gateway.ts";
import { pastMocks } from "../io/past-mocks.ts";
import type { Flow, Flows } from "../relay/flows.ts";
import type { Senders } from "../relay/senders.ts";
import { reset, splice } from "../relay/splice.ts";
import type { Admitted, Guards } from "./guards.ts";

/** Returns null if the connection is refused. */
export async function connectOutside(guards: Guards, flows: Flows, senders: Senders, request: ConnectionRequest): Promise<Accept | null> {
  const { source, destination, signal } = request;
  const sender = senders.at(source.address);
  if (sender === undefined) return null;
  let admitted: Admitted | null = null;
  const outside = new Socket({ allowHalfOpen: true }).on("error", () => {});
  const flow: Flow = { address: source.address, lasts: (own) => admitted?.lasts(own) ?? true, end: () => reset(outside) };
  if (!flows.add({ id: sender.id, name: `sandbox ${sender.name}` }, flow)) return null;
  const closed = new AbortController();
  outside.once("close", () => {
    flows.remove(flow);
    closed.abort();
  });
  const detach = onAbort(signal, flow.end);
  try {
    admitted = await guards.admit({ senders, protocol: "tcp", source, destination });
    if (admitted !== null && !outside.destroyed) {
      const { port, address } = admitted.target;
      pastMocks(() => outside.connect(port, address));
      await once(outside, "connect", { signal: closed.signal });
      return (inside) => splice(outside, inside);
    }
  } catch {
    // The server has refused it or can't be reached, or the machine's addresses are unknown.
  } finally {
    detach();
  }
  outside.destroy();
  return null;
}
