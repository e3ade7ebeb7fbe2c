// Calls for node firewall: they write limits and rules of ports, save and restore connections, and tell what was refused.
//
import {
  CONNECTION_RECORD_LENGTH, DONE, LIMIT_AUDITS_CALLERS, LIMIT_AUDITS_SENDER, LIMIT_SILENT, REFUSED_FULL, REFUSED_RANGE, REFUSED_UNKNOWN,
  RULE_LENGTH_GROUP, RULE_LENGTH_PORT, RULE_LIST_CALLERS, RULE_LIST_UNREACHABLE, RULE_LISTS,
} from "../shared/abi";
import { ARGUMENTS, ARGUMENTS_LENGTH, RULE_KEY } from "../shared/layout";
import { PORT_MAX, SLOTS_PER_CALL } from "../shared/limits";
import * as revise from "../firewall/revise";
import * as connections from "../state/connection";
import * as refusals from "../state/refusal";
import * as faults from "../tables/fault";
import * as ports from "../tables/port";
import * as rules from "../tables/rule";

const RECORDS: u32 = ARGUMENTS_LENGTH / CONNECTION_RECORD_LENGTH;

let nextBucket: u32 = 0;

/**
 * `bits`: one for each list that applies to the port's sandbox, and LIMIT_*. `ownerHigh`, `ownerLow`: identify the sandbox, whichever
 * port it has.
 */
export function limitSet(port: u32, bits: u32, ownerHigh: u32, ownerLow: u32): u32 {
  const lists = bits & ~<u32>(LIMIT_SILENT | LIMIT_AUDITS_SENDER | LIMIT_AUDITS_CALLERS);
  const audited: u32 = (bits & LIMIT_AUDITS_SENDER ? 1 : 0) | (bits & LIMIT_AUDITS_CALLERS ? 1 << RULE_LIST_CALLERS : 0);
  if (port >= <u32>PORT_MAX || bits == 0 || lists >> RULE_LISTS != 0) return REFUSED_RANGE;
  if (!ports.isSet(port) || !ports.isBridged(ports.at(port).kind)) return REFUSED_UNKNOWN;
  connections.prepare();
  if (lists == 0) limitDelete(port);
  ports.limit(port, lists, (<u64>ownerHigh << 32) | ownerLow, (bits & LIMIT_SILENT) != 0, audited);
  return DONE;
}

/** Also forgets the connections of the port's sandbox. */
export function limitDelete(port: u32): void {
  if (port >= <u32>PORT_MAX) return;
  if (ports.isJudged(ports.at(port))) connections.forgetPort(port);
  ports.limit(port, 0, 0);
}

/** Forgets everything about a removed port. */
export function forgetRules(port: u32): void {
  faults.forgetPort(port);
  limitDelete(port);
  rules.forgetPort(port);
}

/** Builds the rule from the arguments of a call, with the address at ARGUMENTS. */
function ruleOf(port: u32, place: u32, kind: u32, range: u32): rules.Rule {
  const rule = changetype<rules.Rule>(<usize>RULE_KEY);
  memory.fill(RULE_KEY, 0, offsetof<rules.Rule>());
  rule.addressLow = load<u64>(ARGUMENTS);
  rule.addressHigh = load<u64>(ARGUMENTS, 8);
  rule.port = <u16>port;
  rule.list = <u8>place;
  rule.length = <u8>(place >> 8);
  rule.protocol = <u8>kind;
  rule.flags = <u8>(kind >> 8);
  rule.first = <u16>(range >> 16);
  rule.last = <u16>range;
  return rule;
}

/**
 * `place`: the list, and the prefix's length << 8. `kind`: the protocol, and flags << 8. `range`: the first port << 16, and the last one.
 */
export function ruleSet(port: u32, place: u32, kind: u32, range: u32): u32 {
  const length = place >> 8;
  if ((place & 0xff) > <u32>RULE_LIST_UNREACHABLE || length > <u32>RULE_LENGTH_PORT || kind > 0xffff) return REFUSED_RANGE;
  if (range >> 16 > (range & 0xffff)) return REFUSED_RANGE;
  // Groups contain only addresses.
  if (length >= <u32>RULE_LENGTH_GROUP && port >= <u32>PORT_MAX) return REFUSED_RANGE;
  const named = rules.numberIn(load<u64>(ARGUMENTS));
  if (length == <u32>RULE_LENGTH_GROUP && !rules.isGroup(named)) return REFUSED_RANGE;
  if (!rules.isOwner(port) || (length == <u32>RULE_LENGTH_PORT && !ports.isSet(named))) return REFUSED_UNKNOWN;
  return rules.add(ruleOf(port, place, kind, range)) ? DONE : REFUSED_FULL;
}

export function ruleDelete(port: u32, place: u32, kind: u32, range: u32): void {
  if (rules.isOwner(port)) rules.remove(ruleOf(port, place, kind, range));
}

export function connectionsLogged(): u32 {
  return connections.logLength();
}

export function connectionsSaved(): void {
  connections.clearLog();
}

export function connectionDump(bucket: u32): u32 {
  nextBucket = connections.dump(bucket, ARGUMENTS, RECORDS, SLOTS_PER_CALL / 8);
  return connections.dumped();
}

export function connectionCursor(): u32 {
  return nextBucket;
}

export function connectionRestore(count: u32): void {
  connections.prepare();
  for (let i: u32 = 0; i < min(count, RECORDS); i++) connections.restore(<usize>ARGUMENTS + <usize>(i * CONNECTION_RECORD_LENGTH));
}

export function connectionsRevise(): u32 {
  revise.revise();
  return revise.isUnfinished() ? 1 : 0;
}

export function refusalCount(): u32 {
  return refusals.count();
}

export function refusalsTold(): void {
  refusals.clear();
}
