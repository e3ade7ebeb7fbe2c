// Sends a datagram to an echo server every 2 ms until standard input ends, and prints the longest time without an answer, in milliseconds.
import { createSocket } from "node:dgram";

const INTERVAL_MS = 2;
const [, , address = "", port = ""] = process.argv;
const socket = createSocket("udp4");
let last = 0;
let longestMs = 0;
socket.on("error", () => {}); // there is no answer at the moment
socket.on("message", () => {
  const now = performance.now();
  if (last === 0) console.log("ready");
  else longestMs = Math.max(longestMs, now - last);
  last = now;
});
socket.connect(Number(port), address, () => {
  const timer = setInterval(() => socket.send("?", () => {}), INTERVAL_MS);
  process.stdin.resume().on("end", () => {
    clearInterval(timer);
    socket.close();
    console.log(Math.max(longestMs, performance.now() - last));
  });
});
