// What follows from the domains of services.
import { alreadyExists, type WeftError } from "../base/errors.ts";
import { type Domain, domainText, isSamePlace } from "../net/domain.ts";
import type { ServiceRecord } from "./records.ts";

const HTTP_PORT = 80;

/** The members' port for HTTP, unless a domain names one: that of the health check, or else the only published one. */
export function httpPort({ health, ports }: Pick<ServiceRecord, "health" | "ports">): number {
  if (health?.protocol === "http") return health.port;
  const published = new Set(ports.flatMap(({ protocol, port, count }) => (protocol === "tcp" ? [port, port + count - 1] : [])));
  return published.size === 1 ? [...published][0]! : HTTP_PORT;
}

export const portOf = (service: Pick<ServiceRecord, "health" | "ports">, { port }: Domain): number => port ?? httpPort(service);

export const hasDomains = ({ domains = [] }: Pick<ServiceRecord, "domains">): boolean => domains.length > 0;

/** Returns the error if the service has a new domain that leads to another one. */
export function takenDomain(before: ServiceRecord | null, after: ServiceRecord, all: Iterable<ServiceRecord>): WeftError | undefined {
  const added = (after.domains ?? []).filter((domain) => !before?.domains?.some((one) => isSamePlace(one, domain)));
  if (added.length === 0) return undefined;
  for (const { id, name, domains = [] } of all) {
    const taken = id === after.id ? undefined : added.find((domain) => domains.some((one) => isSamePlace(one, domain)));
    if (taken === undefined) continue;
    const text = domainText(taken);
    return alreadyExists(
      `${text} already leads to service ${name}: add a path, or run \`weft service update --domain-rm ${text} ${name}\` first`,
    );
  }
  return undefined;
}
