// The laptop's half of `--serve`: takes the service's connections while a program listens at the local ports.
//
// Until then, it tries to connect to them. So the program sees one empty connection when it has started, and nothing else of Weft's own.
import { setTimeout as pause } from "node:timers/promises";
import type { ToLaptop } from "../protocol.ts";
import { splice } from "../splice.ts";
import { connectLocally } from "./ports.ts";
import type { LaptopSession } from "./session.ts";
import { type PortPair, targetText } from "./specs.ts";

const PROBE_MS = 250;
/** After the host has refused, or has paused by itself. It varies, so two laptops that ask together don't do so again. */
const AGAIN_MS = 1000;

/** Returns the first of the ports at which nothing listens. */
async function firstClosed(pairs: readonly PortPair[]): Promise<PortPair | undefined> {
  for (const pair of pairs) {
    const socket = await connectLocally(pair.local);
    if (socket === null) return pair;
    socket.resume().end().unref();
  }
  return undefined;
}

async function take(session: LaptopSession, call: number, { local }: PortPair): Promise<void> {
  const socket = await connectLocally(local);
  if (socket === null) session.send({ type: "pause" });
  else splice(socket, session.take(call));
}

/** Serves until the host pauses, and returns its reason. Null: the program has gone, or the session has ended. */
function serveUntilPaused(session: LaptopSession, pairs: readonly PortPair[], started: () => void): Promise<string | null> {
  return new Promise((done) => {
    const end = (reason: string | null = null): void => {
      session.off("message", follow).off("close", end);
      done(reason);
    };
    const follow = (message: ToLaptop): void => {
      if (message.type === "serving") started();
      else if (message.type === "paused") end(message.reason);
      else if (message.type === "call") {
        // The host chooses among the served ports, and can't name another.
        const pair = pairs.find(({ port }) => port === message.port);
        if (pair !== undefined) void take(session, message.call, pair);
      }
    };
    session.on("message", follow).once("close", end);
    session.send({ type: "serve", ports: pairs.map(({ port }) => port) });
  });
}

/** Resolves when the session has ended. `pairs`: at least one, all of one service. */
export async function serve(session: LaptopSession, pairs: readonly PortPair[], say: (text: string) => void): Promise<void> {
  const service = pairs[0]!.name;
  let said = "";
  const note = (text: string): void => {
    if (text !== said && !session.isClosed) say(text);
    said = text;
  };
  const places = pairs.map((pair) => `${targetText(pair)} come to localhost:${pair.local}`).join(", and those to ");
  while (!session.isClosed) {
    const closed = await firstClosed(pairs);
    if (closed !== undefined) note(`nothing is listening on localhost:${closed.local}: connections go to ${service}'s other members`);
    else if (!session.isClosed) {
      const reason = await serveUntilPaused(session, pairs, () => note(`new connections to ${places}; open ones stay where they are`));
      if (reason === null) continue;
      note(`${service}'s other members serve: ${reason}`);
    }
    await pause(closed === undefined ? AGAIN_MS * (0.5 + Math.random()) : PROBE_MS, undefined, { ref: false });
  }
}
