// The API of a portable daemon: the Linux daemon's handlers, behind the refusals, and without the paths of files that only Linux has.
import type { AnyHandler } from "../../api/calls.ts";
import type { AllHandlers } from "../../api/server.ts";
import type { Served } from "../../daemon/serve.ts";
import { type Checks, refuseDomains } from "./refusals.ts";

/** A machine has only its stream socket. */
const ABSENT_PATHS = new Set([
  "datagramPath",
  "machinePath",
  "monitorPath",
  "namespacePath",
  "resolvConfPath",
  "hostsPath",
  "hostnamePath",
]);
/** The services whose responses have such paths. */
const WITH_PATHS: readonly string[] = ["network", "endpoint", "sandbox"];

function withoutAbsentPaths(value: unknown): unknown {
  if (Array.isArray(value)) return value.map(withoutAbsentPaths);
  if (typeof value !== "object" || value === null) return value;
  const fields = Object.entries(value).filter(([name]) => !ABSENT_PATHS.has(name));
  // Users choose the keys of labels.
  return Object.fromEntries(fields.map(([name, field]) => [name, name === "labels" ? field : withoutAbsentPaths(field)]));
}

/** Returns the handlers with the checks in front of them. */
export function checkedHandlers(handlers: AllHandlers, checks: Checks): AllHandlers {
  const checked = (service: string, method: string, handler: AnyHandler): AnyHandler => {
    const check = (checks as Record<string, Record<string, (request: unknown) => void>>)[service]?.[method];
    return (request, context) => {
      check?.(request);
      const response = handler(request, context);
      return WITH_PATHS.includes(service) && response instanceof Promise ? response.then(withoutAbsentPaths) : response;
    };
  };
  const services = Object.entries(handlers as unknown as Record<string, Record<string, AnyHandler>>).map(([service, methods]) => [
    service,
    Object.fromEntries(Object.entries(methods).map(([method, handler]) => [method, checked(service, method, handler)])),
  ]);
  return Object.fromEntries(services) as AllHandlers;
}

/** Takes the place of the front door. Even the lists are refused, because empty ones would be wrong in a cluster that has domains. */
export const NO_DOORS: Served["doors"] = {
  list: refuseDomains,
  certificates: refuseDomains,
  store: refuseDomains,
  remove: refuseDomains,
  renew: refuseDomains,
  dnsZones: refuseDomains,
  setDnsZone: refuseDomains,
  removeDnsZone: refuseDomains,
  authority: refuseDomains,
  addresses: refuseDomains,
  warnings: () => [],
  warningsAboutHost: () => [],
  aroundJoin: async (join) => [...(await join())],
  withoutFalseAlarms: async (all) => [...all],
  reconciler: { follow: async () => {}, visitors: () => ({ first: "", last: "", ownDoors: [] }) },
};
