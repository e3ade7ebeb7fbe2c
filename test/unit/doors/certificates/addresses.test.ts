// Which addresses the check before an order takes for a name's, on a host with systemd-resolved.
// @needs linux
import { createSocket } from "node:dgram";
import { once } from "node:events";
import { expect, it, onTestFinished } from "vitest";
import { addressesOf } from "../../../../src/doors/certificates/reach.ts";
import { addressBytes, parseAddress } from "../../../../src/net/address.ts";

const NAME = "blog.example.com";
const STUB = "127.0.0.53";
const PUBLIC = ["203.0.113.7", "2001:db8::7"];
/** What systemd-resolved answers for the host's own name. */
const OWN = ["192.168.1.5", "172.17.0.1", "fe80::1"];
const TYPES = { 4: 1, 6: 28 };
const REFUSED = 5;

/** Starts a DNS server that has these addresses for every name, and returns its place. */
async function server(at: string, addresses: readonly string[], ttl: number, code = 0): Promise<string> {
  const socket = createSocket("udp4").bind(0, at);
  onTestFinished(() => void socket.close());
  socket.on("message", (query, from) => {
    const question = query.subarray(12, query.indexOf(0, 12) + 5);
    const type = question.at(-3)!;
    const records = addresses
      .map((text) => parseAddress(text))
      .filter(({ family }) => TYPES[family] === type)
      .map(addressBytes)
      .map((bytes) => [0xc0, 12, 0, type, 0, 1, 0, 0, 0, ttl, 0, bytes.length, ...bytes]);
    const header = [query[0]!, query[1]!, 0x81, 0x80 | code, 0, 1, 0, records.length, 0, 0, 0, 0];
    socket.send(Buffer.from([...header, ...question, ...records.flat()]), from.port, from.address);
  });
  await once(socket, "listening");
  return `${at}:${socket.address().port}`;
}

it.each([
  ["the host's own name", OWN, PUBLIC],
  ["a name in /etc/hosts", ["127.0.1.1"], PUBLIC],
  ["the host's own name without a record", OWN, []],
])("asks the servers behind the stub for %s", async (_, local, records) => {
  expect(await addressesOf(NAME, [await server(STUB, local, 0), await server("127.0.0.1", records, 60)])).toEqual(records);
});

it("believes the stub for other names, which only a VPN's server may know", async () => {
  expect(await addressesOf(NAME, [await server(STUB, ["10.8.0.5"], 60), await server("127.0.0.1", [], 60)])).toEqual(["10.8.0.5"]);
});

it("believes another first server, whatever its TTL", async () => {
  expect(await addressesOf(NAME, [await server("127.0.0.1", ["10.8.0.5"], 0), await server("127.0.0.1", [], 60)])).toEqual(["10.8.0.5"]);
});

it("takes the stub's answer without link-local addresses if no server behind it answers", async () => {
  const stub = await server(STUB, OWN, 0);
  for (const behind of [[], [await server("127.0.0.1", [], 60, REFUSED)]])
    expect(await addressesOf(NAME, [stub, ...behind])).toEqual(["192.168.1.5", "172.17.0.1"]);
});
