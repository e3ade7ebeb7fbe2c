// Judges a project's history by allowlists, as the engine would have: the list of each end and those of the networks must all allow a
// connection. Neighbours that only share Docker's own networks reach each other whatever their lists say.
import { containsPrefix, parsePrefix } from "../../net/prefix.ts";
import { withAzure } from "../../policy/clouds.ts";
import { coversPort, isListed } from "../../policy/listed.ts";
import { insideRules } from "../../policy/rules.ts";
import { type Allowed, isComposeName, mayAsk, readEgress } from "../../policy/words.ts";
import { DOOR } from "../../records/doors.ts";
import { type End, type Flow, type Network, type Project, type Service, shortName } from "./project.ts";

export const DIRECTIONS = ["egress", "ingress"] as const;
export type Direction = (typeof DIRECTIONS)[number];
export type Lists = { [direction in Direction]?: readonly Allowed[] };

/** What Compose files change, by their keys of services and networks. */
export interface Changes {
  readonly services: Map<string, Lists>;
  readonly networks: Map<string, Lists & { isWeft?: boolean }>;
}

export const noChanges = (): Changes => ({ services: new Map(), networks: new Map() });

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
  readonly #networks: ReadonlyMap<string, Network & Lists>;
  readonly #inside: readonly string[];
  /** Sentences on the connections that `refusal` has let pass because it can't judge them. */
  readonly undecided = new Set<string>();

  /** A list that `changes` doesn't have stays as it is now. */
  constructor(project: Project, changes: Changes) {
    const { services, layout } = project;
    this.#project = project;
    const own = ({ name, lists }: Service): Lists => {
      const changed = changes.services.get(shortName(name)) ?? {};
      return {
        ...listsFrom((key) => (key.slice("weft.".length) in changed ? undefined : lists.find((one) => one.key === key)?.text)),
        ...changed,
      };
    };
    this.#lists = new Map(services.map((one) => [one, own(one)]));
    const changed = (network: Network): Network & Lists => {
      const { isWeft, ...lists } = changes.networks.get(network.key || network.name) ?? {};
      const now = network.driver === "weft" ? listsFrom((key) => network.options[key]) : {};
      return { ...network, ...now, ...lists, ...(isWeft && { driver: "weft" }) };
    };
    this.#networks = new Map(layout.networks.map((one) => [one.name, changed(one)]));
    const ofHost = layout.hostAddresses.map((address) => `${address}/${address.includes(":") ? 128 : 32}`);
    this.#inside = insideRules(ofHost).map(({ prefix }) => prefix);
  }

  #weftNetworks({ networks }: Service): (Network & Lists)[] {
    return networks.flatMap((name) => this.#networks.get(name) ?? []).filter(({ driver }) => driver === "weft");
  }

  /** The project's services that have a list, or whose networks have one. */
  get restricted(): Service[] {
    const hasList = (one: Lists): boolean => DIRECTIONS.some((direction) => direction in one);
    return [...this.#lists].flatMap(([service, lists]) => ([lists, ...this.#weftNetworks(service)].some(hasList) ? service : []));
  }

  /** Says which lists and entries would have no effect. */
  warnings(): string[] {
    const known = this.#project.layout.services.flatMap((one) => [...namesOf(one), ...Object.keys(one.extraHosts)]);
    const names = new Set([DOOR, ...known].map((name) => name.toLowerCase()));
    const isUnknown = (name: string): boolean => (!name.includes(".") || isComposeName(name)) && !names.has(name);
    return this.restricted.flatMap((service) => {
      const { name, sharesWith } = service;
      if (sharesWith !== "") return `a list can't restrict ${name}, because it uses the network of ${sharesWith}: put it on that service`;
      if (this.#weftNetworks(service).length === 0)
        return `a list can't restrict ${name}, because it isn't on a Weft network: set \`driver: weft\` for one of its networks`;
      return DIRECTIONS.flatMap((direction) =>
        (this.#lists.get(service)![direction] ?? []).flatMap((one) =>
          one.kind === "name" && !one.below && isUnknown(one.name)
            ? `weft.${direction} of ${name} has ${one.name}, but no container on the project's networks has this name`
            : [],
        ),
      );
    });
  }

  /** The list that refuses the connection: "weft.egress of shop/app". Null: none does. */
  refusal(flow: Flow): string | null {
    return this.#refusalAt("egress", flow.client, flow.server, flow) ?? this.#refusalAt("ingress", flow.server, flow.client, flow);
  }

  #refusalAt(direction: Direction, end: End, peer: End, flow: Flow): string | null {
    const service = this.#project.serviceAt(end);
    const lists = service && this.#lists.get(service);
    if (service === undefined || lists === undefined || (direction === "ingress" && peer.kind === "host")) return null;
    const shared = this.#project.serviceAt(peer)?.networks.filter((name) => service.networks.includes(name)) ?? [];
    const own = this.#weftNetworks(service);
    const carrying = own.filter(({ name, internal }) => (shared.length > 0 ? shared.includes(name) : peer.kind === "service" || !internal));
    // Without any Weft network, there is a warning, and the user wants to know what the list would do.
    if (shared.length > 0 && carrying.length === 0 && own.length > 0) return null;
    const refuses = ({ [direction]: allowed }: Lists): boolean => {
      if (allowed === undefined || this.#allows(withAzure(allowed, direction), service, peer, flow)) return false;
      if (direction === "egress" || peer.kind !== "internet" || !this.#hasPublicPrefix(allowed, flow)) return true;
      const clients = `the public clients of ${service.name} on port ${flow.row.port}`;
      this.undecided.add(`can't tell whether weft.ingress allows ${clients}, because the history doesn't keep their addresses`);
      return false;
    };
    if (refuses(lists)) return `weft.${direction} of ${service.name}`;
    const network = carrying.find(refuses);
    return network === undefined ? null : `weft.${direction} of network ${network.name}`;
  }

  #hasPublicPrefix(allowed: readonly Allowed[], { row }: Flow): boolean {
    const isPublic = (prefix: string): boolean => !this.#inside.some((inner) => containsPrefix(parsePrefix(inner), parsePrefix(prefix)));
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
    // The name only allows the lookup of a host's address (plan/dns-rebinding.ts).
    if (kind === "name" && row.hostAddress !== "")
      return mayAsk(all, name) && this.#allows(all, service, { kind: "address", name: row.hostAddress, isPublic: false }, flow);
    if (kind === "name") return isListed(allowed, { station: null, addresses: [], name }, port, this.#inside);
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
        isListed(allowed, { station: { names: this.#project.namesOfHost(service, address) }, addresses: [address] }, port, this.#inside),
      );
    const addresses = kind === "host" ? this.#project.layout.hostAddresses : [name];
    const given = [...addresses, ...(kind === "host" ? ["host-gateway"] : [])];
    const names = Object.keys(extraHosts).filter((one) => given.includes(extraHosts[one]!));
    return isListed(allowed, { station: { names }, addresses }, port, this.#inside);
  }
}

const namesOf = ({ name, aliases }: Service): string[] => [name, shortName(name), ...aliases];
