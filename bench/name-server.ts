// A name server that has an address of its own for each name, and answers every question for one. It never says the same address for two
// names.
//
//   node name-server.ts ADDRESS
import { createSocket } from "node:dgram";

const TYPE_A = 1;
/** The header is followed by the name, its type and its class. */
const HEADER_BYTES = 12;

const numbers = new Map<string, number>();
const socket = createSocket("udp4");
socket.on("message", (query, { port, address }) => {
  const end = query.indexOf(0, HEADER_BYTES) + 5;
  const question = query.subarray(HEADER_BYTES, end);
  const name = question.toString("latin1").toLowerCase();
  const number = numbers.get(name) ?? numbers.size;
  numbers.set(name, number);
  const isIpv4 = question.readUInt16BE(question.length - 4) === TYPE_A;
  const record = Buffer.from("c00c0001000100000001000400000000", "hex");
  record.writeUInt32BE((93 << 24) + number, 12);
  const header = Buffer.from("000081800001000000000000", "hex");
  query.copy(header, 0, 0, 2);
  header.writeUInt16BE(isIpv4 ? 1 : 0, 6);
  socket.send(Buffer.concat([header, question, ...(isIpv4 ? [record] : [])]), port, address);
});
socket.bind(53, process.argv[2], () => console.log("ready"));
