// What a program's sockets do beyond those of one stack. test/portable/programs.test.ts has several NICs.
import { once } from "node:events";
import { expect, it, onTestFinished } from "vitest";
import { Multihomed } from "../../../src/tcp/multihomed.ts";
import { errorOf, FAR, NEAR, testStack, turns } from "../../support/tcp/wire.ts";

it("keeps an idle connection through silence, and finds out when the peer has lost it", async () => {
  const timers = new Map<number, () => void>();
  const sockets = new Multihomed({
    after(ms, run) {
      timers.set(ms, run);
      return () => void timers.delete(ms);
    },
  });
  onTestFinished(() => sockets.close());
  const startPeer = () => testStack(2, (frame) => near.receive(frame));
  let peer = startPeer();
  let isCut = false;
  const send = (frame: Buffer): void => void (isCut || peer.receive(frame));
  const near = sockets.add({ mac: "02:00:00:00:00:01", mtuBytes: 1500, addresses: [`${NEAR[4]}/24`], routes: [], send });
  peer.listen({ port: 7 });
  const socket = sockets.socket({}).connect(7, FAR[4]);
  await once(socket, "connect");
  const passTime = async (): Promise<void> => {
    for (const run of [...timers.values()]) run();
    await turns();
  };
  await passTime();
  isCut = true;
  await passTime();
  expect(socket.readyState).toBe("open");

  isCut = false;
  peer = startPeer();
  const [error] = await Promise.all([errorOf(socket), passTime()]);
  expect(error.code).toBe("ECONNRESET");
});
