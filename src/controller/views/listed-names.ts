// Decides whether a name in an allowlist means a container. It does if the sandbox's networks or its Compose project have the name, or have
// had it (src/records/former-names.ts), or if the project's files or Docker have it for a container that is yet to start. Other servers
// then aren't asked for it, and it opens no address outside.
import { shellWord } from "../../base/shell-word.ts";
import { holderOf } from "../../cluster/rows.ts";
import type { ListedName } from "../../dns/names.ts";
import { serviceHost } from "../../policy/led-names.ts";
import { hasName } from "../../policy/stations.ts";
import { formerNameKeys, networkScope, projectScope } from "../../records/former-names.ts";
import { composeNamesOf, shownNetworkName } from "../../records/projects.ts";
import type { NetworkRecord, SandboxRecord } from "../../records/records.ts";
import { isEgress, policyOf } from "../../records/roles.ts";
import { writtenLists } from "../plan/allowlists.ts";
import { type EndpointView, viewEndpoints } from "../plan/endpoints.ts";
import { hasOlderRules } from "../plan/older-sandboxes.ts";
import type { ViewContext } from "../state/context.ts";
import { storedHolders } from "../state/former-names.ts";
import { declaredNames } from "./declared-names.ts";

type Records = Pick<ViewContext, "state" | "drivers" | "cluster" | "features" | "grandfathering" | "names">;

const namedViews = (context: Records, sandbox: SandboxRecord): EndpointView[] =>
  viewEndpoints(context, sandbox).filter(({ network }) => !isEgress(network) && policyOf(network).resolvesNames);

/** The names in the sandbox's enforced lists, without wildcards. "shop/db" counts as "db". */
const listedNames = (context: Records, sandbox: SandboxRecord): string[] =>
  writtenLists(context, sandbox)
    .flat()
    .flatMap((one) => (one.kind === "name" && !one.below ? one.name.slice(one.name.indexOf("/") + 1) : []));

/** Reports whether a list has the name with a dot at its end. */
const isAbsolute = (context: Records, sandbox: SandboxRecord, name: string): boolean =>
  writtenLists(context, sandbox).some((allowed) => allowed.some((one) => one.kind === "name" && one.isAbsolute && one.name === name));

/** Returns "db" for db, db.NETWORK and tasks.db, which all lead to that container. Any other name may be an alias as it is. */
function containerNameOf(views: readonly EndpointView[], name: string): string {
  const networks = views.flatMap(({ network }) => [network.name, shownNetworkName(network)]);
  const endings = ["", ...networks.map((one) => `.${one.toLowerCase()}`)];
  const starts = endings.flatMap((ending) => (name.endsWith(ending) ? name.slice(0, name.length - ending.length) : []));
  const withoutTasks = starts.map((one) => one.replace(/^tasks\./, ""));
  return [...starts, ...withoutTasks].find((one) => !one.includes(".")) ?? name;
}

const isRemembered = ({ state, cluster }: Records, key: string): boolean =>
  state.formerNames.has(key) || cluster?.formerNames?.has(key) === true;

/** A name can be in the records and still have no answer, as while its container starts. */
function hasHad(context: Records, { id }: NetworkRecord, name: string): boolean {
  const { state, cluster } = context;
  const key = networkScope(id) + name;
  if (isRemembered(context, key)) return true;
  const here = state.endpointsOfNetwork(id).flatMap((endpoint) => storedHolders(state, endpoint));
  const elsewhere = (cluster?.endpointsOf(id) ?? []).map(holderOf);
  const holders = [...here, ...elsewhere].filter(({ names }) => names.some((one) => one.toLowerCase() === name));
  return holders.some((holder) => formerNameKeys(holder).includes(key));
}

/** What has or has had a name. */
interface Owners {
  readonly networks: readonly NetworkRecord[];
  readonly projects: readonly string[];
}

function ownersOf(context: Records, sandbox: SandboxRecord, views: readonly EndpointView[], given: string): Owners {
  const link = views.flatMap(({ endpoint }) => endpoint.links).find(({ alias }) => alias.toLowerCase() === given);
  const name = link?.target.toLowerCase() ?? given;
  const networks = views.map(({ network }) => network);
  // A program on a project's network has no project of its own.
  const projects = new Set(
    [composeNamesOf(sandbox)?.project, ...networks.map(({ project }) => project)].filter((one) => one !== undefined),
  );
  const isOf = (project: string): boolean =>
    isRemembered(context, projectScope(project) + name) || declaredNames(context, project).has(name);
  return { networks: networks.filter((network) => hasHad(context, network, name)), projects: [...projects].filter(isOf) };
}

/** Reports whether the project's files or Docker have the name for a container that may never have run. */
const isPlanned = ({ names }: Records, { id, composeOutline }: SandboxRecord, name: string): boolean =>
  hasName(composeOutline?.aliases ?? [], name) || hasName(names.engineNames?.(id) ?? [], name);

/**
 * What the name means, given in lower case and without a search domain. `isOlder`: by the rules before version 0.8.0, which only knew short
 * names that containers have had.
 */
export function meaningOf(context: Records, sandbox: SandboxRecord, name: string, isOlder = hasOlderRules(context, sandbox)): ListedName {
  const views = namedViews(context, sandbox);
  const own = containerNameOf(views, serviceHost(name));
  if (!listedNames(context, sandbox).some((one) => containerNameOf(views, one) === own)) return "outside";
  const isShort = !own.includes(".");
  if (!isShort && (isOlder || isAbsolute(context, sandbox, own))) return "outside";
  const { networks, projects } = ownersOf(context, sandbox, views, own);
  if (networks.length + projects.length > 0 || (!isOlder && isPlanned(context, sandbox, own))) {
    // An alias such as example.com only replaces the addresses of a public name, whose MX and TXT records stay outside.
    return isShort || !context.names.addressesOf?.(sandbox.id, own).length ? "container" : "outside";
  }
  // Most names with dots are public, and mustn't wait for a manager or for Docker.
  if (!isShort) return "outside";
  const isUnknown = ({ network }: EndpointView): boolean => network.cluster && context.cluster?.formerNames?.isKnown(network.id) === false;
  return views.some(isUnknown) || (!isOlder && context.names.engineNames?.(sandbox.id) === null) ? "unknown" : "outside";
}

/** The same for a query that Weft has no answer to. After "no such name" for db, resolvers try db.lan, which `internet` would allow. */
export function meaningOfQuery(context: Records, sandbox: SandboxRecord, name: string): ListedName {
  const meaning = meaningOf(context, sandbox, name);
  if (meaning !== "outside") return meaning;
  for (const domain of context.names.searchOf?.(sandbox.id) ?? []) {
    if (!name.endsWith(`.${domain}`)) continue;
    const typed = name.slice(0, -domain.length - 1);
    const ofTyped = meaningOf(context, sandbox, typed);
    if (ofTyped === "outside") continue;
    // Otherwise the program has asked for the whole name.
    const isSearched = !context.names.addressesOf?.(sandbox.id, typed).length && !listedNames(context, sandbox).includes(name);
    if (isSearched) return ofTyped;
  }
  return "outside";
}

/** Says which names in the sandbox's lists don't resolve because their containers don't run, and what to do. */
export function goneNameWarnings(context: Records, sandbox: SandboxRecord): string[] {
  const views = namedViews(context, sandbox);
  return [...new Set(listedNames(context, sandbox))].flatMap((name) => {
    if (context.names.addressesOf?.(sandbox.id, name).length !== 0 || meaningOf(context, sandbox, name) !== "container") return [];
    const own = containerNameOf(views, name);
    const { networks, projects } = ownersOf(context, sandbox, views, own);
    const owners = [...projects.map((one) => `project ${one}`), ...networks.map((one) => `network ${shownNetworkName(one)}`)];
    const cause =
      owners.length === 0 ? "it is the name of a container that doesn't run" : `it has been a container's name in ${owners.join(" and ")}`;
    const forgetting = projects.map((one) => `, or run \`weft project rm ${shellWord(one)}\` while the project is down`).join("");
    const remedy = own.includes(".") ? `list "${own}." with a dot at its end` : `list its full name or address${forgetting}`;
    return `egress "${name}" doesn't resolve: ${cause}, so Weft doesn't look it up outside. Start that container. For a server outside, ${remedy}`;
  });
}
