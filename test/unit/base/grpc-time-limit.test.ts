// The time limit of gRPC calls, against a real server.
import { Client, credentials, Server, ServerCredentials, type ServerUnaryCall, status } from "@grpc/grpc-js";
import { afterAll, afterEach, beforeAll, expect, it, vi } from "vitest";
import { callWithin } from "../../../src/base/grpc-time-limit.ts";

const same = (bytes: Buffer): Buffer => bytes;
const server = new Server();
let address: string;

beforeAll(async () => {
  const echo = (call: ServerUnaryCall<Buffer, Buffer>, answer: (error: null, bytes: Buffer) => void): void =>
    void setTimeout(answer, 20, null, call.request);
  server.register("/Echo", echo as never, same, same, "unary");
  server.register("/Silent", () => {}, same, same, "unary");
  address = await new Promise((done) =>
    server.bindAsync("127.0.0.1:0", ServerCredentials.createInsecure(), (_, port) => done(`127.0.0.1:${port}`)),
  );
});
afterEach(() => vi.useRealTimers());
afterAll(() => server.forceShutdown());

/** Calls on a new connection. Returns the answer, or the error's code. */
function ask(path: string, limitMs: number, meanwhile: (cancel: () => void) => void = () => {}): Promise<string | status> {
  const client = new Client(address, credentials.createInsecure(), { "grpc.use_local_subchannel_pool": 1 });
  return new Promise<string | status>((done) => {
    const call = callWithin<Buffer>(
      limitMs,
      (answered) => client.makeUnaryRequest(path, same, same, Buffer.from("hello"), answered),
      (error, response) => done(error?.code ?? String(response)),
    );
    meanwhile(() => call.cancel());
  }).finally(() => client.close());
}

it("isn't reached by a clock that is set forward while the call connects", async () => {
  expect(await ask("/Echo", 20_000, () => vi.setSystemTime(Date.now() + 3_600_000))).toBe("hello");
});

it("ends a call that gets no answer", async () => {
  expect(await ask("/Silent", 50)).toBe(status.DEADLINE_EXCEEDED);
});

it("leaves a call that its caller cancels as cancelled", async () => {
  expect(await ask("/Silent", 20_000, (cancel) => cancel())).toBe(status.CANCELLED);
});
