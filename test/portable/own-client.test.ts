// A host's own calls don't pass through its socket, but behave as those that do.
import { describe, expect, it, onTestFinished } from "vitest";
import { connect } from "../../src/portable/library.ts";
import { type Api, host } from "../support/portable/hosts.ts";

async function bothClients(): Promise<{ own: Api; bySocket: Api }> {
  const own = await host();
  const bySocket = await connect({ socket: own.socket });
  onTestFinished(() => bySocket.close());
  return { own, bySocket };
}

it("gets the same responses and errors", async () => {
  const { own, bySocket } = await bothClients();
  await own.network.create({ name: "lab", internal: true });
  expect(await own.network.list()).toEqual(await bySocket.network.list());
  const mistakes: ((api: Api) => Promise<unknown>)[] = [
    (api) => api.network.inspect({ network: "typo" }),
    (api) => api.network.create({ name: "lab" }),
    (api) => api.network.create({ name: "new", ipam: "text" as never }),
    (api) => api.network.create({ name: "new", ipam: [7 as never] }),
    (api) => api.lease.hold({ lease: "typo" }).next(),
    (api) => api.network.list({}, { signal: AbortSignal.abort(new Error("enough")) }),
  ];
  for (const mistake of mistakes) {
    const expected = await mistake(bySocket).catch((error: unknown) => error);
    expect(expected, String(mistake)).toBeInstanceOf(Error);
    await expect(mistake(own)).rejects.toEqual(expected);
  }
});

describe.each(["own", "bySocket"] as const)("a stream of the client %s", (which) => {
  it("ends quietly when its signal aborts, and its handler notices that", async () => {
    const api = (await bothClients())[which];
    const over = new AbortController();
    const held = api.lease.hold({ graceMs: 1 }, { signal: over.signal });
    const { lease } = (await held.next()).value!;
    await api.network.create({ name: "leased", internal: true, lease });
    const next = held.next();
    over.abort();
    expect((await next).done).toBe(true);
    await expect.poll(async () => (await api.network.list()).networks.map(({ name }) => name)).not.toContain("leased");
  });
});

it("fails running and later calls when the host closes", async () => {
  const api = await host();
  const held = api.lease.hold();
  await held.next();
  const closed = { code: "UNAVAILABLE", message: "the host was closed by this program: start another with startHost()" };
  await Promise.all([expect(held.next()).rejects.toMatchObject(closed), api.close()]);
  await expect(api.network.list()).rejects.toMatchObject(closed);
});
