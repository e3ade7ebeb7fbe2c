// What users have attached to a service, as opposed to what its containers' labels would give it again.
import { passwordsOf } from "../records/domains.ts";
import type { ServiceRecord } from "../records/records.ts";
import { DRAIN_MS } from "../records/service-texts.ts";
import { GRACE_MS } from "./holds.ts";
import { isMadeByLabels, labelledDomains } from "./labels.ts";

/** How many of each kind. `service`: without what labels have set, apart from its domains. */
export function settingsOf(service: ServiceRecord): { readonly passwords: number; readonly logins: number; readonly others: number } {
  const { auth, domains = [], labels, aliases, ports, affinity, prefersNear, health, sleep, drainMs } = service;
  const flags = [affinity, prefersNear, health !== null, sleep !== undefined, drainMs !== DRAIN_MS].filter(Boolean);
  const ownLabels = Object.keys(labels).filter((key) => !key.endsWith("from-labels"));
  const others = domains.length - labelledDomains(service).length + aliases.length + ports.length + flags.length + ownLabels.length;
  return { passwords: Object.keys(passwordsOf(service)).length, logins: Number(auth !== undefined), others };
}

/** Reports whether a project needs a record of the service, which has had no container for this long. */
export function isWorthKeeping(service: ServiceRecord, unusedMs: number): boolean {
  const holds = service.composeName !== undefined && service.domains !== undefined && unusedMs < GRACE_MS;
  return holds || service.rivals !== undefined || !isMadeByLabels(service) || Object.values(settingsOf(service)).some((count) => count > 0);
}
