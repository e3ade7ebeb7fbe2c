// Runs in a sandbox, and finds out when others are there. For each name on standard input it prints the name and the time of the machine's
// monotonic clock in milliseconds at which a TCP connection to the name was answered. No port needs to be open: a refusal is an answer.
//
//   node reach.ts < names
import { connect, type Socket } from "node:net";
import { createInterface } from "node:readline";
import { setTimeout as wait } from "node:timers/promises";
import { connectResolver, hasAnswer, queryFor } from "./dns-messages.ts";
import { now } from "./time.ts";

const RESOLVER = "127.0.0.11";
const CLOSED_PORT = 9;
/** Pause between a "no such name" and the next question, and between connection attempts. An attempt may get lost, and TCP retries late. */
const PAUSE_MS = 2;
const LOST_MS = 100;

const socket = await connectResolver(RESOLVER);

/** Looks up the IPv4 address of a name. Null: no such name, or no answer. */
function resolve(name: string): Promise<string | null> {
  const id = Math.floor(Math.random() * 65536);
  return new Promise((done) => {
    const end = (address: string | null) => {
      clearTimeout(timer);
      socket.off("message", take);
      done(address);
    };
    const take = (answer: Buffer) => {
      if (answer.readUInt16BE(0) !== id) return;
      // The last record's address is at the end, because the query has no EDNS.
      end(hasAnswer(answer) ? answer.subarray(-4).join(".") : null);
    };
    const timer = setTimeout(end, LOST_MS, null);
    socket.on("message", take);
    socket.send(queryFor(name, id));
  });
}

/** Resolves when the address answers. */
function answered(address: string): Promise<void> {
  return new Promise((done) => {
    const open = new Set<Socket>();
    const end = () => {
      clearInterval(timer);
      for (const one of open) one.destroy();
      done();
    };
    const attempt = () => {
      const one = connect(CLOSED_PORT, address, end);
      open.add(one);
      one.on("error", (error) => {
        open.delete(one);
        if ((error as NodeJS.ErrnoException).code === "ECONNREFUSED") end();
      });
    };
    const timer = setInterval(attempt, 5 * PAUSE_MS);
    attempt();
  });
}

async function reach(name: string) {
  let address = await resolve(name);
  while (address === null) address = await wait(PAUSE_MS).then(() => resolve(name));
  await answered(address);
  console.log(`${name} ${now()}`);
}

createInterface({ input: process.stdin })
  .on("line", (name) => void reach(name))
  .on("close", () => process.exit(0));
console.log("ready");
