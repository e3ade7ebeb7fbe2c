// Checks the domains of a service, and what protects them.
import { isDeepStrictEqual } from "node:util";
import { ambiguous, forbidden, invalidArgument, notFound } from "../../base/errors.ts";
import { AUTH_FORM, type AuthUrl, accessOf, BCRYPT, hasAccess, RESTRICTIONS, tryParseAuth, USER } from "../../net/access.ts";
import { checkDomain, type Domain, domainText, isSamePlace, restrictedBy, withOuterRoute } from "../../net/domain.ts";
import { DOMAIN_LABEL, labelledDomains, serviceNameOf } from "../../projects/labels.ts";
import { passwordsOf } from "../../records/domains.ts";
import { DOOR } from "../../records/doors.ts";
import { composeNamesOf } from "../../records/projects.ts";
import type { ForwardAuth, ServiceDomain, ServiceRecord } from "../../records/records.ts";
import type { ViewContext } from "../state/context.ts";
import type { DomainChanges } from "../types.ts";
import { composeServices } from "../views/compose-names.ts";
import { declaredNames } from "../views/declared-names.ts";

type Records = Pick<ViewContext, "state" | "cluster" | "features">;

/** Returns the service with the changes. Fields that would be empty are left out. */
export function withDomains(context: Records, service: ServiceRecord, changes: DomainChanges): ServiceRecord {
  const { domains: _, passwords: __, auth: before, ...rest } = service;
  const domains = changedDomains(context, service, changes);
  if (service.cluster) checkForCluster(domains);
  const passwords = changedPasswords(service, changes);
  const auth = changes.auth === undefined ? before : changes.auth === null ? undefined : checkAuth(context, service, changes.auth);
  if (domains.length === 0 && (Object.keys(changes.passwordAdd ?? {}).length > 0 || changes.auth)) {
    throw invalidArgument(`service ${service.name} has no domain, and --password and --auth only protect domains: add one`);
  }
  if (auth === undefined) refuseIdleToken(domains, changes);
  return {
    ...rest,
    ...(domains.length > 0 && { domains }),
    ...(Object.keys(passwords).length > 0 && { passwords }),
    ...(auth && { auth }),
  };
}

function refuseIdleToken(domains: readonly Domain[], { domainAdd = [] }: DomainChanges): void {
  const idle = domainAdd.map(checkDomain).find((domain) => domain.passesToken && restrictedBy(domains, domain, "auth") === undefined);
  if (idle !== undefined)
    throw invalidArgument(
      `the option token passes on a login's token, but ${domainText(idle)} has no login: add auth=URL, or remove token`,
    );
}

function checkForCluster(domains: readonly Domain[]): void {
  // Otherwise a label on one host could make another host's door open that host's ports, or its LAN.
  const outward = domains.find(({ to }) => to !== undefined);
  if (outward !== undefined)
    throw forbidden(
      `${domainText(outward)} has to=, so only this host can serve it, but its service belongs to the cluster: use a bridge network, which a Compose file chooses with \`weft.driver: bridge\` in driver_opts`,
    );
}

/** A command that doesn't say who may visit leaves that as it is. It can't overrule a label, which returns with the next `up`. */
function withKeptAccess(service: ServiceRecord, domain: Domain): Domain {
  const before = service.domains?.find((one) => isSamePlace(one, domain));
  if (before === undefined) return domain;
  const after = hasAccess(domain) ? domain : checkDomain({ ...accessOf(before), ...domain });
  if (labelledDomains(service).includes(before) && !isDeepStrictEqual(accessOf(after), accessOf(before)))
    throw forbidden(`${domainText(domain)} comes from the label ${DOMAIN_LABEL}: write who may visit it there`);
  return after;
}

/** A domain that the service already has gets the new options. */
function changedDomains(context: Records, service: ServiceRecord, changes: DomainChanges): ServiceDomain[] {
  const { domainAdd = [], domainRemove = [], isByLabels = false } = changes;
  const { name, mode, domains = [] } = service;
  const [added, removed] = [domainAdd.map(checkDomain), domainRemove.map(checkDomain)];
  const unknown = removed.find((one) => !domains.some((domain) => isSamePlace(domain, one)));
  if (unknown !== undefined)
    throw notFound(`service ${name} has no domain ${domainText(unknown)}: it has ${domains.map(domainText).join(", ") || "none"}`);
  const twice = added.find((one, at) => added.findIndex((other) => isSamePlace(other, one)) < at);
  if (twice !== undefined) throw invalidArgument(`domain ${domainText(twice)} is specified twice: specify it once`);
  if (added.length > 0 && mode === "dnsrr")
    throw invalidArgument(`a domain routes to a service's VIP, and ${name} has none in endpoint mode dnsrr: use mode vip`);
  if (added.length > 0 && name === DOOR)
    throw forbidden(`the name ${DOOR} is reserved for the front door: use a service with another name`);
  const kept = domains.filter((domain) => ![...added, ...removed].some((one) => isSamePlace(one, domain)));
  const completed = added.map((given): ServiceDomain => {
    const domain = withOuterRoute(isByLabels ? given : withKeptAccess(service, given), [...kept, ...added]);
    return domain.auth === undefined ? domain : { ...domain, login: checkLogin(context, service, domain.auth) };
  });
  const labelled = labelledDomains(service);
  return [...kept.map((one) => (isByLabels && labelled.includes(one) ? one : withInherited(one, domains, removed))), ...completed];
}

/** A path keeps what it has inherited from a domain that goes. */
function withInherited(domain: ServiceDomain, before: readonly ServiceDomain[], removed: readonly Domain[]): ServiceDomain {
  const parts = RESTRICTIONS.map((kind) => {
    const outer = restrictedBy(before, domain, kind);
    if (outer === undefined || !removed.some((one) => isSamePlace(one, outer))) return {};
    return { [kind]: outer[kind], ...(kind === "auth" && outer.login && { login: outer.login }) };
  });
  return Object.assign({}, domain, ...parts);
}

function changedPasswords(service: ServiceRecord, changes: DomainChanges): Record<string, string> {
  const [{ name }, passwords] = [service, passwordsOf(service)];
  const { passwordAdd = {}, passwordRemove = [] } = changes;
  const unknown = passwordRemove.find((user) => !Object.hasOwn(passwords, user));
  if (unknown !== undefined)
    throw notFound(`service ${name} has no password for ${unknown}: it has ${Object.keys(passwords).join(", ") || "none"}`);
  for (const [user, hash] of Object.entries(passwordAdd)) {
    if (!USER.test(user)) throw invalidArgument(`invalid user ${JSON.stringify(user)}: use at most 128 letters, digits and . _ @ + -`);
    if (!BCRYPT.test(hash)) throw invalidArgument(`invalid password of ${user}: send its bcrypt hash, with a cost from 4 to 14`);
  }
  return Object.fromEntries([
    ...Object.entries(passwords).filter(([user]) => !passwordRemove.includes(user)),
    ...Object.entries(passwordAdd),
  ]);
}

/** For `--auth`. */
function checkAuth({ state }: Records, service: ServiceRecord, text: string): ForwardAuth {
  return loginAt({ state }, service, text, `--auth ${JSON.stringify(text)}`, (name) => {
    const candidates = state.serviceByName(name) === undefined ? composeServices({ state }, name) : [state.serviceByName(name)!];
    // As in DNS, the service's own project comes first.
    const own = candidates.filter(({ project }) => project === service.project);
    if (own.length !== 1 && candidates.length > 1)
      throw ambiguous(
        `service ${name}`,
        candidates.map((one) => one.name),
      );
    return own.length > 0 ? own : candidates;
  });
}

/**
 * For `auth=`. Labels apply while their project starts, so the result mustn't depend on what runs already: Compose's name only means
 * another project's service if the URL names that project.
 */
function checkLogin(context: Records, service: ServiceRecord, text: string): ForwardAuth {
  const { state } = context;
  return loginAt(context, service, text, `auth=${text}`, (name, network) => {
    const named = composeServices(context, name);
    const isOwn = service.project !== undefined && declaredNames(context, service.project).has(name.toLowerCase());
    if (network === undefined && isOwn) return named.filter(({ project }) => project === service.project);
    return [...(network === undefined ? [] : named), state.serviceByName(name)].filter((one) => one !== undefined);
  });
}

/** `find` returns the services that the URL's name may mean. */
function loginAt(
  { state }: Pick<Records, "state">,
  service: ServiceRecord,
  text: string,
  shown: string,
  find: (name: string, network: string | undefined) => readonly ServiceRecord[],
): ForwardAuth {
  const wrong = (why: string): Error => invalidArgument(`invalid ${shown}: ${why}`);
  const url = tryParseAuth(text);
  if (url === null) throw wrong(AUTH_FORM);
  const { name, network, port, path } = url;
  const isOn = ({ id }: ServiceRecord): boolean =>
    state.endpointsOfService(id).some(({ networkId }) => {
      const one = state.networks.get(networkId);
      return [one?.name, one?.composeName, one?.project].includes(network);
    });
  const candidates = find(name, network);
  const judge = candidates.find((one) => network === undefined || one.project === network) ?? candidates.find(isOn);
  if (judge === undefined) {
    const others = composeServices({ state }, name).map((one) => urlWith(url, `${one.composeName}.${one.project}`));
    const byLabel = service.project === undefined ? AUTH_FORM : `start its container, with a label such as weft.health=tcp:${port ?? 80}`;
    const remedy = others.length > 0 ? `for another project's, write ${others.join(" or ")}` : (ofContainer(state, url) ?? byLabel);
    throw wrong(`there is no service ${name}${network === undefined ? "" : ` on network ${network}`}: ${remedy}`);
  }
  if (judge.mode === "dnsrr") throw wrong(`service ${name} has no address in endpoint mode dnsrr: use one in mode vip`);
  if (service.cluster && !judge.cluster) throw wrong(`service ${name} exists only on this host: use a service of the cluster`);
  return { service: judge.name, port, path };
}

const urlWith = ({ port, path }: AuthUrl, host: string): string => `http://${host}${port === null ? "" : `:${port}`}${path}`;

/** The remedy for a URL that names a container, as Traefik's may. Null: it names none. */
function ofContainer(state: Records["state"], url: AuthUrl): string | null {
  const { name, port } = url;
  const container = [...state.sandboxes.values()].find((one) => one.name === name && one.engine !== undefined);
  if (container === undefined) return null;
  const service = state.services.get(container.service?.id ?? "");
  const compose = composeNamesOf(container);
  const host = compose === null ? (service?.name ?? serviceNameOf(container)) : `${compose.composeName}.${compose.project}`;
  const naming = host === name ? [] : [`name its service, as in ${urlWith(url, host)}`];
  const labelling = service === undefined ? [`give it a label such as weft.health=tcp:${port ?? 80}`] : [];
  const steps = [...labelling, ...naming];
  return steps.length === 0 ? null : `that is a container, so ${steps.join(", and ")}`;
}
