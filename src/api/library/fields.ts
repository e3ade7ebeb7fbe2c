// Checks a program's request against the .proto files. protobufjs drops a field that it doesn't know, and turns "5s" into 0, so a fault
// with `port` instead of `ports` would cover all ports.
//
// Programs also pass what a response gave them, such as a network to `create`. Such an object may keep the fields of its own message.

import type { IEnum, IField, IMapField, IType } from "protobufjs/light.js";
import { invalidArgument, type WeftError } from "../../base/errors.ts";
import { nearest } from "../../base/nearest.ts";
import { DEFINITIONS } from "../proto.ts";
import { integerWanted } from "./integers.ts";

const TYPO_DISTANCE = 2;
/** An object is a copy of a message if it has at least this many of the message's fields, and this share of them. */
const COPY = { fields: 4, share: 0.75 };
const NUMBER = /^(double|float|[su]?int|s?fixed)/;

/** The objects of responses, with the fields that they came with. */
const received = new WeakMap<object, readonly string[]>();
/** The fields `unset` of responses. */
const unsetLists = new WeakSet<object>();
/** The lists and maps that these name, with their names. */
const unsetFields = new WeakMap<object, string>();

export const isObject = (value: unknown): value is Record<string, unknown> => typeof value === "object" && value !== null;
function shown(value: unknown): string {
  if (Array.isArray(value)) return "a list";
  if (isObject(value)) return "an object";
  if (typeof value === "function") return "a function";
  return typeof value === "string" ? JSON.stringify(value) : String(value);
}
export const refused = (why: string): WeftError => invalidArgument(`invalid request: ${why}`);

/** Notes the objects in a response, and returns it. */
export function remember<T>(response: T): T {
  if (!isObject(response) || response instanceof Uint8Array) return response;
  if (!Array.isArray(response)) received.set(response, Object.keys(response));
  if (Array.isArray(response.unset)) rememberUnset(response, response.unset);
  for (const value of Object.values(response)) remember(value);
  return response;
}

function rememberUnset(message: Readonly<Record<string, unknown>>, unset: readonly string[]): void {
  unsetLists.add(unset);
  for (const key of unset) if (isObject(message[key])) unsetFields.set(message[key], key);
}

/**
 * Reports whether an empty field is that of a response, and not one that the program has emptied. A response lists such fields in `unset`.
 * A list or a map must also be the response's own, unless the whole object is a copy, as from JSON.
 */
export function cameUnset(message: Readonly<Record<string, unknown>>, key: string): boolean {
  const { unset, [key]: value } = message;
  if (isObject(value) && unsetFields.get(value) === key) return true;
  const isListed = Array.isArray(unset) && unset.includes(key);
  return isListed && (!isObject(value) || !unsetLists.has(unset));
}

/** A response also has a property for each oneof, which names the field that is set. */
const keysOf = ({ fields, oneofs = {} }: IType): string[] => [...Object.keys(fields), ...Object.keys(oneofs)];

/** Reports whether the key came with a response. A copy, as from `{ ...network }` or JSON, is recognised by its fields. */
function cameWithResponse(value: object, key: string): boolean {
  if (received.get(value)?.includes(key)) return true;
  return Object.entries(DEFINITIONS).some(([name, type]) => {
    if (name.endsWith("Request") || !("fields" in type) || !keysOf(type).includes(key)) return false;
    const optional = Object.values(type.oneofs ?? {}).flatMap(({ oneof }) => oneof);
    const always = Object.keys(type.fields).filter((field) => !optional.includes(field));
    const present = always.filter((field) => field in value).length;
    return present >= COPY.fields && present >= always.length * COPY.share;
  });
}

function unknownField(name: string, type: IType, key: string, prefix: string): WeftError {
  const known = Object.keys(type.fields);
  const meant = nearest(key.replaceAll("_", ""), known, TYPO_DISTANCE);
  const others = known.length === 0 ? `${name} has no fields` : `${name} has ${known.join(", ")}`;
  const remedy =
    key === "signal" && prefix === "" ? "pass { signal } as the second argument" : meant === null ? others : `did you mean ${meant}?`;
  return refused(`unknown field ${prefix}${key}: ${remedy}`);
}

function checkRange(type: string, value: unknown, path: string): void {
  const wanted = integerWanted(type, value);
  if (wanted !== null) throw refused(`${path} is ${isObject(value) ? String(value) : shown(value)}: write ${wanted}`);
}

function checkValue(type: string, value: unknown, path: string): void {
  if (value === undefined || value === null) return;
  const definition = DEFINITIONS[type] as IType | IEnum | undefined;
  const wrong = (wanted: string): WeftError => refused(`${path} is ${shown(value)}: write ${wanted}`);
  if (definition === undefined) {
    // A 64-bit integer may be an object of the package `long`, which prints as its number.
    if (NUMBER.test(type) && typeof value !== "boolean" && Number.isNaN(Number(String(value)))) throw wrong("a number");
    checkRange(type, value, path);
    if (type === "string" && String(value) === "[object Object]") throw wrong("a string");
  } else if ("values" in definition) {
    if (typeof value !== "number" && !Object.hasOwn(definition.values, String(value)))
      throw wrong(`one of ${Object.keys(definition.values).join(", ")}`);
    if (typeof value === "number") checkRange("int32", value, path);
  } else {
    if (!isObject(value) || Array.isArray(value)) throw wrong(`an object such as { ${Object.keys(definition.fields).join(", ")} }`);
    checkFields(type, value, `${path}.`);
  }
}

/** protobufjs itself refuses a list or a map that is none. */
function checkField(field: IField | IMapField, value: unknown, path: string): void {
  if ("keyType" in field)
    for (const [key, one] of Object.entries(isObject(value) ? value : {})) checkValue(field.type, one, `${path}.${key}`);
  else if (field.rule !== "repeated") checkValue(field.type, value, path);
  else if (Array.isArray(value)) for (const [at, one] of value.entries()) checkItem(field.type, one, `${path}[${at}]`);
}

/** A missing string, such as an unset environment variable, would become "undefined". */
function checkItem(type: string, value: unknown, path: string): void {
  if (type === "string" && (value === undefined || value === null)) throw refused(`${path} is ${value}: write a string`);
  checkValue(type, value, path);
}

function checkFields(name: string, message: object, prefix: string): void {
  const type = DEFINITIONS[name] as IType;
  for (const [key, value] of Object.entries(message)) {
    if (Object.hasOwn(type.fields, key)) checkField(type.fields[key]!, value, prefix + key);
    else if (value !== undefined && !keysOf(type).includes(key) && !cameWithResponse(message, key))
      throw unknownField(name, type, key, prefix);
  }
}

/** Throws INVALID_ARGUMENT if a part of the request would be dropped, or a number would wrap. `name`: that of its message. */
export function checkRequest(name: string, request: unknown): void {
  if (!isObject(request) || Array.isArray(request)) checkValue(name, request, "the argument");
  else checkFields(name, request, "");
}
