// The packet that walk.ts follows: the first one of a connection. Callers only know some of its fields, and some of these only in part.
// So a field is a function, which says whether the packet has a value that a rule names.
import { parseAddress, tryParseAddress } from "../../net/address.ts";
import { PROTOCOL_NUMBERS, type Protocol } from "../../net/port-spec.ts";
import { containsAddress, tryParsePrefix } from "../../net/prefix.ts";
import type { Condition, Field } from "./rule.ts";

/** Null: unknown. */
export type Match = boolean | null;
export type FieldTest = (value: string) => Match;
/** Absent fields are unknown. */
export type Packet = { readonly [field in Field]?: FieldTest };

/** The names that Weft chooses for gateways. Rules also name those that were removed, or don't exist yet. */
export const GATEWAY_NAME = /^(?:weft0|weft_gwbridge|br-weft-doors|(?:br|ov)-[0-9a-f]{12})$/;

/** A port or address that no rule names. It stands for traffic in general, where rules for single ports or servers don't count. */
export const UNNAMED: FieldTest = () => false;

export function oneOf(...words: readonly string[]): FieldTest {
  return (value) => words.includes(value);
}

export function interfaceIs(name: string): FieldTest {
  return (value) => (value.endsWith("*") ? name.startsWith(value.slice(0, -1)) : value === name);
}

export function numberIs(number: number): FieldTest {
  return (value) => {
    const [first, last = first] = value.split("-").map(Number);
    return first! <= number && number <= last!;
  };
}

export function addressIs(text: string): FieldTest {
  const address = parseAddress(text);
  return (value) => {
    const [first, last] = value.split("-").map((one) => tryParseAddress(one));
    if (first) return first.family === address.family && first.value <= address.value && address.value <= (last ?? first).value;
    const prefix = tryParsePrefix(value);
    return prefix === null ? null : containsAddress(prefix, address);
  };
}

/** The fields that the first packets of all connections share. */
export const firstPacket = (family: 4 | 6, protocol: Protocol): Packet => ({
  family: oneOf(`ipv${family}`),
  protocol: (value) => value === protocol || numberIs(PROTOCOL_NUMBERS[protocol])(value),
  state: oneOf("new"),
  direction: oneOf("original"),
  packetType: oneOf("host", "unicast"),
  isBridged: () => false,
  // The flags to examine, and those of them that must be set: "FIN,SYN,RST,ACK SYN".
  tcpFlags: (value) => value.endsWith(/(SYN|ALL)\S* /.test(value) ? " SYN" : " NONE"),
});

/** The contents of sets aren't read, so they are unknown. */
export function matches(packet: Packet, { field, isNegated, values }: Condition): Match {
  const test = field === null ? undefined : packet[field];
  if (test === undefined) return null;
  const results = values.map((value) => (value.startsWith("@") ? null : test(value)));
  if (results.includes(true)) return !isNegated;
  return results.includes(null) ? null : isNegated;
}
