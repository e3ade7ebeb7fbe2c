// Sends a question or an answer to another host (tables/agreement, tables/second-port).
//
import { COUNTER_ORIGINATED } from "../shared/counters";
import * as piece from "../wire/piece";
import * as arena from "./arena";
import { add } from "./counters";
import * as runs from "./runs";

/** Reports false if there is no room. */
export function post(run: runs.Run, mark: u64, question: u64): bool {
  const datagram = arena.scratch(piece.QUESTION_LENGTH);
  if (datagram == 0) return false;
  piece.writeQuestion(datagram, mark, question);
  runs.add(run, 1, <u32>datagram, piece.QUESTION_LENGTH, 0, 0);
  add(COUNTER_ORIGINATED, 1);
  return true;
}
