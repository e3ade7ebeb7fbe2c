// Two hosts of Weft with a router between them, whose second link can get a smaller MTU, and a host that forges ICMP messages.
//
//   a (10.9.0.1, fd09::1) ── ra, r, rb ── b (10.9.1.1, fd09:1::1)        sandboxes 10.0.0.1 and 10.0.0.2 behind them
import { expect } from "vitest";
import { type EspEnd, espEnd } from "../encryption/esp-hosts.ts";
import type { Host, Lab } from "../hosts.ts";
import { Scapy } from "../traffic/scapy.ts";
import { servers } from "../traffic/traffic.ts";

export const OUTER = { ipv4: ["10.9.0.1", "10.9.1.1"], ipv6: ["fd09::1", "fd09:1::1"] } as const;
export const INNER = ["10.0.0.1", "10.0.0.2"] as const;
const WIDE = 1500;
/** The MTU that the second link gets later. */
export const NARROW = 1400;

export interface NarrowPath {
  readonly hosts: readonly [Host, Host];
  readonly router: Host;
  readonly ends: readonly [EspEnd, EspEnd];
  readonly forger: Scapy;
}

/** The hosts don't have peers yet. b's sandbox runs the servers of traffic.ts. */
export async function narrowPath(lab: Lab, options: { readonly mtuBytes: number; readonly encrypted?: boolean }): Promise<NarrowPath> {
  const [a, router, b] = [await lab.host("a"), await lab.host("r"), await lab.host("b")];
  await lab.wire([a, "up0", "10.9.0.1/24", "fd09::1/64"], [router, "ra", "10.9.0.254/24", "fd09::fe/64"], WIDE);
  await lab.wire([b, "up0", "10.9.1.1/24", "fd09:1::1/64"], [router, "rb", "10.9.1.254/24", "fd09:1::fe/64"], WIDE);
  await router.must(["sh", "-c", "echo 1 > /proc/sys/net/ipv4/ip_forward; echo 1 > /proc/sys/net/ipv6/conf/all/forwarding"]);
  await a.ip("route add default via 10.9.0.254\nroute add ::/0 via fd09::fe");
  await b.ip("route add default via 10.9.1.254\nroute add ::/0 via fd09:1::fe");
  const end = (host: Host, i: 0 | 1): Promise<EspEnd> =>
    espEnd(lab, {
      host,
      name: `w${i}`,
      addresses: [OUTER.ipv4[i], OUTER.ipv6[i]],
      peers: [],
      inner: [`${INNER[i]}/24`],
      mac: `02:42:0a:00:00:0${i + 1}`,
      ...options,
    });
  const ends = [await end(a, 0), await end(b, 1)] as const;
  await servers(lab, ends[1].sandbox);
  return { hosts: [a, b], router, ends, forger: await Scapy.start(lab, router) };
}

/** Reports whether pings of this size are answered, if they may not be fragmented. */
export function passesWhole({ ends: [{ sandbox }] }: NarrowPath, bytes: number): Promise<boolean> {
  return sandbox.reaches(INNER[1], ["-M", "do", "-s", String(bytes - 28)]);
}

/** Checks that packets up to exactly this size arrive from a's sandbox, and that it has learned the MTU. */
export async function expectInnerMtu(path: NarrowPath, bytes: number): Promise<void> {
  expect(await passesWhole(path, bytes)).toBe(true);
  expect(await passesWhole(path, bytes + 1)).toBe(false);
  expect(await path.ends[0].sandbox.must(["ip", "route", "get", INNER[1]])).toContain(`mtu ${bytes}`);
}

/** Makes the hosts and the sandboxes forget path MTUs reported by routers. */
export async function forgetPaths({ hosts, ends }: NarrowPath): Promise<void> {
  for (const host of [...hosts, ends[0].sandbox, ends[1].sandbox]) {
    await host.ip("route flush cache");
    await host.must(["ip", "-6", "route", "flush", "cache"]);
  }
}
