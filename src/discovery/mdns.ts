// Multicast DNS (RFC 6762) and its service discovery (RFC 6763) between a network and the LAN.
import { type Answer, decode, encode, type Packet, type Question } from "dns-packet";
import type { Protocol, Translation } from "./protocol.ts";

const PORT = 5353;
const HEADER_BYTES = 12;
const IS_RESPONSE = 0x80;

function tryDecode(datagram: Buffer): Packet | null {
  try {
    return decode(datagram);
  } catch {
    return null;
  }
}

export const MDNS: Protocol = {
  name: "mDNS",
  port: PORT,
  groups: { 4: "224.0.0.251", 6: "ff02::fb" },
  ttl: 255,

  kindOf(datagram, sourcePort) {
    if (datagram.length < HEADER_BYTES) return null;
    if (datagram[2]! & IS_RESPONSE) return "announcement";
    // Section 6.7: simple resolvers ask from another port.
    return sourcePort === PORT ? "question" : "search";
  },

  /**
   * Only the questions pass. Known answers and probes would show addresses that mean nothing on the other side. They all ask for answers
   * to the group, because those to this host's port would reach its own responder.
   */
  question(datagram) {
    const { id, questions = [] } = tryDecode(datagram) ?? {};
    return questions.length === 0 ? null : encode({ id, type: "query", questions: questions.map(inInternet) });
  },

  advertised(datagram, translation) {
    const packet = tryDecode(datagram);
    if (packet === null) return null;
    const { id, flags, questions = [], answers = [], additionals = [] } = packet;
    // Instances whose port isn't published are left out with all their records.
    const closed = new Set(
      [...answers, ...additionals].flatMap((one) => (one.type === "SRV" && !portOf(one, translation) ? one.name : [])),
    );
    const translated = (records: readonly Answer[]): Answer[] => records.flatMap((one) => translate(one, closed, translation));
    const kept = translated(answers);
    if (kept.length === 0) return null;
    return encode({
      id,
      flags,
      type: "response",
      questions: questions.map(inInternet),
      answers: kept,
      additionals: translated(additionals),
    });
  },
};

const inInternet = ({ name, type }: Question): Question => ({ name, type, class: "IN" });

const portOf = ({ name, data }: Extract<Answer, { type: "SRV" }>, translation: Translation): number | undefined =>
  translation.port(/\._tcp\.local$/i.test(name) ? "tcp" : "udp", data.port);

function translate(record: Answer, closed: ReadonlySet<string>, translation: Translation): Answer[] {
  if (closed.has(record.name) || !/\.local$/i.test(record.name)) return [];
  if (record.type === "SRV") return [{ ...record, data: { ...record.data, port: portOf(record, translation)! } }];
  if (record.type === "PTR") return closed.has(record.data) ? [] : [record];
  if (record.type === "TXT") return [record];
  if (record.type !== "A" && record.type !== "AAAA") return [];
  const data = translation.owns(record.data) ? translation.address(record.type === "A" ? 4 : 6) : undefined;
  return data === undefined ? [] : [{ ...record, data }];
}
