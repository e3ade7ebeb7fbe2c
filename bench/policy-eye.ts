// Runs in a sandbox, and prints when another one may be reached and when not, with the time of the machine's monotonic clock in
// milliseconds:
//
//   closed TIME      the first datagram was sent that had no answer
//   open TIME        a datagram was answered again
//   reset TIME       an idle connection ended
//   connected TIME   there is a new one
//
// The address of the other one comes by standard input. It runs this program too, which answers.
import { createSocket } from "node:dgram";
import { connect, createServer } from "node:net";
import { createInterface } from "node:readline";
import { now } from "./time.ts";

const PORT = 7007;
const INTERVAL_MS = 5;
/** After this long, an answer counts as missing. */
const SILENCE_MS = 400;

const say = (what: string, at = now()) => console.log(`${what} ${at}`);

const server = createSocket("udp4");
server.on("message", (message, { port, address }) => server.send(message, port, address));
server.on("error", () => {}); // the answer may not reach the other side
server.bind(PORT, () =>
  createServer((socket) => socket.on("error", () => {})).listen(PORT, "0.0.0.0", () => {
    console.log("ready");
  }),
);

function call(address: string) {
  const attempt = connect(PORT, address);
  attempt.setTimeout(SILENCE_MS, () => attempt.connecting && attempt.destroy());
  attempt.on("connect", () => {
    say("connected");
    attempt.on("close", () => say("reset"));
  });
  attempt.on("error", () => {});
  attempt.on("close", () => setTimeout(call, SILENCE_MS, address));
}

function look(address: string) {
  const socket = createSocket("udp4");
  let isOpen = true;
  /** When the last answered datagram was sent. */
  let answered = now();
  socket.on("message", (message) => {
    answered = Math.max(answered, message.readDoubleBE());
    if (isOpen) return;
    isOpen = true;
    say("open");
  });
  socket.on("error", () => {}); // it gets an error when nobody may be reached
  setInterval(() => {
    const message = Buffer.alloc(8);
    message.writeDoubleBE(now());
    socket.send(message, PORT, address);
    if (!isOpen || now() - answered < SILENCE_MS) return;
    isOpen = false;
    say("closed", answered + INTERVAL_MS);
  }, INTERVAL_MS);
}

createInterface({ input: process.stdin })
  .on("line", (address) => {
    call(address);
    look(address);
  })
  .on("close", () => process.exit(0));
