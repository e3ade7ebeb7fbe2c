// Connections to the cluster's port whose other end hasn't shown a certificate.
import { once } from "node:events";
import { type AddressInfo, connect, createServer, type Socket } from "node:net";
import { afterEach, expect, it, vi } from "vitest";
import { Strangers } from "../../../../src/api/hosts/strangers.ts";

const server = createServer();
const sockets: Socket[] = [];
afterEach(() => {
  vi.useRealTimers();
  for (const socket of sockets.splice(0)) socket.destroy();
  server.close();
});

it("end after a while, unless their host is known, and one address has a part of them", async () => {
  vi.useFakeTimers({ toFake: ["setTimeout", "clearTimeout"] });
  const strangers = new Strangers(300);
  const accepted: boolean[] = [];
  server.on("connection", (socket) => {
    sockets.push(socket.on("error", () => {}));
    accepted.push(strangers.accept(socket));
  });
  server.listen(0, "127.0.0.1");
  await once(server, "listening");
  const open = async (): Promise<Socket> => {
    const socket = connect({ host: "127.0.0.1", port: (server.address() as AddressInfo).port }).on("error", () => {});
    sockets.push(socket);
    await once(socket, "connect");
    return socket;
  };
  const [member, stranger] = [await open(), await open()];
  while (accepted.length < 2) await once(server, "connection");
  strangers.recognise(`127.0.0.1:${member.localPort}`);
  vi.advanceTimersByTime(300);
  await once(stranger.resume(), "close");
  expect(member.destroyed).toBe(false);
  const many = await Promise.all(Array.from({ length: 130 }, open));
  await Promise.all(many.slice(128).map((socket) => socket.destroyed || once(socket.resume(), "close")));
  expect(accepted.filter((one) => !one)).toHaveLength(2);
});
