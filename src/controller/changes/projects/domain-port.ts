// Chooses the port for the domains of a container's label that name none: its only exposed port, unless it listens at 80.
import type { Domain } from "../../../net/domain.ts";
import { readOptions } from "../../../projects/labels.ts";
import { HTTP_PORT, httpPort } from "../../../records/domains.ts";
import type { SandboxRecord, ServiceRecord } from "../../../records/records.ts";
import type { Context } from "../../state/context.ts";
import { kindOf } from "../../views/sleep.ts";

export interface DomainPort {
  readonly exposed: number;
  /** Null: 80. Undefined: it listens at neither yet. */
  readonly open: number | null | undefined;
}

/** Null: there is nothing to choose. `service` null: it doesn't exist yet. */
export async function domainPortOf(context: Context, sandbox: SandboxRecord, service: ServiceRecord | null): Promise<DomainPort | null> {
  const [only, ...others] = sandbox.exposed.filter(({ protocol }) => protocol === "tcp").map(({ ports }) => ports);
  if (only === undefined || others.length > 0 || only.first !== only.last || only.first === HTTP_PORT) return null;
  // A health check over HTTP and a published port already tell the port.
  const { texts } = readOptions(sandbox.labels);
  if (texts["weft.health"]?.startsWith("http") || (service !== null && httpPort(service) !== HTTP_PORT)) return null;
  const listening = await context.sleepers
    .get(kindOf(sandbox))
    ?.ports(sandbox, "tcp")
    .catch((): string[] => []);
  const open = [HTTP_PORT, only.first].find((port) => listening?.includes(`${port}/tcp`));
  return { exposed: only.first, open: open === HTTP_PORT ? null : open };
}

export const needsPort = ({ port, redirect }: Domain): boolean => port === null && redirect === null;

/** Reports whether the domain's port may have been chosen here. */
export const hasChosenPort = ({ port }: Domain, { exposed }: DomainPort): boolean => port === null || port === exposed;

/** `present`: the service's domain at the same place. It keeps its port while the container starts. */
export function withPort(domain: Domain, chosen: DomainPort, present: Domain | undefined): Domain {
  if (!needsPort(domain)) return domain;
  if (domain.protocol === "https") return { ...domain, port: chosen.exposed };
  const starting = present !== undefined && hasChosenPort(present, chosen) ? present.port : chosen.exposed;
  return { ...domain, port: chosen.open === undefined ? starting : chosen.open };
}
