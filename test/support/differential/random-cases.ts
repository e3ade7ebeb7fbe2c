// Seeded combinations of the corpus' constructs: up to three networks, and three services on some of them.
import { type Random, random } from "../random.ts";
import { type Case, DOCKER, type Network, type Service } from "./corpus.ts";

const BRIDGE = "com.docker.network.bridge";

export const randomCases = (seed: number, count: number): Case[] => Array.from({ length: count }, (_, at) => randomCase(seed * 100 + at));

function randomCase(seed: number): Case {
  const dice = random(seed);
  const networks = Object.fromEntries(["a", "b", "c"].slice(0, 1 + dice.below(3)).map((name, at) => [name, randomNetwork(dice, at)]));
  const services = Object.fromEntries(["one", "two", "three"].map((name, at) => [name, randomService(dice, at, networks)]));
  return { name: `combination ${seed}`, services, networks, names: ["alias0", "alias1", "host.docker.internal:9999"] };
}

function randomNetwork(dice: Random, at: number): Network {
  const hasIpv6 = dice.chance(0.35);
  const ipv4 = { subnet: `10.5${at}.0.0/24`, ip_range: `10.5${at}.0.0/25`, gateway: `10.5${at}.0.${dice.pick([1, 254])}` };
  const options = dice.pick<Network["driver_opts"]>([
    ...[{}, {}, {}, { "com.docker.network.driver.mtu": 1300 }, { [`${BRIDGE}.name`]: `br-case${at}` }],
    ...[{ [`${BRIDGE}.enable_icc`]: "false" }, { [`${BRIDGE}.host_binding_ipv4`]: "127.0.0.1" }],
  ]);
  return {
    ...{ internal: dice.chance(0.2), enable_ipv6: hasIpv6, driver_opts: options ?? {} },
    ...(at > 0 && dice.chance(0.25) && { driver: "bridge" }),
    ipam: { config: [ipv4, ...(hasIpv6 ? [{ subnet: `fd00:5${at}::/64` }] : [])] },
  };
}

function randomService(dice: Random, at: number, networks: Readonly<Record<string, Network>>): Service {
  if (at === 2 && dice.chance(0.3)) return { network_mode: dice.pick(["host", "service:one"]) };
  const names = Object.keys(networks);
  const first = at === 0 ? "a" : dice.pick(names);
  const endpoint = (name: string): object => ({
    ...(dice.chance(0.3) && { aliases: [`alias${at}`] }),
    ...(dice.chance(0.3) && { ipv4_address: `10.5${names.indexOf(name)}.0.${200 + at}` }),
    ...(dice.chance(0.2) && DOCKER >= 28 && { gw_priority: 1 + names.indexOf(name) }),
  });
  const port = 8000 + 10 * at;
  return {
    networks: Object.fromEntries(names.filter((name) => name === first || dice.chance(0.35)).map((name) => [name, endpoint(name)])),
    ports: dice.pick([[], [`${port}:80`], [`${port}:80`, `${port}:80/udp`], [`127.0.0.1:${port}:80`], [`${port}-${port + 1}:80-81`]]),
    ...dice.pick([{}, {}, { cap_add: ["NET_ADMIN"] }, { expose: [80] }, { extra_hosts: ["host.docker.internal:host-gateway"] }]),
  };
}
