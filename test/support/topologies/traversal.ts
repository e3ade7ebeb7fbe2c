// What programs of others find out about NATs: Debian's client for STUN tells their kinds apart, and aioice, an implementation of ICE (RFC
// 8445), looks for a direct path between two hosts behind them.
// @needs partner:traversal partner:traversal:debian12
import { fileURLToPath } from "node:url";
import type { Background, Host, Lab } from "../hosts.ts";
import { EDITION, withPartner } from "../packages/partners.ts";

const WITH_PARTNER = await withPartner("traversal", EDITION ?? "debian12");
const ICE = fileURLToPath(new URL("ice.py", import.meta.url));

/** Starts a STUN server, which needs two addresses on the host and two ports: this one and the next. */
export async function stunServer(lab: Lab, host: Host, [first, second]: readonly [string, string], port: number): Promise<void> {
  const ports = ["-p", String(port), "-o", String(port + 1)];
  await lab
    .background(host, [...WITH_PARTNER, "stund", "-v", "-h", first, "-a", second, ...ports])
    .until(new RegExp(`Opened port ${port + 1}`));
}

/** Returns the kind of NAT in front of a host, as described by the client. `server`: its address and port. */
export async function kindSeenFrom(host: Host, server: string): Promise<string> {
  const { stdout, stderr } = await host.execute([...WITH_PARTNER, "stun", server]);
  const said = /^Primary: (.*?)(, (no )?hairpin)?\s*$/m.exec(stdout + stderr)?.[1];
  if (said === undefined) throw new Error(`stun names no kind of NAT:\n${stderr}${stdout}`);
  return said;
}

/** Reports whether ICE finds a direct path between two hosts. `server`: one of the STUN server's addresses. */
export async function iceFindsPath(lab: Lab, hosts: readonly [Host, Host], server: string): Promise<boolean> {
  const ends = hosts.map((host, index) =>
    lab.background(host, [...WITH_PARTNER, "/usr/bin/python3", ICE, server, index === 0 ? "first" : "second"]),
  );
  const [first, second] = ends as [Background, Background];
  const offers = await Promise.all(ends.map((end) => end.until(/^\[.*\]$/m)));
  first.child.stdin!.write(`${offers[1]![0]}\n`);
  second.child.stdin!.write(`${offers[0]![0]}\n`);
  const said = await Promise.all(ends.map(async (end) => (await end.until(/^(direct|none|other bytes)$/m))[1]!));
  for (const end of ends) end.child.stdin!.end();
  await Promise.all(ends.map((end) => end.ended));
  if (said[0] !== said[1] || said[0] === "other bytes") throw new Error(`ICE found "${said.join('" and "')}" at the two ends of one way`);
  return said[0] === "direct";
}
