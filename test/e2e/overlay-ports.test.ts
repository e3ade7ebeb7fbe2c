// Published ports of sandboxes on overlays with IPv4 alone, for IPv6 clients. Such a sandbox has IPv6 only to get out, and its program may know nothing
// of IPv6.
import { expect, it } from "vitest";
import type { Daemon } from "../support/daemon.ts";
import type { Host } from "../support/hosts.ts";
import { clusterForFile } from "../support/topologies/cluster-hosts.ts";
import { ask, echo, PYTHON } from "../support/topologies/routed-host.ts";

const HOST = "fd70::1";
const OUTSIDE = "fd70::2";
let daemon: Daemon;
let outside: Host;
const cluster = clusterForFile(1, async ({ lab }) => {
  daemon = cluster.daemons[0]!;
  outside = await lab.host("outside");
  await lab.wire([cluster.hosts[0]!, "lan1", `${HOST}/64`], [outside, "lan1", `${OUTSIDE}/64`]);
  await daemon.must("network", "create", "-d", "overlay", "--subnet", "10.70.0.0/24", "shop");
  await daemon.must("network", "create", "-d", "overlay", "--subnet", "10.71.0.0/24", "--subnet", "fd71::/64", "both");
});

/** Starts a server that knows IPv4 alone, and answers with "four". */
async function serveIpv4(sandbox: Host, kind: "tcp" | "udp"): Promise<void> {
  const program = `
import socket
s = socket.socket(socket.AF_INET, socket.SOCK_${kind === "tcp" ? "STREAM" : "DGRAM"}); s.bind(("0.0.0.0", 80))
${kind === "tcp" ? "s.listen()" : ""}
print("serving", flush=True)
while True:
${kind === "tcp" ? '    c, _ = s.accept(); c.sendall(b"four"); c.close()' : '    s.sendto(b"four", s.recvfrom(9)[1])'}`;
  await cluster.lab.background(sandbox, [...PYTHON, program]).until(/serving/);
}

it("a program that listens for IPv4 alone answers them, by TCP and UDP", async () => {
  await daemon.must("sandbox", "create", "--network", "shop", "-p", "8080:80", "-p", "8080:80/udp", "old");
  const sandbox = await daemon.enter("old");
  for (const kind of ["tcp", "udp"] as const) {
    await serveIpv4(sandbox, kind);
    expect(await ask(outside, HOST, 8080, kind)).toBe("four");
    expect(await ask(cluster.hosts[0]!, "::1", 8080, kind)).toBe("four");
  }
  expect(await daemon.must("port", "old", "80/tcp")).toBe("0.0.0.0:8080\n[::]:8080");
});

it("programs see the clients' addresses on an overlay with IPv6, and where --ingress judges by them", async () => {
  await daemon.must("sandbox", "create", "--network", "both", "-p", "8081:80", "new");
  await daemon.must("sandbox", "create", "--network", "shop", "--ingress", `${OUTSIDE}/128`, "-p", "8082:80", "judging");
  for (const [name, port] of [
    ["new", 8081],
    ["judging", 8082],
  ] as const) {
    await echo(cluster.lab, await daemon.enter(name), 80);
    expect([name, await ask(outside, HOST, port)]).toEqual([name, OUTSIDE]);
  }
});

it("ranges that are too long for a relay are reached by the sandbox's way out", async () => {
  await daemon.must("sandbox", "create", "--network", "shop", "-p", "20000-20999:20000-20999", "wide");
  await echo(cluster.lab, await daemon.enter("wide"), 20_999);
  expect(await ask(outside, HOST, 20_999)).toBe(OUTSIDE);
});
