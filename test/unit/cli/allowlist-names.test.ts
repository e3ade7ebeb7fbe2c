// What `weft policy suggest` and `check` know of wildcards' private addresses, and of lookups under `internet` with a UDP port.
import { afterEach, beforeEach, expect, it } from "vitest";
import type { LayoutService } from "../../../src/controller/state/engines.ts";
import { type CliResult, cli } from "../../support/cli.ts";
import { type ServedApi, serveApi } from "../../support/fakes/api.ts";
import { call } from "../../support/map/sightings.ts";
import { network, service } from "../../support/policies/layouts.ts";

let api: ServedApi;
let app: LayoutService;

beforeEach(async () => {
  api = await serveApi();
  app = service("shop/app");
  const networks = [network("shop_default", "default", { driver: "weft" })];
  api.controller.engines.addPlugin({
    hostWarnings: () => [],
    layoutOfProject: async () => ({ services: [app], networks, hostAddresses: [] }),
  });
  api.namespaces.link(null, "eth0").addresses.push("2a00:1:2:3::1/64");
  await api.controller.restore();
  api.history.present(app.name, true);
});
afterEach(() => api.close());

const weft = (line: string, typed = ""): Promise<CliResult> => cli(["policy", ...line.split(" ")], { socketPath: api.socketPath, typed });
const suggested = async (): Promise<string> => JSON.parse((await weft("suggest shop --format json")).stdout).Services[0].Egress.join(", ");
const passes = async (list: string): Promise<boolean> =>
  (await weft("check shop -f -", `services: { app: { labels: { weft.egress: "${list}" } } }`)).code === 0;

it("knows the host's LAN, although its IPv6 addresses are global", async () => {
  api.history.add(call("shop/app", "nas.example.com", 443, { calledAddresses: ["2a00:1:2:3::7"] }));
  expect([await passes("*.example.com"), await passes("*.example.com+private"), await passes("nas.example.com")]).toEqual([
    false,
    true,
    true,
  ]);
});

it("tells what a container from before the upgrade would lose when it is recreated", async () => {
  const list = "*.rds.example.com:5432";
  app = service("shop/app", { hasOlderRules: true, lists: [{ key: "weft.egress", network: "", text: list }] });
  api.history.add(call("shop/app", "db.rds.example.com", 5432, { calledAddresses: ["172.31.0.7"] }));
  expect([await passes(list), await suggested()]).toEqual([false, `${list}, db.rds.example.com:5432`]);
  // A new container's list already refuses it.
  app = { ...app, hasOlderRules: false };
  expect(await passes(list)).toBe(true);
});

it("adds the lookups of the servers that `internet` with a UDP port stands for", async () => {
  for (let at = 0; at < 21; at++) api.history.add(call("shop/app", `time.pool${at}.org`, 123, { protocol: "udp" }));
  expect(await suggested()).toBe("internet:123/udp, internet:53");
  expect([await passes(await suggested()), await passes("internet:123/udp")]).toEqual([true, false]);
});
