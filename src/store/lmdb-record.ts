// An entry in the LMDB file is a text: the CRC-32 of the rest, the revision, and the JSON. LMDB has no checksums. Without ours, a corrupted
// page from the disk could give a network another subnet.
import { crc32 } from "node:zlib";
import type { Json } from "./store.ts";

/** Sorts before all other keys. Its value has the store's format, and its revision is the store's revision. */
export const HEADER_KEY = " header";

const CHECKSUM_LENGTH = 8;

const checksum = (text: string): string => crc32(text).toString(16).padStart(CHECKSUM_LENGTH, "0");
const isWhole = (text: string): boolean => checksum(text.slice(CHECKSUM_LENGTH + 1)) === text.slice(0, CHECKSUM_LENGTH);

export function encode(revision: number, json: string): string {
  const body = `${revision} ${json}`;
  return `${checksum(body)} ${body}`;
}

/** Returns null if the record is damaged. */
export function decode(text: string): { readonly revision: number; readonly value: Json } | null {
  const match = /^([0-9a-f]{8}) (\d+) (.*)$/s.exec(text);
  if (match === null || !isWhole(text)) return null;
  try {
    return { revision: Number(match[2]), value: JSON.parse(match[3]!) as Json };
  } catch {
    return null;
  }
}

/** A damaged entry has revision 0, like a missing one, so it can be deleted and replaced. */
export const revisionOf = (text: string | undefined): number =>
  text === undefined || !isWhole(text) ? 0 : Number.parseInt(text.slice(CHECKSUM_LENGTH + 1), 10);
