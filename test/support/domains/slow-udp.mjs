// Relays one client's datagrams from a port on loopback to a server, and delays them.
//
//   node slow-udp.mjs ADDRESS PORT DELAY_MS
import { createSocket } from "node:dgram";

const [address, port, delayMs] = process.argv.slice(2);
const front = createSocket("udp4");
const back = createSocket("udp4");
let clientPort = 0;

front.on("message", (datagram, from) => {
  clientPort = from.port;
  setTimeout(() => back.send(datagram, Number(port), address), Number(delayMs));
});
back.on("message", (datagram) => front.send(datagram, clientPort, "127.0.0.1"));
front.bind(0, "127.0.0.1", () => console.log(`port ${front.address().port}`));
