// Finds out whether this runtime's node:http takes its connections from an agent. That of Bun 1.3 doesn't, and uses the machine's network.
import http from "node:http";
import https from "node:https";
import { PassThrough } from "node:stream";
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
    `${name} can't be used with ${runtime} ${process.versions[runtime]}, which ignores agents, so requests would use the machine's network: use the program's fetch or connect, or run it with Node`,
  );
}
