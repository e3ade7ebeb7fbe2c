// Another project calls the published port of a VPN container, which only routes its own subnet and the LAN past its tunnel. Docker's
// bridge is the control. publish-masquerade.test.ts has the allowlists and policies.
import { afterAll, beforeAll, describe, expect, it, vi } from "vitest";
import type { Case } from "../support/differential/corpus.ts";
import { keyOf, NOTHING, observe } from "../support/differential/observe.ts";
import { Site } from "../support/differential/site.ts";
import { OUTSIDE_ADDRESS } from "../support/oracle/machine.ts";

vi.setConfig({ testTimeout: 200_000, hookTimeout: 300_000 });

let site: Site;
beforeAll(async () => {
  site = await Site.start([]);
});
afterAll(() => site?.end());

const MASQUERADE = { "weft.ports.masquerade": "true" };

/** Replies that go into the tunnel never return, as with these routes. */
const TUNNEL = `inside vpn sh -ec 'ip route add ${OUTSIDE_ADDRESS} via 10.71.0.1
  for half in 0.0.0.0/1 128.0.0.0/1 ::/1 8000::/1; do ip route add blackhole $half; done'`;

const vpnCase = (options: Readonly<Record<string, string>>): Case => ({
  name: "VPN",
  services: { vpn: { ports: ["8080:80"], networks: ["a"] }, sonarr: { networks: ["b"] } },
  networks: {
    a: { driver_opts: options, enable_ipv6: true, ipam: { config: [{ subnet: "10.71.0.0/24" }, { subnet: "fd00:71::/64" }] } },
    b: { enable_ipv6: true, ipam: { config: [{ subnet: "10.72.0.0/24" }, { subnet: "fd00:72::/64" }] } },
  },
  started: TUNNEL,
});

const CALLS = [
  ["sonarr", "tcp vpn's port 8080 at uplink"],
  ["sonarr", "tcp vpn's port 8080 at uplink/6"],
  ["stranger", "tcp vpn's port 8080 at uplink"],
  ["outside", "tcp vpn's port 8080 at uplink"],
] as const;

/** For each of the calls, the client that the server sees. */
async function sources(driver: string, options: Readonly<Record<string, string>>): Promise<string[]> {
  const expected = new Map(CALLS.map(([who, what]) => [keyOf("reach", who, what), "vpn"]));
  const seen = await observe(site, vpnCase(options), driver, expected);
  return CALLS.map(([who, what]) => seen.get(keyOf("source", who, what)) ?? NOTHING);
}

/** Before Docker 27, docker-proxy relays IPv6 clients, and some versions do so over IPv4. */
const AS_GATEWAY = ["gateway@a", expect.stringMatching(/^gateway@a(\/6)?$/), "gateway@a", "router"];

it("Docker's bridge shows other containers as the gateway, and ignores the option", async () => {
  expect(await sources("bridge", MASQUERADE)).toEqual(AS_GATEWAY);
});

describe.each(["single host", "manager"] as const)("on a %s", (role) => {
  beforeAll(() => site.become(role));

  it("the replies to another Weft network are lost by default", async () => {
    expect(await sources("weft", { "weft.gateway": "true" })).toEqual([NOTHING, NOTHING, "gateway@a", "router"]);
  });

  it("the option gives the bridge's addresses", async () => {
    expect(await sources("weft", MASQUERADE)).toEqual(AS_GATEWAY);
  });

  it("it does so in both families with weft.gateway", async () => {
    expect(await sources("weft", { ...MASQUERADE, "weft.gateway": "true" })).toEqual(["gateway@a", "gateway@a/6", "gateway@a", "router"]);
  });
});
