// Judges a project's history by allowlists, as the engine would have: the list of each end and those of the networks must all allow a
// connection. Neighbours that only share Docker's own networks reach each other whatever their lists say.
import { containsPrefix, parsePrefix } from "../../net/prefix.ts";
import { withAzure } from "../../policy/clouds.ts";
import { allowedAs, allowsLookup } from "../../policy/led-names.ts";
import { coversPort, isListed } from "../../policy/listed.ts";
import { isNeverOpened } from "../../policy/rules.ts";
import { type Allowed, allowsAllLookups, DIRECTIONS, isComposeName, opensPrivate, readEgress, widened } from "../../policy/words.ts";
import { DOOR } from "../../records/doors.ts";
import { bypassesOf, type Direction, foreignExit, hasList, type Lists, type Placed } from "./bypasses.ts";
import {
  addressesOf,
  askedNames,
  type End,
  type Flow,
  isLookup,
  isMulticast,
  type Network,
  type Project,
  type Service,
  shortName,
} from "./project.ts";

/** How a file has a service's `weft.egress`. `places`: the keys of the networks whose `driver_opts` have it, and "" for the label. */
export interface Written {
  words?: readonly string[];
  places?: readonly string[];
}

/** The settings of a service that decide whether its lists are enforced. */
export type Settings = Partial<Pick<Service, "audited" | "hasPorts" | "hostAccess" | "netAdmin" | "networkMode" | "sharesWith">>;

/** What Compose files change, by their keys of services and networks. */
export interface Changes {
  /** Only those with lists. */
  readonly services: Map<string, Lists & Written>;
  /** `sharesWith` has the key of a service. */
  readonly settings: Map<string, Settings>;
  readonly networks: Map<string, Lists & Partial<Pick<Network, "driver" | "options">>>;
  /** The keys of each service's networks. */
  readonly joined: Map<string, readonly string[]>;
  /** The networks that have a `name:`, or that are external. */
  readonly named: Map<string, { readonly name: string; readonly isExternal: boolean }>;
}

export const noChanges = (): Changes => ({
  services: new Map(),
  settings: new Map(),
  networks: new Map(),
  joined: new Map(),
  named: new Map(),
});

function listsFrom(text: (key: string) => string | undefined): Lists {
  const lists: Lists = {};
  for (const direction of DIRECTIONS) {
    const given = text(`weft.${direction}`);
    // The syntax of both lists is the same.
    if (given !== undefined) lists[direction] = readEgress([given]);
  }
  return lists;
}

export class Judge {
  readonly #project: Project;
  readonly #lists: ReadonlyMap<Service, Lists>;
  readonly #changes: Changes;
  /** Whether it judges the containers as they are, and not as a deploy would recreate them. */
  readonly #isPresent: boolean;
  readonly #networks: ReadonlyMap<string, Network & Lists>;
  /** Sentences on the connections that `refusal` has let pass because it can't judge them. */
  readonly undecided = new Set<string>();

  /** A list that `given` doesn't have stays as it is now. Without changes, containers from before version 0.8.0 keep their wider rules. */
  constructor(project: Project, given?: Changes) {
    const changes = given ?? noChanges();
    this.#isPresent = given === undefined;
    const { services, layout } = project;
    this.#project = project;
    this.#changes = changes;
    const own = ({ name, lists }: Service): Lists => {
      const changed = changes.services.get(shortName(name)) ?? {};
      return {
        ...listsFrom((key) => (key.slice("weft.".length) in changed ? undefined : lists.find((one) => one.key === key)?.text)),
        ...changed,
      };
    };
    this.#lists = new Map(services.map((one) => [one, own(one)]));
    const changed = (network: Network): Network & Lists => {
      const { options, ...given } = changes.networks.get(network.key || network.name) ?? {};
      const now = network.driver === "weft" ? listsFrom((key) => network.options[key]) : {};
      return { ...network, ...now, ...given, options: { ...network.options, ...options } };
    };
    this.#networks = new Map(layout.networks.map((one) => [one.name, changed(one)]));
  }

  #weftNetworks({ networks }: Service): (Network & Lists)[] {
    return networks.flatMap((name) => this.#networks.get(name) ?? []).filter(({ driver }) => driver === "weft");
  }

  /** The project's services that have a list, or whose networks have one. */
  get restricted(): Service[] {
    return [...this.#lists].flatMap(([service, lists]) => ([lists, ...this.#weftNetworks(service)].some(hasList) ? service : []));
  }

  /** The service and its networks as they are after the changes. */
  placed(service: Service): Placed {
    const changed = (one: Service): Service => {
      const settings = this.#changes.settings.get(shortName(one.name));
      const sharesWith = settings?.sharesWith ? `${this.#project.name}/${settings.sharesWith}` : one.sharesWith;
      return this.#lists.has(one) ? { ...one, ...settings, sharesWith } : one;
    };
    const stack = this.#project.layout.services.map(changed).filter(({ name, sharesWith }) => [name, sharesWith].includes(service.name));
    return {
      service: changed(service),
      lists: this.#lists.get(service) ?? {},
      networks: service.networks.flatMap((name) => this.#networks.get(name) ?? []),
      hasNetAdmin: stack.some(({ netAdmin }) => netAdmin),
    };
  }

  /** Says which lists of networks would have no effect. */
  networkWarnings(): string[] {
    const all = [...this.#networks.values()];
    return [...this.#changes.networks].flatMap(([key, lists]) => {
      if (!hasList(lists)) return [];
      const network = all.find((one) => (one.key || one.name) === key);
      if (network === undefined) return `the list of network ${key} isn't checked, because no container of the project is on it`;
      if (network.driver === "weft") return [];
      return `the list of network ${network.name} would close or stop its containers, because its driver is ${network.driver}: run \`weft project convert\``;
    });
  }

  /** Says which networks the files add to the service, unless they are known to be Weft's. */
  #addedNetworks(service: Service): string[] {
    const { joined, named, networks } = this.#changes;
    return (joined.get(shortName(service.name)) ?? []).flatMap((key) => {
      const { name = key, isExternal = false } = named.get(key) ?? {};
      const known = [...this.#networks.values()].find((one) => (one.key === key && !isExternal) || one.name === name);
      if (known !== undefined && service.networks.includes(known.name)) return [];
      if ((known?.driver ?? networks.get(key)?.driver) === "weft") return [];
      return `the files add ${service.name} to network ${name}: unless that has the driver weft, its neighbours there bypass the lists`;
    });
  }

  /** Says which lists and entries of services would have no effect. */
  warnings(): string[] {
    const { services, elsewhere } = this.#project.layout;
    const known = [...services.flatMap((one) => [...namesOf(one), ...Object.keys(one.extraHosts)]), ...Object.keys(elsewhere)];
    const names = new Set([DOOR, ...known, ...this.#project.flows.map(({ server }) => server.name)].map((name) => name.toLowerCase()));
    const isUnknown = (name: string): boolean => (!name.includes(".") || isComposeName(name)) && !names.has(name);
    return this.restricted.flatMap((service) => {
      const entries: Lists = this.#weftNetworks(service).length === 0 ? {} : this.#lists.get(service)!;
      const idle = DIRECTIONS.flatMap((direction) =>
        (entries[direction] ?? []).flatMap((one) =>
          one.kind === "name" && !one.below && isUnknown(one.name)
            ? `weft.${direction} of ${service.name} has ${one.name}, but no container on the project's networks has this name`
            : [],
        ),
      );
      return [...bypassesOf(this.placed(service)), ...this.#addedNetworks(service), ...idle];
    });
  }

  /** The services that look up names which the history doesn't keep, and whose lists would hide more names than they do now. */
  get unsureOfLookups(): Service[] {
    const now = new Judge(this.#project);
    return this.#project.services.filter((service) => {
      const [before, after] = [now, this].map((judge) =>
        [judge.#lists.get(service)!, ...judge.#weftNetworks(service)].flatMap(({ egress }) => (egress ? [egress] : [])),
      );
      const names = (before![0] ?? readEgress(["internet"])).flatMap((one) =>
        one.kind === "name" ? `${one.below ? "*." : ""}${one.name}` : allowsAllLookups(one) ? "*" : [],
      );
      return (
        this.#project.hasOtherLookups(service) &&
        names.some((name) => /[*.]/.test(name) && after!.some((list) => !allowsLookup(list, name)))
      );
    });
  }

  /** The list that refuses the connection: "weft.egress of shop/app". Null: none does. */
  refusal(flow: Flow, directions: readonly Direction[] = DIRECTIONS): string | null {
    return directions.flatMap((direction) => this.#refusalAt(direction, flow) ?? [])[0] ?? null;
  }

  /** Like `refusal`, but leaves out the lists that are audited, and those that the connection bypasses. */
  enforcedRefusal(flow: Flow): string | null {
    return DIRECTIONS.flatMap((direction) => this.#refusalAt(direction, flow, true) ?? [])[0] ?? null;
  }

  #refusalAt(direction: Direction, flow: Flow, onlyEnforced = false): string | null {
    const [end, peer] = direction === "egress" ? [flow.client, flow.server] : [flow.server, flow.client];
    const service = this.#project.serviceAt(end);
    const lists = service && this.#lists.get(service);
    if (service === undefined || lists === undefined) return null;
    if (direction === "ingress" && peer.kind === "host") {
      if (this.#hidesClients(service, lists))
        this.undecided.add(
          `can't tell whether weft.ingress allows the clients of ${service.name} on port ${flow.row.port}, because weft.ports.masquerade has shown those on other networks as the host: try the list with weft.audit`,
        );
      return null;
    }
    const shared = this.#project.serviceAt(peer)?.networks.filter((name) => service.networks.includes(name)) ?? [];
    const own = this.#weftNetworks(service);
    const carrying = own.filter(({ name, internal }) => (shared.length > 0 ? shared.includes(name) : peer.kind === "service" || !internal));
    // Without any Weft network, there is a warning, and the user wants to know what the list would do.
    if (shared.length > 0 && carrying.length === 0 && own.length > 0) return null;
    if (onlyEnforced && (carrying.length === 0 || (shared.length === 0 && foreignExit(this.placed(service)) !== undefined))) return null;
    const refuses = ({ [direction]: written }: Lists): boolean => {
      const allowed = written && this.#isPresent && service.hasOlderRules ? widened(written) : written;
      if (allowed !== undefined && isMulticast(flow)) {
        this.undecided.add(`can't tell whether ${service.name} needs its multicast to ${peer.name}, which any weft.egress drops`);
        return false;
      }
      if (allowed === undefined || this.#allows(withAzure(allowed, direction), service, peer, flow)) return false;
      if (direction === "egress" || peer.kind !== "internet" || !this.#hasPublicPrefix(allowed, flow)) return true;
      const clients = `the public clients of ${service.name} on port ${flow.row.port}`;
      this.undecided.add(`can't tell whether weft.ingress allows ${clients}, because the history doesn't keep their addresses`);
      return false;
    };
    const why = this.#project.hasOwnResolver(flow) ? ", which uses its own DNS server" : "";
    if (!(onlyEnforced && service.audited) && refuses(lists)) return `weft.${direction} of ${service.name}${why}`;
    const network = carrying.find(refuses);
    return network === undefined ? null : `weft.${direction} of network ${network.name}`;
  }

  /** Reports whether the service gets its first `weft.ingress`, which will see containers that its history has as the host. */
  #hidesClients(service: Service, lists: Lists): boolean {
    const present = this.#project.layout.networks.filter(({ name, driver }) => driver === "weft" && service.networks.includes(name));
    const hadList = service.lists.some(({ key }) => key === "weft.ingress") || present.some(({ options }) => "weft.ingress" in options);
    const getsList = [lists, ...this.#weftNetworks(service)].some(({ ingress }) => ingress !== undefined);
    return service.hasPorts && getsList && !hadList && present.some(({ options }) => options["weft.ports.masquerade"] === "true");
  }

  #hasPublicPrefix(allowed: readonly Allowed[], { row }: Flow): boolean {
    const isPublic = (prefix: string): boolean =>
      !this.#project.inside.some((inner) => containsPrefix(parsePrefix(inner), parsePrefix(prefix)));
    return allowed.some(
      (one) => one.kind === "prefix" && isPublic(one.prefix) && coversPort(one, { protocol: row.protocol, number: row.port }),
    );
  }

  #allows(all: readonly Allowed[], service: Service, peer: End, flow: Flow): boolean {
    const [{ extraHosts }, { row }] = [service, flow];
    const { kind, name, isPublic } = peer;
    const port = { protocol: row.protocol, number: row.port };
    // The history knows better than a list of subnets whether the peer is on the internet.
    const allowed = all.filter((one) => isPublic || one.kind !== "internet");
    const isAll = (one: Allowed): boolean => one.kind === "prefix" && one.prefix.endsWith("/0");
    if (kind === "internet" || kind === "others")
      return allowed.some((one) => coversPort(one, port) && (one.kind === "internet" || isAll(one)));
    if (kind === "name") return this.#allowsName(all, service, flow);
    if (kind === "service") {
      const other = this.#project.serviceAt(peer);
      const station = { names: other === undefined ? [name, shortName(name)] : namesOf(other) };
      return (
        isListed(allowed, { station, addresses: other?.addresses ?? [] }, port, []) ||
        allowed.some((one) => isAll(one) && coversPort(one, port))
      );
    }
    if (kind === "host" && row.calledAddresses.length > 0)
      return row.calledAddresses.every((address) =>
        isListed(
          allowed,
          { station: { names: this.#project.namesOfHost(service, address) }, addresses: [address] },
          port,
          this.#project.inside,
        ),
      );
    const addresses = kind === "host" ? this.#project.layout.hostAddresses : [name];
    const given = [...addresses, ...(kind === "host" ? ["host-gateway"] : [])];
    const names = Object.keys(extraHosts).filter((one) => given.includes(extraHosts[one]!));
    return isListed(allowed, { station: { names }, addresses }, port, this.#project.inside);
  }

  /** The resolver's steps (controller/apply/lookups.ts): the lookup of each first name, and what its answers open. */
  #allowsName(allowed: readonly Allowed[], service: Service, flow: Flow): boolean {
    const [project, { row }] = [this.#project, flow];
    if (!row.direct && !askedNames(flow).every((name) => allowsLookup(allowed, name))) return false;
    if (isLookup(flow)) return true;
    const isOpened = (isPublic: boolean): boolean => {
      const entries = isPublic ? allowed : allowed.filter(opensPrivate);
      const opens = (name: string): boolean =>
        allowedAs(entries, name, false).some((one) => coversPort(one, { protocol: row.protocol, number: row.port }));
      return !project.hasOwnResolver(flow) && row.hostAddress === "" && (opens(row.peer) || askedNames(flow).every(opens));
    };
    const addresses = row.hostAddress === "" ? addressesOf(flow) : [row.hostAddress];
    const allows = (kind: string, name: string): boolean => this.#allows(allowed, service, { ...flow.server, kind, name }, flow);
    if (addresses.length === 0) return isOpened(flow.server.isPublic) || allows("internet", "");
    return addresses.every((address) => (isOpened(project.isPublic(address)) && !isNeverOpened(address)) || allows("address", address));
  }
}

const namesOf = ({ name, aliases }: Service): string[] => [name, shortName(name), ...aliases];
