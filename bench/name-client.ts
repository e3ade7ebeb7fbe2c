// Asks a name server for the addresses of new names, one after the other, as programs do. Prints JSON.
//
//   node name-client.ts ADDRESS PREFIX COUNT
import { once } from "node:events";
import { connectResolver, hasAnswer, queryFor } from "./dns-messages.ts";
import { median, p99 } from "./statistics.ts";

const LOST_MS = 5000;

const [address = "", prefix = "", count = "1"] = process.argv.slice(2);
await using socket = await connectResolver(address);
const times: number[] = [];
for (let n = 0; n < Number(count); n++) {
  const name = `${prefix}${n}.example.com`;
  const query = queryFor(name);
  const answered = once(socket, "message", { signal: AbortSignal.timeout(LOST_MS) });
  const askedMs = performance.now();
  socket.send(query);
  const [response] = await answered;
  times.push(performance.now() - askedMs);
  if (!hasAnswer(response)) throw new Error(`no answer for ${name}`);
}
console.log(JSON.stringify({ p50Ms: median(times), p99Ms: p99(times) }));
