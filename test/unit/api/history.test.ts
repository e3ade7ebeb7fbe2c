// ListHistory, over a real socket.
import { afterAll, beforeAll, describe, expect, it } from "vitest";
import { type ServedApi, serveApi } from "../../support/fakes/api.ts";
import { call, visit } from "../../support/map/sightings.ts";

describe("ListHistory", () => {
  let api: ServedApi;
  const found = async (names: string[], sinceS = 0): Promise<string[]> =>
    (await api.client.call("diagnostics", "ListHistory", { names, sinceS })).rows.map((row) => `${row.service} ${row.peer}`);

  beforeAll(async () => {
    api = await serveApi();
    api.history.add(call("blog/web", "cdn.evil.example", 443));
    api.history.add(call("blog/web", "notevil.example", 443));
    api.history.add(call("blog/web", "buy.shop", 443));
    api.history.add(call("blog/web", "xn--bcher-kva.example", 443));
    api.history.add(call("blog/web", "2606:4700::1", 443));
    api.clock.now = "2026-02-10T12:00:00.000Z";
    api.history.add(call("shop/app", "shop/db", 5432));
    api.history.add(visit("shop/app", "shop/db", 5432));
    api.history.add(call("shop/worker", "192.168.1.20", 445));
  });
  afterAll(() => api.close());

  it.each([
    ["shop", ["shop/app shop/db", "shop/db shop/app", "shop/worker 192.168.1.20"]],
    ["shop/db", ["shop/app shop/db", "shop/db shop/app"]],
    ["worker", ["shop/worker 192.168.1.20"]],
    ["shop-worker-2", ["shop/worker 192.168.1.20"]],
    ["evil.example", ["blog/web cdn.evil.example"]],
    ["*.Evil.Example.", ["blog/web cdn.evil.example"]],
    ["evil.example:8443", ["blog/web cdn.evil.example"]],
    ["bücher.example", ["blog/web xn--bcher-kva.example"]],
    ["2606:4700:0::1", ["blog/web 2606:4700::1"]],
    ["192.168.1.20:445", ["shop/worker 192.168.1.20"]],
    ["192.168.0.0/16", ["shop/worker 192.168.1.20"]],
    ["other.example", []],
  ])("selects by %s", async (name, rows) => {
    expect(await found([name])).toEqual(rows);
  });

  it("leaves out what had no traffic in the period", async () => {
    expect(await found(["evil.example"], 9 * 86_400)).toEqual([]);
    expect(await found(["evil.example"], 11 * 86_400)).toHaveLength(1);
  });

  it.each(["https://evil.example/x", "evil[.]example", "", "10.0.0.0/40"])("refuses %j, instead of finding nothing", async (name) => {
    await expect(found([name])).rejects.toThrow(`invalid name ${JSON.stringify(name)}: write a project (shop)`);
  });
});
