// Two hosts of the latest release have plain overlays with open connections, which are encrypted in place after the upgrade. A capture on
// the link is the judge. test/sim/late-encryption.test.ts has the conditions of the switch.
import { readFileSync } from "node:fs";
import { afterAll, beforeAll, expect, it } from "vitest";
import { type Daemon, eventually } from "../support/daemon.ts";
import { type Host, Lab } from "../support/hosts.ts";
import { addressOf, onLink } from "../support/topologies/cluster-hosts.ts";
import { type ReleasedPair, releasedPair } from "../support/topologies/released-pair.ts";
import { HeldConnections } from "../support/traffic/held-connections.ts";
import { LinkCapture } from "../support/traffic/link-capture.ts";

const OLDER = ["older-ipv4", "older-ipv6", "older-service", "older-published"];

const lab = new Lab();
const held = new HeldConnections(lab);
let pair: ReleasedPair;
let a: Daemon;
let b: Daemon;
let client: Host;

const isEncrypted = async (daemon: Daemon, name: string): Promise<boolean> =>
  "encrypted" in (await daemon.json("network", "inspect", name))[0].Options;

/** Returns the labels that can be read between the hosts while all connections carry data. */
async function readable(labels: readonly string[]): Promise<string[]> {
  const capture = await LinkCapture.start(lab, pair.link, "port1", `host ${addressOf(0)} and host ${addressOf(1)}`);
  await held.expectAlive();
  const bytes = readFileSync(await capture.stop());
  expect(bytes.length).toBeGreaterThan(100_000);
  return labels.filter((label) => bytes.includes(label));
}

/** Starts a client on a, and a server on b. Returns the client's program and the server's addresses. */
async function ends(network: string, ...serverFlags: readonly string[]) {
  await eventually("b knows the network", async () => (await b.cli(["network", "inspect", network])).code === 0);
  await a.must("sandbox", "create", "--network", network, `${network}-client`);
  await b.must("sandbox", "create", "--network", network, ...serverFlags, `${network}-server`);
  await held.holder(await b.enter(`${network}-server`));
  const [{ NetworkSettings }] = await b.json("sandbox", "inspect", `${network}-server`);
  return { holder: await held.holder(await a.enter(`${network}-client`)), server: NetworkSettings.Networks[network] };
}

beforeAll(async () => {
  pair = await releasedPair(lab);
  [a, b] = pair.daemons as [Daemon, Daemon];
  await a.must("network", "create", "-d", "overlay", "--ipv6", "shop");
  await a.must("service", "create", "--network", "shop", "-p", "7007:7", "echo");
  await eventually("b knows the service", async () => (await b.cli(["service", "inspect", "echo"])).code === 0);
  const { holder, server } = await ends("shop", "--service", "echo");
  client = await a.enter("shop-client");
  const service = async () => (await a.json("service", "inspect", "echo"))[0];
  await eventually("the member serves", async () => (await service()).Members[0]?.State === "serving");
  held.hold(holder, "older-ipv4", `bulk ${server.IPAddress} 7`);
  held.hold(holder, "older-ipv6", `bulk ${server.GlobalIPv6Address} 7`);
  held.hold(holder, "older-service", `bulk ${(await service()).Endpoint.VirtualIPs[0].Addr.split("/")[0]} 7`);
  await pair.link.ip(`address add ${onLink(99)} dev br0`);
  held.hold(await held.holder(pair.link), "older-published", `bulk ${addressOf(0)} 7007`);
}, 180_000);
afterAll(() => lab.dispose());

it("leaves them plain while a host has the release", { timeout: 180_000 }, async () => {
  await pair.upgrade(0);
  expect(await readable(OLDER)).toEqual(OLDER);
});

it("encrypts them after the last upgrade, and connections with large packets go on", { timeout: 180_000 }, async () => {
  const plainMtu = (await client.link("eth0")).mtu;
  await pair.upgrade(1);
  for (const daemon of [a, b]) await eventually("shop is encrypted", () => isEncrypted(daemon, "shop"));
  for (const daemon of [a, b]) await eventually("ingress is encrypted", () => isEncrypted(daemon, "ingress"));
  expect(await readable(OLDER)).toEqual([]);
  expect((await client.link("eth0")).mtu).toBeLessThan(plainMtu);
});

it("encrypts a new overlay, unless it has encrypted=false", { timeout: 180_000 }, async () => {
  await a.must("network", "create", "-d", "overlay", "secret");
  await a.must("network", "create", "-d", "overlay", "--opt", "encrypted=false", "public");
  for (const network of ["secret", "public"]) {
    const { holder, server } = await ends(network);
    held.hold(holder, `newer-${network}`, `bulk ${server.IPAddress} 7`);
  }
  expect(await readable([...OLDER, "newer-secret", "newer-public"])).toEqual(["newer-public"]);
  for (const daemon of [a, b]) await daemon.law();
});
