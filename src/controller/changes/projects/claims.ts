// Keeps this host's claims equal to its containers, in its own store and in the cluster's rows.

import { isDeepStrictEqual } from "node:util";
import { WeftError } from "../../../base/errors.ts";
import { type Domain, domainsAround, domainText, isSamePlace, placesIn } from "../../../net/domain.ts";
import { labelledOrMistake, strayLabel } from "../../../projects/access.ts";
import { claimsOf, type ListedContainer, type RunningContainer } from "../../../projects/claim.ts";
import {
  DOMAIN_LABEL,
  isMadeByLabels,
  isOneOff,
  isPod,
  OPTION_LABELS,
  projectOf,
  SERVICE_LABEL,
  serviceNameOf,
  wantsOptions,
  wantsService,
} from "../../../projects/labels.ts";
import { serviceFor } from "../../../projects/matching.ts";
import { type AwaitedPlace, CLAIM_LIMITS, type Claim, type ServiceClaim } from "../../../projects/records.ts";
import { HIDDEN_FROM_TRAEFIK, isTraefik, protectingLabel, undecided } from "../../../projects/traefik.ts";
import type { Facts } from "../../../projects/wanted.ts";
import { composeNamesOf } from "../../../records/projects.ts";
import type { Id, SandboxRecord } from "../../../records/records.ts";
import { hasOlderRules } from "../../plan/older-sandboxes.ts";
import { placementOf } from "../../plan/placements.ts";
import type { Context } from "../../state/context.ts";
import { featureState } from "../../state/features.ts";
import { awaitedHere, keptServices, projectRows, projectsOf, storeClaims } from "../../state/projects.ts";
import { liveServices, ownAsk, serviceNetworksOf, sharedClaim } from "../../views/claims.ts";
import { declaredNames } from "../../views/declared-names.ts";
import { usedByPolicies } from "../../views/label-warnings.ts";
import { serviceOf } from "../../views/services.ts";
import { type DomainPort, domainPortOf, needsPort, withPort } from "./domain-port.ts";
import { ownersNewerHere, rememberOwners } from "./seen-owners.ts";
import { followSharing } from "./sharing.ts";

/** Where each container listened at the last look. */
const portsOf = featureState(() => new WeakMap<SandboxRecord["labels"], DomainPort | null>());

/** What a container's labels ask for, or why they can't be read. */
export function readDomains(context: Context, sandbox: SandboxRecord): Domain[] | string {
  const text = sandbox.labels[DOMAIN_LABEL];
  const domains = labelledOrMistake(text);
  if (!text || typeof domains === "string") return domains;
  // Whoever may create pods has no say in the host's ports.
  if (isPod(sandbox) && domains.some(({ to }) => to !== undefined)) return "a pod's domain can't have to=: remove that option";
  return strayLabel(sandbox, usedByPolicies(context, sandbox.id)) ?? untranslated(context, sandbox, domains) ?? domains;
}

const TRANSLATE = "give the domain from=, password= or auth=, or the option public if it needs no protection";
/** A proxy that is still in front would keep sending the site's visitors to a network that the container has left. */
const UNROUTE = ". Then remove the other proxy's labels";

/** A site of this service that is public already stays so, with a warning (views/label-warnings.ts). */
function untranslated(context: Context, sandbox: SandboxRecord, domains: readonly Domain[]): string | null {
  const key = protectingLabel(sandbox.labels);
  const why = isTraefik(sandbox.labels) ? HIDDEN_FROM_TRAEFIK : key && `Weft doesn't apply its label ${key}`;
  if (why === undefined) return null;
  const services = [...context.state.services.values(), ...keptServices(context).map(({ record }) => record)];
  const published = services.flatMap((one) => (one.name === serviceNameOf(sandbox) ? undecided(one.domains ?? []) : []));
  const open = undecided(domains).find((domain) => domainsAround(published, domain).length === 0);
  return open === undefined
    ? null
    : `${why}, so ${domainText(open)} would be open to everyone: ${TRANSLATE}${key === undefined ? "" : UNROUTE}`;
}

/** Reports whether its labels decide about its service. A user may have moved it to another one, which mustn't become public by that. */
export function followsLabels(context: Context, sandbox: SandboxRecord): boolean {
  if (!wantsService(sandbox) || context.pending.has(sandbox.id)) return false;
  const joined = serviceOf(context, sandbox);
  return joined === null || joined.name === serviceNameOf(sandbox) || isMadeByLabels(joined);
}

/** Stores the claims. `looksAt`: whether to look again at which port a container listens. Reports whether a claim has changed. */
export async function followContainers(context: Context, looksAt: (id: Id) => boolean): Promise<boolean> {
  const { state } = context;
  const book = projectsOf(context);
  await followSharing(context);
  await rememberOwners(context);
  const services = liveServices(context);
  const running: RunningContainer[] = [];
  for (const sandbox of [...state.sandboxes.values()]) {
    if (sandbox.engine === undefined || sandbox.isUnnamed || isOneOff(sandbox) || !state.sandboxes.has(sandbox.id)) continue;
    const names = composeNamesOf(sandbox);
    const isAsking = followsLabels(context, sandbox);
    if (names === null && !isAsking) continue;
    const networks = state.endpointsOfSandbox(sandbox.id).map(({ networkId }) => networkId);
    const asks = isAsking ? await claimOf(context, services, sandbox, looksAt(sandbox.id)) : null;
    const isProvisional = sandbox.isProvisional === true || context.pending.has(sandbox.id);
    running.push({ ...names, project: projectOf(sandbox), engine: sandbox.engine, networks, asks, isProvisional });
  }
  const sleeping = new Set(Array.from(state.sandboxes.values(), ({ asleep }) => asleep?.container?.name));
  const isAsleep = ({ container }: ServiceClaim): boolean => sleeping.has(container);
  const exists = (id: Id): boolean => state.networks.has(id);
  const claims = claimsOf({ running, listed: book.listed, exists, isAsleep }, book.claims);
  for (const [project, claim] of claims) {
    const data = placementOf(context, project).here?.claimed;
    claims.set(project, { ...withOtherNames(context, project, claim), ...(data && { data }) });
  }
  for (const [project, awaited] of awaitedHere(context)) {
    const claim = claims.get(project) ?? { names: [], networks: [], services: [] };
    claims.set(project, { ...claim, awaited: awaited.slice(0, CLAIM_LIMITS.services) });
  }
  for (const [project, newerOwners] of ownersNewerHere(context))
    claims.set(project, { names: [], networks: [], services: [], ...claims.get(project), newerOwners });
  const emptied = [...book.emptied];
  const hasChanged = await storeClaims(context, claims);
  // Until now, the placements would have taken the former claims for current.
  for (const project of emptied) book.emptied.delete(project);
  if (emptied.length > 0) book.touch();
  return hasChanged;
}

/** A service whose containers are removed stays one of the project's. Otherwise its name would lead to another project's database. */
function withOtherNames(context: Context, project: string, claim: Claim): Claim {
  if (claim.names.length === 0) return claim;
  const own = new Set(claim.names.map((name) => name.toLowerCase()));
  const otherNames = [...declaredNames(context, project)].filter((name) => !own.has(name) && name.length <= CLAIM_LIMITS.characters).sort();
  return otherNames.length === 0 ? claim : { ...claim, otherNames: otherNames.slice(0, CLAIM_LIMITS.services) };
}

async function claimOf(context: Context, services: Facts["services"], sandbox: SandboxRecord, looks: boolean): Promise<ServiceClaim> {
  const { name, labels, createdAt, engine } = sandbox;
  const composeName = composeNamesOf(sandbox)?.composeName;
  const given = readDomains(context, sandbox);
  const options = OPTION_LABELS.flatMap((label) => (labels[label] ? [[label, labels[label]] as const] : []));
  const claim: ServiceClaim = {
    ...{ name: serviceNameOf(sandbox) || "-", ...(composeName && { composeName }), ...(labels[SERVICE_LABEL] && { isNamed: true }) },
    ...{ container: name, startedAt: createdAt, engine: engine!, networks: serviceNetworksOf(context, sandbox).map(({ id }) => id) },
    ...(typeof given === "string"
      ? { domains: null, closed: `container ${name}: ${given}`, places: placesIn(labels[DOMAIN_LABEL]!) }
      : { domains: given }),
    ...{ options: wantsOptions(sandbox) ? Object.fromEntries(options) : null },
    ...(!hasOlderRules(context, sandbox) && { inheritsAccess: true }),
  };
  const service = serviceFor(services, ownAsk(context, services, projectOf(sandbox), claim))?.record ?? null;
  if (!claim.domains?.some(needsPort) || (service !== null && !isMadeByLabels(service))) return claim;
  const ports = portsOf(context);
  if (looks || !ports.has(labels)) ports.set(labels, await domainPortOf(context, sandbox, service));
  const chosen = ports.get(labels);
  const present = (domain: Domain): Domain | undefined => service?.domains?.find((one) => isSamePlace(one, domain));
  return chosen ? { ...claim, domains: claim.domains.map((one) => withPort(one, chosen, present(one))) } : claim;
}

/** Sends what differs from the rows. Returns why a project's claim was refused, by its name. */
export async function publishClaims(context: Context, facts: Facts): Promise<ReadonlyMap<string, string>> {
  const [rows, { cluster }] = [projectRows(context), context];
  const refusals = new Map<string, string>();
  if (rows === undefined || !cluster?.isConnected) return refusals;
  const { claims } = projectsOf(context);
  const sent = new Map(
    rows.claims().flatMap(({ project, claim: { node, ...rest } }) => (node === cluster.self?.id ? [[project, rest] as const] : [])),
  );
  for (const project of new Set([...claims.keys(), ...sent.keys()])) {
    const claim = claims.has(project) ? sharedClaim(context, facts, project, claims.get(project)!) : null;
    if (isDeepStrictEqual(claim, sent.get(project) ?? null)) continue;
    await rows.setClaim(project, claim).catch((error: Error) => {
      if (!(error instanceof WeftError)) throw error;
      refusals.set(project, error.message);
    });
  }
  return refusals;
}

/** Call this with each complete list of Docker's Compose containers. Null: the last one is outdated. */
export function noteListed(context: Context, listed: readonly ListedContainer[] | null): void {
  const book = projectsOf(context);
  if (isDeepStrictEqual(book.listed, listed)) return;
  book.listed = listed;
  for (const [name, { isListed }] of book.claims) if (isListed && listed?.every(({ project }) => project !== name)) book.emptied.add(name);
  book.touch();
  if (listed !== null) book.changed();
}

/** Call this with the restricted domains of all of Docker's containers, by project. */
export function noteAwaited(context: Context, awaited: ReadonlyMap<string, readonly AwaitedPlace[]>): void {
  const book = projectsOf(context);
  if (isDeepStrictEqual(book.announced, awaited)) return;
  book.announced = awaited;
  book.changed();
}
