// Ports held on this host's loopback: what is refused, and with what words.
// @needs addon ipv6
import { type ChildProcess, spawn } from "node:child_process";
import { once } from "node:events";
import { afterEach, expect, it, onTestFinished } from "vitest";
import { HostPorts } from "../../../src/nat/host-ports.ts";
import type { HostPort, Publication } from "../../../src/nat/types.ts";
import { native } from "../../../src/ports/native.ts";

const made: HostPorts[] = [];
afterEach(() => {
  for (const ports of made.splice(0)) ports.close();
});
const holding = (files: number): HostPorts => {
  const ports = new HostPorts(native(), files);
  made.push(ports);
  return ports;
};
/** Addresses of the loopback that nothing else of this machine uses. */
const at = (last: number, count = 1): HostPort => ({ protocol: "tcp", hostAddress: `127.9.9.${last}`, hostPort: 29_009, count });
const published = (port: HostPort): Publication => ({
  ...port,
  ...{ family: 4, interfaceName: "br", mode: "nat", target: "10.0.0.2", targetPort: 9 },
});

it("holds no more than half of the files that may be open, and says what to do", () => {
  const ports = holding(6);
  for (const last of [1, 2, 3]) ports.reserve(at(last));
  expect(() => ports.reserve(at(4))).toThrow(
    /failed to bind host port 127\.9\.9\.4:29009\/tcp: the daemon already reserves 3 ports, half of its open file limit: publish a port range/,
  );
  ports.reserve(at(4, 2)); // ranges are not held
  ports.reserve(at(3)); // it has that one
  const lost = ports.follow(
    [1, 2, 3, 4].map((last) => published(at(last))),
    [],
  );
  expect(lost).toEqual([{ ...published(at(4)), reason: expect.stringContaining("the daemon already reserves 3 ports") }]);
  // What is no longer published makes room.
  expect(ports.follow([published(at(4))], [])).toEqual([]);
  ports.reserve(at(1));
});

it("leaves a probed port free, unless it holds that one", () => {
  const [ports, other] = [holding(100), holding(100)];
  ports.probe(at(20));
  other.reserve(at(20));
  other.probe(at(20));
  expect(() => ports.probe(at(20))).toThrow("address already in use");
});

it("names a port that a program has", () => {
  holding(100).reserve(at(5));
  const other = holding(100);
  expect(() => other.reserve(at(5))).toThrow("failed to bind host port 127.9.9.5:29009/tcp: address already in use");
  expect(other.follow([published(at(5))], [])).toEqual([{ ...published(at(5)), reason: expect.stringContaining("EADDRINUSE") }]);
});

it("does not take what it holds itself for IPv6 for somebody's who has the port of IPv4", () => {
  const ports = holding(100);
  const port = { protocol: "tcp", hostAddress: "::", hostPort: 29_009, count: 1 } as const;
  const range = { protocol: "tcp", hostAddress: "0.0.0.0", hostPort: 29_008, count: 3 } as const;
  ports.reserve(port);
  ports.reserve(range);
  expect(() => holding(100).reserve(range)).toThrow("failed to bind host port 0.0.0.0:29009/tcp: address already in use");
});

it("leaves a port to the container's engine, unless another program has it", () => {
  const shared = { ...at(6), isShared: true };
  const ports = holding(100);
  ports.reserve(shared);
  expect(ports.follow([published(shared)], [])).toEqual([]);
  // The engine can bind it.
  holding(100).reserve(at(6));
  expect(() => ports.reserve(shared)).toThrow("failed to bind host port 127.9.9.6:29009/tcp: address already in use");
});

/** Starts a program of this name that listens at two ports of 127.9.9.7, the second one by UDP too. */
async function listening(program: string): Promise<ChildProcess> {
  // The name of Node's file doesn't show in /proc/PID/comm.
  const code = `process.title = "${program}";
    const { createServer } = require("node:net");
    createServer().listen(29_009, "127.9.9.7", () => createServer().listen(29_010, "127.9.9.7", () =>
      require("node:dgram").createSocket("udp4").bind(29_010, "127.9.9.7", () => console.log("ready"))));`;
  const child = spawn(process.execPath, ["-e", code], { stdio: ["ignore", "pipe", "inherit"] });
  onTestFinished(() => void child.kill());
  await once(child.stdout, "data");
  return child;
}

it("leaves ports to a podman that has bound them before it asks", async () => {
  const wishes = [at(7), at(7, 2), { ...at(7), protocol: "udp", hostPort: 29_010 }] as const;
  for (const program of ["podman", ".podman-wrapped", "conmon", "nginx"]) {
    const child = await listening(program);
    const ports = holding(100);
    for (const wish of wishes) {
      expect(() => ports.reserve(wish)).toThrow("address already in use");
      const reserve = (): void => ports.reserve({ ...wish, isShared: true });
      if (program === "nginx") expect(reserve).toThrow("address already in use");
      else reserve();
    }
    child.kill();
    await once(child, "exit");
  }
});
