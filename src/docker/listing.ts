// What Docker's list of running containers shows about those that aren't on Weft's networks.
import { COMPOSE_LABELS, DOMAIN_LABEL, ONE_OFF_LABEL, OPTION_LABELS, SERVICE_LABEL } from "../projects/labels.ts";
import { SETTING_LABELS } from "../records/settings.ts";
import type { DockerApi } from "./api.ts";
import type { DockerRecords } from "./records.ts";

const LABELS: readonly string[] = [DOMAIN_LABEL, SERVICE_LABEL, ...OPTION_LABELS, ...SETTING_LABELS];

interface Listed {
  readonly Id: string;
  readonly Names?: readonly string[] | null;
  readonly Labels?: Readonly<Record<string, string>> | null;
  readonly HostConfig?: { readonly NetworkMode?: string };
  readonly NetworkSettings?: { readonly Networks?: Readonly<Record<string, { readonly NetworkID?: string }>> | null } | null;
}

/** Links add names such as "/app/db". */
const nameOf = ({ Id, Names }: Listed): string => Names?.find((name) => name.lastIndexOf("/") === 0)?.slice(1) ?? Id;

export const labelsAmong = (labels: Listed["Labels"]): string[] => LABELS.filter((key) => labels?.[key]);

export class DockerListing {
  readonly #api: DockerApi;
  readonly #records: DockerRecords;
  #listed: readonly Listed[] = [];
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
    if (number > this.#answered) [this.#listed, this.#answered] = [listed, number];
  }

  /** Call this when Docker has ended. */
  clear(): void {
    this.#listed = [];
  }

  /** The container whose namespace this one uses, as with Compose's `network_mode: service:vpn`. */
  #ownerOf({ HostConfig }: Listed): Listed | undefined {
    const [, owner] = /^container:(.+)$/.exec(HostConfig?.NetworkMode ?? "") ?? [];
    return owner === undefined ? undefined : this.#listed.find((one) => nameOf(one) === owner || one.Id.startsWith(owner));
  }

  /** The names of the containers that use this one's namespace. */
  sharersOf(container: string): string[] {
    return this.#listed.filter((one) => this.#ownerOf(one)?.Id === container).map(nameOf);
  }

  /** Whether the list must be kept current. A container with labels counts without a warning, too: its network may go after it. */
  get isNeeded(): boolean {
    return this.#listed.some((one) => this.#ownerOf(one) !== undefined || labelsAmong(one.Labels).length > 0);
  }

  warnings(): string[] {
    return this.#listed.flatMap((one) => {
      const labels = one.Labels?.[ONE_OFF_LABEL] === "True" ? [] : labelsAmong(one.Labels);
      const networks = Object.values(one.NetworkSettings?.Networks ?? {});
      if (labels.length === 0 || networks.some(({ NetworkID = "" }) => this.#records.network(NetworkID))) return [];
      const why = whyElsewhere(one, this.#ownerOf(one));
      return `the labels of container ${nameOf(one)} (${labels.join(", ")}) have no effect, because ${why}`;
    });
  }
}

const PROXY = "caddy reverse-proxy --from :80 --to host.docker.internal:PORT --header-up X-Forwarded-Proto:https";

/** `up` alone keeps an existing network, whatever its driver in the file, or recreates it and loses the names of services. */
const RECREATE = ", then run `docker compose down` and `docker compose up -d`";

/** Compose refuses `networks` beside a `network_mode`. `owner`: the container whose namespace it uses. */
function whyElsewhere({ HostConfig, Labels }: Listed, owner: Listed | undefined): string {
  if (owner !== undefined) return `it uses the network of container ${nameOf(owner)}: move the labels there`;
  const mode = HostConfig?.NetworkMode ?? "";
  const isOfCompose = COMPOSE_LABELS.every((key) => Labels?.[key]);
  const apply = isOfCompose ? RECREATE : "";
  const replace = "replace its network_mode with a network that has `driver: weft`";
  if (mode === "host" && Labels?.[DOMAIN_LABEL])
    return `it uses the host's network: ${replace}, or move ${DOMAIN_LABEL}, without port=, to a second container on such a network, with the image caddy, \`extra_hosts: ["host.docker.internal:host-gateway"]\` and the command \`${PROXY}\`${apply}`;
  if (mode === "host") return `it uses the host's network: ${replace}${apply}`;
  const isByMode = ["bridge", "none"].includes(mode) && isOfCompose;
  return `it isn't on a Weft network: ${isByMode ? replace : "set `driver: weft` for one of its networks"}${apply}`;
}
