// A row is one call of the engine that changes a table, as numbers. So comparing tables means comparing rows, and a hundred thousand rows
// reach the worker in one transferable buffer.
//
//   0      1                        7          11
//   ┌──────┬────────────────────────┬─────────┬─────────┐
//   │ code │ arguments of the call  │ address │ seventh │   12 words; a Row leaves out the zeros at its end
//   └──────┴────────────────────────┴─────────┴─────────┘
//
// The address has a fixed place, so the worker copies it to the engine's ARGUMENTS without knowing the call. The last word is for a call
// with seven arguments. A row that sets an entry carries all of it; a row that deletes one carries its key.

export const ROW_WORDS = 12;
export const ADDRESS_WORD = 7;
export const SEVENTH_WORD = 11;

export type Row = readonly number[];

/** Composes a row whose call takes an address. */
export function addressRow(code: number, callArguments: readonly number[], address: readonly number[]): Row {
  const row = [code, ...callArguments];
  while (row.length < ADDRESS_WORD) row.push(0);
  return row.concat(address); // a spread array would keep room for twice as many words
}

export function addressOf(row: Row): readonly [number, number, number, number] {
  return [row[ADDRESS_WORD] ?? 0, row[ADDRESS_WORD + 1] ?? 0, row[ADDRESS_WORD + 2] ?? 0, row[ADDRESS_WORD + 3] ?? 0];
}

export function sameRow(a: Row, b: Row): boolean {
  if (a.length !== b.length) return false;
  for (let i = 0; i < a.length; i++) if (a[i] !== b[i]) return false;
  return true;
}

export function packRows(rows: readonly Row[]): Uint32Array<ArrayBuffer> {
  const packed = new Uint32Array(rows.length * ROW_WORDS);
  rows.forEach((row, i) => {
    packed.set(row, i * ROW_WORDS);
  });
  return packed;
}

/** MurmurHash3's last step. It is a bijection in which each bit of the input changes half of the output. */
function mixed(word: number): number {
  const first = Math.imul(word ^ (word >>> 16), 0x85ebca6b);
  const second = Math.imul(first ^ (first >>> 13), 0xc2b2ae35);
  return second ^ (second >>> 16);
}

/** A checksum of rows that doesn't depend on their order. It always changes with a single word, and has 64 bits for other differences. */
export class RowSum {
  /** The number of rows, and two sums of their hashes. */
  readonly #sums = new Int32Array(3);

  add(row: Row): void {
    let low = row.length;
    let high = ~row.length;
    for (let at = 0; at < row.length; at++) {
      low = mixed(low ^ row[at]!);
      high = mixed((high + Math.imul(row[at]!, 0x9e3779b1)) | 0);
    }
    this.#sums[0]!++;
    this.#sums[1]! += low;
    this.#sums[2]! += high;
  }

  equals(other: RowSum): boolean {
    return this.#sums.every((sum, at) => sum === other.#sums[at]);
  }
}
