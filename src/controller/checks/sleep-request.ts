// Checks `--sleep`, `--wake-timeout` and `--wake-by` of a service.

import { invalidArgument } from "../../base/errors.ts";
import { type ServiceRecord, SLEEP_MODES } from "../../records/records.ts";
import { checkWakeBy, checkWakeTimeout, WAKE_TIMEOUT_MS } from "../../records/service-texts.ts";
import { traitsOf } from "../../records/traits.ts";
import type { SleepRequest } from "../types.ts";

const SECOND_MS = 1000;

/** Returns the service with its new settings. Undefined: they stay as they are. Null: its members never sleep. */
export function withSleep(service: ServiceRecord, request: SleepRequest | null | undefined): ServiceRecord {
  if (request === undefined) return service;
  const { sleep: before, ...rest } = service;
  if (request === null) return rest;
  const { afterMs = before?.afterMs, wakeTimeoutMs = before?.wakeTimeoutMs ?? WAKE_TIMEOUT_MS } = request;
  if (afterMs === undefined) throw invalidArgument(`service ${service.name} never sleeps, so nothing wakes it: add --sleep, such as 10m`);
  if (service.mode === "dnsrr")
    throw invalidArgument("a service with endpoint mode dnsrr can't sleep, because it has no VIP to hold connections while it wakes");
  const { managedAs } = traitsOf(service);
  if (managedAs !== null)
    throw invalidArgument(`service ${service.name} is ${managedAs}, which can't sleep: let the services behind it sleep`);
  if (afterMs < SECOND_MS) throw invalidArgument(`invalid idle time ${afterMs} ms: use at least 1s`);
  checkWakeTimeout(wakeTimeoutMs);
  const mode = SLEEP_MODES.find((one) => one === (request.way ?? before?.way ?? "stop"));
  if (mode === undefined) throw invalidArgument(`invalid sleep mode ${JSON.stringify(request.way)}: use stop or pause`);
  const wakeBy = request.wakeBy === undefined ? (before?.wakeBy ?? []) : checkWakeBy(request.wakeBy);
  return { ...rest, sleep: { afterMs, way: mode, wakeTimeoutMs, wakeBy } };
}
