// Who talks, in the user's terms. The replicas of a service are one party, and so are all clients on the internet.
import type { HistoryRow__Output } from "../api/generated/weft/v1/HistoryRow.ts";
import type { End, Traffic } from "./traffic.ts";

export interface Party {
  /** Unique: "shop/web", "api.github.com", "internet". */
  readonly name: string;
  /** That of its ends, or: server, internet, host, or client for a private address. */
  readonly kind: string;
  /** Its Compose project, or else its network. Empty: it is outside. */
  readonly project: string;
  /** Within its project: "web". For a server, its domain. */
  readonly label: string;
  /** It is a server, but one of the user's own sites. Its label is its whole name. */
  readonly isOwnSite?: true;
  /** None: only the history knows it. */
  readonly ends: End[];
}

export const FRONT_DOOR = "front door";
const PRIVATE = /^(10|127|192\.168|172\.(1[6-9]|2\d|3[01])|169\.254|100\.(6[4-9]|[7-9]\d|1[01]\d|12[0-7])|0)\.|^(f[c-f]..:|::1?$)/;

/** Reports whether it is a server without a name. */
export const isAddress = ({ kind, name }: Party): boolean => kind === "server" && /^[\d.]+$|:/.test(name);
export const isPublicAddress = (party: Party): boolean => isAddress(party) && !PRIVATE.test(party.name);

/** "api-7d9f8b6c5-x2k4q" -> "api": the common part of pods' names. Kubernetes' suffixes have no vowels. */
const stemOf = (name: string): string =>
  name.replace(/(-[bcdf24-9][b-df-hj-np-tv-xz24-9]{7,9})?-[b-df-hj-np-tv-xz24-9]{5}$|-\d+$/, "") || name;

/** The name that users know for the network on which the end has its address. */
export const networkOf = (end: End): string =>
  end.homeNetworkDisplayName || end.homeNetworkName || end.networkDisplayName || end.networkName;

/** One end for each of its containers or sandboxes. */
export const membersOf = ({ ends }: Party): End[] => [
  ...new Map(ends.filter(({ kind }) => kind !== "service").map((end) => [`${end.host} ${end.id}`, end])).values(),
];

/** Reports whether it uses the network of another container, and with that its allowlists. */
export const isSidecar = ({ ends }: Party): boolean =>
  ends.some(({ observed, address, networkId }) => observed && address === "" && networkId !== "host");

/** "weft.egress" and "weft.ingress", if it has them, and whether they are only audited. */
export const allowlistsOf = ({ ends }: Party): { readonly lists: string[]; readonly isAudited: boolean } => ({
  lists: [...new Set(ends.flatMap(({ allowlists }) => allowlists))].sort(),
  isAudited: ends.some(({ audited }) => audited),
});

export class Parties {
  readonly all = new Map<string, Party>();
  readonly #traffic: Traffic;
  readonly #byEnd = new Map<number, Party>();
  /** By the names of sandboxes and services, which the history has outside of Compose. */
  readonly #byOwnName = new Map<string, Party>();
  /** The front door's domains, and the names that have led to the host itself. A wildcard may also cover other people's servers. */
  readonly #ownSites: ReadonlySet<string>;

  constructor(traffic: Traffic) {
    this.#traffic = traffic;
    this.#ownSites = new Set([
      ...(traffic.door?.domains ?? []).map(({ text }) => text.split("/")[0]!),
      ...(traffic.history?.rows ?? []).flatMap(({ peer, hostAddress }) => (hostAddress ? peer : [])),
    ]);
    const byId = new Map<string, Party>();
    // Members come before their service, so that it gets their kind and place.
    const own = [...traffic.ends.values()].filter(({ kind }) => !["outside", "gateway", "host"].includes(kind));
    for (const end of own.sort((a, b) => Number(a.kind === "service") - Number(b.kind === "service"))) {
      const known = byId.get(`${end.host} ${end.id}`) ?? (end.kind === "service" ? this.#byOwnName.get(end.name) : undefined);
      const party = known ?? this.#inProject(end.kind, ...this.#placeOf(end));
      party.ends.push(end);
      byId.set(`${end.host} ${end.id}`, party);
      this.#byEnd.set(end.number, party);
      for (const name of [end.name, ...end.services]) if (end.host === "" || !this.#byOwnName.has(name)) this.#byOwnName.set(name, party);
    }
  }

  #placeOf(end: End): [project: string, label: string] {
    const { kind, name, project, composeService, services } = end;
    const { door } = this.#traffic;
    if (composeService !== "") return [project, composeService.slice(project.length + 1)];
    const label = services[0] ?? (kind === "pod" ? stemOf(name) : name);
    return door && [door.service, `host-${door.service}`].includes(label)
      ? [FRONT_DOOR, door.service]
      : [networkOf(end) || "no network", label];
  }

  #inProject(kind: string, project: string, label: string): Party {
    return this.#named(project === FRONT_DOOR ? project : `${project}/${label}`, kind, project, label);
  }

  #named(name: string, kind: string, project = "", label = name): Party {
    if (!this.all.has(name)) this.all.set(name, { name, kind, project, label, ends: [] });
    return this.all.get(name)!;
  }

  #server(name: string): Party {
    if (this.#ownSites.has(name) && !this.all.has(name))
      this.all.set(name, { name, kind: "server", project: "", label: name, isOwnSite: true, ends: [] });
    return this.#named(name, "server", "", this.#traffic.domainOf.get(name));
  }

  host(name = ""): Party {
    const { host, isCluster } = this.#traffic;
    return this.#named(name !== "" || isCluster ? `host ${name || host}` : "this host", "host");
  }

  /** "shop/web", or the name of a container or of one of Weft's services. */
  service(name: string): Party {
    const [, project = "stopped containers", label = name] = /^([\w-]+)\/([\w.-]+)$/.exec(name) ?? [];
    return this.all.get(name) ?? this.#byOwnName.get(name) ?? this.#inProject("container", project, label);
  }

  /** Undefined: the end is gone. */
  at(number: number, isClient: boolean): Party | undefined {
    const end = this.#traffic.ends.get(number);
    if (end === undefined || this.#byEnd.has(number)) return this.#byEnd.get(number);
    const { kind, name, address } = end;
    if (kind !== "outside") return this.host(kind === "host" ? name : end.host);
    if (name.includes("/")) return this.service(name);
    if (!isClient) return this.#server(name.split(", ")[0] || address);
    return address === "" || PRIVATE.test(address) ? this.#named(address || name, "client") : this.#named("internet", "internet");
  }

  /** The client and the server of a row. */
  ofRow({ service, direction, peerKind, peer }: HistoryRow__Output): [Party, Party] {
    const own = this.service(service);
    const known = peerKind === "service" ? this.service(peer) : peerKind === "host" ? this.host() : undefined;
    if (direction === "out") return [own, known ?? this.#server(peer || "other servers")];
    return [known ?? (peerKind === "internet" ? this.#named(peerKind, peerKind) : this.#named(peer || "other clients", "client")), own];
  }

  /** The same party as in an earlier reading. Undefined: it has stopped. */
  again({ name, kind, project, label }: Party): Party | undefined {
    if (kind === "server" && this.#ownSites.has(name)) return this.#server(name);
    return project === "" ? this.#named(name, kind, project, label) : this.all.get(name);
  }
}
