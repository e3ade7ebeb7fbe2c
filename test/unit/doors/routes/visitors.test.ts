// Which addresses and credentials a door's configuration lets pass. test/support/domains/door-guards.ts tries it with Caddy.
import * as fc from "fast-check";
import { expect, it } from "vitest";
import { doorConfig } from "../../../../src/doors/routes/config.ts";
import { credentialsOf } from "../../../../src/doors/routes/guards.ts";
import { privateVisitors } from "../../../../src/records/private-visitors.ts";

const NOTHING = { attached: [], own: [] };
const PRIVATE = privateVisitors(["local"], NOTHING);

it.each([
  ["a LAN with public IPv6 addresses", { attached: ["2a01:db8:1::/64"], own: ["2a01:db8:1::5"] }, ["2a01:db8:1::/64"]],
  ["a hoster's subnet only with the host's address", { attached: ["64.227.0.0/20"], own: ["64.227.0.9"] }, ["64.227.0.9/32"]],
  ["nothing for another engine's bridge", { attached: ["172.17.0.0/16", "fd00:1::/64"], own: ["172.17.0.1"] }, []],
  ["nothing for a host that claims the internet", { attached: ["0.0.0.0/0", "2000::/3", "nonsense"], own: [] }, []],
])("counts as local %s", (_, localSubnets, more) => {
  expect(privateVisitors(["local"], localSubnets).filter((one) => !PRIVATE.includes(one))).toEqual(more);
});

it.each([
  [
    ["100.64.0.0/10", "192.0.2.7"],
    ["100.64.0.0/10", "192.0.2.7/32"],
  ],
  [
    ["local", "0.0.0.0/0", "::/0"],
    ["0.0.0.0/0", "::/0"],
  ],
  [[], []],
])("lets door.private %j replace the default", (words, subnets) => {
  expect(privateVisitors(words, { attached: ["10.0.0.0/24"], own: ["10.0.0.1"] })).toEqual(subnets);
});

it("recognises a user's credentials in base64, and no other user's", async () => {
  const user = fc.stringMatching(/^[ab.@+-]{1,7}$/);
  await fc.assert(
    fc.property(user, fc.string({ maxLength: 1 }), fc.uint8Array({ maxLength: 4 }), (name, more, password) => {
      const sent = Buffer.concat([Buffer.from(`${name}${more}:`), password]);
      expect(new RegExp(`^${credentialsOf(name)}`).test(sent.toString("base64"))).toBe(more === "" || more === ":");
    }),
    { numRuns: 1000 },
  );
});

it.each([
  ["2.8.0", undefined, undefined],
  ["2.11.0-beta.2", undefined, undefined],
  ["2.11.1", undefined, false],
  ["2.11.9-weft", "1h", false],
])("sets the limits that Caddy %s has", (version, pause, allowsEarlyData) => {
  const empty = { sites: [], guards: [], serviceNetworks: [], certificates: [], trust: [], privateClients: [], near: [], challenges: [] };
  const proxies = { serviceNetworks: [], local: [], balancers: [], cdns: [], dedicated: [], onHosts: [], server: [] };
  const options = { hasHttp3: false, keepsConnections: true, compresses: false, accessLogPath: null };
  const config = doorConfig({ ...empty, ...options, proxies, isShared: false, standIns: [], privateWords: [], ready: new Set() }, version);
  const { door } = (config as { apps: { http: { servers: { door: Record<string, unknown> } } } }).apps.http.servers;
  expect([door.read_header_timeout, door.read_idle_timeout, door.write_idle_timeout]).toEqual(["1m", pause, pause]);
  expect(door.allow_0rtt).toBe(allowsEarlyData);
});
