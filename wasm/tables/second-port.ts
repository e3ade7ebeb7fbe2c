// Which VTEPs accept known flows on their second port, which is their VXLAN port + SECOND_PORT_DISTANCE.
//
// A kernel only merges the TCP segments inside VXLAN (GRO) on a port where one of its own VXLAN devices listens, and the engine has the
// first port. So the second has a device that receives nothing. Only the kernel's programs send there, and only while the VTEP answers:
//
//   this host ── question, to the second port ──> VTEP: its firewall, a rule that adds the cookie (src/nat/second-port.ts), its engine
//             <── the question's number XOR the cookie, to the first port ──
//
// So a portable host, another product, and a host behind a firewall that blocks the port get everything on the first one. Datagrams to
// the second port carry the cookie, which shows that the firewall has let a question of their sender in.
//
// The kernel returns each flow to the engine once a second. That is when questions are sent, so idle hosts send none.
//
// @ts-nocheck: AssemblyScript's decorators
import { FAST_COOKIE_MAX, FAST_UNANSWERED, SECOND_PORT_DISTANCE } from "../shared/abi";
import { SECOND_PORTS, SECOND_PORTS_LENGTH } from "../shared/layout";
import { VTEP_MAX } from "../shared/limits";
import * as piece from "../wire/piece";
import * as clock from "../core/clock";
import { txUnderlay } from "../core/counters";
import { clear } from "../core/memory";
import { post } from "../core/question";
import * as runs from "../core/runs";
import * as unguessable from "../core/unguessable";

/** Times are in quarters of a second. */
@unmanaged class SecondPort {
  question: u64; // the unanswered one
  cookie: u32; // of the last answer, 0: there never was one
  until: u32;
  askedAt: u32;
  askAt: u32;
  misses: u32; // questions since the last answer
}

if (VTEP_MAX * 32 > SECOND_PORTS_LENGTH) ERROR("SECOND_PORTS outgrows its region");

/** An answer outlasts one renewal of a flow, but not two. If the port is closed meanwhile, TCP pauses for up to two seconds. */
const VALID: u32 = 6;
/** Doubles with each unanswered question, up to 48 seconds. */
const REPEAT: u32 = 3;
const DOUBLINGS_MAX: u32 = 6;
/** How long flows stay with the engine for an answer that is expected. */
const PATIENCE: u32 = 2;

/** From `cookieOf`: the flow should not be handed over yet. */
export const EXPECTED: u32 = 0xffffffff;

let enabled = false;

/** Lets this host ask, and answer. */
export function enable(on: bool): void {
  enabled = on;
}

@inline function at(vtep: u32): SecondPort {
  return changetype<SecondPort>(<usize>SECOND_PORTS + <usize>(vtep * 32));
}

/**
 * Returns the value of FAST_COOKIE for a flow to the VTEP, or EXPECTED. Asks the VTEP if that is due. `port`, `address` and `udpPort`: how
 * it is reached.
 */
export function cookieOf(vtep: u32, port: u32, address: usize, udpPort: u32): u32 {
  const second = udpPort + <u32>SECOND_PORT_DISTANCE;
  if (!enabled || second > 0xffff) return 0;
  const entry = at(vtep);
  const now = clock.quarters();
  if (now >= entry.askAt) {
    const question = unguessable.next();
    if (post(runs.select(vtep, 0, port, address, second, 0), piece.ASKS_SECOND, question)) {
      txUnderlay(port);
      entry.question = question;
      entry.askedAt = now;
      entry.askAt = now + (REPEAT << min(entry.misses++, DOUBLINGS_MAX));
    }
  }
  if (now < entry.until) return entry.cookie;
  if (entry.cookie != 0 && entry.misses == 1 && now < entry.askedAt + PATIENCE) return EXPECTED;
  return entry.misses > 1 ? FAST_UNANSWERED : 0;
}

/** Answers the question at `p`, which has passed this host's firewall. Reports whether it did. */
export function answer(run: runs.Run, p: usize): bool {
  return enabled && post(run, piece.ANSWERS, piece.questionOf(p) ^ <u64>(piece.cookieOf(p) & FAST_COOKIE_MAX));
}

/** Reports whether the number answers the last question to the VTEP. */
export function accept(vtep: u32, number: u64): bool {
  const entry = at(vtep);
  const cookie = number ^ entry.question;
  if (entry.question == 0 || cookie == 0 || cookie > <u64>FAST_COOKIE_MAX) return false;
  entry.question = 0;
  entry.cookie = <u32>cookie;
  entry.misses = 0;
  entry.until = entry.askedAt + VALID;
  entry.askAt = entry.askedAt + REPEAT;
  return true;
}

/** The VTEP belongs to another host, or is gone. */
export function forget(vtep: u32): void {
  memory.fill(changetype<usize>(at(vtep)), 0, 32);
}

export function reset(): void {
  enabled = false;
  clear(SECOND_PORTS, SECOND_PORTS_LENGTH);
}
