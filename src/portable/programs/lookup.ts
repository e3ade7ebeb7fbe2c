// Looks up names for a program, with its sandbox's own resolver. So a program sees the same names as a container would, its allowlist
// limits what it can look up, and an answer opens the addresses that the list allows.
import { setTimeout as wait } from "node:timers/promises";
import { addressesIn } from "../../dns/allowlists.ts";
import { TYPE } from "../../dns/message.ts";
import type { Resolver } from "../../dns/resolver.ts";
import { answerTo } from "../../dns/where-to.ts";
import { isEncodable } from "../../net/dns-name.ts";
import { nameNotFound } from "../../tcp/errors.ts";

/** How long a sandbox that was just created on another host may take to be known here. It also delays the error for a wrong name. */
const NEWS_MS = 2000;
const NEWS_STEP_MS = 10;

const WAS_CONTAINER =
  "A container or program has had it, so the allowlist doesn't look it up outside: start that, or use the outside server's full name";

/** What a lookup needs to know about the program. */
export interface Asker {
  readonly resolver: Resolver;
  addresses(): readonly string[];
  search(): readonly string[];
  /** Returns the names of its networks. */
  networks(): readonly string[];
  /** Reports whether other hosts can add names to its networks. */
  spansHosts(): boolean;
  /** Reports whether something on its networks has this name. */
  knows(name: string): boolean;
  hasAllowlist(): boolean;
  /** Reports whether its allowlist takes the name for a container's, so that it never resolves outside. */
  meansContainer(name: string): boolean;
}

/** IPv4 comes first. Null: no server has answered. */
async function ask({ resolver }: Asker, name: string): Promise<string[] | null> {
  if (!isEncodable(name)) return [];
  const answers = await Promise.all([TYPE.A, TYPE.AAAA].map((type) => answerTo(resolver, name, type)));
  const addresses = answers.flatMap((answer) => (answer === null ? [] : addressesIn(answer)));
  return addresses.length === 0 && answers.includes(null) ? null : addresses;
}

async function askWithSearch(asker: Asker, name: string): Promise<string[]> {
  // The networks' own domains add nothing, and other servers needn't learn them.
  const domains = asker.search().filter((domain) => !asker.networks().includes(domain));
  for (const candidate of [name, ...domains.map((domain) => `${name}.${domain}`)]) {
    const addresses = await ask(asker, candidate);
    if (addresses?.length) return addresses;
    if (asker.meansContainer(name)) break;
  }
  return [];
}

/** A program with several hosts starts a server on one, and connects from another in its next line. */
async function awaitNews(asker: Asker, name: string): Promise<void> {
  const endMs = performance.now() + NEWS_MS;
  while (asker.spansHosts() && !asker.knows(name) && performance.now() < endMs) await wait(NEWS_STEP_MS);
}

/** Returns the name's addresses. Throws ENOTFOUND or EAI_AGAIN, as Node's `dns.lookup` does. */
export async function lookUp(asker: Asker, given: string): Promise<readonly string[]> {
  const name = given.toLowerCase().replace(/\.$/, "");
  if (name === "localhost") return asker.addresses();
  const isShort = !name.includes(".");
  let addresses = isShort ? await askWithSearch(asker, name) : await ask(asker, name);
  const networks = asker.networks();
  const isLocal = isShort || networks.some((network) => name.endsWith(`.${network}`));
  if (!addresses?.length && isLocal) {
    await awaitNews(asker, name);
    addresses = asker.knows(name) ? await ask(asker, name) : [];
  }
  if (addresses?.length) return addresses;
  if (addresses === null) throw nameNotFound(given, "EAI_AGAIN", "no DNS server answers, or the program's networks are all internal");
  const absent = `nothing has this name on the program's networks (${networks.join(", ")})`;
  if (asker.meansContainer(name)) throw nameNotFound(given, "ENOTFOUND", `${absent}. ${WAS_CONTAINER}`);
  if (isLocal) throw nameNotFound(given, "ENOTFOUND", absent);
  throw nameNotFound(given, "ENOTFOUND", asker.hasAllowlist() ? "it doesn't exist, or the program's allowlist lacks it" : undefined);
}
