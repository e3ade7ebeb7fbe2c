// What root's process does for the forwarder. It reads only the words of `REQUESTS` and port numbers, and acts only on the session's own
// sandbox and on what that may serve.
import type { Duplex } from "node:stream";
import { setTimeout as pause } from "node:timers/promises";
import type { ApiClient } from "../../api/client.ts";
import { type Answers, type Hello, isPort, REQUESTS, type Request, readLines, SERVED_PORTS_MAX, sendLine } from "../protocol.ts";
import { visibleNames } from "../targets.ts";
import type { Diversions } from "./diversions.ts";
import { namesOn } from "./sandbox.ts";
import { servedByOther } from "./served.ts";

const REQUEST_LENGTH_MAX = 16 + SERVED_PORTS_MAX * " 65535".length;
/** A forwarder has one request for names and one for its service at a time, and a few more if the daemon is slow. */
const WAITING_MAX = 64;
/** The least time between two calls that list or activate, so a laptop can't keep the daemon busy. */
const CALL_MS = 100;

export interface Session {
  readonly client: ApiClient;
  readonly hello: Hello;
  readonly sandboxId: string;
  /** Null: the session has no service. */
  readonly diversions: Diversions | null;
  /** This host's name, for messages. */
  readonly host: string;
}

type Handlers = { readonly [R in Request]: (ports: readonly number[]) => Promise<Answers[R]> };

function handlers({ client, hello, sandboxId, diversions, host }: Session): Handlers {
  const isMember = hello.serving?.isMember === true;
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
      names = await namesOn(client, hello.zone, ...(hello.otherZones ?? [])).then(
        (all) => visibleNames(all, hello.targets),
        () => names,
      );
      return names;
    },
    async active(ports) {
      if (diversions === null) return "this session has no service";
      await takeTurn();
      const check = (): Promise<string | null> =>
        client
          .call("service", "Inspect", { service: hello.service! })
          .then(({ service }) => servedByOther(service!, sandboxId, host), reasonOf);
      // Two laptops may pass the first check together. The forwarder drains the sandbox after a refusal.
      const refusal = isMember ? ((await check()) ?? (await setAvailability("active")) ?? (await check())) : null;
      return refusal ?? (await diversions.start(ports).catch(reasonOf));
    },
    async drain() {
      const [failure] = await Promise.all([isMember ? setAvailability("drain") : null, diversions?.stop()]);
      return failure;
    },
    missed: () => Promise.resolve(diversions?.notes ?? []),
  };
}

/** Answers until the socket closes. Closes it at anything that isn't a request, which ends the forwarder. */
export function answerForwarder(socket: Duplex, session: Session): void {
  const handle = handlers(session);
  let [answered, waiting] = [Promise.resolve(), 0];
  readLines<unknown>(socket, REQUEST_LENGTH_MAX, (line) => {
    const [word, ...numbers] = String(line).split(" ");
    const [request, ports] = [REQUESTS.find((one) => one === word), numbers.map(Number)];
    if (request === undefined || !ports.every(isPort) || ++waiting > WAITING_MAX) throw new Error("invalid request");
    // An earlier request may be waiting for the daemon.
    if (request === "drain") void session.diversions?.stop();
    answered = answered.then(async () => {
      sendLine(socket, await handle[request](ports));
      if (socket.writableNeedDrain) await new Promise((done) => socket.once("drain", done));
      waiting--;
    });
  });
}
