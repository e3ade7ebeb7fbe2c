// A stack with the kernel's TCP, UDP, ARP and neighbour discovery as the other end.
import { once } from "node:events";
import { describe, expect, it } from "vitest";
import type { GatewayOptions } from "../../../src/tcp/gateway.ts";
import type { Stack } from "../../../src/tcp/stack.ts";
import type { Datagram } from "../../../src/tcp/udp.ts";
import { segmentOf, tooBig } from "../../support/tcp/frames.ts";
import { kernelWire, PORT } from "../../support/tcp/kernel.ts";
import { errorOf, FAMILIES, FAR, faulty, NEAR, readAll, seededBytes } from "../../support/tcp/wire.ts";

async function expectEcho(stack: Stack, address: string, length: number): Promise<void> {
  const data = seededBytes(1, length);
  const socket = stack.connect({ address, port: PORT.echo }).end(data);
  expect((await readAll(socket)).equals(data)).toBe(true);
}

const serveEcho = (stack: Stack): unknown =>
  stack.listen({ port: 7, allowHalfOpen: true }).on("connection", (socket) => socket.pipe(socket));

describe.each(FAMILIES)("IPv%i", (family) => {
  it.each([
    { name: "a clean link", length: 4e6, faults: {} },
    { name: "loss", length: 5e5, faults: { loss: 0.02 } },
    { name: "reordering and repeated frames", length: 1e6, faults: { reordering: 0.05, repetition: 0.02 } },
  ])("keeps data intact with $name, as client and as server", async ({ length, faults }) => {
    const wire = await kernelWire();
    wire.toStack = faulty({ seed: family, ...faults }, wire.toStack);
    wire.toKernel = faulty({ seed: family + 10, ...faults }, wire.toKernel);
    serveEcho(wire.stack);
    const [result] = await Promise.all([wire.exchange("tcp", NEAR[family], 7, length), expectEcho(wire.stack, FAR[family], length)]);
    expect(result).toBe("intact");
  });

  it("keeps to its own small MTU, and to the peer's", async () => {
    const smallest = family === 4 ? 576 : 1280;
    for (const { own, peer } of [
      { own: smallest, peer: 1500 },
      { own: 1500, peer: 1280 },
    ]) {
      const wire = await kernelWire({ mtuBytes: own }, peer);
      const { toKernel } = wire;
      let longest = 0;
      wire.toKernel = (frame) => {
        longest = Math.max(longest, frame.length - 14);
        toKernel(frame);
      };
      await expectEcho(wire.stack, FAR[family], 3e5);
      expect(longest).toBe(Math.min(own, peer));
    }
  });

  it("learns the MTU of the path from ICMP", async () => {
    const wire = await kernelWire();
    const { toKernel } = wire;
    wire.toKernel = (frame) => (frame.length - 14 > 1300 ? wire.toStack(tooBig(frame, 1300)) : toKernel(frame));
    await expectEcho(wire.stack, FAR[family], 3e5);
  });

  it("waits for a stalled reader, and makes the kernel wait", async () => {
    const wire = await kernelWire();
    const closedWindow = (direction: "toStack" | "toKernel"): Promise<void> =>
      new Promise((resolve) => {
        const deliver = wire[direction];
        wire[direction] = (frame) => {
          if (segmentOf(frame)?.readUInt16BE(14) === 0) resolve();
          deliver(frame);
        };
      });
    const data = seededBytes(2, 8e6);
    const socket = wire.stack.connect({ address: FAR[family], port: PORT.stall }).end(data);
    await closedWindow("toStack");
    expect(socket.writableLength).toBeGreaterThan(0);
    wire.stack.connect({ address: FAR[family], port: PORT.release });
    await closedWindow("toKernel");
    expect(socket.readableLength).toBeLessThan(2e5);
    expect((await readAll(socket)).equals(data)).toBe(true);
  });

  it("reports refusals and resets, and causes them", async () => {
    const { stack, exchange } = await kernelWire();
    const address = FAR[family];
    expect(await errorOf(stack.connect({ address, port: PORT.closed }))).toMatchObject({ code: "ECONNREFUSED", address });
    const socket = stack.connect({ address, port: PORT.reset });
    socket.write("x");
    expect(await errorOf(socket)).toMatchObject({ code: "ECONNRESET", syscall: "read" });
    expect(await exchange("tcp", NEAR[family], 7, 1)).toBe("ECONNREFUSED");
    stack.listen({ port: 7 }).on("connection", (accepted) => accepted.resume().once("end", () => accepted.resetAndDestroy()));
    expect(await exchange("tcp", NEAR[family], 7, 1)).toBe("ECONNRESET");
  });

  it("refuses too many connections in both directions, until one closes", async () => {
    const { stack, exchange } = await kernelWire({ maxConnections: 2 });
    serveEcho(stack);
    const sockets = [1, 2].map(() => stack.connect({ address: FAR[family], port: PORT.echo }));
    await Promise.all(sockets.map((socket) => once(socket, "connect")));
    const error = await errorOf(stack.connect({ address: FAR[family], port: PORT.echo }));
    expect(error).toMatchObject({ code: "EMFILE", message: expect.stringContaining("too many connections: 2 may be open") });
    expect(await exchange("tcp", NEAR[family], 7, 1)).toBe("ECONNREFUSED");
    await once(sockets[0]!.end(), "close");
    expect(await exchange("tcp", NEAR[family], 7, 1)).toBe("intact");
  });

  it("answers ping, and exchanges fragmented datagrams", async () => {
    const { stack, run } = await kernelWire();
    expect(await run("ping", "-c", "1", "-W", "30", "-s", "4000", NEAR[family])).toContain(" 1 received");
    if (family === 6) expect(await run("ping", "-c", "1", "-W", "30", "fe80::1%tap0")).toContain(" 1 received");
    const data = seededBytes(3, 60_001);
    const send = (port: number): Promise<Datagram> =>
      new Promise((receive, error) => stack.bindUdp({ port: 0, receive, error }).send(data, { address: FAR[family], port }));
    expect(await send(PORT.echo)).toMatchObject({ source: { address: FAR[family], port: PORT.echo }, data });
    await expect(send(PORT.closed)).rejects.toMatchObject({ code: "ECONNREFUSED" });
  });

  it("ends TCP and UDP to any destination as a gateway", async () => {
    // The namespace's only route leads to the stack.
    const outside = family === 4 ? "192.0.2.7" : "2001:db8::7";
    const asked: unknown[] = [];
    const gateway: GatewayOptions = {
      async connection({ source, destination }) {
        asked.push([source.address, destination.address, destination.port]);
        return destination.port === 80 ? (socket) => socket.pipe(socket) : null;
      },
      datagram: ({ source, destination, data }, refuse) => (destination.port === 53 ? stack.sendUdp(destination, source, data) : refuse()),
    };
    const { stack, exchange } = await kernelWire({ gateway });
    expect(await exchange("tcp", outside, 80, 2e6)).toBe("intact");
    expect(await exchange("tcp", outside, 81, 1)).toBe("ECONNREFUSED");
    expect(asked).toEqual([80, 81].map((port) => [FAR[family], outside, port]));
    expect(await exchange("udp", outside, 53, 20_001)).toBe("intact");
    expect(await exchange("udp", outside, 54, 5000)).toBe("ECONNREFUSED");
  });
});
