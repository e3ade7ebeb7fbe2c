// Waits until the name servers of a zone have the TXT record of a DNS-01 challenge. It asks them directly, because a resolver would cache
// that the record is missing.
//
// With split-horizon DNS, this host finds other name servers than the authority does, or none, and never sees the record. So the check can
// only shorten the wait: when the time is over, the order goes on.
//
// The authority also asks from other continents, where a provider's anycast servers may get the record later. This host can't see those.
// So it waits a little longer, and for the whole time if the authority has missed the name's last record.
import { hash } from "node:crypto";
import { Resolver } from "node:dns/promises";
import { setTimeout as delay } from "node:timers/promises";
import type { DnsZone } from "./dns-zones.ts";

const ANSWER_MS = 2000;
const AGAIN_MS = 1000;
const MARGIN_MS = 10_000;

function resolverAt(servers: readonly string[]): Resolver {
  const resolver = new Resolver({ timeout: ANSWER_MS, tries: 1 });
  if (servers.length > 0) resolver.setServers(servers);
  return resolver;
}

const orNone = <T>(query: Promise<T[]>): Promise<T[]> => query.catch(() => []);

/** The addresses of each name server. */
async function nameServersOf(zone: string, resolvers: readonly string[]): Promise<string[][]> {
  const resolver = resolverAt(resolvers);
  const addressesOf = async (name: string): Promise<string[]> =>
    (await Promise.all([orNone(resolver.resolve4(name)), orNone(resolver.resolve6(name))])).flat();
  return await Promise.all((await orNone(resolver.resolveNs(zone))).map(addressesOf));
}

/** One address of each server is enough, because this host may lack IPv4 or IPv6. */
async function allHave(servers: readonly string[][], record: string, value: string): Promise<boolean> {
  const has = async (address: string): Promise<boolean> => (await orNone(resolverAt([address]).resolveTxt(record))).flat().includes(value);
  const answers = await Promise.all(servers.map((addresses) => Promise.all(addresses.map(has))));
  return answers.length > 0 && answers.every((ofServer) => ofServer.includes(true));
}

export interface DnsChallenge {
  readonly name: string;
  readonly keyAuthorization: string;
  /** Whether the authority has looked for this name's last record in vain. */
  readonly wasMissed: boolean;
}

/** Resolves when the authority should find the record (RFC 8555, 8.4), after the zone's `waitMs` at most. `resolvers`: this host's. */
export async function untilPropagated(
  { name, keyAuthorization, wasMissed }: DnsChallenge,
  { zone, waitMs }: DnsZone,
  resolvers: readonly string[],
  signal: AbortSignal,
): Promise<void> {
  if (wasMissed) return await delay(waitMs, undefined, { signal });
  const record = `_acme-challenge.${name.replace(/^\*\./, "")}`;
  const value = hash("sha256", keyAuthorization, "base64url");
  const endMs = performance.now() + waitMs;
  const servers = await nameServersOf(zone, resolvers);
  while (!(await allHave(servers, record, value))) {
    if (performance.now() >= endMs) return;
    await delay(AGAIN_MS, undefined, { signal });
  }
  await delay(Math.max(0, Math.min(MARGIN_MS, endMs - performance.now())), undefined, { signal });
}
