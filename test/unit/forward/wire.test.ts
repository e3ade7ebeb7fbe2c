// The framing between laptop and forwarder.
import { once } from "node:events";
import { PassThrough, Writable } from "node:stream";
import { buffer } from "node:stream/consumers";
import * as fc from "fast-check";
import { expect, it } from "vitest";
import { WINDOW_BYTES, Wire } from "../../../src/forward/wire.ts";

const frame = (type: number, id: number, length: number, payload: string | Buffer = ""): Buffer =>
  Buffer.concat([
    Buffer.of(type),
    ...[id, length].map((value) => Buffer.from(value.toString(16).padStart(8, "0"), "hex")),
    Buffer.from(payload),
  ]);

function ends() {
  const [input, written] = [new PassThrough(), [] as Buffer[]];
  const output = new Writable({ write: (bytes, _, done) => done(void written.push(bytes)) });
  return { input, wire: new Wire<unknown, unknown>(input, output, 4096), written: () => Buffer.concat(written) };
}

it("writes the frames that released versions read", async () => {
  const { wire, written } = ends();
  wire.send({ a: 1 });
  await once(wire.open(7).end("hi"), "finish");
  wire.open(8).destroy();
  expect(written()).toEqual(Buffer.concat([frame(0, 0, 7, '{"a":1}'), frame(1, 7, 2, "hi"), frame(3, 7, 0), frame(4, 8, 0)]));
});

it("reads the same however the bytes are cut", async () => {
  const step = fc.oneof(fc.record({ id: fc.integer({ min: 1, max: 3 }), bytes: fc.uint8Array() }), fc.record({ message: fc.string() }));
  const cuts = fc.array(fc.integer({ min: 1, max: 30 }), { minLength: 1 });
  await fc.assert(
    fc.property(fc.array(step), cuts, async (steps, lengths) => {
      const [sender, receiver, messages] = [ends(), ends(), [] as unknown[]];
      const channels = [1, 2, 3].map((id) => sender.wire.open(id));
      for (const one of steps) "id" in one ? channels[one.id - 1]!.write(one.bytes) : sender.wire.send(one.message);
      await Promise.all(channels.map((channel) => once(channel.end(), "finish")));
      receiver.wire.on("message", (message) => messages.push(message));
      const received = Promise.all([1, 2, 3].map((id) => buffer(receiver.wire.open(id))));
      for (let [rest, turn] = [sender.written(), 0]; rest.length > 0; turn++) {
        const length = lengths[turn % lengths.length]!;
        receiver.input.write(rest.subarray(0, length));
        rest = rest.subarray(length);
      }
      const sentOn = (id: number): Buffer => Buffer.concat(steps.flatMap((one) => ("id" in one && one.id === id ? [one.bytes] : [])));
      expect(await received).toEqual([1, 2, 3].map(sentOn));
      expect(messages).toEqual(steps.flatMap((one) => ("message" in one ? one.message : [])));
    }),
  );
});

it("sends no more than the window until it gets credit", async () => {
  const { input, wire, written } = ends();
  const finished = once(wire.open(1).end(Buffer.alloc(WINDOW_BYTES + 5, 1)), "finish");
  const before = written().length;
  input.write(frame(2, 1, 5));
  await finished;
  expect(written().subarray(before)).toEqual(Buffer.concat([frame(1, 1, 5, Buffer.alloc(5, 1)), frame(3, 1, 0)]));
});

it.each([
  ["an unknown type", frame(5, 1, 0)],
  ["a long message", frame(0, 0, 4097)],
  ["a message that isn't JSON", frame(0, 0, 1, "{")],
  ["data beyond the window", frame(1, 1, WINDOW_BYTES + 1, Buffer.alloc(WINDOW_BYTES + 1))],
  ["data after the end", Buffer.concat([frame(3, 1, 0), frame(1, 1, 1, "x")])],
])("closes at %s, and breaks its channels", async (_, bytes) => {
  const { input, wire } = ends();
  const failed = once(wire.open(1), "error");
  input.write(bytes);
  expect(await failed).toMatchObject([{ message: "the connection was reset" }]);
  expect(wire.isClosed).toBe(true);
});
