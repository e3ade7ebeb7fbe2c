// Asks the LAN of a macvlan or ipvlan network which stations have certain addresses. It uses a packet socket on the parent, and the
// parent's MAC, which also works on Wi-Fi and before a sandbox exists.
//
// RFC 5227 takes five to seven seconds, which no container could wait for. Stations that are awake answer within milliseconds. Slower ones
// are found by a patient probe afterwards, which only leads to a warning.
//
// The networks of clouds and some routers answer for every address. So each probe includes an address that nobody can have, and a MAC that
// answers for it isn't believed.
import { randomBytes } from "node:crypto";
import { pause, systemClock, systemTimers, within } from "../../base/clock.ts";
import { type Address, addressBits, formatAddress } from "../../net/address.ts";
import { firstAddress, type InterfaceAddress, parseInterfaceAddress, prefixOf, prefixSize } from "../../net/prefix.ts";
import type { Native } from "../../ports/native.ts";
import { probeFrame, readClaim } from "./frames.ts";

/** The waits after each round of probes. */
const QUICK_WAITS_MS = [50, 50, 100];
const PATIENT_WAITS_MS = [500, 500, 1000];
/** After the first answer, the one for the decoy may still be on its way. */
const DECOY_MS = 10;
/** Switches and access points may answer for a station that has left, from their caches. */
const CACHED_MS = 30 * 60_000;
const LEFT_MAX = 4096;
/** How many frames are read at a time, and how many MACs are kept for an address. */
const FRAMES_MAX = 2048;
const CLAIMS_MAX = 4;

export interface ProbeRequest {
  /** The parent, and the VLAN there. 0: none. */
  readonly interfaceName: string;
  readonly vid: number;
  /** With their prefix lengths. */
  readonly addresses: readonly string[];
  /** The MACs of this host's sandboxes, whose answers don't count. A switch may send probes back to them. */
  readonly ownMacs: ReadonlySet<string>;
  /** Waits for all answers, and longer. Otherwise the first answer ends the probe. */
  readonly isPatient: boolean;
}

export interface AddressProbe {
  /** The MACs of other stations, by those of the request's addresses that they have. Null: the LAN can't be asked. Never fails. */
  holders(request: ProbeRequest): Promise<ReadonlyMap<string, string> | null>;
  /** Notes that the sandbox with this MAC has left its network. */
  left(mac: string): void;
}

type Sockets = Pick<Native, "openNeighbors" | "takeRequest" | "sendFrame" | "closeRequests" | "links">;

export class LanProber implements AddressProbe {
  readonly #native: Sockets;
  /** When sandboxes left, by their MACs. The oldest is first. */
  readonly #leftMs = new Map<string, number>();

  constructor(native: Sockets) {
    this.#native = native;
  }

  left(mac: string): void {
    this.#leftMs.delete(mac);
    this.#leftMs.set(mac, systemClock.monotonicMs());
    if (this.#leftMs.size > LEFT_MAX) this.#leftMs.delete(this.#leftMs.keys().next().value!);
  }

  async holders(request: ProbeRequest): Promise<ReadonlyMap<string, string> | null> {
    // The parent may go down or disappear at any step.
    return await this.#probe(request).catch(() => null);
  }

  async #probe({ interfaceName, vid, addresses, ownMacs, isPatient }: ProbeRequest): Promise<ReadonlyMap<string, string> | null> {
    const native = this.#native;
    const link = (await native.links(null)).find(({ name }) => name === interfaceName);
    if (!link?.running || link.mac === "") return null;
    const asked = addresses.map((text) => parseInterfaceAddress(text));
    const given = new Map(asked.map(({ address }, at) => [formatAddress(address), addresses[at]!]));
    const bySubnet = new Map(asked.map((one) => [one.prefix.value, decoyFor(one)]));
    const decoys = new Map([...bySubnet.values()].map((decoy) => [formatAddress(decoy), decoy]));
    for (const address of given.keys()) decoys.delete(address);
    const frames = [...decoys.values(), ...asked.map(({ address }) => address)].map((address) => probeFrame(address, link.mac, vid));

    const isOwn = (mac: string): boolean =>
      mac === link.mac || ownMacs.has(mac) || systemClock.monotonicMs() - (this.#leftMs.get(mac) ?? -Infinity) < CACHED_MS;
    const claims = new Map<string, Set<string>>([...given.keys(), ...decoys.keys()].map((address) => [address, new Set()]));
    const found = (): Map<string, string> => {
      const isProxy = (mac: string): boolean => [...decoys.keys()].some((decoy) => claims.get(decoy)!.has(mac));
      const pairs = [...given].map(([address, text]) => [text, [...claims.get(address)!].find((mac) => !isProxy(mac))]);
      return new Map(pairs.filter((pair): pair is [string, string] => pair[1] !== undefined));
    };
    let answered = (): void => {};
    let socket: number | null = null;
    const take = (): void => {
      // A flood must not hold the thread. Without an empty read, the socket isn't reported again before the next round.
      for (let count = 0; count < FRAMES_MAX; count++) {
        const frame = socket === null ? null : native.takeRequest(socket);
        if (frame === null) return;
        const claim = readClaim(frame);
        const macs = claim === null ? undefined : claims.get(claim.address);
        if (claim === null || macs === undefined || macs.size >= CLAIMS_MAX || isOwn(claim.mac)) continue;
        // Of two hosts that probe for one address, only one gives way. Otherwise both would go on to the same next address.
        if (claim.isProbe && (isPatient || claim.mac > link.mac || decoys.has(claim.address))) continue;
        macs.add(claim.mac);
        if (!isPatient && found().size > 0) answered();
      }
    };
    const opened = await native.openNeighbors(interfaceName, take, vid);
    socket = opened;
    try {
      take();
      for (const waitMs of isPatient ? PATIENT_WAITS_MS : QUICK_WAITS_MS) {
        const answer = new Promise<true>((resolve) => {
          answered = () => resolve(true);
        });
        for (const frame of frames) native.sendFrame(opened, frame);
        if (await within(systemTimers, waitMs, answer)) await pause(systemTimers, DECOY_MS);
        // If this thread was busy, the timer comes before the answers that have arrived.
        take();
        if (!isPatient && found().size > 0) break;
      }
      return found();
    } finally {
      socket = null;
      void native.closeRequests(opened).catch(() => {});
    }
  }
}

/** An address near this one that no station has: IPv4's network address, or a random one in IPv6, where routers have the first. */
function decoyFor({ address, prefix }: InterfaceAddress): Address {
  const { family } = address;
  // Hosters assign single addresses.
  const hasRoom = addressBits(family) - prefix.length >= (family === 4 ? 2 : 32);
  const subnet = hasRoom ? prefix : prefixOf(address, family === 4 ? 24 : 64);
  return family === 4 ? firstAddress(subnet) : { family, value: subnet.value + (randomBytes(8).readBigUInt64BE() % prefixSize(subnet)) };
}
