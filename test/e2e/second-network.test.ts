// A sandbox joins another network that takes over its default route and its published ports. Existing connections continue with the old
// address, and new ones use the new path. The host accepts only sources that it would answer through the same interface, as hardened hosts
// do (rp_filter=1).
import { expect, it } from "vitest";
import type { Background, Host } from "../support/hosts.ts";
import { ask, dual, echo, HOST4, HOST6, OUTSIDE4, OUTSIDE6, PYTHON, useRoutedHost } from "../support/topologies/routed-host.ts";

const routed = useRoutedHost("file");

/** Sends by one socket every 20 ms, and prints "answered N" for each answer. A datagram may be lost, a connection may not. */
function conversation(from: Host, kind: "STREAM" | "DGRAM", address: string, port: number): Background {
  const program = `
import socket, sys, time
family = socket.AF_INET6 if ":" in sys.argv[1] else socket.AF_INET
s = socket.socket(family, socket.SOCK_${kind}); s.settimeout(${kind === "STREAM" ? 5 : 0.5}); s.connect((sys.argv[1], int(sys.argv[2])))
n = 0
while True:
    try:
        s.send(b"x")
        if s.recv(9): n += 1; print("answered", n, flush=True)
        else: break
    except (TimeoutError, ConnectionRefusedError):
        if "${kind}" == "STREAM": break
    time.sleep(0.02)
print("ended", flush=True)`;
  return routed.lab.background(from, [...PYTHON, program, address, String(port)]);
}

/** Sends back what it receives, at all addresses of both families, by TCP and UDP. */
async function parrot(where: Host, port: number): Promise<void> {
  const program = `
import socketserver, socket, threading
class T(socketserver.BaseRequestHandler):
    def handle(self):
        while data := self.request.recv(99): self.request.sendall(data)
class U(socketserver.BaseRequestHandler):
    def handle(self): self.request[1].sendto(self.request[0], self.client_address)
for Server, H in (socketserver.ThreadingTCPServer, T), (socketserver.UDPServer, U):
    S = type("S", (Server,), dict(address_family=socket.AF_INET6, daemon_threads=True))
    threading.Thread(target=S(("::", ${port}), H).serve_forever).start()
print("serving", flush=True)`;
  await routed.lab.background(where, [...PYTHON, program]).until(/serving/);
}

it("leaves running connections alone, and leads new ones by the new network", async () => {
  const { lab, host, outside, daemon } = routed;
  await host.must(["sh", "-c", "echo 1 > /proc/sys/net/ipv4/conf/all/rp_filter"]);
  await daemon.must("network", "create", ...dual(1), "zeta");
  await daemon.must("network", "create", ...dual(2), "alpha");
  await daemon.must("sandbox", "create", "--network", "zeta", "-p", "8080:80", "-p", "8080:80/udp", "-p", "8081:81", "web");
  const web = await daemon.enter("web");
  // The sandbox answers old connections by its new default route. A strict rp_filter, inherited from the machine, would drop them.
  await web.must(["sh", "-c", "for file in /proc/sys/net/ipv4/conf/*/rp_filter; do echo 0 > $file; done"]);
  await parrot(web, 80);
  await parrot(outside, 7000);
  await echo(lab, web, 81);
  const talks = (["STREAM", "DGRAM"] as const).flatMap((kind) => [
    ...[HOST4, HOST6].map((address) => conversation(outside, kind, address, 8080)),
    ...[OUTSIDE4, OUTSIDE6].map((address) => conversation(web, kind, address, 7000)),
  ]);
  const goOn = async (): Promise<void> => {
    for (const talk of talks) {
      const answered = talk.stdout.match(/answered/g)?.length ?? 0;
      await talk.until(new RegExp(`answered ${answered + 5}\\b`));
      expect(talk.stdout).not.toContain("ended");
    }
  };
  await goOn();
  await daemon.must("network", "connect", "alpha", "web");
  expect(await web.must(["ip", "route", "show", "default"])).toContain("10.80.2.1");
  await goOn();
  for (const [address, client] of [
    [HOST4, OUTSIDE4],
    [HOST6, OUTSIDE6],
  ] as const) {
    expect(await ask(outside, address, 8081)).toBe(client);
  }
  const tracked = await host.must(["cat", "/proc/net/nf_conntrack"]);
  expect(tracked).toMatch(/dport=8080 src=10\.80\.1\.\d+ /);
  expect(tracked).toMatch(/dport=8081 src=10\.80\.2\.\d+ /);
  // Removes the address that the old connections use.
  await daemon.must("network", "disconnect", "zeta", "web");
  expect(await host.must(["cat", "/proc/net/nf_conntrack"])).not.toContain("10.80.1.");
  expect(await ask(outside, HOST4, 8081)).toBe(OUTSIDE4);
});
