// TCP between a machine and the interface that serves it: health checks and DNS.
import { createServer } from "node:http";
import { expect, it } from "vitest";
import { type Api, cluster, warningsOf } from "../support/portable/hosts.ts";
import { RESOLVERS, tcpGuest } from "../support/portable/tcp-guests.ts";
import { FAMILIES } from "../support/tcp/wire.ts";

const IPV4 = { subnet: "10.72.0.0/24" };
const IPV6 = { subnet: "fd72::/64" };
const OFTEN = { port: 80, intervalMs: 100, timeoutMs: 5000, failures: 1, successes: 1 };

const memberOf = async (api: Api) => (await api.service.inspect({ service: "web" })).service!.members[0];

it.each([
  ["a bridge", { ipam: [IPV4] }],
  ["a bridge with only IPv6", { ipam: [IPV6], enableIpv4: false, enableIpv6: true }],
  ["an overlay", { ipam: [IPV4], driver: "overlay" }],
])("checks a member on %s by TCP and by HTTP, whatever its allowlists say", async (_, network) => {
  const [api] = await cluster("a");
  await api.network.create({ name: "lab", internal: true, ...network });
  await api.service.create({ name: "web", networks: [{ network: "lab" }], health: { protocol: "tcp", ...OFTEN } });
  const { stack } = await tcpGuest(api, "vm", "lab", { service: "web", ingress: ["192.0.2.1:1"], egress: ["192.0.2.1:1"] });
  await expect.poll(() => memberOf(api)).toMatchObject({ state: "starting", failure: expect.stringContaining("ECONNREFUSED") });
  let status = 503;
  const http = createServer(({ url }, response) => response.writeHead(url === "/ready" ? status : 404).end());
  stack.listen({ port: 80, allowHalfOpen: true }).on("connection", (socket) => http.emit("connection", socket));
  await expect.poll(() => memberOf(api)).toMatchObject({ state: "serving" });
  expect(await warningsOf(api)).toEqual([]);
  await api.service.update({ service: "web", health: { protocol: "http", path: "/ready", ...OFTEN } });
  await expect.poll(() => memberOf(api)).toMatchObject({ state: "unhealthy", failure: "status 503" });
  status = 200;
  await expect.poll(() => memberOf(api)).toMatchObject({ state: "serving" });
});

it("answers DNS over TCP in both IP versions, and refuses other ports", async () => {
  const [api] = await cluster("a");
  await api.network.create({ name: "lab", internal: true, ipam: [IPV4, IPV6], enableIpv6: true });
  const guest = await tcpGuest(api, "vm", "lab");
  for (const family of FAMILIES) {
    expect((await guest.lookUp("vm", "A", "tcp", family)).answers).toMatchObject([{ data: guest.address[4] }]);
    expect(await guest.fetch(RESOLVERS[family], 54)).toBe("ECONNREFUSED");
  }
});
