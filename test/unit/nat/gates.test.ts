// What relays and the checks of firewalls make of gates. test/e2e/restricted-ports.test.ts has the kernel's rules.
import { expect, it } from "vitest";
import { forOthers } from "../../../src/nat/gates.ts";
import { HostPorts } from "../../../src/nat/host-ports.ts";
import type { Gate, RelayedPorts } from "../../../src/nat/types.ts";

const PORT: RelayedPorts = { protocol: "tcp", hostAddress: "::", hostPort: 8080, count: 1, target: "10.0.0.2", targetPort: 80 };
const gate = (...admitted: string[]): Gate => ({ protocol: "tcp", address: "::", port: 8080, count: 1, admitted });

it.each<[string, readonly Gate[], RelayedPorts, boolean]>([
  ["that only admits the host", [gate()], PORT, false],
  ["that admits a subnet", [gate("fd00::/8")], PORT, true],
  ["whose container is starting", [{ ...gate(), isPending: true }], PORT, true],
  ["in a range with open ones", [gate()], { ...PORT, count: 2 }, true],
  ["whose gate is for UDP", [{ ...gate(), protocol: "udp" }], { ...PORT, protocol: "udp" }, false],
  ["with the same number for UDP", [gate()], { ...PORT, protocol: "udp" }, true],
])("checks other firewalls for a port %s, unless no other machine can use it", (_, gates, port, isChecked) => {
  expect(forOthers([port], gates)).toEqual(isChecked ? [port] : []);
});

function relay(): { ports: HostPorts; leads: unknown[] } {
  const leads: unknown[] = [];
  const leadPort = (_: number, address: string | null, __: number, ___?: readonly string[], admitted?: readonly string[]): void =>
    void leads.push([address, admitted]);
  return { leads, ports: new HostPorts({ holdPort: () => 1, leadPort, releasePort() {}, limitRelays() {} }, 1024) };
}

it("lets a relay only admit the clients of all gates, from its first moment", () => {
  const { ports, leads } = relay();
  const relays = [PORT];
  ports.follow([], relays, [gate("fd00::/8"), gate("fd00:1::/64", "2001:db8::/32")]);
  ports.follow([], relays, []);
  expect(leads).toEqual([
    [PORT.target, ["fd00:1::/64"]],
    [PORT.target, undefined],
  ]);
});
