// Tests the UDP ports of public addresses, between hosts of different sites. As in overlay-probe.ts, both send a word at the same time. But
// here it comes from random ports: a security group or router must let in the first datagram, because a laptop can't be called first.
import { randomBytes } from "node:crypto";
import type { PublicAddress } from "../../cluster/rows.ts";
import { randomSourcePort } from "../../net/source-ports.ts";
import { isIpv6 } from "../../net/text.ts";
import { BRIEF_MS, type Heard, type OverlayProbing, probeTimes, sendUntil } from "./overlay-probe.ts";

/** What the calling host asks of the other. */
export interface PublicProbe {
  /** Where to send the word, at the address that the call comes from. */
  readonly ports: number[];
  /** Whether the caller sends it too. */
  readonly listens: boolean;
  /** Whether to listen only briefly. Absent: no. */
  readonly brief?: boolean;
}

/** One of the two hosts. */
export interface ProbedEnd {
  readonly address: string;
  /** Its own cluster port. */
  readonly port: number;
  /** Undefined: it needs no open ports. */
  readonly public: PublicAddress | undefined;
}

const WORD_BYTES = 16;

const portsOf = (outside: PublicAddress | undefined): number[] => (outside === undefined ? [] : [outside.clusterPort, outside.espPort]);

async function exchange(
  probing: OverlayProbing,
  own: Omit<ProbedEnd, "public">,
  to: string,
  word: string,
  probe: PublicProbe,
  isFirst: boolean,
) {
  const ports = probe.ports.slice(0, 2);
  return await probing
    .probeUdpPorts({
      ...{ from: own.address, to, word, ports, ...probeTimes(isFirst) },
      // A host that only listens is done as soon as the word has arrived.
      ...(ports.length === 0 && { leastMs: 0 }),
      ...(probe.brief && { mostMs: BRIEF_MS }),
      sourcePorts: ports.map(() => randomSourcePort()),
      ownPorts: probe.listens ? [own.port, probing.espPort] : [],
    })
    .catch(() => null);
}

/** Takes part when another host has called from `caller`. `addresses` and `port`: of this host. */
export async function answerPublicProbe(
  { probing, addresses, port }: { readonly probing?: OverlayProbing; readonly addresses: readonly string[]; readonly port: number },
  caller: string,
  word: string,
  probe: PublicProbe,
): Promise<{ heard: number[]; able: boolean }> {
  const address = addresses.find((one) => isIpv6(one) === isIpv6(caller));
  const heard =
    probing === undefined || address === undefined ? null : await exchange(probing, { address, port }, caller, word, probe, false);
  return { heard: [...(heard ?? [])], able: heard !== null };
}

/**
 * Returns in sentences which public ports of the two hosts are closed to the other. `name`: "host db-1". `isHurried`: as for
 * `shutForRoaming`.
 */
export async function shutAtPublic(
  probing: OverlayProbing,
  own: ProbedEnd,
  other: ProbedEnd & { readonly name: string },
  ask: (word: string, probe: PublicProbe) => Promise<Heard>,
  isHurried: boolean,
): Promise<string[]> {
  const word = randomBytes(WORD_BYTES).toString("hex");
  const heard = { here: new Set<number>(), there: new Set<number>() };
  const shut = (end: ProbedEnd, arrived: ReadonlySet<number>, whose: string, whom: string): string[] =>
    portsOf(end.public).flatMap((port, index) => {
      const inside = [end.port, probing.espPort][index]!;
      const remedy = `allow it in the security group or firewall, or forward it on the router to port ${inside}. If it is open, allow it outbound on ${whom}`;
      return arrived.has(inside) ? [] : `inbound UDP port ${port} of ${whose} is closed to ${whom}: ${remedy}`;
    });
  const missing = (): string[] => [
    ...shut(own, heard.here, `this host's public address ${own.public?.address}`, other.name),
    ...shut(other, heard.there, other.name, "this host"),
  ];
  const probes = {
    here: { ports: portsOf(other.public), listens: own.public !== undefined },
    there: { ports: portsOf(own.public), listens: other.public !== undefined },
  };
  // A host that was busy for a moment gets a second chance.
  for (const brief of [isHurried, false]) {
    if (missing().length === 0) break;
    const answer = ask(word, { ...probes.there, brief });
    const { ports, listens } = probes.here;
    const sent = { from: own.address, to: other.address, word, ports, sourcePorts: ports.map(() => randomSourcePort()) };
    const ownPart = listens ? exchange(probing, own, other.address, word, probes.here, true) : sendUntil(probing, sent, answer);
    const [here, there] = await Promise.all([ownPart, answer]);
    if (here === null || !there.able) return [];
    for (const port of there.heard) heard.there.add(port);
    if (Array.isArray(here)) for (const port of here) heard.here.add(port);
    else if (brief && here.wasSteady) break;
  }
  return missing();
}
