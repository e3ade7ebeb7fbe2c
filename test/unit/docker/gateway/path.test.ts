// When a container gets a stub, and how its interfaces get their names.
import { expect, it } from "vitest";
import { nameInterface } from "../../../../src/docker/gateway/interface-names.ts";
import { type Joining, stubOrGateway } from "../../../../src/docker/gateway/path.ts";
import { BINDING_OPTION } from "../../../../src/docker/mirror/settings.ts";
import { startingOn, storedNetwork } from "../../../support/docker/docker-places.ts";

const [OWN, OTHER, PROXY] = [storedNetwork("own"), storedNetwork("other"), storedNetwork("proxy", { driver: "bridge" })];
const LOCAL = { [BINDING_OPTION]: "127.0.0.1" };
const BESIDE_INTERNAL = { container: startingOn([OWN, { ...PROXY, isInternal: true }]) };
const PORT = { Proto: 6, Port: 80, HostPort: 8080 };
const PLAIN = { options: {}, enableIpv6: false, defaultBinding: null };
const BY_DEFAULT = { networks: [{ ...PLAIN, defaultBinding: "127.0.0.1" }] };
const withOptions = (options: Record<string, string>): Partial<Joining> => ({ networks: [PLAIN, { ...PLAIN, options }] });
const withBridge = (more: object): Partial<Joining> => ({
  container: { ...startingOn([OWN]), networks: [storedNetwork("docker_gwbridge", more)] },
});

it.each<[string, Partial<Joining>, string]>([
  ["published ports", {}, "stub"],
  ["exposed ports", { published: [] }, "stub"],
  ["no ports", { published: [], exposesPorts: false, container: startingOn([OWN, OTHER]) }, "gateway"],
  ["no ports, beside another driver", { published: [], exposesPorts: false, container: startingOn([OWN, PROXY]) }, "stub"],
  ["a network's own address for ports", withOptions(LOCAL), "gateway"],
  ["that, and an address for each port", { ...withOptions(LOCAL), published: [{ ...PORT, HostIP: "127.0.0.1" }] }, "stub"],
  ["Docker's default address, which docker_gwbridge lacks", BY_DEFAULT, "gateway"],
  ["Docker's default address, which it has", { ...BY_DEFAULT, ...withBridge({ options: LOCAL }) }, "stub"],
  ["an address that a user gave docker_gwbridge", withBridge({ options: LOCAL }), "stub"],
  ["routed mode", withOptions({ "com.docker.network.bridge.gateway_mode_ipv6": "routed" }), "gateway"],
  ["IPv6 only on docker_gwbridge", withBridge({ hasIpv6: true }), "gateway"],
  ["an internal bridge", BESIDE_INTERNAL, "stub"],
  ["an internal bridge of an old Docker", { ...BESIDE_INTERNAL, version: "24.0.9" }, "gateway"],
  ["a name that the stub could get", { hasNumberedName: true }, "gateway"],
])("with %s, the path is right", (_, changes, expected) => {
  const joining: Joining = {
    ...{ networks: [PLAIN], container: startingOn([OWN]), published: [PORT] },
    ...{ version: "25.0.6", exposesPorts: true, hasNumberedName: false, isAlike: ({ driver }) => driver === "weft" },
  };
  expect(stubOrGateway({ ...joining, ...changes })).toBe(expected);
});

const named = (names: string[], networks = [OWN, OTHER], taken: string[] = []): object =>
  nameInterface({ chosen: names[0]!, options: {}, container: startingOn(networks, names), taken, isOwn: (id) => id !== "proxy" });

it.each<[string[], object]>([
  [["", ""], { prefix: "eth" }],
  [["lan0", ""], { prefix: "lan" }],
  [["uplink", ""], { renamed: "uplink" }],
  [["eth0", "eth1"], { renamed: "eth0" }],
  [["", "eth0"], { renamed: "eth1" }],
])("names the first of the interfaces %j", (names, expected) => {
  expect(named(names)).toEqual(expected);
});

it("leaves eth0 to Docker if there is one network, and refuses names that can't be had", () => {
  expect(named(["eth0"], [OWN])).toEqual({ prefix: "eth" });
  expect(named(["eth1"], [OWN, PROXY])).toEqual({ renamed: "eth1" });
  expect(() => named(["eth0"], [OWN, PROXY])).toThrow(/can't have the name eth0, because Docker gives it to .*: choose another name/);
  expect(() => named(["lan0"], [OWN, OTHER], ["lan0"])).toThrow(/another interface of the container has it: .* such as net0/);
  expect(() => named(["uplink"], [OWN, OTHER], ["uplink"])).toThrow(/another interface of the container has it/);
});
