// A DNS server that has an address for every name, as some routers and providers do.
import packet from "dns-packet";

export const OUTSIDE = { A: "93.184.0.7", AAAA: "2a00:1450::7" } as const;

/** Returns its answer to a query. `asked` gets the name. */
export function answerEverything(query: Uint8Array, asked: string[]): Buffer {
  const { id, questions = [] } = packet.decode(Buffer.from(query));
  const { name, type } = questions[0]!;
  asked.push(name.toLowerCase());
  const answers = type === "A" || type === "AAAA" ? [{ name, type, ttl: 0, data: OUTSIDE[type] }] : [];
  return packet.encode({ id, type: "response", flags: packet.RECURSION_AVAILABLE, questions, answers });
}
