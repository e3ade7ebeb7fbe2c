// Asks a name server for the addresses of new names, one after the other, as programs do. Prints JSON.
//
//   node name-client.ts ADDRESS PREFIX COUNT
import { createSocket } from "node:dgram";
import { once } from "node:events";

const [address = "", prefix = "", count = "1"] = process.argv.slice(2);
const socket = createSocket("udp4");
await new Promise((done) => socket.connect(53, address, () => done(undefined)));
const times: number[] = [];
for (let n = 0; n < Number(count); n += 1) {
  const labels = [`${prefix}${n}`, "example", "com"].map((label) => Buffer.concat([Buffer.of(label.length), Buffer.from(label)]));
  const query = Buffer.concat([Buffer.from("123401000001000000000000", "hex"), ...labels, Buffer.of(0, 0, 1, 0, 1)]);
  const asked = performance.now();
  socket.send(query);
  const [answer] = await once(socket, "message");
  times.push(performance.now() - asked);
  // NOERROR with at least one answer.
  if ((answer[3] ?? 15) % 16 !== 0 || answer.readUInt16BE(6) === 0) throw new Error(`no answer for ${prefix}${n}.example.com`);
}
socket.close();
times.sort((a, b) => a - b);
const at = (share: number) => times[Math.floor(share * times.length)];
console.log(JSON.stringify({ p50Ms: at(0.5), p99Ms: at(0.99) }));
