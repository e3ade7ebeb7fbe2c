// The laptop's half of `--serve`: takes the service's connections while a program listens at the local ports.
//
// Until then, it tries to connect to them. So the program sees one empty connection when it has started, and nothing else of Weft's own.
import { setTimeout as pause } from "node:timers/promises";
import { invalidArgument } from "../../base/errors.ts";
import type { Hello, ToLaptop } from "../protocol.ts";
import { splice } from "../splice.ts";
import { connectLocally } from "./ports.ts";
import type { LaptopSession } from "./session.ts";
import { findName } from "./sites.ts";
import { type PortPair, targetText } from "./specs.ts";

const PROBE_MS = 250;
/** After the host has refused, or has paused by itself. It varies, so two laptops that ask together don't do so again. */
const AGAIN_MS = 1000;

/** What `serve` needs to know about the host. */
export interface ServingHost {
  readonly host: string;
  /** Of the latest session. */
  readonly hello: Hello;
}

/** Fills in the service's port where the user has left it out. Throws INVALID_ARGUMENT unless there is just one. */
export function withPorts(pairs: readonly PortPair[], { serving, names, network }: Hello): PortPair[] {
  return pairs.map((pair) => {
    const { name } = pair;
    if (pair.port !== 0) return pair;
    const [port, ...more] = serving?.ports ?? findName(names, network, name)?.ports ?? [];
    if (port === undefined) throw invalidArgument(`${name} exposes no TCP port, and listens on none: write --serve ${name}:PORT`);
    if (more.length === 0) return { name, port, local: port };
    const choices = [port, ...more].map((one) => `--serve ${name}:${one}`);
    throw invalidArgument(`${name} has ${choices.length} ports: write ${choices.join(" or ")}`);
  });
}

/** For a command on the host itself. Throws INVALID_ARGUMENT if a local port leads back to the service. */
export function refuseLoops(pairs: readonly PortPair[], { serving }: Hello): void {
  for (const pair of pairs) {
    if (serving?.published.some(({ hostPort, count }) => hostPort <= pair.local && pair.local < hostPort + Math.max(count, 1)))
      throw invalidArgument(
        `localhost:${pair.local} is a published port of ${pair.name} itself: run your program on another, and write --serve ${targetText(pair)}:PORT`,
      );
  }
}

/** Returns the first of the ports at which nothing listens. */
async function firstClosed(pairs: readonly PortPair[]): Promise<PortPair | undefined> {
  for (const pair of pairs) {
    const socket = await connectLocally(pair.local);
    if (socket === null) return pair;
    socket.resume().end().unref();
  }
  return undefined;
}

/** Reports whether the program has accepted the connection. */
async function take(session: LaptopSession, call: number, { local }: PortPair): Promise<boolean> {
  const socket = await connectLocally(local);
  if (socket === null) session.send({ type: "pause" });
  else splice(socket, session.take(call));
  return socket !== null;
}

interface Progress {
  started(): void;
  arrived(pair: PortPair): void;
  missed(notes: readonly string[]): void;
}

/** Serves until the host pauses, and returns its reason. Null: the program has gone, or the session has ended. */
function serveUntilPaused(session: LaptopSession, pairs: readonly PortPair[], progress: Progress): Promise<string | null> {
  return new Promise((done) => {
    const end = (reason: string | null = null): void => {
      session.off("message", follow).off("close", end);
      done(reason);
    };
    const follow = (message: ToLaptop): void => {
      if (message.type === "serving") progress.started();
      else if (message.type === "missed") progress.missed(message.notes);
      else if (message.type === "paused") end(message.reason);
      else if (message.type === "call") {
        // The host chooses among the served ports, and can't name another.
        const pair = pairs.find(({ port }) => port === message.port);
        if (pair !== undefined) void take(session, message.call, pair).then((isTaken) => isTaken && progress.arrived(pair));
      }
    };
    session.on("message", follow).once("close", end);
    session.send({ type: "serve", ports: pairs.map(({ port }) => port) });
  });
}

/**
 * Returns the function that serves in each session, and resolves when that has ended. `pairs`: at least one, all of one service. The
 * warnings of the present hello aren't repeated.
 */
export function server(link: ServingHost, pairs: readonly PortPair[], say: (text: string) => void): (one: LaptopSession) => Promise<void> {
  const service = pairs[0]!.name;
  const known = link.hello.warnings ?? [];
  const places = pairs.map((pair) => `${targetText(pair)} come to localhost:${pair.local}`).join(", and those to ");
  const redirected = `new connections to ${places}; open ones stay where they are`;
  return async (session) => {
    const isMember = link.hello.serving?.isMember === true;
    const used = new Set<PortPair>();
    let [said, missed] = ["", [] as readonly string[]];
    const note = (text: string): void => {
      if (text !== said && !session.isClosed) say(text);
      said = text;
    };
    const progress: Progress = {
      started() {
        missed = [];
        used.clear();
        note(redirected);
      },
      arrived(pair) {
        if (!used.has(pair)) say(`the first connection to ${targetText(pair)} has arrived at localhost:${pair.local}`);
        used.add(pair);
      },
      missed(notes) {
        const current = notes.filter((text) => !known.includes(text));
        for (const text of current) if (!missed.includes(text)) say(text);
        if (current.length === 0 && missed.length > 0) say(redirected);
        missed = current;
      },
    };
    while (!session.isClosed) {
      const closed = await firstClosed(pairs);
      if (closed !== undefined)
        note(
          `nothing is listening on localhost:${closed.local}: connections go to ${service}${isMember ? "'s other members" : " as usual"}`,
        );
      else if (!session.isClosed) {
        const reason = await serveUntilPaused(session, pairs, progress);
        if (reason === null) continue;
        note(`${isMember ? `${service}'s other members serve` : `${service} isn't redirected`}: ${reason}`);
      }
      await pause(closed === undefined ? AGAIN_MS * (0.5 + Math.random()) : PROBE_MS, undefined, { ref: false });
    }
  };
}
