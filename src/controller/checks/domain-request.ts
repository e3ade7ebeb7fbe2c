// Checks the domains of a service, and what protects them.
import { ambiguous, forbidden, invalidArgument, notFound } from "../../base/errors.ts";
import { checkDomain, type Domain, domainText, isSamePlace } from "../../net/domain.ts";
import { PORT_MAX } from "../../net/port-spec.ts";
import { DOOR } from "../../records/doors.ts";
import type { ForwardAuth, ServiceRecord } from "../../records/records.ts";
import type { ViewContext } from "../state/context.ts";
import type { DomainChanges } from "../types.ts";
import { composeServices } from "../views/compose-names.ts";

const USER = /^[\w.@+-]{1,128}$/;
/** Each check of a password with a higher cost would take the door more than a second. */
const BCRYPT = /^\$2[aby]\$(?:0[4-9]|1[0-4])\$[./A-Za-z0-9]{53}$/;
/** "http://auth.shop:4180/oauth2/auth" */
const AUTH = /^(?:http:\/\/)?([\w-]+)(?:\.([\w.-]+))?(?::(\d{1,5}))?(\/[\w./~%?=&:+-]*)?$/;

/** Returns the service with the changes. Fields that would be empty are left out, so rows stay as earlier versions write them. */
export function withDomains(context: Pick<ViewContext, "state">, service: ServiceRecord, changes: DomainChanges): ServiceRecord {
  const { domains: _, passwords: __, auth: before, ...rest } = service;
  const domains = changedDomains(service, changes);
  const passwords = changedPasswords(service, changes);
  const auth = changes.auth === undefined ? before : changes.auth === null ? undefined : checkAuth(context, service, changes.auth);
  if (domains.length === 0 && (Object.keys(changes.passwordAdd ?? {}).length > 0 || changes.auth)) {
    throw invalidArgument(`service ${service.name} has no domain, and --password and --auth only protect domains: add one`);
  }
  return {
    ...rest,
    ...(domains.length > 0 && { domains }),
    ...(Object.keys(passwords).length > 0 && { passwords }),
    ...(auth && { auth }),
  };
}

/** A domain that the service already has gets the new options. */
function changedDomains(service: ServiceRecord, { domainAdd = [], domainRemove = [] }: DomainChanges): Domain[] {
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
  return [...domains.filter((domain) => ![...added, ...removed].some((one) => isSamePlace(one, domain))), ...added];
}

function changedPasswords({ name, passwords = {} }: ServiceRecord, changes: DomainChanges): Record<string, string> {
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

function checkAuth({ state }: Pick<ViewContext, "state">, service: ServiceRecord, text: string): ForwardAuth {
  const wrong = (why: string): Error => invalidArgument(`invalid --auth ${JSON.stringify(text)}: ${why}`);
  const form = "name a service, as in http://SERVICE[:PORT][/PATH]";
  const [, name, network, port, path = "/"] = AUTH.exec(text) ?? [];
  if (name === undefined || Number(port) < 1 || Number(port) > PORT_MAX) throw wrong(form);
  const candidates = state.serviceByName(name) === undefined ? composeServices({ state }, name) : [state.serviceByName(name)!];
  // As in DNS, the service's own project comes first.
  const own = candidates.filter(({ project }) => project === service.project);
  if (own.length !== 1 && candidates.length > 1)
    throw ambiguous(
      `service ${name}`,
      candidates.map((one) => one.name),
    );
  const judge = own[0] ?? candidates[0];
  const isOn = (id: string): boolean =>
    state.endpointsOfService(id).some(({ networkId }) => {
      const one = state.networks.get(networkId);
      return [one?.name, one?.composeName, one?.project].includes(network);
    });
  if (judge === undefined || (network !== undefined && !isOn(judge.id)))
    throw wrong(`there is no service ${name}${network === undefined ? "" : ` on network ${network}`}: ${form}`);
  if (judge.mode === "dnsrr") throw wrong(`service ${name} has no address in endpoint mode dnsrr: use one in mode vip`);
  if (service.cluster && !judge.cluster) throw wrong(`service ${name} exists only on this host: use a service of the cluster`);
  return { service: judge.name, port: port === undefined ? null : Number(port), path };
}
