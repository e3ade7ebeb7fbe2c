// Clients with an IPv6 link-local address at Weft's own published ports. test/nightly/docker-expectations.test.ts has Docker's ports.
import { beforeAll, expect, it } from "vitest";
import { ask, askBriefly, dual, echo, HOST6, OUTSIDE6, useRoutedHost } from "../support/topologies/routed-host.ts";

const world = useRoutedHost("file");

const LINK_LOCAL = "fe80::1%eth0";
const GATEWAY = "fd00:80:1::1";

beforeAll(async () => {
  await world.host.ip("address add fe80::1/64 dev eth0 nodad");
  await world.outside.ip("address add fe80::2/64 dev eth0 nodad");
});

it("relays them to sandboxes and services, until an allowlist needs their addresses", async () => {
  const { lab, host, outside, daemon } = world;
  await daemon.must("network", "create", ...dual(1), "web");
  await daemon.must("service", "create", "--network", "web", "-p", "8081:80", "shop");
  await daemon.must("sandbox", "create", "--service", "shop", "-p", "8080:80", "-p", "8080:80/udp", "a");
  const a = await daemon.enter("a");
  await Promise.all([echo(lab, a, 80), echo(lab, a, 80, "udp")]);
  for (const client of [outside, host]) {
    expect(await ask(client, LINK_LOCAL, 8080)).toBe(GATEWAY);
    expect(await ask(client, LINK_LOCAL, 8080, "udp")).toBe(GATEWAY);
    expect(await ask(client, LINK_LOCAL, 8081)).toBe(GATEWAY);
  }
  expect(await ask(outside, HOST6, 8080)).toBe(OUTSIDE6);

  await daemon.must("sandbox", "update", "--ingress", OUTSIDE6, "a");
  expect(await ask(outside, HOST6, 8080)).toBe(OUTSIDE6);
  const answers = await Promise.all([
    askBriefly(outside, LINK_LOCAL, 8080),
    askBriefly(outside, LINK_LOCAL, 8080, "udp"),
    askBriefly(outside, LINK_LOCAL, 8081),
  ]);
  expect(answers).toEqual(["", "", ""]);
});

it("doesn't relay a sandbox out of its internal network", async () => {
  const { lab, host, outside, daemon } = world;
  await daemon.must("network", "create", ...dual(1), "web");
  await daemon.must("network", "create", ...dual(2), "--internal", "-o", "com.docker.network.bridge.name=inner0", "inner");
  await daemon.must("sandbox", "create", "--network", "web", "-p", "8080:80", "a");
  await daemon.must("sandbox", "create", "--network", "inner", "b");
  const [a, b] = await daemon.enterAll("a", "b");
  await host.ip("address add fe80::1/64 dev inner0 nodad");
  await b!.ip("address add fe80::3/64 dev eth0 nodad");
  await Promise.all([echo(lab, a!, 80), echo(lab, host, 7000, "tcp", "host")]);
  expect(await ask(outside, LINK_LOCAL, 8080)).toBe(GATEWAY);
  expect(await ask(b!, LINK_LOCAL, 7000)).toBe("host");
  expect(await askBriefly(b!, LINK_LOCAL, 8080)).toBe("");
});
