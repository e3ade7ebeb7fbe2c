// Published ports in Docker's form.
import { expect, it } from "vitest";
import { bindings, briefPorts, exposedPorts, portBindings, portsText, requestedBindings } from "../../../src/cli/ports.ts";

const place = (address: string, port: number) => ({ address, port });
const PORTS = [
  {
    ...{ protocol: "tcp", hostAddress: "", hostPort: 8080, port: 80, count: 1, hostMode: false },
    places: [place("0.0.0.0", 8080), place("10.1.0.2", 80)],
  },
  { ...{ protocol: "udp", hostAddress: "::1", hostPort: 9000, port: 90, count: 2, hostMode: false }, places: [place("::1", 9000)] },
  { ...{ protocol: "sctp", hostAddress: "", hostPort: 7000, port: 70, count: 3, hostMode: false }, places: [] },
];
const ANYWHERE = { hostAddress: "", hostPortFirst: 0, hostPortLast: 0, hostMode: false };
const EXPOSED = [
  { ...ANYWHERE, protocol: "udp", portFirst: 91, portLast: 92 },
  { ...ANYWHERE, protocol: "sctp", portFirst: 70, portLast: 70 },
];

it("are ranges in a table, each at all its places", () => {
  expect(portsText({ ports: PORTS })).toBe("0.0.0.0:8080->80/tcp, 10.1.0.2:80->80/tcp, [::1]:9000-9001->90-91/udp");
});

it("are joined in a table, for each address, where single ones follow each other", () => {
  const one = (port: number, published: number) => ({
    ...PORTS[0]!,
    ...{ port, count: 1, protocol: "udp", places: ["0.0.0.0", "::"].map((address) => ({ address, port: published })) },
  });
  const ports = [one(100, 32768), one(101, 32769), one(102, 32771), one(104, 32772)];
  expect(portsText({ ports })).toBe(
    "0.0.0.0:32768-32769->100-101/udp, [::]:32768-32769->100-101/udp, " +
      "0.0.0.0:32771->102/udp, [::]:32771->102/udp, 0.0.0.0:32772->104/udp, [::]:32772->104/udp",
  );
});

it("of services are written once for all addresses, sorted and joined", () => {
  const one = (port: number, published: number) => ({
    ...PORTS[0]!,
    ...{ port, count: 1, places: ["0.0.0.0", "::"].map((address) => ({ address, port: published })) },
  });
  expect(briefPorts({ ports: [one(443, 8443), one(81, 8001), PORTS[1]!, one(80, 8000)] })).toBe(
    "*:8000-8001->80-81/tcp, *:8443->443/tcp, [::1]:9000-9001->90-91/udp",
  );
});

it("are one by one in lists", () => {
  expect(bindings({ ports: PORTS })).toEqual([
    { key: "80/tcp", HostIp: "0.0.0.0", HostPort: "8080" },
    { key: "80/tcp", HostIp: "10.1.0.2", HostPort: "80" },
    { key: "90/udp", HostIp: "::1", HostPort: "9000" },
    { key: "91/udp", HostIp: "::1", HostPort: "9001" },
  ]);
});

it("that are reached nowhere are exposed all the same", () => {
  expect(portBindings({ ports: PORTS, exposed: EXPOSED })).toEqual({
    "80/tcp": [
      { HostIp: "0.0.0.0", HostPort: "8080" },
      { HostIp: "10.1.0.2", HostPort: "80" },
    ],
    "90/udp": [{ HostIp: "::1", HostPort: "9000" }],
    "91/udp": [{ HostIp: "::1", HostPort: "9001" }],
    "92/udp": null,
    "70/sctp": null,
  });
});

it("are shown as they were asked for, too", () => {
  expect(requestedBindings({ ports: PORTS })).toMatchObject({
    "80/tcp": [{ HostIp: "", HostPort: "8080" }],
    "91/udp": [{ HostIp: "::1", HostPort: "9001" }],
    "72/sctp": [{ HostIp: "", HostPort: "7002" }],
  });
  const all = ["80/tcp", "90/udp", "91/udp", "92/udp", "70/sctp", "71/sctp", "72/sctp"];
  expect(Object.keys(exposedPorts({ ports: PORTS, exposed: EXPOSED })).sort()).toEqual(all.sort());
});
