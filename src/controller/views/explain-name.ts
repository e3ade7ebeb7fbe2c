// Explains a connection to a name outside by the addresses that the client would get for it. The name alone doesn't decide: `internet`
// doesn't allow a name that leads to the LAN, and no public name opens this host.

import { unlessAborted } from "../../base/waiting.ts";
import { addressRange, parseAddress, tryParseAddress } from "../../net/address.ts";
import { bracketed } from "../../net/text.ts";
import { asEnforced } from "../../policy/audit.ts";
import { allowedAs } from "../../policy/led-names.ts";
import { coversPort } from "../../policy/listed.ts";
import { isOffInternet } from "../../policy/rules.ts";
import { composeReference } from "../../records/compose-references.ts";
import { HTTPS_PORT } from "../../records/domains.ts";
import { composeNamesOf } from "../../records/projects.ts";
import type { SandboxRecord } from "../../records/records.ts";
import { mayLookUp, namedLists, opensName } from "../plan/allowlists.ts";
import { isInside } from "../plan/dns-rebinding.ts";
import { viewEndpoints } from "../plan/endpoints.ts";
import { allowlistsOf } from "../state/allowlists.ts";
import type { ApplyContext, ViewContext } from "../state/context.ts";
import type { ExplainedStep, Explanation } from "../types.ts";
import { type AbsenceContext, hasServerBesidesDoor } from "./absent-servers.ts";
import { type ExplainRequest, explain, explainedEnds, isStation, namedSandbox } from "./explain.ts";
import { meaningOf } from "./listed-names.ts";
import { findNetwork } from "./networks.ts";
import { isHostAddress, pathTo } from "./paths.ts";
import { privateAdvice, publicWildcards } from "./private-addresses.ts";

const LOOKUP_MS = 3000;
const OWN_RESOLVER = "it asks another DNS server than Weft's, whose answers open nothing";

type Records = ViewContext & Pick<ApplyContext, "clock">;

function clientOf(context: ViewContext, request: ExplainRequest): SandboxRecord | undefined {
  const network = request.network === undefined ? undefined : findNetwork(context, request.network, "show");
  const sandbox = namedSandbox(context, network, explainedEnds(context, request)[0]);
  return sandbox && asEnforced(sandbox);
}

function recordedOf(client: SandboxRecord, { recorded }: ExplainRequest): ReturnType<NonNullable<ExplainRequest["recorded"]>> {
  const compose = composeNamesOf(client);
  return recorded?.(compose === null ? client.name : composeReference(compose));
}

/** The name that the client gets an answer for, which may have a search domain, and any that has led it there. Empty: it gets none. */
function askedAs(context: Records, client: SandboxRecord, name: string): string[] {
  const completed = (context.names.searchOf?.(client.id) ?? []).map((domain) => `${name}.${domain}`);
  // `*.lan` allows evil.example.lan, which says nothing about evil.example.
  const named = completed.filter((one) => !mayLookUp(context, client, `other-${one}`));
  const tried = (name.includes(".") ? [name, ...named] : [...completed, name]).map((one) => [
    one,
    allowlistsOf(context).ledNames.from(client.id, one) ?? one,
  ]);
  return tried.find((names) => names.some((one) => mayLookUp(context, client, one))) ?? [];
}

/** Where `to` leads the client. This opens nothing. Empty: it is no name outside, the client may not look it up, or there is no answer. */
export async function resolveExplained(context: Records, request: ExplainRequest): Promise<readonly string[]> {
  const [client, name] = [clientOf(context, request), request.to.toLowerCase()];
  if (client === undefined || tryParseAddress(name) !== null) return [];
  const given = (context.names.extraHosts?.(client) ?? []).flatMap((one) => (one.name.toLowerCase() === name ? one.address : []));
  if (given.length > 0) return given;
  if (isStation(context, name) || meaningOf(context, client, name) !== "outside") return [];
  const [recorded, [asked]] = [recordedOf(client, request), askedAs(context, client, name)];
  if (recorded?.isDirect) return recorded.calledAddresses ?? [];
  // Otherwise a short name is more likely that of a sandbox that doesn't run.
  if (asked === undefined || !(name.includes(".") || opensName(context, client, asked, false))) return [];
  const deadline = AbortSignal.timeout(LOOKUP_MS);
  const ask = async (family: 4 | 6): Promise<readonly string[]> =>
    (await context.names.whereTo?.(client.id, { name: asked, family, isThorough: false }).catch(() => null))?.addresses ?? [];
  const answers = await Promise.all(([4, 6] as const).map((family) => unlessAborted(ask(family), deadline)));
  return answers.flatMap((addresses) => addresses ?? []);
}

/** The word that allows this port at the address, in a list or after `weft policy allow --to`. */
function entryFor(address: string, port: ExplainRequest["port"]): string {
  if (port === null || port.protocol === "other") return address;
  return `${bracketed(address)}:${port.number}${port.protocol === "tcp" ? "" : `/${port.protocol}`}`;
}

/** An entry for the front door's port would open all of its sites, so it is only advised for another program's. */
function adviceAtHost(context: AbsenceContext, name: string, address: string, port: ExplainRequest["port"]): string {
  const hasOtherServer = hasServerBesidesDoor(context, address, port ?? { protocol: "tcp", number: HTTPS_PORT }, [name]);
  return hasOtherServer
    ? `: allow ${entryFor(address, port)} too`
    : ", which doesn't serve it at the moment. A site of Weft's needs no further entry";
}

/** `addresses`: from `resolveExplained`. */
export function explainResolved(context: Records, request: ExplainRequest, addresses: readonly string[]): Explanation {
  const [client, name] = [clientOf(context, request), request.to.toLowerCase()];
  if (client === undefined) return explain(context, request);
  const routed = addresses.filter((address) => pathTo(context, client, address) !== null);
  const tried = routed.length > 0 ? routed : addresses;
  const recorded = recordedOf(client, request);
  const isDirect = recorded?.isDirect || context.names.isForgeable?.(client.id);
  const calledAs = isDirect ? [] : [name, ...askedAs(context, client, name)];
  const all = tried.map((to) => explain(context, { ...request, to, calledAs }));
  const noting = (found: Explanation, note: string, isMeant: (step: ExplainedStep) => boolean): Explanation => ({
    ...found,
    steps: found.steps.map((step) => (step.direction === "egress" && isMeant(step) ? { ...step, by: `${step.by}, ${note}` } : step)),
  });
  // Clients try the next address.
  const passing = all.find(({ isAllowed }) => isAllowed) ?? all.find(({ bypass }) => bypass !== undefined);
  const lists = viewEndpoints(context, client).flatMap((view) => namedLists(context, client, view, "egress"));
  const atPort = lists.map(({ by, allowed }) => ({ by, allowed: allowed.filter((one) => coversPort(one, request.port)) }));
  const listing = atPort.flatMap(({ by, allowed }) => (allowedAs(allowed, name, false).length > 0 ? by : []));
  const withInternet = atPort.flatMap(({ by, allowed }) => (allowed.some(({ kind }) => kind === "internet") ? by : []));
  const mayAskOthers = lists.some(({ allowed }) => allowed.some(({ kind, first }) => kind === "prefix" && first === 53));
  const isUnsure = mayAskOthers && recorded === undefined && listing.some((by) => !withInternet.includes(by));
  if (passing !== undefined) return { ...passing, ...(isUnsure && { doubt: `the connection is refused if ${OWN_RESOLVER}` }) };
  const found = all[0] ?? explain(context, { ...request, ...(isDirect && { calledAs }) });
  if (tryParseAddress(name) !== null || (all.length === 0 && isStation(context, name))) return found;
  if (isDirect) return noting(found, `because ${OWN_RESOLVER}`, ({ by, isAllowed }) => !isAllowed && listing.includes(by));
  if (all[0] !== undefined) {
    const seemsOpen = (by: string): boolean => listing.includes(by) || withInternet.includes(by) || by.startsWith("policy ");
    const address = tried[0]!;
    // A loopback address leads the client to itself.
    const isHost = isHostAddress(context, all[0].network, address) && addressRange(parseAddress(address)) !== "loopback";
    const ofHost = isHost ? `, an address of this host${adviceAtHost(context, name, address, request.port)}` : "";
    const [wildcard] = isInside(context, address) ? [] : atPort.flatMap(({ allowed }) => publicWildcards(allowed, name));
    const isPrivate = wildcard !== undefined && isOffInternet(address, context.attached.subnets);
    const ofWildcard = isPrivate ? `, and a wildcard opens no private address: ${privateAdvice({ name, wildcard })}` : "";
    return noting(all[0], `because the name leads to ${address}${ofHost}${ofWildcard}`, ({ by, isAllowed }) => !isAllowed && seemsOpen(by));
  }
  const completed = context.names.searchOf?.(client.id).map((domain) => `${name}.${domain}`) ?? [];
  const refused = allowlistsOf(context)
    .refusals.of(client.id)
    .find(({ destination }) => completed.includes(destination));
  if (found.isAllowed && refused)
    return { ...found, doubt: `${name} has no address, and the lookup of ${refused.destination} was refused` };
  const note = "if the name leads to a public address: Weft found no address for it";
  const isUnknown = ({ by, isAllowed }: ExplainedStep): boolean => isAllowed && withInternet.includes(by) && !listing.includes(by);
  return { ...noting(found, note, isUnknown), ...(found.steps.some(isUnknown) && { doubt: `${name} has no address` }) };
}
