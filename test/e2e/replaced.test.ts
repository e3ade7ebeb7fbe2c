// A sandbox that takes over the address of another one is reached at once by all who knew the other one: the host, a neighbour, clients of
// a published port, and on macvlan the parent's network.
import { afterAll, afterEach, beforeAll, describe, expect, test } from "vitest";
import { Daemon } from "../support/daemon.ts";
import { type Host, Lab } from "../support/hosts.ts";

const lab = new Lab();
let host: Host;
let outside: Host;
let daemon: Daemon;

beforeAll(async () => {
  [host, outside] = [await lab.host("h"), await lab.host("o")];
  await lab.wire(
    [host, "eth0", "192.0.2.1/24", "2001:db8::1/64"],
    [outside, "eth0", "192.0.2.2/24", "2001:db8::2/64", "10.84.0.1/24", "fd84::1/64"],
  );
  daemon = await Daemon.start(lab, host);
  const subnets = (octet: number) => ["--ipv6", "--subnet", `10.${octet}.0.0/24`, "--subnet", `fd${octet}::/64`];
  await daemon.must("network", "create", ...subnets(83), "net");
  await daemon.must("network", "create", "-d", "macvlan", "-o", "parent=eth0", ...subnets(84), "lan");
});
afterEach(() => daemon?.law());
afterAll(() => lab.dispose());

/** Within 2 s, long before a kernel checks an entry of its neighbour cache again. */

describe.each([
  ["net", 83, () => host],
  ["lan", 84, () => outside],
])("on network %s", (network, octet, beyond) => {
  const addresses = [`10.${octet}.0.50`, `fd${octet}::50`] as const;
  const request = { network, ipv4: addresses[0], ipv6: addresses[1] };

  test("a sandbox that replaces another, and one that is connected again", async () => {
    await daemon.must("sandbox", "create", "--network", network, "near");
    const near = await daemon.enter("near");
    const expectReached = async (): Promise<void> => {
      for (const from of [beyond(), near])
        for (const address of addresses) expect([address, await from.reaches(address, [], 1)]).toEqual([address, true]);
    };
    const macs = new Set<string>();
    for (let turn = 0; turn < 3; turn++) {
      await daemon.api.call("sandbox", "Create", { name: "web", attachments: [request] });
      macs.add((await daemon.sandbox("web")).endpoints[0]!.endpoint!.mac);
      await expectReached();
      if (turn < 2) await daemon.api.call("sandbox", "Remove", { sandbox: "web" });
    }
    expect(macs.size).toBe(3);
    await daemon.must("network", "disconnect", network, "web");
    await daemon.must("network", "connect", "--ip", addresses[0], "--ip6", addresses[1], network, "web");
    await expectReached();
    await daemon.must("sandbox", "rm", "near", "web");
  });
});

test("clients of its published port", async () => {
  const server =
    "import socket,sys\ns=socket.create_server(('::',80),family=socket.AF_INET6,dualstack_ipv6=True)\nprint('up',flush=True)\nwhile 1: s.accept()[0].sendall(b'hello')";
  for (let turn = 0; turn < 2; turn++) {
    await daemon.must("sandbox", "create", "--network", "net,ip=10.83.0.60,ip6=fd83::60", "-p", "8080:80", "web");
    const program = lab.background(await daemon.enter("web"), ["/usr/bin/python3", "-c", server]);
    await program.until(/up/);
    for (const address of ["192.0.2.1", "2001:db8::1"]) {
      // The connection must open at once. The answer also needs the server's process, which may have to wait for a CPU.
      const client = `import socket; s = socket.create_connection(("${address}", 8080), 2); s.settimeout(20); print(s.recv(9))`;
      expect(await outside.must(["/usr/bin/python3", "-c", client])).toContain("hello");
    }
    await program.end();
    await daemon.must("sandbox", "rm", "web");
  }
});
