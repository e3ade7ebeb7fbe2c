// Finds programs' ports in the kernel's lists, with real sockets on the loopback.
// @needs linux
import { createSocket } from "node:dgram";
import { once } from "node:events";
import { type AddressInfo, connect, createServer } from "node:net";
import { expect, it, onTestFinished } from "vitest";
import { Listeners } from "../../../src/nat/listeners.ts";

const AT = "127.9.8.7";

it("lists servers, however many there are, and no clients", async () => {
  // Their lines fill several reads.
  const servers = Array.from({ length: 100 }, () => createServer().listen(0, AT));
  await Promise.all(servers.map((server) => once(server, "listening")));
  const ports = servers.map((server) => (server.address() as AddressInfo).port).sort((a, b) => a - b);
  const client = connect({ host: AT, port: ports[0]!, localAddress: AT });
  await once(client, "connect");
  onTestFinished(() => {
    client.destroy();
    for (const server of servers) server.close();
  });
  const found = (await new Listeners().list()).filter(({ hostAddress }) => hostAddress === AT);
  expect(found).toEqual(ports.map((hostPort) => ({ protocol: "tcp", hostAddress: AT, hostPort })));
});

it("lists a UDP socket with a port that clients get only when it is still there the next time", async () => {
  const socket = createSocket("udp4").bind(45_678, AT);
  await once(socket, "listening");
  onTestFinished(() => void socket.close());
  const listeners = new Listeners();
  const own = { protocol: "udp", hostAddress: AT, hostPort: 45_678 };
  expect(await listeners.list()).not.toContainEqual(own);
  expect(await listeners.list()).toContainEqual(own);
});
