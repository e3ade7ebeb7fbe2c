// TCP through the host's translation on difficult paths: an uplink with a smaller MTU than the network and no ICMP, and segments that
// connection tracking doesn't assign to a connection.
import { fileURLToPath } from "node:url";
import { expect, it } from "vitest";
import type { Host } from "../support/hosts.ts";
import { dual, HOST4, HOST6, OUTSIDE4, OUTSIDE6, PYTHON, useRoutedHost } from "../support/topologies/routed-host.ts";

const routed = useRoutedHost("file");
const STRAY = fileURLToPath(new URL("../support/traffic/stray.py", import.meta.url));
const BYTES = 200_000;
const NARROW = 1400;

/** Sends BYTES to each client, or answers "still here" to the first byte. */
async function serve(where: Host, port: number, what: "download" | "answer"): Promise<void> {
  const handle =
    what === "download" ? `self.request.sendall(bytes(${BYTES}))` : `self.request.recv(1); self.request.sendall(b"still here")`;
  const program = `
import socket, socketserver
class H(socketserver.BaseRequestHandler):
    def handle(self): ${handle}
class S(socketserver.ThreadingTCPServer):
    address_family = socket.AF_INET6; allow_reuse_address = True; daemon_threads = True
server = S(("::", ${port}), H)
print("serving", flush=True)
server.serve_forever()`;
  await routed.lab.background(where, [...PYTHON, program]).until(/serving/);
}

/** Returns how many bytes arrive before the server closes the connection or stops sending. */
async function download(from: Host, address: string, port: number): Promise<number> {
  const program = `
import socket, sys
s = socket.create_connection((sys.argv[1], int(sys.argv[2])), 5); s.settimeout(3); total = 0
try:
    while data := s.recv(65536): total += len(data)
except OSError: pass
print(total)`;
  return Number(await from.must([...PYTHON, program, address, String(port)]));
}

it("carries downloads and uploads over a narrow uplink from which no ICMP comes back", async () => {
  const { host, outside, daemon } = routed;
  await daemon.must("network", "create", ...dual(1), "web");
  await daemon.must("sandbox", "create", "--network", "web", "-p", "8080:80", "a");
  const a = await daemon.enter("a");
  await serve(outside, 7000, "download");
  await serve(a, 80, "download");
  // Packets that exceed the link's MTU are lost on it, unless the sender leaves segmentation to the interface.
  await host.ip(`link set eth0 mtu ${NARROW}`);
  await outside.ethtool("eth0", { tso: "off", gso: "off" });
  await host.must([
    "nft",
    "table inet silent { chain c { type filter hook output priority 0; icmp type destination-unreachable drop; icmpv6 type packet-too-big drop; }; }",
  ]);
  expect(await Promise.all([OUTSIDE4, OUTSIDE6].map((address) => download(a, address, 7000)))).toEqual([BYTES, BYTES]);
  expect(await Promise.all([HOST4, HOST6].map((address) => download(outside, address, 8080)))).toEqual([BYTES, BYTES]);
});

it("neither answers stray segments of a published port with a reset, nor lets any leave with a sandbox's address", async () => {
  const { lab, outside, daemon } = routed;
  await daemon.must("network", "create", ...dual(1), "web");
  await daemon.must("sandbox", "create", "--network", "web", "-p", "8080:80", "-p", "9000-9009:9000-9009", "a");
  const a = await daemon.enter("a");
  for (const port of [80, 9004]) await serve(a, port, "answer");
  await serve(outside, 7000, "answer");
  const stray = (from: Host, address: string, port: number): Promise<string> =>
    from.must(["/usr/bin/python3", "-I", "-S", STRAY, address, String(port)]);
  const paths = [HOST4, HOST6].flatMap((address) => [8080, 9004].map((port) => stray(outside, address, port)));
  expect(await Promise.all(paths)).toEqual(paths.map(() => "0 still here\n"));
  const seen = lab.background(outside, ["tcpdump", "-lni", "eth0", "net 10.80.0.0/16 or net fd00:80::/32"]);
  await seen.until(/listening on/);
  expect(await Promise.all([OUTSIDE4, OUTSIDE6].map((address) => stray(a, address, 7000)))).toEqual(["0 still here\n", "0 still here\n"]);
  await seen.end("SIGINT");
  expect(seen.stdout.trim()).toBe("");
});
