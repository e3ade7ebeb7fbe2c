// What root's process does for the forwarder. It reads only the four words of `REQUESTS`, and acts only on the session's own sandbox.
import type { Duplex } from "node:stream";
import { setTimeout as pause } from "node:timers/promises";
import type { ApiClient } from "../../api/client.ts";
import { type Answers, type Hello, REQUESTS, type Request, readLines, sendLine } from "../protocol.ts";
import { namesOn, servedByOther } from "./sandbox.ts";

const REQUEST_LENGTH_MAX = 16;
/** A forwarder has one request for names and one for its service at a time, and a few more if the daemon is slow. */
const WAITING_MAX = 64;
/** So that a laptop can't keep the daemon busy. */
const NAMES_MS = 500;
const ACTIVE_MS = 200;

export interface Session {
  readonly client: ApiClient;
  readonly hello: Hello;
  readonly sandboxId: string;
  /** This host's name, for messages. */
  readonly host: string;
}

function handlers({ client, hello, sandboxId, host }: Session): { readonly [R in Request]: () => Promise<Answers[R]> } {
  let [names, listedAt, activeAt] = [hello.names, performance.now(), Number.NEGATIVE_INFINITY];
  const reasonOf = (error: Error): string => `${host}: ${error.message}`;
  const setAvailability = (availability: string): Promise<string | null> =>
    client.call("sandbox", "Update", { sandbox: sandboxId, availability }).then(() => null, reasonOf);
  return {
    hello: () => Promise.resolve(hello),
    async names() {
      if (performance.now() - listedAt < NAMES_MS) return names;
      names = await namesOn(client, hello.network).catch(() => names);
      listedAt = performance.now();
      return names;
    },
    async active() {
      if (hello.service === null) return "this session has no service";
      await pause(Math.max(0, activeAt + ACTIVE_MS - performance.now()));
      activeAt = performance.now();
      const refusal = await client
        .call("service", "Inspect", { service: hello.service })
        .then(({ service }) => servedByOther(service!, sandboxId, host), reasonOf);
      return refusal ?? (await setAvailability("active"));
    },
    drain: () => setAvailability("drain"),
  };
}

/** Answers until the socket closes. Closes it at anything that isn't a request, which ends the forwarder. */
export function answerForwarder(socket: Duplex, session: Session): void {
  const handle = handlers(session);
  let [answered, waiting] = [Promise.resolve(), 0];
  readLines<unknown>(socket, REQUEST_LENGTH_MAX, (word) => {
    const request = REQUESTS.find((one) => one === word);
    if (request === undefined || ++waiting > WAITING_MAX) throw new Error("invalid request");
    answered = answered.then(async () => {
      sendLine(socket, await handle[request]());
      if (socket.writableNeedDrain) await new Promise((done) => socket.once("drain", done));
      waiting--;
    });
  });
}
