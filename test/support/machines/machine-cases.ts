// Runs a table of requests and describes their answers. All answers of a table are read by one run of tshark, which takes longer than all else.
import { answersTo } from "../../../src/machines/answer.ts";
import { type MachineLease, parseLease } from "../../../src/machines/lease.ts";
import { decode, LEASE } from "./machine-frames.ts";

/** The request, the differences between its lease and LEASE, and a description of the answers. */
export type Case = readonly [name: string, request: Uint8Array, lease: Partial<MachineLease>, answer: string];

export interface Outcome {
  readonly name: string;
  readonly expected: string;
  readonly found: string;
}

export const answersFor = (request: Uint8Array, lease: Partial<MachineLease> = {}, notice: (event: string) => void = () => {}): Buffer[] =>
  answersTo(Buffer.from(request), parseLease({ ...LEASE, ...lease }), notice);

/** `describe` has the fields of one answer. "" means no answer. Wireshark's complaints come first. */
export function outcomes(
  cases: readonly Case[],
  fields: readonly string[],
  describe: (fields: Record<string, string>) => string,
): Outcome[] {
  const answers = cases.map(([, request, lease]) => answersFor(request, lease));
  const rows = decode(answers.flat(), fields).map((row) => (row.complaints ?? "") + describe(row));
  return cases.map(([name, , , expected], i) => ({ name, expected, found: rows.splice(0, answers[i]!.length).join("; ") }));
}

/** Reads the fields of several lists of frames, by list name. */
export function decodeAll<Name extends string>(
  lists: Readonly<Record<Name, readonly Uint8Array[]>>,
  fields: readonly string[],
): Record<Name, Record<string, string>[]> {
  const rows = decode(Object.values<readonly Uint8Array[]>(lists).flat(), fields);
  const named = Object.entries<readonly Uint8Array[]>(lists).map(([name, frames]) => [name, rows.splice(0, frames.length)]);
  return Object.fromEntries(named) as Record<Name, Record<string, string>[]>;
}
