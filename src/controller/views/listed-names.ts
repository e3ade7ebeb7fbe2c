// Decides whether a name in an allowlist means a container. It does if the sandbox's networks or its Compose project have the name, or have
// had it (src/records/former-names.ts). Other servers then aren't asked for it, and it opens no address outside.
import { shellWord } from "../../base/shell-word.ts";
import { holderOf } from "../../cluster/rows.ts";
import type { ListedName } from "../../dns/names.ts";
import { serviceHost } from "../../policy/led-names.ts";
import { formerNameKeys, networkScope, projectScope } from "../../records/former-names.ts";
import { composeNamesOf, shownNetworkName } from "../../records/projects.ts";
import type { NetworkRecord, SandboxRecord } from "../../records/records.ts";
import { isEgress, policyOf } from "../../records/roles.ts";
import { listsOf } from "../plan/allowlists.ts";
import { type EndpointView, viewEndpoints } from "../plan/endpoints.ts";
import type { ViewContext } from "../state/context.ts";
import { storedHolders } from "../state/former-names.ts";
import { declaredNames } from "./declared-names.ts";

type Records = Pick<ViewContext, "state" | "drivers" | "cluster" | "features" | "names">;

const namedViews = (context: Records, sandbox: SandboxRecord): EndpointView[] =>
  viewEndpoints(context, sandbox).filter(({ network }) => !isEgress(network) && policyOf(network).resolvesNames);

/** The names in the sandbox's enforced lists, without wildcards. "shop/db" counts as "db". */
const listedNames = (context: Records, sandbox: SandboxRecord): string[] =>
  viewEndpoints(context, sandbox)
    .flatMap((view) => listsOf(context, sandbox, view))
    .flatMap(({ allowed }) => allowed)
    .flatMap((one) => (one.kind === "name" && !one.below ? one.name.slice(one.name.indexOf("/") + 1) : []));

/** Returns "db" for db, db.NETWORK and tasks.db, which all lead to that container. Null: it has another form. */
function shortNameOf(views: readonly EndpointView[], name: string): string | null {
  const endings = ["", ...views.map(({ network }) => `.${network.name.toLowerCase()}`)];
  const starts = endings.flatMap((ending) => (name.endsWith(ending) ? name.slice(0, name.length - ending.length) : []));
  const withoutTasks = starts.map((one) => one.replace(/^tasks\./, ""));
  return [...starts, ...withoutTasks].find((one) => !one.includes(".")) ?? null;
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

function ownersOf(context: Records, sandbox: SandboxRecord, views: readonly EndpointView[], short: string): Owners {
  const link = views.flatMap(({ endpoint }) => endpoint.links).find(({ alias }) => alias.toLowerCase() === short);
  const name = link?.target.toLowerCase() ?? short;
  const networks = views.map(({ network }) => network);
  // A program on a project's network has no project of its own.
  const projects = new Set(
    [composeNamesOf(sandbox)?.project, ...networks.map(({ project }) => project)].filter((one) => one !== undefined),
  );
  const isOf = (project: string): boolean =>
    isRemembered(context, projectScope(project) + name) || declaredNames(context, project).has(name);
  return { networks: networks.filter((network) => hasHad(context, network, name)), projects: [...projects].filter(isOf) };
}

/** What the name means, given in lower case and without a search domain. */
export function meaningOf(context: Records, sandbox: SandboxRecord, name: string): ListedName {
  const views = namedViews(context, sandbox);
  const short = shortNameOf(views, serviceHost(name));
  if (short === null || !listedNames(context, sandbox).some((one) => shortNameOf(views, one) === short)) return "outside";
  const { networks, projects } = ownersOf(context, sandbox, views, short);
  if (networks.length + projects.length > 0) return "container";
  const isUnknown = ({ network }: EndpointView): boolean => network.cluster && context.cluster?.formerNames?.isKnown(network.id) === false;
  return views.some(isUnknown) ? "unknown" : "outside";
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

/** Says which names in the sandbox's lists don't resolve because their containers are gone, and what to do. */
export function goneNameWarnings(context: Records, sandbox: SandboxRecord): string[] {
  const views = namedViews(context, sandbox);
  return [...new Set(listedNames(context, sandbox))].flatMap((name) => {
    const short = shortNameOf(views, name);
    if (short === null || context.names.addressesOf?.(sandbox.id, name).length !== 0) return [];
    const { networks, projects } = ownersOf(context, sandbox, views, short);
    const owners = [...projects.map((one) => `project ${one}`), ...networks.map((one) => `network ${shownNetworkName(one)}`)];
    if (owners.length === 0) return [];
    const forgetting = projects.map((one) => `, or run \`weft project rm ${shellWord(one)}\` while the project is down`).join("");
    return `egress "${name}" doesn't resolve: it has been a container's name in ${owners.join(" and ")}, so Weft doesn't look it up outside. Start that container. For a server outside, list its full name or address${forgetting}`;
  });
}
