// What gateway modes admit from the host's other networks, and what still holds there. The host has BPF, so the fast path takes part.
import { expect, it } from "vitest";
import { eventually } from "../support/daemon.ts";
import type { Host } from "../support/hosts.ts";
import { ask, askBriefly, dual, echo, useRoutedHost } from "../support/topologies/routed-host.ts";
import { byKernel, NumberedFlow } from "../support/traffic/arrivals.ts";

const world = useRoutedHost("file");

const BRIDGE = "com.docker.network.bridge";
const mode = (name: string): string[] => ["-o", `${BRIDGE}.gateway_mode_ipv4=${name}`, "-o", `${BRIDGE}.gateway_mode_ipv6=${name}`];
const addresses = (network: number, host: number): string[] => [`10.80.${network}.${host}`, `fd00:80:${network}::${host}`];

async function sandbox(name: string, network: number, host: number, ...flags: string[]): Promise<Host> {
  const [ipv4, ipv6] = addresses(network, host);
  await world.daemon.must("sandbox", "create", "--network", `net${network},ip=${ipv4},ip6=${ipv6}`, ...flags, name);
  return await world.daemon.enter(name);
}

const network = (n: number, ...flags: string[]): Promise<string> => world.daemon.must("network", "create", ...dual(n), ...flags, `net${n}`);

/** The answers at port 80 of these addresses, where none is expected. */
const strayAnswers = async (from: Host, places: readonly string[]): Promise<string> =>
  (await Promise.all(places.map((place) => askBriefly(from, place, 80)))).join("");

it("nat-unprotected admits other networks, but not past lists, internal networks or enable_icc", async () => {
  const { lab, daemon } = world;
  await network(1, ...mode("nat-unprotected"), "-o", `${BRIDGE}.enable_icc=false`);
  await network(2);
  await network(3, "--internal");
  const server = await sandbox("server", 1, 9);
  const guarded = await sandbox("guarded", 1, 8, "--ingress", "10.80.2.9,fd00:80:2::9");
  const client = await sandbox("client", 2, 9);
  const stranger = await sandbox("stranger", 2, 8);
  const limited = await sandbox("limited", 2, 7, "--egress", "none");
  const internal = await sandbox("internal", 3, 9);
  await Promise.all([server, guarded, client].map((one) => echo(lab, one, 80)));
  for (const host of [9, 8]) {
    expect(await Promise.all(addresses(1, host).map((place) => ask(client, place, 80)))).toEqual(addresses(2, 9));
  }

  const flow = await NumberedFlow.start(daemon, client, server, "10.80.1.9", 1000);
  const before = await byKernel(daemon);
  await eventually("the kernel forwards", async () => (await byKernel(daemon)) > before + 100);
  await flow.end([]);

  await internal.ip("route replace default via 10.80.3.1\nroute replace fd00:80::/32 via fd00:80:3::1");
  await guarded.ip("route add 10.80.1.9 via 10.80.1.1\nroute add fd00:80:1::9 via fd00:80:1::1");
  await server.ip("route add 10.80.1.8 via 10.80.1.1\nroute add fd00:80:1::8 via fd00:80:1::1");
  const [pastIngress, pastEgress, fromInternal, pastIcc, intoNat] = await Promise.all([
    strayAnswers(stranger, addresses(1, 8)),
    strayAnswers(limited, addresses(1, 9)),
    strayAnswers(internal, addresses(1, 9)),
    strayAnswers(guarded, addresses(1, 9)),
    strayAnswers(server, addresses(2, 9)),
  ]);
  expect({ pastIngress, pastEgress, fromInternal, pastIcc, intoNat }).toEqual({
    pastIngress: "",
    pastEgress: "",
    fromInternal: "",
    pastIcc: "",
    intoNat: "",
  });
});

it("routed admits other networks' pings, and only published ports", async () => {
  await network(1, ...mode("routed"));
  await network(2);
  const server = await sandbox("server", 1, 9, "-p", "81");
  const client = await sandbox("client", 2, 9);
  await echo(world.lab, server, [80, 81]);
  for (const place of addresses(1, 9)) expect(await client.reaches(place), place).toBe(true);
  expect(await Promise.all(addresses(1, 9).map((place) => ask(client, place, 81)))).toEqual(addresses(2, 9));
  expect(await strayAnswers(client, addresses(1, 9))).toBe("");
});
