// Refuses the HTTP clients that don't work on this runtime. Bun 1.3's node:http ignores agents, and uses the machine's network.
import http from "node:http";
import https from "node:https";
import { isReadable, PassThrough } from "node:stream";
import { forbidden } from "../../base/errors.ts";

/** A runtime that ignores the agent only connects when the request is sent, which this one never is. */
function asksAgent({ Agent, request }: typeof http | typeof https): boolean {
  let isAsked = false;
  const createConnection = (): PassThrough => {
    isAsked = true;
    return new PassThrough();
  };
  const agent = Object.assign(new Agent(), { createConnection });
  request({ agent, host: "weft.invalid" })
    .on("error", () => {})
    .destroy();
  return isAsked;
}

let usesAgents: boolean | undefined;

/** Throws if a request with one of a program's agents would bypass its networks. `name`: the member that is being read. */
export function requireAgentSupport(name: string): void {
  // Node itself isn't tested, because libraries such as nock only ask the agent later.
  const runtime = ["bun", "deno"].find((one) => one in process.versions);
  if (runtime === undefined) return;
  usesAgents ??= asksAgent(http) && asksAgent(https);
  if (usesAgents) return;
  throw forbidden(
    `${name} can't be used with ${runtime} ${process.versions[runtime]}, which ignores agents, so requests would use the machine's network: upgrade it, or use Node`,
  );
}

/** In Bun 1.3, undici never delivers the second piece of a body. Versions that work also differ in that `isReadable` knows web streams. */
export function requireFetchSupport(): void {
  if (!("bun" in process.versions) || isReadable(new ReadableStream() as never) === true) return;
  throw forbidden(`a program's fetch can't read responses with bun ${process.versions.bun}: use 1.4.5 or newer, or use Node`);
}
