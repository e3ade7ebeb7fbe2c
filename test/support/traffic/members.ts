// Asks services which of their members serve.
import type { Host } from "../hosts.ts";
import { type Kind, PYTHON } from "../topologies/routed-host.ts";

/** Returns the members that answer 64 connections, sorted. With three members, one is left out in one of 10^11 runs. */
export async function answering(from: Host, address: string, port: number, kind: Kind = "tcp"): Promise<string[]> {
  const program = `
import socket, sys
found = set()
for _ in range(64):
    s = socket.socket(socket.AF_INET6 if ":" in sys.argv[1] else socket.AF_INET, socket.SOCK_${kind === "tcp" ? "STREAM" : "DGRAM"}); s.settimeout(6)
    s.connect((sys.argv[1], int(sys.argv[2])))
    if "${kind}" == "udp": s.send(b"x")
    found.add(s.recv(99).decode()); s.close()
print("\\n".join(sorted(found)))`;
  return (await from.must([...PYTHON, program, address, String(port)])).trim().split("\n");
}
