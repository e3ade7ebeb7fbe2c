import { once } from "node:events";
import { type AddressInfo, createServer, type Socket } from "node:net";
import { expect, it, onTestFinished } from "vitest";
import { answers, hostPortOf } from "../../../../src/cli/converting/ports.ts";
import { container } from "../../../support/converting/answers.ts";

it.each<[string, (client: Socket) => void, boolean]>([
  ["waits for a request", (client) => client.resume(), true],
  ["greets and closes", (client) => client.end("220 ready\r\n"), true],
  ["closes at once, as docker-proxy does for a closed port", (client) => client.destroy(), false],
])("a server that %s", async (_, serve, expected) => {
  const server = createServer((client) => serve(client.on("error", () => {}))).listen(0, "127.0.0.1");
  onTestFinished(() => void server.close());
  await once(server, "listening");
  expect(await answers("127.0.0.1", (server.address() as AddressInfo).port)).toBe(expected);
});

it("finds a port that Docker has chosen anew, and a fixed one that it doesn't list", () => {
  const PortBindings = { "80/tcp": [{ HostIp: "", HostPort: "" }], "81/tcp": [{ HostIp: "", HostPort: "8081" }] };
  const Ports = {
    "80/tcp": [
      { HostIp: "0.0.0.0", HostPort: "32770" },
      { HostIp: "::", HostPort: "32771" },
    ],
  };
  const web = { ...container("web", { host: { PortBindings } }), NetworkSettings: { Ports, Networks: {} } };
  const at = (port: string, address: string): number | null => hostPortOf(web, { port, binding: 0, address });
  expect([at("80/tcp", "127.0.0.1"), at("80/tcp", "2001:db8::1"), at("81/tcp", "127.0.0.1")]).toEqual([32770, 32771, 8081]);
});
