// Sends one datagram to each address in turn, and prints as JSON after how many milliseconds the answers came. Lost ones are left out.
import { createSocket } from "node:dgram";
import { once } from "node:events";
import { setTimeout as wait } from "node:timers/promises";

const LOST_MS = 5000;
/** Lets the daemon finish its work for the last answer. */
const PAUSE_MS = 50;
const [, , port = "", ...addresses] = process.argv;

const times: number[] = [];
for (const address of addresses) {
  const socket = createSocket("udp4");
  socket.connect(Number(port), address);
  await once(socket, "connect");
  const sentMs = performance.now();
  socket.send("?");
  await once(socket, "message", { signal: AbortSignal.timeout(LOST_MS) }).then(
    () => times.push(performance.now() - sentMs),
    () => {},
  );
  socket.close();
  await wait(PAUSE_MS);
}
console.log(JSON.stringify(times));
