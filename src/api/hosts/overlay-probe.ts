// Tests whether overlay traffic passes between a manager and a host that is about to join. VXLAN and ESP give no answers, and firewalls
// drop packets silently. So both hosts send a word to each other's ports at the same time, and report what has arrived.
//
// The word is sent from the port that the traffic will use later. For ESP this is the same port on both sides, so a firewall that lets
// answers in is open.
import { type Phrase, remedy, say } from "../../base/phrase.ts";
import { randomSourcePort } from "../../net/source-ports.ts";
import { bracketed, isIpv6 } from "../../net/text.ts";
import type { UdpProbeOptions } from "../../ports/native.ts";

/** How this host takes part. */
export interface OverlayProbing {
  readonly probeUdpPorts: (options: UdpProbeOptions) => Promise<number[]>;
  readonly vxlanPort: number;
  readonly espPort: number;
}

/** The overlay ports of one host. */
export interface OverlayPorts {
  readonly address: string;
  readonly vxlanPort: number;
}

/** Long enough for eight datagrams to each port. */
const LEAST_MS = 400;
const MOST_MS = 2000;
/** The other host receives the call, and starts, a little later. */
const AHEAD_MS = 300;

/** How long a host sends and listens. `isFirst`: it has called the other. */
export const probeTimes = (isFirst: boolean): Pick<UdpProbeOptions, "leastMs" | "mostMs"> =>
  isFirst ? { leastMs: LEAST_MS + AHEAD_MS, mostMs: MOST_MS + AHEAD_MS } : { leastMs: LEAST_MS, mostMs: MOST_MS };

/** How long a host that doesn't listen sends, before it checks whether the other host has answered. */
const BURST_MS = 50;

/** How long a host listens for a program that is starting. Six words arrive in that time. */
export const BRIEF_MS = 300;

/**
 * For a host that needs no open ports: sends the word until the other host has answered. `wasSteady`: it was never too busy for that.
 * Returns null if this process can't send it.
 */
export async function sendUntil(
  { probeUdpPorts }: OverlayProbing,
  what: Pick<UdpProbeOptions, "from" | "to" | "word" | "ports" | "sourcePorts">,
  answer: Promise<unknown>,
): Promise<{ readonly wasSteady: boolean } | null> {
  let isAnswered = false;
  const end = (): void => {
    isAnswered = true;
  };
  answer.then(end, end);
  let wasSteady = true;
  try {
    while (!isAnswered) {
      const begunMs = performance.now();
      await probeUdpPorts({ ...what, ownPorts: [], leastMs: BURST_MS, mostMs: BURST_MS });
      wasSteady &&= performance.now() - begunMs < 2 * BURST_MS;
    }
    return { wasSteady };
  } catch {
    return null;
  }
}

/** Returns this host's ports that the other host reaches. Null: this process can't find out. */
export async function heardFrom(
  { probeUdpPorts, vxlanPort, espPort }: OverlayProbing,
  own: string,
  other: OverlayPorts,
  word: string,
  isFirst: boolean,
): Promise<readonly number[] | null> {
  return await probeUdpPorts({
    ...{ from: own, to: other.address, word, ...probeTimes(isFirst) },
    ports: [other.vxlanPort, espPort],
    sourcePorts: [randomSourcePort(), espPort],
    ownPorts: [vxlanPort, espPort],
  }).catch(() => null);
}

/** What the other host answers. */
export interface Heard {
  readonly heard: readonly number[];
  readonly able: boolean;
}

/** Takes part when another host has called. `addresses`: of this host. */
export async function answerProbe(
  probing: OverlayProbing | undefined,
  addresses: readonly string[],
  other: OverlayPorts,
  word: string,
): Promise<{ heard: number[]; able: boolean }> {
  const own = addresses.find((one) => isIpv6(one) === isIpv6(other.address));
  const heard = probing === undefined || own === undefined ? null : await heardFrom(probing, own, other, word, false);
  return { heard: [...(heard ?? [])], able: heard !== null };
}

type OverlayKind = "plain" | "encrypted";

/** A port of one host that is closed to the other. */
export interface ShutOverlayPort {
  readonly kind: OverlayKind;
  /** Whether it is this host's. */
  readonly isHere: boolean;
  readonly phrase: Phrase;
}

/**
 * Returns which ports for these kinds of networks are closed between this host and another, whose `name` is for messages: "manager
 * 192.0.2.1". `ask` makes the other host do the same. Null: one of the two can't find out.
 */
export async function shutForOverlays(
  probing: OverlayProbing,
  own: string,
  other: OverlayPorts & { readonly name: string },
  word: string,
  kinds: readonly OverlayKind[],
  ask: () => Promise<Heard>,
): Promise<ShutOverlayPort[] | null> {
  const portOf = (kind: OverlayKind, isHere: boolean): number =>
    kind === "plain" ? (isHere ? probing : other).vxlanPort : probing.espPort;
  let missing = [true, false].flatMap((isHere) => kinds.map((kind) => ({ kind, isHere, port: portOf(kind, isHere) })));
  // A host that was busy for a moment gets a second chance.
  for (let tries = 2; tries > 0 && missing.length > 0; tries--) {
    const [here, there] = await Promise.all([heardFrom(probing, own, other, word, true), ask()]);
    if (here === null || !there.able) return null;
    missing = missing.filter(({ isHere, port }) => !(isHere ? here : there.heard).includes(port));
  }
  return missing.map(({ kind, isHere, port }) => ({
    kind,
    isHere,
    phrase: isHere
      ? shut(kind, port, `of this host is closed to ${other.name}`, own)
      : shut(kind, port, `of ${other.name} is closed to this host`, other.address),
  }));
}

/**
 * The same for a roaming host, which only needs the other host's port for ESP. `ask` makes that host listen there and on its cluster port,
 * and it answers as soon as the word has arrived at both. Its port for VXLAN is often closed, and waiting for that would take seconds.
 * `isHurried`: a program waits, so a brief test is enough if this host wasn't busy.
 */
export async function shutForRoaming(
  probing: OverlayProbing,
  own: string,
  { address, clusterPort, name }: { readonly address: string; readonly clusterPort: number; readonly name: string },
  word: string,
  ask: (brief: boolean) => Promise<Heard>,
  isHurried: boolean,
): Promise<Phrase[]> {
  const { espPort } = probing;
  const what = { from: own, to: address, word, ports: [clusterPort, espPort], sourcePorts: [randomSourcePort(), espPort] };
  // A host that was busy for a moment gets a second chance.
  for (const brief of [isHurried, false]) {
    const answer = ask(brief);
    const [sent, { heard, able }] = await Promise.all([sendUntil(probing, what, answer), answer]);
    if (sent === null || !able || heard.includes(espPort)) return [];
    if (brief && sent.wasSteady) break;
  }
  return [shut("encrypted", espPort, `of ${name} is closed to this host`, address)];
}

const shut = (kind: OverlayKind, port: number, whose: string, address: string): Phrase =>
  say`UDP port ${port} ${whose}${kind === "plain" ? ", but unencrypted networks need it" : ""}: ${remedy`allow UDP to ${bracketed(address)}:${port}`}`;

/** Why two hosts can't share a network; null: they can. */
export function whyNoCommonFamily(own: readonly string[], manager: readonly string[]): string | null {
  const families = new Set(own.map(isIpv6));
  if (manager.some((address) => families.has(isIpv6(address)))) return null;
  const wanted = isIpv6(manager[0]!) ? "IPv6" : "IPv4";
  return `the manager is at ${manager.join(" and ")} and this host is at ${own.join(" and ")}, but hosts of a cluster need addresses of the same family: set an ${wanted} address of this host with --advertise-address`;
}
