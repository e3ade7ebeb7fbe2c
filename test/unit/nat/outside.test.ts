// Ports that another process opens for the daemon, as for `weft gvproxy`. Here both are in the same namespace.
// @needs addon ipv6
import { spawn } from "node:child_process";
import { createSocket } from "node:dgram";
import { once } from "node:events";
import { existsSync, mkdtempSync } from "node:fs";
import { connect, createServer } from "node:net";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { text } from "node:stream/consumers";
import { afterAll, beforeAll, expect, it } from "vitest";
import { SHIM_PATH } from "../../../src/base/paths.ts";
import { HostPorts } from "../../../src/nat/host-ports.ts";
import type { HostPort, Publication } from "../../../src/nat/types.ts";
import { native } from "../../../src/ports/native.ts";

const folder = mkdtempSync(join(tmpdir(), `weft-t${process.pid}-outside-`));
/** The process that asks for the ports. */
const asker = spawn("sleep", ["infinity"]);
const ports = new HostPorts(native(), 100, true);

const shim = spawn(SHIM_PATH, ["outside", folder, String(asker.pid)], { stdio: ["ignore", "pipe", "inherit"] });

beforeAll(async () => {
  await text(shim.stdout); // which ends when the socket is there
  process.env.WEFT_OUTSIDE = join(folder, "outside");
});
afterAll(async () => {
  ports.close();
  delete process.env.WEFT_OUTSIDE;
  shim.kill("SIGKILL");
});

const at = (hostAddress: string, protocol: "tcp" | "udp"): HostPort => ({ protocol, hostAddress, hostPort: 9099, count: 1 });
const published = (port: HostPort, targetPort: number): Publication => ({
  ...port,
  ...{ family: 4, interfaceName: "br", mode: "nat", target: "127.0.0.1", targetPort },
});

it("relays TCP and UDP of both families, from the address that was asked for", async () => {
  const server = createServer((client) => client.end("hello"));
  const echo = createSocket("udp4", (bytes, { port, address }) => echo.send(bytes, port, address));
  server.listen(0, "127.0.0.1");
  echo.bind(0, "127.0.0.1");
  await Promise.all([once(server, "listening"), once(echo, "listening")]);
  const [tcp, udp] = [(server.address() as { port: number }).port, echo.address().port];
  const all = [at("127.9.9.8", "tcp"), at("127.9.9.8", "udp"), at("::1", "tcp"), at("::1", "udp")];
  for (const port of all) ports.reserve(port);
  const wanted = all.map((port) => published(port, port.protocol === "tcp" ? tcp : udp));
  expect(ports.follow(wanted, [])).toEqual([]);
  for (const address of ["127.9.9.8", "::1"]) {
    expect(await text(connect(9099, address))).toBe("hello");
    const client = createSocket(address === "::1" ? "udp6" : "udp4");
    client.connect(9099, address);
    await once(client, "connect");
    client.send("ping");
    expect(String((await once(client, "message"))[0])).toBe("ping");
    client.close();
  }
  server.close();
  echo.close();
});

it("says which port is taken, and which can't be had", () => {
  const other = new HostPorts(native(), 100, true);
  expect(() => other.reserve(at("127.9.9.8", "tcp"))).toThrow("failed to bind host port 127.9.9.8:9099/tcp: address already in use");
  expect(() => other.reserve(at("192.0.2.77", "tcp"))).toThrow(
    "cannot assign requested address: use an address of this host. Behind a NAT, as in a cloud, use its private address or none",
  );
  other.close();
});

it("ends with the process that it helps, and removes the folder", async () => {
  shim.kill("SIGTERM"); // as systemd does when it stops both
  asker.kill("SIGKILL");
  expect(await once(shim, "exit")).toEqual([0, null]);
  expect(existsSync(folder)).toBe(false);
});
