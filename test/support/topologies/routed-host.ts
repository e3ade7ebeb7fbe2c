// A host with Weft, another host outside, and programs that show who reaches whom.
//
//   out (192.0.2.2, 2001:db8::2) ── eth0 (192.0.2.1, 2001:db8::1) weft: daemon, sandboxes

import { afterAll, afterEach, beforeAll, beforeEach, onTestFinished } from "vitest";
import { Daemon, type DaemonOptions } from "../daemon.ts";
import { rulesetOf } from "../firewalls/ruleset.ts";
import { type Background, type Host, Lab } from "../hosts.ts";
import { furnish } from "../worlds/choice.ts";

export const HOST4 = "192.0.2.1";
export const OUTSIDE4 = "192.0.2.2";
export const HOST6 = "2001:db8::1";
export const OUTSIDE6 = "2001:db8::2";

/** The system's Python without site packages. Some of these start programs, which would otherwise take ten times as long. */
export const PYTHON: readonly string[] = ["/usr/bin/python3", "-I", "-S", "-c"];

export type Kind = "tcp" | "udp";

export interface RoutedHost {
  readonly lab: Lab;
  readonly host: Host;
  readonly outside: Host;
  readonly daemon: Daemon;
  /** The host's rules before the daemon starts, including a table of another program. */
  readonly before: string;
  /** Returns all current rules of the host, without counters. */
  rules(): Promise<string>;
}

export async function routedHost(options: Pick<DaemonOptions, "env" | "args"> = {}): Promise<RoutedHost> {
  const lab = new Lab();
  try {
    const [host, outside] = [await lab.host("weft"), await lab.host("out")];
    await lab.wire([host, "eth0", `${HOST4}/24`, `${HOST6}/64`], [outside, "eth0", `${OUTSIDE4}/24`, `${OUTSIDE6}/64`]);
    await host.must(["nft", "add table ip mine; add chain ip mine c { type filter hook input priority 5; }"]);
    const rules = (): Promise<string> => rulesetOf(host);
    await furnish(lab, host); // may add rules
    const before = await rules();
    return { lab, host, outside, before, rules, daemon: await Daemon.start(lab, host, options) };
  } catch (error) {
    await lab.dispose();
    throw error;
  }
}

/** Restarts the daemon with underlay addresses, as docs/peers.md says, for the rest of the current test. */
export async function allowPeers(daemon: Daemon, ...addresses: readonly string[]): Promise<void> {
  const restart = async (args: readonly string[]): Promise<void> => {
    await daemon.sigterm();
    await daemon.start(args);
  };
  await restart(addresses.flatMap((address) => ["--underlay-address", address]));
  onTestFinished(() => restart([]));
}

/**
 * A host for the tests in a file. "file": all tests share it. After each test, programs are ended and sandboxes and networks removed, but
 * the hosts' addresses and routes stay. "test": each test gets a new host.
 */
export function useRoutedHost(per: "file" | "test", options: Parameters<typeof routedHost>[0] = {}): RoutedHost {
  let world: RoutedHost | undefined;
  const make = async (): Promise<void> => {
    world = await routedHost(options);
  };
  const dispose = async (): Promise<void> => world?.lab.dispose();
  if (per === "test") {
    beforeEach(make);
    afterEach(dispose);
  } else {
    beforeAll(make);
    afterEach(async () => {
      await world?.lab.endPrograms();
      await world?.daemon.clear();
    });
    afterAll(dispose);
  }
  return {
    get lab() {
      return world!.lab;
    },
    get host() {
      return world!.host;
    },
    get outside() {
      return world!.outside;
    },
    get daemon() {
      return world!.daemon;
    },
    get before() {
      return world!.before;
    },
    rules: () => world!.rules(),
  };
}

/** Returns subnets of both families for the n-th network. */
export const dual = (n: number): string[] => ["--subnet", `10.80.${n}.0/24`, "--subnet", `fd00:80:${n}::/64`];

/** Starts a server in the namespace that returns each client's address, or `word`, over TCP or UDP, for both families, on some ports. */
export async function echo(lab: Lab, where: Host, ports: number | readonly number[], kind: Kind = "tcp", word = ""): Promise<Background> {
  const program = `
import socketserver, socket, sys, threading
class H(socketserver.BaseRequestHandler):
    def handle(self):
        answer = ("${word}" or self.client_address[0].removeprefix("::ffff:")).encode()
        if "${kind}" == "tcp": self.request.sendall(answer)
        else: self.request[1].sendto(answer, self.client_address)
class S(socketserver.Threading${kind.toUpperCase()}Server):
    address_family = socket.AF_INET6; allow_reuse_address = True; daemon_threads = True
    def server_bind(self):
        self.socket.setsockopt(socket.IPPROTO_IPV6, socket.IPV6_V6ONLY, 0); super().server_bind()
servers = [S(("::", port), H) for port in ${JSON.stringify([ports].flat())}]
for s in servers: threading.Thread(target=s.serve_forever).start()
print("serving", flush=True)`;
  const server = lab.background(where, [...PYTHON, program]);
  await server.until(/serving/);
  return server;
}

/** Like `ask`, but with a shorter timeout. For servers that shouldn't answer, and for repeated questions. */
export const askBriefly = (from: Host, address: string, port: number, kind: Kind = "tcp"): Promise<string> =>
  ask(from, address, port, kind, 1.5);

/** Returns what the server sent, or "" if it wasn't reached. The timeout is long enough for a busy machine. */
export async function ask(from: Host, address: string, port: number, kind: Kind = "tcp", waitS = 6): Promise<string> {
  const program = `
import socket, sys
family = socket.AF_INET6 if ":" in sys.argv[1] else socket.AF_INET
s = socket.socket(family, socket.SOCK_${kind === "tcp" ? "STREAM" : "DGRAM"}); s.settimeout(${waitS})
try:
    s.connect(socket.getaddrinfo(sys.argv[1], int(sys.argv[2]), family)[0][4])
    if "${kind}" == "udp": s.send(b"x")
    print(s.recv(99).decode())
except OSError: pass`;
  return (await from.must([...PYTHON, program, address, String(port)])).trim();
}
