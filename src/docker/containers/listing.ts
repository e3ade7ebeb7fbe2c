// What Docker's list of running containers shows about those that aren't on Weft's networks.

import { someOf } from "../../base/text.ts";
import { LIMIT_OPTIONS } from "../../controller/views/engine-options.ts";
import { KNOWN_LABELS } from "../../controller/views/label-warnings.ts";
import { command, type Diagnostic, diagnostic, type Phrase, remedy, say } from "../../diagnostics/diagnostic.ts";
import { COMPOSE_LABELS, DOMAIN_LABEL, isOneOff } from "../../projects/labels.ts";
import { type Connected, endpointsOf, type Listed, nameOf, ownerOf } from "../mirror/answers.ts";
import type { DockerApi } from "../mirror/api.ts";
import type { DockerRecords } from "../records.ts";

export const labelsAmong = (labels: Listed["Labels"]): string[] => [...KNOWN_LABELS, ...LIMIT_OPTIONS].filter((key) => labels?.[key]);

const hasNetworks = ({ NetworkSettings }: Listed): boolean =>
  Object.keys(NetworkSettings?.Networks ?? {}).some((name) => !["bridge", "host", "none"].includes(name));

const listOptionsOf = (container: Connected): string[] =>
  LIMIT_OPTIONS.filter((key) => endpointsOf(container).some(({ DriverOpts }) => key in (DriverOpts ?? {})));

export class DockerListing {
  readonly #api: DockerApi;
  readonly #records: DockerRecords;
  #listed: readonly Listed[] = [];
  /** The ids of those that were on Weft's networks when they were listed. `docker compose down` may have removed these since. */
  #wereOnWeft: ReadonlySet<string> = new Set();
  /** The allowlists in the `driver_opts` of containers without a Weft network, by their ids. Docker's own drivers ignore them. */
  #ignored = new Map<string, readonly string[]>();
  /** The ids of the containers that are still in the namespace that their owner had before it restarted. */
  readonly #leftBehind = new Set<string>();
  /** Counts the requests, because an earlier one may be answered later. */
  #asked = 0;
  #answered = 0;

  constructor(api: DockerApi, records: DockerRecords) {
    [this.#api, this.#records] = [api, records];
  }

  /** Keeps the last list if Docker doesn't answer. */
  async read(): Promise<void> {
    const number = ++this.#asked;
    const listed = await this.#api.get<Listed[]>("/containers/json");
    if (number <= this.#answered) return;
    [this.#listed, this.#answered] = [listed, number];
    this.#wereOnWeft = new Set(listed.filter((one) => this.#isOnWeft(one)).map(({ Id }) => Id));
  }

  /**
   * Also asks for what the list leaves out: once for the options of each container without a Weft network, and each time for the start
   * times of those that share a namespace. Calls must not overlap.
   */
  async readWithOptions(): Promise<void> {
    await this.read();
    const ignored = new Map<string, readonly string[]>();
    for (const { Id } of this.#listed.filter((one) => !this.#isOnWeft(one) && hasNetworks(one))) {
      const keys = this.#ignored.get(Id) ?? (await this.#api.get<Connected>(`/containers/${Id}/json`).then(listOptionsOf, () => null));
      if (keys !== null) ignored.set(Id, keys);
    }
    this.#ignored = ignored;
    await this.#findLeftBehind();
  }

  /** Docker gives a container a new namespace at each start, and others can only join that of a running one. */
  async #findLeftBehind(): Promise<void> {
    for (const one of this.#listed) {
      const owner = this.#ownerOf(one);
      if (one.State !== "running" || owner === undefined || !this.#isOnWeft(owner)) continue;
      // The owner first, or a restart of both between the answers would count.
      const ownerMs = await this.#startedMs(owner);
      if ((await this.#startedMs(one)) < ownerMs) this.#leftBehind.add(one.Id);
      else this.#leftBehind.delete(one.Id);
    }
  }

  /** Call this when a container starts or ends, so that its warning doesn't last until the next list. */
  forget(container: string): void {
    this.#leftBehind.delete(container);
  }

  /** NaN: Docker doesn't tell. */
  async #startedMs({ Id }: Listed): Promise<number> {
    const answer = await this.#api.get<{ State?: { StartedAt?: string } }>(`/containers/${Id}/json`).catch(() => null);
    return Date.parse(answer?.State?.StartedAt ?? "");
  }

  #isOnWeft(container: Listed): boolean {
    return endpointsOf(container).some(({ NetworkID = "" }) => this.#records.network(NetworkID));
  }

  /** Call this when Docker has ended. */
  clear(): void {
    this.#listed = [];
    this.#leftBehind.clear();
  }

  #ownerOf(container: Listed): Listed | undefined {
    const owner = ownerOf(container);
    return owner === undefined ? undefined : this.#listed.find((one) => nameOf(one) === owner || one.Id.startsWith(owner));
  }

  /** The names of the containers that use this one's namespace. */
  sharersOf(container: string): string[] {
    return this.#listed.filter((one) => this.#ownerOf(one)?.Id === container).map(nameOf);
  }

  /** Whether the list must be kept current. A container with labels counts without a warning, too: its network may go after it. */
  get isNeeded(): boolean {
    return this.#listed.some(
      (one) => this.#ownerOf(one) !== undefined || labelsAmong(one.Labels).length > 0 || this.#ignored.get(one.Id)?.length,
    );
  }

  warnings(): Diagnostic[] {
    return [...this.#labelWarnings(), ...this.#sidecarWarnings()];
  }

  #sidecarWarnings(): Diagnostic[] {
    const sidecars = this.#listed.filter(({ Id }) => this.#leftBehind.has(Id));
    return this.#listed.flatMap((owner) => {
      const names = sidecars.flatMap((one) => (this.#ownerOf(one) === owner ? nameOf(one) : [])).sort();
      if (names.length === 0) return [];
      const warn = diagnostic("sidecar-disconnected", nameOf(owner));
      const who = names.length === 1 ? "container" : "containers";
      return warn`${who} ${someOf(names)} lost the network of container ${nameOf(owner)} when it restarted: ${remedy`run ${command(`docker restart ${names.join(" ")}`)}`}`;
    });
  }

  #labelWarnings(): Diagnostic[] {
    return this.#listed.flatMap((one) => {
      const labels = isOneOff({ labels: one.Labels ?? {} }) ? [] : labelsAmong(one.Labels);
      const options = this.#ignored.get(one.Id) ?? [];
      if (labels.length + options.length === 0 || this.#wereOnWeft.has(one.Id) || this.#isOnWeft(one)) return [];
      const warn = diagnostic("labels-without-network", nameOf(one));
      const why = whyElsewhere(one, this.#ownerOf(one));
      const what = [...(labels.length > 0 ? ["labels"] : []), ...(options.length > 0 ? ["driver_opts"] : [])].join(" and ");
      return warn`the ${what} of container ${nameOf(one)} (${[...labels, ...options].join(", ")}) have no effect, because ${why}`;
    });
  }
}

/** `up` alone keeps an existing network, whatever its driver in the file, or recreates it and loses the names of services. */
const RECREATE = say`, then run ${command("docker compose down")} and ${command("docker compose up -d")}`;

/** Compose refuses `networks` beside a `network_mode`. `owner`: the container whose namespace it uses. */
function whyElsewhere({ HostConfig, Labels }: Listed, owner: Listed | undefined): Phrase {
  if (owner !== undefined) return say`it uses the network of container ${nameOf(owner)}: ${remedy`move the labels there`}`;
  const mode = HostConfig?.NetworkMode ?? "";
  const isOfCompose = COMPOSE_LABELS.every((key) => Labels?.[key]);
  const apply = isOfCompose ? RECREATE : "";
  const move = !isOfCompose
    ? say`run it with --network NAME, after ${command("docker network create -d weft NAME")}`
    : ["host", "bridge", "none"].includes(mode)
      ? "replace its network_mode with a network that has `driver: weft`"
      : "set `driver: weft` for one of its networks";
  if (mode === "host" && Labels?.[DOMAIN_LABEL])
    return say`it uses the host's network: ${remedy`remove ${DOMAIN_LABEL} and run ${command("weft service create --domain DOMAIN,to=host:PORT NAME")}, or ${move}${apply}`}`;
  return say`${mode === "host" ? "it uses the host's network" : "it isn't on a Weft network"}: ${remedy`${move}${apply}`}`;
}
