// Asks a name server for one name repeatedly, with a number of questions under way at a time, and counts the answers. Prints JSON.
//
//   node dns-client.ts ADDRESS NAME SECONDS
import { connectResolver, hasAnswer, queryFor } from "./dns-messages.ts";

const [address = "", name = "", seconds = "1"] = process.argv.slice(2);
const SOCKETS = 4;
const IN_FLIGHT = 16;

const query = queryFor(name);

let answers = 0;
let over = false;
const sockets = await Promise.all(
  Array.from({ length: SOCKETS }, async () => {
    const socket = await connectResolver(address);
    socket.on("message", (answer) => {
      if (!hasAnswer(answer)) throw new Error("no answer");
      answers++;
      if (!over) socket.send(query);
    });
    return socket;
  }),
);
const started = performance.now();
for (const socket of sockets) for (let n = 0; n < IN_FLIGHT; n++) socket.send(query);
setTimeout(() => {
  over = true;
  console.log(JSON.stringify({ answers, seconds: (performance.now() - started) / 1000 }));
  for (const socket of sockets) socket.close();
}, Number(seconds) * 1000);
