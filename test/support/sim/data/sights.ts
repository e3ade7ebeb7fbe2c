// What a user can see of project `shop` on one host: Docker's containers, DNS answers, backends, `weft project ls` and `weft status`.
import { type Shown, shown } from "../../diagnostics.ts";
import type { DataStory, Machine } from "../data-stories.ts";

/** As `docker ps --all` shows it. */
export interface Container {
  readonly isRunning: boolean;
  readonly labels: Readonly<Record<string, string>>;
}

export interface Site {
  readonly domain: string;
  readonly isRestricted: boolean;
  readonly isOfCluster: boolean;
  /** The hosts whose containers get the visitors that arrive here. */
  readonly backends: readonly string[];
}

export interface Sight {
  /** By their service. */
  readonly containers: ReadonlyMap<string, Container>;
  /** What Docker has for the project. The last two have `ipam: { driver: weft }`. */
  readonly network: "none" | "bridge" | "host-only" | "cluster";
  /** The hosts whose containers the names `db` and `app` lead to. Null: no container runs that could ask. */
  readonly db: readonly string[] | null;
  readonly app: readonly string[] | null;
  /** The hosts behind the VIP of the cluster's service for `db`, if its labels ask for one. */
  readonly vip: readonly string[];
  readonly sites: readonly Site[];
  /** Of `db`. Undefined: it has none. Empty: that host has left the cluster. */
  readonly owner: string | undefined;
  /** Of the cluster's project. Undefined: it has none. */
  readonly id: string | undefined;
  readonly messages: readonly Shown[];
  /** The codes of those that aren't notes. */
  readonly warnings: readonly string[];
}

function networkOf({ compose, on }: Machine): Sight["network"] {
  const driver = compose.driverOf("shop");
  if (driver === undefined || driver === "bridge") return driver ?? "none";
  return on.controller.networks.list().some(({ id, cluster }) => cluster && id === compose.networkOf("shop")) ? "cluster" : "host-only";
}

/** `reaches` reports whether packets get from this host to another. */
export function look(story: DataStory, host: string, reaches: (other: string) => boolean): Sight {
  const { controller } = story.at(host).on;
  const containers = story.at(host).compose.containersOf("shop");
  const client = containers.find(({ sandbox }) => sandbox !== null)?.name;
  const found = (name: string): string[] | null =>
    client === undefined
      ? null
      : story
          .finds(host, name, client)
          .split(" ")
          .filter((other) => story.has(other) && reaches(other));
  const behind = (service: string): string[] =>
    controller.doors
      .addressesOfService(service)
      .flatMap(({ network, address }) => story.hostsAt(host, network.id, [address]))
      .filter(reaches);
  const sites = controller.doors.servicesWithDomains().flatMap(({ id, domains = [], cluster }) => {
    const backends = behind(id);
    return domains.map(({ name, from }): Site => ({ domain: name, isRestricted: from !== undefined, isOfCluster: cluster, backends }));
  });
  const ofDb = controller.doors.serviceNamed("shop-db");
  const project = controller.projects.list().find(({ name }) => name === "shop");
  return {
    containers: new Map(containers.map(({ service, sandbox, labels }) => [service, { isRunning: sandbox !== null, labels }])),
    network: networkOf(story.at(host)),
    db: found("db"),
    app: found("app"),
    vip: ofDb?.cluster ? behind(ofDb.id) : [],
    sites,
    owner: project?.owners.find(({ service }) => service === "db")?.host,
    id: project?.id || undefined,
    messages: story.diagnostics(host).map((one) => shown(one, "compose")),
    warnings: controller.warnings().map(({ code }) => code),
  };
}

export const runs = (sight: Sight | undefined, service: string): boolean => sight?.containers.get(service)?.isRunning === true;

/** The names in the labels of its containers. */
export const domainsOf = (sight: Sight | undefined): string[] =>
  [...(sight?.containers.values() ?? [])].flatMap(({ labels }) => labels["weft.domain"]?.split(",")[0] ?? []);

export const hasCode = ({ messages }: Sight, ...codes: string[]): boolean => messages.some(({ code }) => codes.includes(code));
