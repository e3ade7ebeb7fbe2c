// The client library with a served API over fakes. test/e2e/client-package.test.ts has the packed library, and ssh.
import { afterEach, beforeEach, expect, it, vi } from "vitest";
import type * as Declared from "../../../src/api/generated/library.ts";
import { connect, type Weft, WeftError } from "../../../src/api/library.ts";
import { type MethodsOf, type ResponseOutOf, SERVICES, type Services } from "../../../src/api/proto.ts";
import { type ServedApi, serveApi } from "../../support/api.ts";

let api: ServedApi;
let weft: Weft;

beforeEach(async () => {
  api = await serveApi();
  weft = await connect({ socket: api.socketPath });
});
afterEach(async () => {
  vi.unstubAllEnvs();
  weft.close();
  await api.close();
});

type Answer<F> = F extends () => Promise<infer R> | AsyncGenerator<infer R> ? R : never;
/** The calls whose answers have other fields in the library's types than in those that proto-loader generates. */
type Differing = {
  [S in keyof Services]: {
    [M in keyof MethodsOf<Services[S]> & string]: keyof ResponseOutOf<Services[S][M]> extends
      | keyof Answer<Declared.Services[S][Uncapitalize<M> & keyof Declared.Services[S]]>
      | `_${string}`
      ? never
      : `${S}.${M}`;
  }[keyof MethodsOf<Services[S]> & string];
}[keyof Services];

it("has each call of the API", () => {
  const differing: [Differing] extends [never] ? "none" : Differing = "none";
  const calls = (services: object): string[] =>
    Object.entries(services).flatMap(([service, methods]) => Object.keys(methods).map((name) => `${service}.${name}`.toLowerCase()));
  expect([differing, ...calls(weft)]).toEqual(["none", ...calls(SERVICES)]);
});

it("answers with all fields, and fails with Weft's codes", async () => {
  const { network } = await weft.network.create({ name: "shop" });
  expect(network).toMatchObject({ name: "shop", internal: false, labels: {} });
  const error = await weft.network.inspect({ network: "nosuch" }).catch((reason: unknown) => reason);
  expect(error).toBeInstanceOf(WeftError);
  expect(error).toMatchObject({ code: "NOT_FOUND", message: expect.stringContaining("nosuch") });
});

it("refuses a field of the wrong type", async () => {
  await expect(weft.network.list({ filters: "name=shop" as never })).rejects.toMatchObject({
    code: "INVALID_ARGUMENT",
    message: expect.stringContaining("filters: array expected"),
  });
});

it("rejects a call whose signal aborts, before or after its start", async () => {
  const reason = new Error("enough");
  await expect(weft.network.create({ name: "never" }, { signal: AbortSignal.abort(reason) })).rejects.toBe(reason);
  expect(api.controller.requests).toEqual([]);
  const controller = new AbortController();
  const call = weft.network.list({}, { signal: controller.signal });
  controller.abort(reason);
  await expect(call).rejects.toBe(reason);
});

it("ends a stream quietly when its signal aborts, and with an error when the client is closed", async () => {
  const controller = new AbortController();
  let answers = 0;
  for await (const _ of weft.diagnostics.stats({ intervalMs: 60_000 }, { signal: controller.signal })) {
    answers += 1;
    controller.abort();
  }
  expect(answers).toBe(1);
  const stream = weft.diagnostics.stats({ intervalMs: 60_000 });
  await stream.next();
  weft.close();
  const closed = { code: "UNAVAILABLE", message: expect.stringContaining("closed by this program") };
  await expect(stream.next()).rejects.toMatchObject(closed);
  await expect(weft.network.list()).rejects.toMatchObject(closed);
});

it("takes the environment's daemon only if it is given none", async () => {
  vi.stubEnv("WEFT_SOCKET", api.socketPath);
  (await connect()).close();
  vi.stubEnv("WEFT_HOST", "-x");
  await expect(connect()).rejects.toThrow('invalid WEFT_HOST "-x"');
  (await connect({ socket: api.socketPath })).close();
});

it.each([
  ["db-1", "INVALID_ARGUMENT", 'invalid options "db-1": write connect()'],
  [{ hostname: "db-1" }, "INVALID_ARGUMENT", "unknown option hostname: write connect()"],
  [{ host: "" }, "INVALID_ARGUMENT", 'invalid host ""'],
  [{ socket: "" }, "INVALID_ARGUMENT", 'invalid socket ""'],
  [{ socket: "/nonexistent/weft.sock" }, "UNAVAILABLE", "is it running?"],
])("doesn't connect to %j", async (options, code, message) => {
  await expect(connect(options as never)).rejects.toMatchObject({ code, message: expect.stringContaining(message) });
});
