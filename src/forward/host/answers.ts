// What root's process does for the forwarder. It reads only the four words of `REQUESTS`, and acts only on the session's own sandbox.
import type { Duplex } from "node:stream";
import { setTimeout as pause } from "node:timers/promises";
import type { ApiClient } from "../../api/client.ts";
import { type Answers, type Hello, REQUESTS, type Request, readLines, sendLine } from "../protocol.ts";
import { visibleNames } from "../targets.ts";
import { namesOn, servedByOther } from "./sandbox.ts";

const REQUEST_LENGTH_MAX = 16;
/** A forwarder has one request for names and one for its service at a time, and a few more if the daemon is slow. */
const WAITING_MAX = 64;
/** The least time between two calls that list or activate, so a laptop can't keep the daemon busy. */
const CALL_MS = 100;

export interface Session {
  readonly client: ApiClient;
  readonly hello: Hello;
  readonly sandboxId: string;
  /** This host's name, for messages. */
  readonly host: string;
}

function handlers({ client, hello, sandboxId, host }: Session): { readonly [R in Request]: () => Promise<Answers[R]> } {
  let [names, calledAt] = [hello.names, Number.NEGATIVE_INFINITY];
  const takeTurn = async (): Promise<void> => {
    await pause(Math.max(0, calledAt + CALL_MS - performance.now()));
    calledAt = performance.now();
  };
  const reasonOf = (error: Error): string => `${host}: ${error.message}`;
  const setAvailability = (availability: string): Promise<string | null> =>
    client.call("sandbox", "Update", { sandbox: sandboxId, availability }).then(() => null, reasonOf);
  return {
    hello: () => Promise.resolve(hello),
    async names() {
      await takeTurn();
      names = await namesOn(client, hello.zone).then(
        (all) => visibleNames(all, hello.targets),
        () => names,
      );
      return names;
    },
    async active() {
      if (hello.service === null) return "this session has no service";
      await takeTurn();
      const check = (): Promise<string | null> =>
        client
          .call("service", "Inspect", { service: hello.service! })
          .then(({ service }) => servedByOther(service!, sandboxId, host), reasonOf);
      // Two laptops may pass the first check together. The forwarder drains the sandbox after a refusal.
      return (await check()) ?? (await setAvailability("active")) ?? (await check());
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
