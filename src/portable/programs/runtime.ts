// Fits a program's HTTP clients to Bun and Deno, and refuses those that would hang or use the machine's network there.
import http from "node:http";
import https from "node:https";
import { isReadable, PassThrough } from "node:stream";
import { forbidden } from "../../base/errors.ts";

/** Undefined: Node. */
const RUNTIME = ["bun", "deno"].find((one) => one in process.versions);
/** The encodings that undici removes. */
const DECODED = /^((x-)?gzip|deflate|br|zstd)(\s*,\s*((x-)?gzip|deflate|br|zstd))*$/i;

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

/** Throws if a request with one of a program's agents could bypass its networks. `name`: the member that is being read. */
export function requireAgentSupport(name: string): void {
  // Node itself isn't tested, because libraries such as nock only ask the agent later.
  if (RUNTIME === undefined) return;
  // Even a Bun whose node:http asks agents replaces the package node-fetch with a version that ignores them.
  usesAgents ??= RUNTIME !== "bun" && asksAgent(http) && asksAgent(https);
  if (usesAgents) return;
  throw forbidden(
    `${name} can't be used with ${RUNTIME} ${process.versions[RUNTIME]}, where clients ignore agents and use the machine's network: use the program's fetch, or Node`,
  );
}

/** On Bun 1.3, undici hangs after a body's first chunk. Old versions are recognised by an `isReadable` that ignores web streams. */
export function requireFetchSupport(): void {
  if (RUNTIME !== "bun" || isReadable(new ReadableStream() as never) === true) return;
  throw forbidden(`a program's fetch can't read responses with bun ${process.versions.bun}: use 1.4.5 or newer, or use Node`);
}

/** Servers on Bun and Deno pass a fetched response on as it is, so its headers must describe the decoded body. */
export function withRuntimeHeaders(response: Response): Response {
  if (RUNTIME === undefined || response.body === null || !DECODED.test(response.headers.get("content-encoding") ?? "")) return response;
  response.headers.delete("content-encoding");
  response.headers.delete("content-length");
  return response;
}
