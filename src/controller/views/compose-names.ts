// What Compose's names mean on this host: the steps that `resolve` takes after released names (state/names.ts), and the name of a network
// or service in a text.

import { ambiguous } from "../../base/errors.ts";
import { shellWord } from "../../base/shell-word.ts";
import { composeNamesIn, composeReference, parseComposeReference, replicaNamesOf } from "../../records/compose-references.ts";
import { isProjectNetwork } from "../../records/network-claims.ts";
import { type ComposeNames, composeNamesOf, shownNetworkName, shownServiceName } from "../../records/projects.ts";
import type { NetworkRecord, SandboxRecord, ServiceRecord } from "../../records/records.ts";
import type { ViewContext } from "../state/context.ts";
import { enginesOf } from "../state/engines.ts";
import { podReference } from "../state/names.ts";

type Records = Pick<ViewContext, "state">;
type Networks = Records & Partial<Pick<ViewContext, "features">>;

/** Reports whether "shop/web" or "web" fits the names. */
export const fits = (names: ComposeNames | null, reference: string): boolean =>
  names !== null && (names.composeName === reference || composeReference(names) === reference);

/** The network with this name in Weft, or else in this host's Docker. A separate project's network hides its namesake of the cluster. */
export function networkCalled({ state, features }: Networks, name: string): NetworkRecord | undefined {
  const plugins = features === undefined ? [] : enginesOf({ features }).plugins;
  const named = state.networkByName(name);
  if (named !== undefined && !named.cluster) return named;
  const separate = [...state.networks.values()].find((one) => !one.cluster && isProjectNetwork(one) && one.composeName === name);
  return separate ?? named ?? plugins.flatMap((one) => state.networks.get(one.networkCalled?.(name) ?? "") ?? [])[0];
}

/** The networks that "shop_default", "shop/default" or "shop" may mean. */
export function composeNetworks(context: Networks, reference: string): NetworkRecord[] {
  const all = [...context.state.networks.values()];
  const named = all.filter(({ composeName }) => composeName === reference);
  if (named.length > 0) return named;
  const key = parseComposeReference(reference);
  const { project, composeName } = key ?? { project: reference, composeName: "default" };
  const own = all.filter((one) => one.project === project);
  const wanted = own.filter((one) => one.composeName === `${project}_${composeName}`);
  if (wanted.length === 0) return key === null ? own : [];
  // Another host's project may have a network of that name too.
  const called = networkCalled(context, `${project}_${composeName}`);
  return called !== undefined && wanted.includes(called) ? [called] : wanted;
}

/** The sandboxes that "shop/web" or "web" may mean. A container that sleeps is represented by its placeholder. */
export function composeSandboxes({ state }: Records, reference: string): SandboxRecord[] {
  const namesOf = (one: SandboxRecord): ComposeNames | null =>
    one.asleep?.container === undefined ? replicaNamesOf(one) : composeNamesIn(state.services.get(one.service?.id ?? ""));
  const pod = podReference(reference);
  return [...state.sandboxes.values()].filter((one) => one.name === pod || fits(namesOf(one), reference));
}

/** The services that "shop/web" or "web" may mean. */
export const composeServices = ({ state }: Records, reference: string): ServiceRecord[] =>
  [...state.services.values()].filter((one) => fits(composeNamesIn(one), reference));

/**
 * The Compose service that "shop/web" or "web" means, for commands that take all its containers, on any host. Null: there is none. Throws
 * INVALID_ARGUMENT if there are several.
 */
export function composeServiceCalled({ state, cluster }: Pick<ViewContext, "state" | "cluster">, reference: string): ComposeNames | null {
  const rows = [...state.networks.keys()].flatMap((id) => cluster?.endpointsOf(id) ?? []);
  const all = [...Array.from(state.sandboxes.values(), replicaNamesOf), ...[...state.services.values(), ...rows].map(composeNamesIn)];
  const found = new Map(all.flatMap((names) => (fits(names, reference) ? [[composeReference(names!), names!] as const] : [])));
  if (found.size > 1) throw ambiguous(reference, [...found.keys()]);
  return [...found.values()][0] ?? null;
}

/** What Weft calls Docker's networks, and a service after that word. Its name alone might be part of a container's, or of a URL. */
const OWN_NAMES = /(?<![\w.-])docker-[0-9a-f]{12}(?![\w-])|(?<=\bservice )\w[\w-]*(?![\w/-]|\.\w)/g;

/** Docker allows any text as a network's name or as a label. */
const needsQuotes = (name: string): boolean => shellWord(name) !== name;

/** Replaces Weft's names in a message with Compose's, if these lead to the same objects and need no quotes. So its commands still work. */
export function withComposeNames(context: Networks, text: string): string {
  const { state } = context;
  return text.replace(OWN_NAMES, (name) => {
    const [network, service] = [name.startsWith("docker-") ? state.networkByName(name) : undefined, state.serviceByName(name)];
    if (network !== undefined) {
      const shown = shownNetworkName(network);
      if (needsQuotes(shown)) return name;
      const called = networkCalled(context, shown);
      return (called === undefined ? composeNetworks(context, shown).length === 1 : called === network) ? shown : name;
    }
    const shown = service === undefined ? name : shownServiceName(service);
    return shown !== name && !needsQuotes(shown) && composeServices(context, shown).length === 1 ? shown : name;
  });
}

/** Returns "shop/web" for a container of that service. Null: the sandbox isn't one of Compose. */
export function composeServiceOf({ state }: Records, name: string): string | null {
  const sandbox = state.sandboxByName(name);
  const names = sandbox === undefined ? null : composeNamesOf(sandbox);
  return names && composeReference(names);
}
