// Servers for a closed namespace. They print each connection and datagram, as in "udp 9 TEXT" and "tcp 80 ADDRESS". The arguments are the
// addresses at which UDP is answered.
//
//   TCP 7       echo, until the client has ended        UDP 7                   echo
//   TCP 80, 81  the client's address                    UDP 9                   no answer, at all addresses
//   TCP 19      sends for ever                          UDP 4789, 14789, 4500   echo
//   TCP 13      resets after the first bytes            DNS                     *.example, for the first two arguments
import { createSocket } from "node:dgram";
import { once } from "node:events";
import { createServer } from "node:net";
import dnsPacket from "dns-packet";

const [ipv4 = "", ipv6 = "", ...others] = process.argv.slice(2);
/** @type {Promise<unknown>[]} */
const starting = [];

/** @param {number} port @param {(socket: import("node:net").Socket) => void} serve */
function tcp(port, serve) {
  const server = createServer({ allowHalfOpen: true }, (socket) => {
    console.log(`tcp ${port} ${socket.localAddress}`);
    serve(socket.on("error", () => {}));
  });
  starting.push(once(server.listen(port), "listening"));
}

/** @param {string} address @param {number} port @param {(data: Buffer) => Buffer | null} answer */
function udp(address, port, answer) {
  const socket = createSocket(address.includes(":") ? "udp6" : "udp4", (data, from) => {
    const bytes = answer(data);
    if (bytes !== null) socket.send(bytes, from.port, from.address);
  });
  starting.push(once(socket, "listening"));
  socket.bind(port, address);
}

/** The records of long.example don't fit into a datagram. @param {Buffer} bytes @param {boolean} isTcp */
function resolve(bytes, isTcp) {
  const { id, questions = [] } = dnsPacket.decode(bytes);
  const { name, type } = /** @type {dnsPacket.Question} */ (questions[0]);
  const isTruncated = type === "TXT" && !isTcp;
  const texts = Array.from({ length: isTruncated ? 0 : 20 }, (_, number) => `${number}`.padEnd(200, "."));
  const data = type === "TXT" ? texts : type === "A" ? [ipv4] : type === "AAAA" ? [ipv6] : [];
  const answers = /** @type {dnsPacket.Answer[]} */ (data.map((one) => ({ name, type, ttl: 60, data: one })));
  const flags = dnsPacket.RECURSION_AVAILABLE | (isTruncated ? dnsPacket.TRUNCATED_RESPONSE : 0);
  return (isTcp ? dnsPacket.streamEncode : dnsPacket.encode)({ type: "response", id, flags, questions, answers });
}

tcp(7, (socket) => socket.pipe(socket));
for (const port of [80, 81]) tcp(port, (socket) => socket.end(`${socket.remoteAddress}`.replace("::ffff:", "")).resume());
tcp(13, (socket) => socket.once("data", () => socket.resetAndDestroy()));
tcp(19, (socket) => {
  const chunk = Buffer.alloc(65536);
  const send = () => {
    while (socket.write(chunk));
  };
  socket.on("drain", send).on("data", () => console.log(`sent ${socket.bytesWritten}`));
  send();
});
tcp(53, (socket) => socket.once("data", (bytes) => socket.end(resolve(Buffer.from(bytes).subarray(2), true))));
udp(ipv4, 53, (bytes) => resolve(bytes, false));
for (const address of [ipv4, ipv6, ...others]) for (const port of [7, 4789, 14789, 4500]) udp(address, port, (data) => data);
udp("::", 9, (data) => {
  console.log(`udp 9 ${data}`);
  return null;
});
await Promise.all(starting);
console.log("ready");
