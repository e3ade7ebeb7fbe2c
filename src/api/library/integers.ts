// The ranges of protobuf's integer types. protobufjs wraps a number that doesn't fit, so 2 ** 32 + 5 would be sent as 5, and Infinity as 0.
import { util } from "protobufjs/light.js";

const INTEGER = /^(u|s|)(int|fixed)(32|64)$/;
const DECIMAL = /^[+-]?\d+$/;

interface LongPackage {
  fromValue(value: unknown, isUnsigned: boolean): { toString(): string };
}

/** Without its fraction, which programs that compute a duration rely on. Null: it is infinite. */
function wholePart(value: unknown): bigint | null {
  // A double would lose the last digits of a 64-bit integer.
  if (typeof value !== "number" && DECIMAL.test(String(value))) return BigInt(String(value));
  const number = Number(value);
  return Number.isFinite(number) ? BigInt(Math.trunc(number)) : null;
}

/** Reports whether protobufjs reads the text of a 64-bit integer as this number. It would take "1e3" for 1. */
function isReadAs(text: string, number: bigint, isUnsigned: boolean): boolean {
  try {
    return (util.Long as unknown as LongPackage).fromValue(text, isUnsigned).toString() === String(number);
  } catch {
    return false;
  }
}

/** Returns what to write instead of a number that doesn't fit the type. Null: it fits, or the type isn't an integer. */
export function integerWanted(type: string, value: unknown): string | null {
  const [, sign, encoding, bits] = INTEGER.exec(type) ?? [];
  if (bits === undefined) return null;
  const isUnsigned = sign === "u" || (sign === "" && encoding === "fixed");
  const count = 2n ** BigInt(bits);
  const min = isUnsigned ? 0n : -count / 2n;
  const max = min + count - 1n;
  const range = `an integer from ${min} to ${max}`;
  const number = wholePart(value);
  if (number === null || number < min || number > max) return range;
  return bits === "64" && typeof value === "string" && !isReadAs(value, number, isUnsigned) ? `${range}, in decimal digits` : null;
}
