// Asks a name server for one new name after another, and prints the median time of an answer in milliseconds.
//
//   node lookup-client.ts ADDRESS COUNT
import { createSocket } from "node:dgram";
import { once } from "node:events";

const [address = "", count = "1"] = process.argv.slice(2);
const socket = createSocket("udp4");
socket.connect(53, address);
await once(socket, "connect");

const times: number[] = [];
for (let n = 0; n < Number(count); n++) {
  const labels = [`host${n}`, "example"].map((label) => Buffer.concat([Buffer.of(label.length), Buffer.from(label)]));
  const started = performance.now();
  socket.send(Buffer.concat([Buffer.from("123401000001000000000000", "hex"), ...labels, Buffer.of(0, 0, 1, 0, 1)]));
  const [answer] = await once(socket, "message", { signal: AbortSignal.timeout(5000) });
  if (answer.readUInt16BE(6) === 0) throw new Error("the answer has no address");
  times.push(performance.now() - started);
}
socket.close();
console.log(times.sort((a, b) => a - b)[times.length >> 1]);
