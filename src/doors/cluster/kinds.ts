// The two kinds of domain in a cluster, and which door serves which.
//
//   visitor ─> a host without own domains ─> the cluster's doors, here or elsewhere   the cluster's domains
//   visitor ─> a host with own domains    ─> that host's own door                     its own domains, and the cluster's
//
// So a host may run two Caddys. With one, every route and certificate would have to tell this host's visitors from those that other hosts
// pass on. With two, the cluster's door never learns of a host-only domain. And that domain needs no manager, survives a drain, and keeps
// its interface in the host's firewall while the cluster's domains come and go.
//
// The own door shows the cluster's certificates if the host may have their keys. Otherwise it gets its own for the cluster's names, which
// succeeds if DNS leads to this host, or the site has containers here (accounts.ts). It also stays for the sites that the host brought
// into the cluster (brought.ts).
import { command, type Phrase, remedy, say } from "../../base/phrase.ts";
import type { CnmController } from "../../controller/controller.ts";
import type { ServiceAddress } from "../../controller/types.ts";
import { type Domain, domainText, isSamePlace } from "../../net/domain.ts";
import { isNamesake, loginsOf } from "../../records/domains.ts";
import { subnetsOverlap } from "../../records/project-networks.ts";
import { shownNetworkName, shownServiceName } from "../../records/projects.ts";
import type { Id, NetworkRecord, ServiceRecord } from "../../records/records.ts";
import type { Services } from "../routes/sites.ts";
import type { DomainView } from "../status/states.ts";
import { type BroughtNames, NOTHING_BROUGHT } from "./brought.ts";

type Source = Services & Pick<CnmController["doors"], "network" | "service" | "guardedServices">;

const namesOf = (services: readonly ServiceRecord[]): string[] => services.flatMap(({ domains = [] }) => domains.map(({ name }) => name));

/** The domains at one moment. `isShared` selects the cluster's door, or this host's own. */
export class DomainKinds {
  /** Whether this host may have the keys of the cluster's certificates. */
  readonly hasKeys: boolean;
  /** The services with domains on this host's own networks. */
  readonly own: readonly ServiceRecord[];
  readonly #shared: readonly ServiceRecord[];
  readonly #source: Source;
  readonly #brought: BroughtNames;
  #ownNetworks: readonly NetworkRecord[] | undefined;

  constructor(source: Source, hasKeys: boolean, brought = NOTHING_BROUGHT) {
    const all = source.servicesWithDomains();
    this.hasKeys = hasKeys;
    this.own = all.filter(({ cluster }) => !cluster);
    this.#shared = all.filter(({ cluster }) => cluster);
    this.#source = source;
    this.#brought = brought;
  }

  /** Reports whether there is a domain for this kind of door. */
  has(isShared: boolean): boolean {
    return isShared ? this.#shared.length > 0 : this.own.length > 0 || this.keepsBrought;
  }

  /** Whether this host keeps its own door for a site that has become the cluster's. */
  get keepsBrought(): boolean {
    return this.#brought.kept.size > 0;
  }

  /** Reports whether this host served the name before it joined the cluster. */
  isBrought(name: string): boolean {
    return this.#brought.all.has(name);
  }

  /** Whether visitors of this host get its own certificates for all of the cluster's names. */
  get isBeside(): boolean {
    return !this.hasKeys && this.has(false) && this.#source.service(false) !== null;
  }

  /** The names whose certificates the cluster gets, or this host. */
  certified(isShared: boolean): Set<string> {
    const shared = new Set(namesOf(this.#shared));
    if (isShared) return shared;
    if (!this.has(false)) return new Set();
    const own = namesOf(this.own).filter((name) => !shared.has(name));
    return new Set([...own, ...(this.hasKeys ? this.#brought.kept : shared)]);
  }

  /** The services as a door may know them, with the restrictions that they inherit. */
  servedBy(isShared: boolean): Services {
    const guarded = this.#source.guardedServices(isShared ? this.#shared : [...this.own, ...this.#shared], isShared);
    if (isShared) return { ...this.#source, servicesWithDomains: () => [...guarded] };
    const served = guarded.map((service) => {
      const isServed = (domain: Domain): boolean => (service.cluster ? !this.#isReplaced(domain) : this.#winner(domain) === undefined);
      return service.domains!.every(isServed) ? service : { ...service, domains: service.domains!.filter(isServed) };
    });
    return { ...this.#source, servicesWithDomains: () => [...served], addressesOfService: (id) => this.#reachable(id) };
  }

  /** Why visitors of this host don't reach the domain, because of the other kind. Null: nothing of that sort. */
  whyNotHere({ domain, service: name, certificate }: DomainView): Phrase | null {
    const service = this.#source.serviceNamed(name);
    if (service === null || !this.has(false) || !this.has(true)) return null;
    if (!service.cluster) {
      const winner = this.#winner(domain);
      if (winner === undefined) return null;
      return say`${domainText(domain)} routes to service ${shownServiceName(winner)} of the cluster, not to ${shownServiceName(service)} on this host: ${remedy`give one of them another domain`}`;
    }
    if (this.#isReplaced(domain))
      return say`this host has its own site at ${domainText(domain)}, from before it joined or of a separate project`;
    const [first] = this.#source.addressesOfService(service.id);
    if (first !== undefined && domain.redirect === null && this.#reachable(service.id).length === 0) {
      const [theirs, ours] = [first.network, this.#overlapping(first.network)!].map(shownNetworkName);
      return say`this host can't serve it, because network ${theirs!} has the subnet of its own network ${ours!}: ${remedy`point DNS to other hosts only, or give one of them another subnet, which a Compose file sets in \`ipam.config\``}`;
    }
    if (!this.isBeside || certificate !== null) return null;
    return say`this host serves its own domains, and lacks the keys of the cluster's: ${remedy`point DNS to other hosts only, or run ${command("weft node update --door on")} for this host on a manager`}`;
  }

  /** Reports whether `whyNotHere` is worth a warning. Nobody expects the cluster's domains on a worker that has no keys for them. */
  concernsStatus({ service, domain }: DomainView): boolean {
    return (this.hasKeys && !this.#isReplaced(domain)) || this.own.some(({ name }) => name === service);
  }

  /** Reports whether a host-only site has this domain, and was brought or is a separate project's. Its visitors mustn't get other data. */
  #isReplaced(domain: Domain): boolean {
    const hasIt = ({ domains = [] }: ServiceRecord): boolean => domains.some((one) => isSamePlace(one, domain));
    const isSeparate = (own: ServiceRecord): boolean => this.#shared.some((other) => isNamesake(own, other) && hasIt(other));
    return this.own.some((own) => hasIt(own) && (this.#brought.all.has(domain.name) || isSeparate(own)));
  }

  /** The cluster's service that has this domain too, and gets its visitors. */
  #winner(domain: Domain): ServiceRecord | undefined {
    if (this.#isReplaced(domain)) return undefined;
    return this.#shared.find(({ domains = [] }) => domains.some((one) => isSamePlace(one, domain)));
  }

  /** A sandbox can't be on two networks with the same subnet, and only the own door can serve those of this host. */
  #reachable(service: Id): ServiceAddress[] {
    return this.#source.addressesOfService(service).filter(({ network }) => !network.cluster || this.#overlapping(network) === undefined);
  }

  #overlapping(network: NetworkRecord): NetworkRecord | undefined {
    const source = this.#source;
    this.#ownNetworks ??= [...this.own, ...this.own.flatMap(loginsOf).flatMap(({ service }) => source.serviceNamed(service) ?? [])]
      .flatMap(({ id }) => source.addressesOfService(id).map((one) => one.network))
      .concat(source.network(false) ?? [])
      .filter(({ cluster }) => !cluster);
    return this.#ownNetworks.find((one) => subnetsOverlap(one, network));
  }
}
