// What a guest can make a gateway do and hold. test/kernel/tcp has the kernel as the guest.
import { once } from "node:events";
import { expect, it } from "vitest";
import type { Accept, ConnectionRequest } from "../../../src/tcp/gateway.ts";
import type { Datagram } from "../../../src/tcp/udp.ts";
import { errorOf, FAR, fastTime, pair, readAll, turns } from "../../support/tcp/wire.ts";

const OUTSIDE = { address: "192.0.2.7", port: 80 };

function guestAndGateway(rate = 1) {
  const requests: (ConnectionRequest & { decide(accept: Accept | null): void; reject(error: Error): void })[] = [];
  const datagrams: Datagram[] = [];
  const gateway = {
    connection: (request: ConnectionRequest) =>
      new Promise<Accept | null>((decide, reject) => requests.push({ ...request, decide, reject })),
    datagram: (datagram: Datagram) => void datagrams.push(datagram),
  };
  const wire = pair(fastTime(rate), { gateway });
  wire.near.configure({ routes: [{ destination: "0.0.0.0/0", gateway: FAR[4] }] });
  return { wire, requests, datagrams };
}

it("answers a SYN only after the decision, and asks once", async () => {
  const { wire, requests } = guestAndGateway();
  const { toFar } = wire;
  wire.toFar = (frame) => [frame, frame].forEach(toFar);
  const socket = wire.near.connect(OUTSIDE);
  await turns();
  expect([socket.connecting, requests.length, wire.far.usage.connections]).toEqual([true, 1, 0]);
  requests[0]!.decide((accepted) => accepted.end(`${accepted.localAddress}`));
  expect(String(await readAll(socket))).toBe(OUTSIDE.address);
  expect(requests[0]!.signal.aborted).toBe(false);
});

it("refuses if the decision fails or takes too long, and fails a late socket", async () => {
  const { wire, requests } = guestAndGateway(100);
  const errors = [1, 2].map(() => errorOf(wire.near.connect(OUTSIDE)));
  await turns();
  requests[0]!.reject(new Error("no"));
  expect(await Promise.all(errors)).toMatchObject([{ code: "ECONNREFUSED" }, { code: "ECONNREFUSED" }]);
  expect(requests[1]!.signal.aborted).toBe(true);
  const late = await new Promise((resolve) => requests[1]!.decide((socket) => socket.on("error", resolve)));
  expect(late).toMatchObject({ code: "ECONNABORTED" });
});

it("bounds open requests, also if the guest resets them, and aborts them when it closes", async () => {
  const { wire, requests } = guestAndGateway();
  const sockets = Array.from({ length: 600 }, () => wire.near.connect(OUTSIDE).on("error", () => {}));
  await turns();
  expect(requests).toHaveLength(511);
  sockets[0]!.destroy();
  await once(requests[0]!.signal, "abort");
  wire.near.connect(OUTSIDE).on("error", () => {});
  await turns();
  expect(requests).toHaveLength(511);
  // Another guest isn't held up.
  wire.near.configure({ addresses: ["10.9.0.3/24"] });
  wire.near.connect(OUTSIDE).on("error", () => {});
  await turns();
  expect(requests).toHaveLength(512);
  wire.far.close();
  expect(requests.every(({ signal }) => signal.aborted)).toBe(true);
});

it("keeps only the newest incomplete datagrams", async () => {
  const { wire, datagrams } = guestAndGateway();
  const udp = wire.near.bindUdp({ port: 0, receive: () => {} });
  udp.send(Buffer.from("first"), OUTSIDE);
  await turns();
  const { toFar } = wire;
  const fragments: Buffer[] = [];
  wire.toFar = (frame) => void fragments.push(frame);
  // Different destinations, because ids are random.
  for (let index = 0; index < 100; index++) udp.send(Buffer.alloc(2000, index), { address: `192.0.2.${index + 1}`, port: 53 });
  fragments.filter((_, index) => index % 2 === 1).forEach(toFar);
  fragments
    .filter((_, index) => index % 2 === 0)
    .reverse()
    .forEach(toFar);
  await turns();
  expect(datagrams.slice(1).map(({ data }) => data)).toEqual(Array.from({ length: 64 }, (_, index) => Buffer.alloc(2000, 99 - index)));
});

it("lets only a gateway send from other addresses", () => {
  const { wire } = guestAndGateway();
  expect(() => wire.near.sendUdp(OUTSIDE, { address: FAR[4], port: 1 }, Buffer.alloc(1))).toThrow("EADDRNOTAVAIL");
  expect(() => wire.far.sendUdp(OUTSIDE, { address: "10.9.0.1", port: 1 }, Buffer.alloc(65508))).toThrow("EMSGSIZE");
});
