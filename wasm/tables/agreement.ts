// Which VTEPs accept whole frames (offload/whole). Everybody else drops them, so a VTEP has to say so itself: it may be a kernel's VXLAN
// device, or be replaced by one at any time. The cluster's rows can't say it, because they don't have static peers.
//
//   this host   ── question ──>   VTEP       while super-frames are sent there: each second, or each ten if there are no answers
//               <── answer ────              for the next two seconds, whole frames are sent
//
// Everybody can send datagrams with a false sender. So an answer has to repeat the question's number, which only the path and its two ends
// have seen (core/unguessable).
//
//   AGREEMENTS   16 B a VTEP   │ until │ askAt │ question u64 │
//
// An answer may arrive at another worker than the one that has asked, so each passes on what it can't use. Answers about the
// second port (tables/second-port) look the same, and take the same path.
//
// A host that captures its underlay gives no answers. So it soon receives VXLAN, which can be read.
//
// @ts-nocheck: AssemblyScript's decorators
import { FDB_PORT, FDB_VTEP } from "../shared/abi";
import { AGREEMENTS, AGREEMENTS_LENGTH } from "../shared/layout";
import { VTEP_MAX } from "../shared/limits";
import * as piece from "../wire/piece";
import * as clock from "../core/clock";
import * as news from "../core/news";
import { post } from "../core/question";
import * as runs from "../core/runs";
import * as unguessable from "../core/unguessable";
import * as workers from "../core/workers";
import * as secondPort from "./second-port";

@unmanaged class Agreement {
  until: u32; // second in which it expires
  askAt: u32; // second after which to ask the VTEP again
  question: u64; // the unanswered question
}

if (VTEP_MAX * 16 > AGREEMENTS_LENGTH) ERROR("AGREEMENTS outgrows its region");

/** How long an answer is valid. A VTEP that stops accepting whole frames loses those sent in this time. */
const VALID_S: u32 = 2;
const REPEAT_S: u32 = 1;
/** Used if the last question wasn't answered either. */
const RETRY_S: u32 = 10;

let enabled = false;

/** Lets this host use whole frames, and answer hosts that ask about them. */
export function enable(on: bool): void {
  enabled = on;
}

@inline function at(vtep: u32): Agreement {
  return changetype<Agreement>(<usize>AGREEMENTS + <usize>(vtep * 16));
}

/** Reports whether the VTEP recently confirmed that it accepts whole frames. */
@inline export function accepts(vtep: u32): bool {
  return enabled && clock.seconds() < at(vtep).until;
}

/** Reports whether it is time to ask the VTEP. */
@inline export function isDue(vtep: u32): bool {
  return enabled && clock.seconds() >= at(vtep).askAt;
}

/** Sends a question through `run`. Reports false if there is no room. */
export function ask(vtep: u32, run: runs.Run): bool {
  const question = unguessable.next();
  if (!post(run, piece.ASKS, question)) return false;
  const entry = at(vtep);
  entry.askAt = clock.seconds() + (entry.question == 0 || accepts(vtep) ? REPEAT_S : RETRY_S);
  entry.question = question;
  return true;
}

/** Sends an answer through `run`. Reports false if this host doesn't accept whole frames, or has no room. */
export function answer(run: runs.Run, question: u64): bool {
  return enabled && post(run, piece.ANSWERS, question);
}

/** Accepts an answer, or passes it on to the other workers. */
export function hear(vtep: u32, question: u64): void {
  if (accept(vtep, question) || !workers.areSeveral()) return;
  const entry = news.next();
  if (entry == 0) return;
  store<u64>(entry, question);
  store<u16>(entry, <u16>vtep, FDB_VTEP);
  store<u16>(entry, <u16>news.ANSWER, FDB_PORT);
}

/** Accepts an answer that another worker received. */
export function hearNews(entry: usize): void {
  const vtep: u32 = load<u16>(entry, FDB_VTEP);
  if (vtep < <u32>VTEP_MAX) accept(vtep, load<u64>(entry));
}

function accept(vtep: u32, question: u64): bool {
  const entry = at(vtep);
  if (question == 0 || question != entry.question) return secondPort.accept(vtep, question);
  entry.question = 0;
  entry.until = clock.seconds() + VALID_S;
  entry.askAt = clock.seconds() + REPEAT_S;
  return true;
}

/** The VTEP belongs to another host, or is gone. */
export function forget(vtep: u32): void {
  memory.fill(changetype<usize>(at(vtep)), 0, 16);
  secondPort.forget(vtep);
}

export function reset(): void {
  enabled = false;
  memory.fill(AGREEMENTS, 0, AGREEMENTS_LENGTH);
  secondPort.reset();
}
