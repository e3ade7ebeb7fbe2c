// The client library with a served API over fakes. test/nightly/client-package.test.ts has the packed library, and ssh.
import { rmSync } from "node:fs";
import { afterEach, beforeEach, describe, expect, it, onTestFinished, vi } from "vitest";
import type * as Declared from "../../../src/api/generated/library.ts";
import { connect, type Weft, WeftError } from "../../../src/api/library.ts";
import { type MethodsOf, type ResponseOutOf, SERVICES, type Services } from "../../../src/api/proto.ts";
import { sandboxesOf } from "../../../src/daemon/fault-hosts.ts";
import { type ServedApi, serveApi } from "../../support/fakes/api.ts";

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
  expect([differing, ...calls(weft).filter((name) => !["event.follow", "lease.acquire"].includes(name))]).toEqual([
    "none",
    ...calls(SERVICES),
  ]);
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

describe("a request", () => {
  it.each([
    [{ port: 5432 }, "unknown field port: did you mean ports?"],
    [{ duration_ms: 5 }, "unknown field duration_ms: did you mean durationMs?"],
    [{ from: [{ name: "web" }, { nmae: "db" }] }, "unknown field from[1].nmae: did you mean name?"],
    [{ ports: { number: 1 } }, "unknown field ports.number: PolicyPorts has protocol, first, last"],
    [{ signal: AbortSignal.abort() }, "unknown field signal: pass { signal } as the second argument"],
    [{ ports: [5432] }, "ports is a list: write an object such as { protocol, first, last }"],
    [{ to: ["db"] }, 'to[0] is "db": write an object such as'],
    [{ durationMs: "5s" }, 'durationMs is "5s": write a number'],
    [{ durationMs: 2 ** 32 + 5 }, "durationMs is 4294967301: write an integer from 0 to 4294967295"],
    [{ durationMs: Number.POSITIVE_INFINITY }, "durationMs is Infinity: write an integer from 0 to 4294967295"],
    [{ ports: { first: -1 } }, "ports.first is -1: write an integer from 0 to 4294967295"],
    [{ by: {} }, "by is an object: write a string"],
    ["web", 'the argument is "web": write an object'],
  ])("%j is refused, awaited or in a loop", async (request, message) => {
    const refusal = { code: "INVALID_ARGUMENT", message: expect.stringContaining(message) };
    await expect(weft.fault.add(request as never)).rejects.toMatchObject(refusal);
    await expect(weft.fault.add(request as never).next()).rejects.toMatchObject(refusal);
  });

  it("starts no lease whose grace period would wrap", async () => {
    const message = "invalid request: graceMs is 5184000000: write an integer from 0 to 4294967295";
    await expect(weft.lease.acquire({ graceMs: 60 * 24 * 3600_000 })).rejects.toMatchObject({ code: "INVALID_ARGUMENT", message });
    expect(await api.store.list("client-lease/")).toEqual([]);
  });

  it("with an unknown field changes nothing", async () => {
    await expect(weft.network.create({ name: "shop", intenral: true } as never)).rejects.toThrow("did you mean internal?");
    expect(api.controller.requests).toEqual([]);
  });

  it("may be an object of a response or a copy of one, but gets no other fields that way", async () => {
    const { network } = await weft.network.create({ name: "shop", labels: { any: "key" } });
    const { id: _, ...rest } = JSON.parse(JSON.stringify(network));
    for (const copy of [network!, rest]) {
      await weft.network.remove({ network: "shop" });
      expect((await weft.network.create(copy)).network).toMatchObject({ name: "shop", labels: { any: "key" } });
    }
    await expect(weft.network.create({ ...rest, lables: {} })).rejects.toThrow("did you mean labels?");
    await expect(weft.network.create({ name: "other", id: "1" } as never)).rejects.toThrow("unknown field id");
    await weft.network.list((await weft.network.list()) as never);

    await weft.policy.apply({ network: "shop", policies: [{ name: "closed", subject: { name: "db" }, ingress: {} }] });
    const { policies } = await weft.policy.list({ network: "shop" });
    const { outcomes } = await weft.policy.apply({ network: "shop", policies: structuredClone(policies) });
    expect(outcomes).toMatchObject([{ outcome: "unchanged" }]);
  });
});

/** Replaces the daemon with one that has no objects. */
async function restart(): Promise<void> {
  const { socketPath, folder } = api;
  await api.close();
  api = await serveApi(socketPath);
  onTestFinished(() => rmSync(folder, { recursive: true, force: true }));
}

describe("a fault", () => {
  const CUT = { from: [{ name: "web" }], to: [{ name: "db" }], cut: true };
  const count = async (): Promise<number> => (await api.faults.list()).length;
  const furnish = async (): Promise<void> => {
    api.faults.follow(sandboxesOf(api.controller, { self: null, node: () => undefined } as never, () => "node-a"));
    await api.client.call("network", "Create", { name: "shop" });
    for (const name of ["web", "db"]) await api.client.call("sandbox", "Create", { name, attachments: [{ network: "shop" }] });
  };
  beforeEach(furnish);

  it.each([{}, { durationMs: 600_000 }])("with %j is in force once it is awaited, and until it is healed", async (more) => {
    const cut = await weft.fault.add({ ...CUT, ...more });
    expect([cut.fault.to, await count()]).toEqual([["db"], 1]);
    await Promise.all([cut.heal(), cut.heal()]);
    expect(await count()).toBe(0);
    const next = await weft.fault.add({ ...CUT, ...more });
    await cut.heal();
    expect(await count()).toBe(1);
    await next[Symbol.asyncDispose]();
    expect(await count()).toBe(0);
  });

  it("lasts as long as a loop, also over what an async function has returned", async () => {
    const loopOver = async (stream: AsyncIterable<Declared.AddFaultResponse>): Promise<void> => {
      for await (const { fault } of stream) {
        expect([fault?.to, await count()]).toEqual([["db"], 1]);
        break;
      }
      await expect.poll(count).toBe(0);
    };
    await loopOver(weft.fault.add(CUT));
    await loopOver(await (async () => weft.fault.add(CUT))());
  });

  it("isn't started again by awaiting a stream that has started", async () => {
    const stream = weft.fault.add(CUT);
    await stream.next();
    expect([await stream, await count()]).toEqual([stream, 1]);
  });

  it("ends with its signal or the connection, and then heals quietly", async () => {
    const reason = new Error("enough");
    await expect(weft.fault.add(CUT, { signal: AbortSignal.abort(reason) })).rejects.toBe(reason);
    const controller = new AbortController();
    for (const [signal, end] of [
      [controller.signal, () => controller.abort()],
      [undefined, () => weft.close()],
    ] as const) {
      const cut = await weft.fault.add(CUT, { signal });
      end();
      await expect.poll(count).toBe(0);
      await cut.heal();
    }
  });

  it("says at healing that it has ended too early", async () => {
    const cut = await weft.fault.add(CUT);
    await weft.fault.remove({ all: true });
    await expect(cut.heal()).rejects.toMatchObject({ code: "ABORTED", message: "fault 1 ended: it was removed" });
  });

  it("doesn't heal another that has its id after a restart", async () => {
    const timed = await weft.fault.add({ ...CUT, durationMs: 600_000 });
    await restart();
    await furnish();
    await expect.poll(() => weft.node.version().then(Boolean, () => false)).toBe(true);
    const other = await weft.fault.add(CUT);
    await timed.heal();
    expect([other.fault.id, await count()]).toEqual([timed.fault.id, 1]);
  });
});

describe("a watcher", () => {
  const create = (name: string) => api.client.call("network", "Create", { name });

  it("resumes after a restart, says that events may be lost, and gets those of the new daemon", async () => {
    const reasons: Error[] = [];
    const watcher = weft.event.follow({ filters: ["type=network"] }, { onRetry: (reason) => void reasons.push(reason) });
    const next = async () => watcher.next().then(({ value }) => [value!.lost, ...value!.events.map(({ attributes }) => attributes.name)]);
    expect(await next()).toEqual([false]);
    for (const name of ["a", "b"]) {
      await create(name);
      expect(await next()).toEqual([false, name]);
    }
    await restart();
    await create("c");
    expect(await next()).toEqual([true, "c"]);
    await create("d");
    expect(await next()).toEqual([false, "d"]);
    expect(reasons[0]).toMatchObject({ code: "UNAVAILABLE" });
    await watcher.return();
  });

  it("ends quietly with its signal, and with an error at close or for a wrong request", async () => {
    const controller = new AbortController();
    for await (const _ of weft.event.follow({}, { signal: controller.signal })) controller.abort();
    for (const request of [{ until: "1s" }, { filters: ["type=nosuch"] }, { filter: [] }])
      await expect(weft.event.follow(request as never).next()).rejects.toMatchObject({ code: "INVALID_ARGUMENT" });
    const watcher = weft.event.follow({}, { onRetry: () => weft.close() });
    await watcher.next();
    await restart();
    await expect(watcher.next()).rejects.toThrow("closed by this program");
  });
});
