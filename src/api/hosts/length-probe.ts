// Finds out which lengths of UDP packets reach an overlay port of another host. Pings can't tell, because some routers only drop large UDP
// packets, and many clouds drop all pings.
//
// The other host listens for a word, as it does for the test of its ports (overlay-probe.ts), and ignores what follows the word. So this
// host sends one padded word for each length.
import { randomBytes } from "node:crypto";
import { managerAt } from "../../cluster/manager-place.ts";
import { overlayAddress } from "../../cluster/node-places.ts";
import type { LengthsRequest } from "../../cluster/wire.ts";
import { randomSourcePort } from "../../net/source-ports.ts";
import { isIpv6 } from "../../net/text.ts";
import { Caller } from "./caller.ts";
import type { OverlayProbing } from "./overlay-probe.ts";

const WORD_BYTES = 16;
/** What precedes the word in a packet, after the IP header: the UDP header, and zeros that every receiver drops. */
const FRONT_BYTES = 8 + 22;
const BURST_MS = 200;

/** Returns the lengths that have arrived. Empty: none has, or the other host can't tell. */
export async function findLengths(request: LengthsRequest, probing: OverlayProbing): Promise<number[]> {
  const { place, host, addresses, identity, apart, isEncrypted, lengths, pathMtuBytes } = request;
  const to = apart === undefined ? overlayAddress(addresses, host.addresses) : managerAt(place, 0).host;
  const from = addresses.find((one) => to !== null && isIpv6(one) === isIpv6(to));
  if (to === null || from === undefined) return [];
  const { espPort, vxlanPort } = probing;
  // The other host answers as soon as the word has arrived at both of its ports.
  const ports =
    apart === undefined ? [host.vxlanPort, espPort] : [apart.there?.clusterPort ?? host.clusterPort, apart.there?.espPort ?? espPort];
  using caller = new Caller(place, identity, { node: host.id });
  const arrives = async (length: number): Promise<boolean> => {
    const word = randomBytes(WORD_BYTES).toString("hex");
    // Senders know the MTU of the other host's own link, and stay within it.
    const padded = word.padEnd(Math.min(length, host.mtuBytes ?? length) - (isIpv6(to) ? 40 : 20) - FRONT_BYTES, "0");
    let isAnswered = false;
    const send = async (): Promise<void> => {
      const burst = { from, to, word: padded, ports, ownPorts: [], leastMs: BURST_MS, mostMs: BURST_MS };
      // A busy host may start to listen late.
      while (!isAnswered) await probing.probeUdpPorts({ ...burst, sourcePorts: [randomSourcePort(), espPort] });
    };
    const hail = apart === undefined ? { word, vxlanPort } : { word, publicProbe: { ports: [], listens: true } };
    const answer = caller.call("peer", "Hail", { ...hail, pathMtuBytes }).finally(() => {
      isAnswered = true;
    });
    const [{ heard }] = await Promise.all([answer, send()]);
    return heard.includes(isEncrypted ? espPort : host.vxlanPort);
  };
  try {
    const results = await Promise.all(lengths.map(arrives));
    return lengths.filter((_, at) => results[at]);
  } catch {
    return []; // it is down, or this process can't open raw sockets
  }
}
