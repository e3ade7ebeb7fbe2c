// Finds out on which UDP ports this host and another reach each other, as native/src/sockets does on Linux: both send a word to the other's
// ports again and again, and listen for it on their own.
import { setTimeout as wait } from "node:timers/promises";
import { ESP_UDP_PORT } from "../../../wasm/shared/protocol.ts";
import type { UdpProbeOptions } from "../../ports/native.ts";
import type { UdpPort, UdpPorts } from "./udp-ports.ts";

const AGAIN_MS = 50;
/** An empty VXLAN header and an empty Ethernet header, which all receivers on these ports drop. */
const NOTHING_BYTES = 8 + 14;

/** Returns those of `ownPorts` where the word has arrived. Rejects if another program has one of the ports. */
export async function testUdpPorts(udp: UdpPorts, options: UdpProbeOptions): Promise<number[]> {
  const { from, to, word, ports, sourcePorts, ownPorts, leastMs, mostMs } = options;
  const said = Buffer.concat([Buffer.alloc(NOTHING_BYTES), Buffer.from(word)]);
  const heard = new Set<number>();
  const opened: UdpPort[] = [];
  const open = async (port: number): Promise<UdpPort> => {
    const one = await udp.open(from, port, (bytes, { address }) => {
      if (address === to && ownPorts.includes(port) && said.equals(bytes.subarray(0, said.length))) heard.add(port);
    });
    opened.push(one);
    return one;
  };
  try {
    for (const port of ownPorts) await open(port);
    const senders: UdpPort[] = [];
    // Other source ports are random, and the system knows which are free.
    for (const port of sourcePorts) senders.push(await open(port === ESP_UDP_PORT ? port : 0));
    // Only the pauses count. A process that was blocked hasn't read its sockets in that time.
    for (let waitedMs = 0; waitedMs < (heard.size === ownPorts.length ? leastMs : mostMs); waitedMs += AGAIN_MS) {
      for (const [at, port] of ports.entries()) senders[at]!.send(said, to, port);
      await wait(AGAIN_MS);
    }
    return [...heard];
  } finally {
    await Promise.all(opened.map((one) => one.close()));
  }
}
