// The library's check of integers, for every field of the API. Accepted values are compared with what protobufjs sends.
import type { IType } from "protobufjs/light.js";
import { expect, it } from "vitest";
import { checkRequest } from "../../../src/api/library/fields.ts";
import { DEFINITIONS, SERVICES } from "../../../src/api/proto.ts";

const RANGES: Readonly<Record<string, readonly [bigint, bigint]>> = {
  uint32: [0n, 4294967295n],
  int32: [-2147483648n, 2147483647n],
  uint64: [0n, 18446744073709551615n],
  int64: [-9223372036854775808n, 9223372036854775807n],
};

it("accepts both ends of each field's range, and refuses what is beyond them", () => {
  const fields = Object.entries(DEFINITIONS).flatMap(([message, type]) =>
    Object.entries((type as IType).fields ?? {}).flatMap(([name, field]) =>
      /^[su]?(int|fixed)\d/.test(field.type) ? { message, name, field } : [],
    ),
  );
  expect(fields.length).toBeGreaterThan(200);
  for (const { message, name, field } of fields) {
    const [min, max] = RANGES[field.type]!;
    const wrapped = (value: unknown): unknown => ("keyType" in field ? { key: value } : field.rule === "repeated" ? [value] : value);
    const check = (value: unknown) => (): void => checkRequest(message, { [name]: wrapped(value) });
    for (const value of [min, max]) expect(check(String(value))).not.toThrow();
    for (const value of [String(min - 1n), String(max + 1n), Number(max + 1n), Number.POSITIVE_INFINITY, Number.NEGATIVE_INFINITY])
      expect(check(value)).toThrow(
        new RegExp(`${name}\\S* is "?${String(value).replace("+", "\\+")}"?: write an integer from ${min} to ${max}$`),
      );
  }
});

it.each([
  [1500.7, 1500],
  ["1500", 1500],
  ["1e3", 1000],
  [true, 1],
  [4294967295.5, 4294967295],
])("still sends %j in a 32-bit field as %j", (graceMs, sent) => {
  const { requestSerialize, requestDeserialize } = SERVICES.lease.Hold;
  checkRequest("HoldLeaseRequest", { graceMs });
  expect(requestDeserialize(requestSerialize({ graceMs } as never)).graceMs).toBe(sent);
});

it.each([
  [60.5, "60"],
  [-1, "-1"],
  ["9223372036854775807", "9223372036854775807"],
  [{ low: 5, high: 1, toString: () => "4294967301" }, "4294967301"],
])("still sends %j in a 64-bit field as %j", (ttlS, sent) => {
  const { requestSerialize, requestDeserialize } = SERVICES.cluster.CreateToken;
  checkRequest("CreateTokenRequest", { ttlS });
  expect(requestDeserialize(requestSerialize({ ttlS } as never)).ttlS).toBe(sent);
});

it.each(["1e3", "0x10", ""])("refuses %j in a 64-bit field, where it would be misread", (ttlS) => {
  expect(() => checkRequest("CreateTokenRequest", { ttlS })).toThrow("in decimal digits");
});
