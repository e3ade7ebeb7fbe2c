// Which of the ports that Docker has bound Weft translates.
import { expect, it } from "vitest";
import { type Treatments, takenPorts } from "../../../../src/docker/gateway/ports.ts";
import type { PortBinding } from "../../../../src/docker/protocol/messages.ts";
import { textOf } from "../../../../src/records/published-ports.ts";

const at = (HostIP: string, HostPort: number, Port = 80, Proto = 6): PortBinding => ({ Proto, Port, HostIP, HostPort });
const taken = (treatments: Treatments, bound: PortBinding[], requested: PortBinding[] = []): string[] =>
  takenPorts([{ bound, requested }], treatments).map(
    (one) => `${textOf(one)} to ${one.port}${one.isProxied ? ", by Docker" : ""}${one.isShared ? "" : ", with a socket"}`,
  );
const BOTH = [at("0.0.0.0", 8080), at("::", 8080)];
const DUAL: Treatments = { 4: "translated", 6: "translated" };

it.each<[string, Treatments, string[]]>([
  ["both", DUAL, ["0.0.0.0:8080/tcp to 80", "[::]:8080/tcp to 80"]],
  ["IPv4", { 4: "translated" }, ["0.0.0.0:8080/tcp to 80", "[::]:8080/tcp to 80, by Docker"]],
  ["IPv6", { 6: "translated" }, ["[::]:8080/tcp to 80"]],
  ["none", { 4: "proxied" }, ["0.0.0.0:8080/tcp to 80, by Docker", "[::]:8080/tcp to 80, by Docker"]],
])("translates the families that Weft carries: %s", (_, treatments, expected) => {
  expect(taken(treatments, BOTH)).toEqual(expected);
});

it("joins ranges, but only those with the same protocol, address and offset", () => {
  const range = [3, 1, 2].map((n) => at("0.0.0.0", 9000 + n, 100 + n, 17));
  expect(taken(DUAL, [...range, at("0.0.0.0", 9004, 104), at("127.0.0.1", 9004, 104, 17), at("0.0.0.0", 9005, 1)])).toEqual([
    "0.0.0.0:9001-9003/udp to 101",
    "0.0.0.0:9004/tcp to 104",
    "127.0.0.1:9004/udp to 104",
    "0.0.0.0:9005/tcp to 1",
  ]);
});

it("adds IPv6 without Docker's userland proxy, but only where the user has allowed it", () => {
  const bound = [at("0.0.0.0", 32768), at("0.0.0.0", 81, 81), at("127.0.0.1", 82, 82)];
  const requested = [at("", 0), at("0.0.0.0", 81, 81), at("", 82, 82), at("::1", 83, 83)];
  expect(taken(DUAL, bound, requested).filter((text) => text.startsWith("["))).toEqual([
    "[::1]:83/tcp to 83, with a socket",
    "[::]:32768/tcp to 80, with a socket",
  ]);
  expect(taken({ 4: "translated" }, bound, requested)).toHaveLength(3);
});

it("marks the ports whose user has named no address, also at Docker's default address and within a range", () => {
  const bound = [...BOTH, at("0.0.0.0", 8081, 81), at("::", 8082, 82), at("192.0.2.1", 8083, 83), at("0.0.0.0", 8090)];
  const requested = [at("", 8080), at("0.0.0.0", 8081, 81), at("::", 8082, 82), at("", 8083, 83), at("0.0.0.0", 8090)];
  const marked = takenPorts([{ bound, requested }], DUAL).filter(({ isDefaultAddress }) => isDefaultAddress);
  expect(marked.map(textOf)).toEqual(["0.0.0.0:8080/tcp", "[::]:8080/tcp", "192.0.2.1:8083/tcp"]);
});
