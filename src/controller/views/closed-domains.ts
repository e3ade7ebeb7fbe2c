// Why the doors turn all visitors of a domain away, although it may have members that serve.
import type { HostInterface } from "../../drivers/driver.ts";
import { canonicalAddress } from "../../net/address.ts";
import { type Domain, domainText, HOST, restrictedBy, targetText } from "../../net/domain.ts";
import { bareAddress, isIpv6 } from "../../net/text.ts";
import { httpPort, passwordsOf } from "../../records/domains.ts";
import type { GuardedDomain } from "../../records/inheritance.ts";
import type { ForwardAuth, ServiceDomain, ServiceRecord } from "../../records/records.ts";
import { isForLan } from "../plan/own-sites.ts";
import type { ViewContext } from "../state/context.ts";
import { projectsOf } from "../state/projects.ts";
import { hidesVisitors } from "./door-loopback.ts";
import { doorNetwork, doorService, serviceNamed, type WithDoor, whyUnanswered } from "./doors.ts";
import { gapText } from "./path-warnings.ts";

/** The host's interfaces on the network of its own door. */
export function doorGateways(context: ViewContext): readonly HostInterface[] {
  const network = doorNetwork(context, false);
  return network === null ? [] : context.drivers.get(network.driver).hostInterfaces(network);
}

/** The host's addresses there, IPv4 first. */
function hostAtDoor(context: ViewContext): string[] {
  return doorGateways(context)
    .flatMap(({ addresses = [] }) => addresses.map(bareAddress))
    .sort((a, b) => Number(isIpv6(a)) - Number(isIpv6(b)));
}

/** The address to which this host's door connects for a domain with `to`. Null: there is no door yet. */
export const targetAddress = (context: ViewContext, { to }: Domain): string | null => (to === HOST ? hostAtDoor(context)[0] : to) ?? null;

/** Each request would come back for ever. */
function leadsToDoor(context: ViewContext, { to, port }: Domain): boolean {
  if (to === undefined) return false;
  const own = [...context.attached.addresses, ...hostAtDoor(context)];
  if (to !== HOST && !own.some((one) => canonicalAddress(one) === to)) return false;
  const isAtPort = doorService(context, false)?.ports.filter(({ protocol, hostPort }) => protocol === "tcp" && hostPort === port) ?? [];
  return isAtPort.some(({ hostAddress }) => hostAddress === null || hostAddress === to);
}

const missingLogin = ({ service }: ForwardAuth): string => `its login service ${service} doesn't exist: start it again on a Weft network`;

/** Why the door gets no answer from a login service that the domain needs. Null: it does, or it needs none. */
export function whyNoLogin(context: WithDoor, service: ServiceRecord, domain: ServiceDomain): string | null {
  if (domain.redirect !== null) return null;
  for (const login of [service.auth, restrictedBy(service.domains ?? [], domain, "auth")?.login]) {
    if (login === undefined) continue;
    const judge = serviceNamed(context, login.service);
    if (judge === null) return missingLogin(login);
    const port = login.port ?? httpPort(judge);
    const failure = whyUnanswered(context, judge, port);
    if (failure !== null) return `its login service ${login.service} doesn't answer on port ${port}: ${failure}`;
  }
  return null;
}

const WITHOUT_ADDRESSES =
  "it only admits some addresses, but the front door doesn't see those of IPv6 visitors, because its network has no IPv6: set door.addresses to 0.0.0.0, and restart the daemon";

/** Null: they let those in that its restrictions admit. */
export function whyClosed(context: ViewContext, service: ServiceRecord, domain: GuardedDomain): string | null {
  if (domain.redirect !== null) return null;
  const { domains = [] } = service;
  const byLabels = projectsOf(context).closed.get(service.id);
  if (byLabels !== undefined) return byLabels;
  if (domain.gap !== undefined) return gapText(context, service, domain.gap);
  if (leadsToDoor(context, domain)) return `${targetText(domain)} is the front door itself: name the port of another server`;
  if (isForLan(domains, domain) && hidesVisitors(context, doorService(context, service.cluster))) return WITHOUT_ADDRESSES;
  const login = restrictedBy(domains, domain, "auth")?.login;
  if (login !== undefined && serviceNamed(context, login.service) === null) return missingLogin(login);
  const [own, shared] = [restrictedBy(domains, domain, "passwords")?.passwords, Object.keys(passwordsOf(service))];
  if (own === undefined || shared.length === 0 || shared.some((user) => Object.hasOwn(own, user))) return null;
  return `visitors of ${domainText(domain)} need both its password= and a password of the service, but no user has both: run \`weft service update --password-rm ${shared.join()} ${service.name}\``;
}
