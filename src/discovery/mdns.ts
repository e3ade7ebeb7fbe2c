// Multicast DNS (RFC 6762) and its service discovery (RFC 6763) between a network and the LAN.
//
// Only an instance's SRV record says whether its port is published, and its other records may come without it. So each sandbox's SRV
// records are remembered. Records of an instance that isn't known are held back while the sandbox is asked for what is missing. If it names
// no port, only TXT records pass, which don't have to belong to an instance.
import { addressBytes, formatAddress, parseAddress } from "../net/address.ts";
import {
  HEADER_BYTES,
  keyOf,
  MESSAGE_BYTES_MAX,
  type Name,
  nameOf,
  parentOf,
  type Question,
  type ResourceRecord,
  readMessage,
  TYPE,
  writeMessage,
} from "./mdns-wire.ts";
import type { Protocol, Translation } from "./protocol.ts";

const PORT = 5353;
const IS_RESPONSE = 0x8000;
/** Messages with an opcode or a response code are ignored (sections 18.3 and 18.11). */
const CODES = 0x780f;
const INTERNET = 1;
/** Where an SRV record has its port. */
const PORT_AT = 4;
/** How many instances of one sandbox are remembered. */
const INSTANCES_MAX = 256;
const TYPES = nameOf("_services", "_dns-sd", "_udp", "local");
/** Its instances describe the device of the instances with the same label, and have no port. */
const DEVICE_INFO = nameOf("_device-info", "_tcp", "local");
const [LOCAL, TCP] = [nameOf("local"), nameOf("_tcp", "local")];

export const MDNS: Protocol = {
  name: "mDNS",
  port: PORT,
  groups: { 4: "224.0.0.251", 6: "ff02::fb" },
  ttl: 255,
  // Section 11.
  acceptsRemoteAnswers: false,

  kindOf(datagram, sourcePort) {
    if (datagram.length < HEADER_BYTES || datagram.length > MESSAGE_BYTES_MAX || datagram.readUInt16BE(2) & CODES) return null;
    // Section 6: any user may send from other ports, so receivers ignore such responses.
    if (datagram.readUInt16BE(2) & IS_RESPONSE) return sourcePort === PORT ? "announcement" : null;
    // Section 6.7: simple resolvers ask from another port.
    return sourcePort === PORT ? "question" : "search";
  },

  /**
   * Only the questions pass. Known answers and probes would show addresses that mean nothing on the other side. They all ask for answers
   * to the group, because those to this host's port would reach its own responder.
   */
  question(datagram) {
    const message = readMessage(datagram, false);
    return message && queryOf(message.id, message.questions);
  },

  advertised(datagram, translation, wasHeld = false) {
    const message = readMessage(datagram, true);
    if (message === null) return null;
    const { answers, additionals, questions } = message;
    for (const record of [...answers, ...additionals]) if (record.type === TYPE.SRV) remember(record, translation);
    const isPublished = publishedBy(translation);
    const verdicts = new Map([...answers, ...additionals].map((record) => [record, isPublished(record)]));
    const held = wasHeld ? [] : answers.filter((record) => verdicts.get(record) === undefined);
    const query = queryOf(0, held.map(questionAbout));
    const later = query && writeMessage({ ...message, answers: held, additionals: [] });
    if (query !== null && later !== null) translation.hold(later, query);
    const translated = (records: readonly ResourceRecord[]): ResourceRecord[] =>
      records.flatMap((record) => ((verdicts.get(record) ?? (wasHeld && record.type === TYPE.TXT)) ? translate(record, translation) : []));
    const kept = translated(answers);
    if (kept.length === 0) return null;
    return writeMessage({ ...message, questions: questions.map(inInternet), answers: kept, additionals: translated(additionals) });
  },
};

const inInternet = ({ name, type }: Question): Question => ({ name, type, class: INTERNET });

const queryOf = (id: number, questions: readonly Question[]): Buffer | null =>
  questions.length === 0 ? null : writeMessage({ id, flags: 0, questions: questions.map(inInternet), answers: [], additionals: [] });

const protocolOf = (instance: Name): string => (keyOf(instance).endsWith(TCP) ? "tcp" : "udp");

function remember({ name, data }: ResourceRecord, { instances }: Translation): void {
  const key = keyOf(name);
  instances.delete(key);
  instances.set(key, { protocol: protocolOf(name), port: data.readUInt16BE(PORT_AT) });
  if (instances.size > INSTANCES_MAX) instances.delete(instances.keys().next().value!);
}

/** Reports whether a record is about a published port, or about no port at all. Undefined: that isn't known. */
function publishedBy(translation: Translation): (record: ResourceRecord) => boolean | undefined {
  const [instances, types, labels] = [new Map<string, boolean>(), new Map<string, boolean>(), new Set<string>()];
  for (const [key, { protocol, port }] of translation.instances) {
    const isOpen = translation.port(protocol, port) !== undefined;
    const typeAt = 1 + key.charCodeAt(0);
    instances.set(key, isOpen);
    types.set(key.slice(typeAt), isOpen || types.get(key.slice(typeAt)) === true);
    if (isOpen) labels.add(key.slice(0, typeAt));
  }
  return ({ name, type, target }) => {
    if (!keyOf(name).endsWith(LOCAL)) return false;
    if (type === TYPE.PTR) return (keyOf(name) === TYPES ? types : instances).get(keyOf(target!));
    if (type === TYPE.TXT && keyOf(parentOf(name)) === DEVICE_INFO && labels.has(keyOf(name.slice(0, -DEVICE_INFO.length)))) return true;
    return type === TYPE.TXT || type === TYPE.SRV ? instances.get(keyOf(name)) : type === TYPE.A || type === TYPE.AAAA;
  };
}

/** Asks for the instances of a type, or for the port of an instance. */
const questionAbout = ({ name, target }: ResourceRecord): Question => ({
  name: target ?? name,
  type: keyOf(name) === TYPES ? TYPE.PTR : TYPE.SRV,
  class: INTERNET,
});

function translate(record: ResourceRecord, translation: Translation): ResourceRecord[] {
  const { name, type, data } = record;
  if (type === TYPE.PTR || type === TYPE.TXT) return [record];
  if (type === TYPE.SRV) {
    const port = translation.port(protocolOf(name), data.readUInt16BE(PORT_AT));
    return port === undefined ? [] : [{ ...record, data: Buffer.of(...data.subarray(0, PORT_AT), port >>> 8, port) }];
  }
  const family = type === TYPE.A ? 4 : 6;
  if (data.length !== (family === 4 ? 4 : 16)) return [];
  const address = translation.owns(formatAddress({ family, value: BigInt(`0x${data.toString("hex")}`) }))
    ? translation.address(family)
    : undefined;
  return address === undefined ? [] : [{ ...record, data: Buffer.from(addressBytes(parseAddress(address))) }];
}
