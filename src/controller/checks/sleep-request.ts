// Checks `--sleep`, `--wake-timeout` and `--wake-by` of a service.
import { invalidArgument } from "../../base/errors.ts";
import { addressBits, tryParseAddress } from "../../net/address.ts";
import { formatPrefix, prefixOf, tryParsePrefix } from "../../net/prefix.ts";
import { isDoor } from "../../records/doors.ts";
import { type ServiceRecord, SLEEP_WAYS } from "../../records/records.ts";
import type { SleepRequest } from "../types.ts";

const SECOND_MS = 1000;
export const WAKE_TIMEOUT_MS = 30_000;
const WAKE_TIMEOUT_MS_MAX = 600_000;
const WAKE_BY_MAX = 256;

/** Returns the service with its new settings. Undefined: they stay as they are. Null: its members never sleep. */
export function withSleep(service: ServiceRecord, request: SleepRequest | null | undefined): ServiceRecord {
  if (request === undefined) return service;
  const { sleep: before, ...rest } = service;
  if (request === null) return rest;
  const { afterMs = before?.afterMs, wakeTimeoutMs = before?.wakeTimeoutMs ?? WAKE_TIMEOUT_MS } = request;
  if (afterMs === undefined) throw invalidArgument(`service ${service.name} never sleeps, so nothing wakes it: add --sleep, such as 10m`);
  if (service.mode === "dnsrr")
    throw invalidArgument("a service with endpoint mode dnsrr can't sleep, because it has no address at which clients could wait");
  if (isDoor(service))
    throw invalidArgument(`service ${service.name} is the front door, which can't sleep: let the services behind it sleep`);
  if (afterMs < SECOND_MS) throw invalidArgument(`invalid idle time ${afterMs} ms: use at least 1s`);
  checkWakeTimeout(wakeTimeoutMs);
  const way = SLEEP_WAYS.find((one) => one === (request.way ?? before?.way ?? "stop"));
  if (way === undefined) throw invalidArgument(`invalid way to sleep ${JSON.stringify(request.way)}: use stop or pause`);
  const wakeBy = request.wakeBy === undefined ? (before?.wakeBy ?? []) : checkWakeBy(request.wakeBy);
  return { ...rest, sleep: { afterMs, way, wakeTimeoutMs, wakeBy } };
}

export function checkWakeTimeout(ms: number): number {
  if (ms < SECOND_MS || ms > WAKE_TIMEOUT_MS_MAX) throw invalidArgument(`invalid wake timeout ${ms} ms: use 1s to 10m`);
  return ms;
}

/** Returns subnets. */
export function checkWakeBy(words: readonly string[]): string[] {
  if (words.length === 1 && words[0] === "none") return [];
  if (words.length > WAKE_BY_MAX) throw invalidArgument(`--wake-by has ${words.length} entries, but at most ${WAKE_BY_MAX}: use subnets`);
  const subnets = words.flatMap((word) => {
    if (word === "all") return ["0.0.0.0/0", "::/0"];
    const address = tryParseAddress(word);
    const prefix = address === null ? tryParsePrefix(word) : prefixOf(address, addressBits(address.family));
    if (prefix !== null) return formatPrefix(prefix);
    throw invalidArgument(`invalid --wake-by ${JSON.stringify(word)}: use addresses, subnets such as 192.168.0.0/16, all, or just none`);
  });
  return [...new Set(subnets)];
}
