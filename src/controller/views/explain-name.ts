// Explains a connection to a name outside by the addresses that the client would get for it. The name alone doesn't decide: `internet`
// doesn't allow a name that leads to the LAN, and no public name opens this host.
import { unlessAborted } from "../../base/waiting.ts";
import { addressRange, parseAddress, tryParseAddress } from "../../net/address.ts";
import { bracketed } from "../../net/text.ts";
import { coversPort } from "../../policy/listed.ts";
import type { SandboxRecord } from "../../records/records.ts";
import { allowedAs, mayLookUp, namedLists } from "../plan/allowlists.ts";
import { viewEndpoints } from "../plan/endpoints.ts";
import type { ViewContext } from "../state/context.ts";
import type { ExplainedStep, Explanation } from "../types.ts";
import { type ExplainRequest, explain, explainedEnds, isStation, namedSandbox } from "./explain.ts";
import { findNetwork } from "./networks.ts";
import { isHostAddress, pathTo } from "./paths.ts";

const LOOKUP_MS = 3000;

function clientOf(context: ViewContext, request: ExplainRequest): SandboxRecord | undefined {
  const network = request.network === undefined ? undefined : findNetwork(context, request.network);
  return namedSandbox(context, network, explainedEnds(context, request)[0]);
}

/** Where `to` leads the client. This opens nothing. Empty: it is no name outside, the client may not look it up, or there is no answer. */
export async function resolveExplained(context: ViewContext, request: ExplainRequest): Promise<readonly string[]> {
  const [client, name] = [clientOf(context, request), request.to.toLowerCase()];
  if (client === undefined || tryParseAddress(name) !== null) return [];
  const given = (context.names.extraHosts?.(client) ?? []).flatMap((one) => (one.name.toLowerCase() === name ? one.address : []));
  if (given.length > 0) return given;
  if (!name.includes(".") || isStation(context, name) || !mayLookUp(context, client, name)) return [];
  const deadline = AbortSignal.timeout(LOOKUP_MS);
  const ask = async (family: 4 | 6): Promise<readonly string[]> =>
    (await context.names.whereTo?.(client.id, { name, family, isThorough: false }).catch(() => null))?.addresses ?? [];
  const answers = await Promise.all(([4, 6] as const).map((family) => unlessAborted(ask(family), deadline)));
  return answers.flatMap((addresses) => addresses ?? []);
}

/** The word that allows this port at the address, in a list or after `weft policy allow --to`. */
function entryFor(address: string, port: ExplainRequest["port"]): string {
  if (port === null || port.protocol === "other") return address;
  return `${bracketed(address)}:${port.number}${port.protocol === "tcp" ? "" : `/${port.protocol}`}`;
}

/** `addresses`: from `resolveExplained`. */
export function explainResolved(context: ViewContext, request: ExplainRequest, addresses: readonly string[]): Explanation {
  const [client, name] = [clientOf(context, request), request.to.toLowerCase()];
  if (client === undefined) return explain(context, request);
  const routed = addresses.filter((address) => pathTo(context, client, address) !== null);
  const tried = routed.length > 0 ? routed : addresses;
  const all = tried.map((to) => explain(context, { ...request, to, calledAs: name }));
  const noting = (found: Explanation, note: string, isMeant: (step: ExplainedStep) => boolean): Explanation => ({
    ...found,
    steps: found.steps.map((step) => (step.direction === "egress" && isMeant(step) ? { ...step, by: `${step.by}, ${note}` } : step)),
  });
  // Clients try the next address.
  const passing = all.find(({ isAllowed }) => isAllowed) ?? all.find(({ bypass }) => bypass !== undefined);
  if (passing !== undefined) return passing;
  const lists = viewEndpoints(context, client).flatMap((view) => namedLists(context, client, view, "egress"));
  const atPort = lists.map(({ by, allowed }) => ({ by, allowed: allowed.filter((one) => coversPort(one, request.port)) }));
  const listing = atPort.flatMap(({ by, allowed }) => (allowedAs(allowed, name, false).length > 0 ? by : []));
  const withInternet = atPort.flatMap(({ by, allowed }) => (allowed.some(({ kind }) => kind === "internet") ? by : []));
  if (all[0] !== undefined) {
    const seemsOpen = (by: string): boolean => listing.includes(by) || withInternet.includes(by) || by.startsWith("policy ");
    const address = tried[0]!;
    // A loopback address leads the client to itself.
    const isHost = isHostAddress(context, all[0].network, address) && addressRange(parseAddress(address)) !== "loopback";
    const ofHost = isHost ? `, an address of this host: allow ${entryFor(address, request.port)} too` : "";
    return noting(all[0], `because the name leads to ${address}${ofHost}`, ({ by, isAllowed }) => !isAllowed && seemsOpen(by));
  }
  const found = explain(context, request);
  if (tryParseAddress(name) !== null || !name.includes(".") || isStation(context, name)) return found;
  const note = "if the name leads to a public address: Weft found no address for it";
  return noting(found, note, ({ by, isAllowed }) => isAllowed && !listing.includes(by));
}
