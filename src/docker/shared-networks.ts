// Keeps a Docker network for each Weft network with the label `weft.docker`, on every host that has Docker.
//
//   missing                              it is created, and stopped containers that remember an earlier one are connected to it
//   leads to the same Weft network       nothing to do, whoever has created it
//   created here for an earlier one      it leads to the successor with that name and those subnets, as after a cluster was replaced
//   another network has the name         a warning
//   created here, but no longer wanted   it is removed
//
// Docker calls the plugin for each of these requests, so they must never be made while Docker waits for an answer.
import type { Logger } from "../base/log.ts";
import { exclusive, KeyedLocks } from "../controller/state/locks.ts";
import { NETWORK_OPTION } from "../controller/views/engine-words.ts";
import { isIpv6 } from "../net/text.ts";
import type { Id, NetworkRecord } from "../records/records.ts";
import { isSharedWithDocker } from "../records/roles.ts";
import { type DockerApi, DockerRefusal } from "./api.ts";
import type { DockerHost } from "./host.ts";
import type { DockerRecords } from "./records.ts";

/** On Docker's network, with the id of Weft's. */
export const CREATED_LABEL = "weft.created-for";

export interface ListedNetwork {
  readonly Id: string;
  readonly Name: string;
  readonly Driver: string;
  readonly Internal?: boolean;
  readonly Labels?: Readonly<Record<string, string>> | null;
  readonly IPAM?: { readonly Config?: readonly { readonly Subnet?: string }[] | null } | null;
}

interface EndpointSettings {
  readonly NetworkID?: string;
  readonly Aliases?: readonly string[] | null;
  readonly Links?: readonly string[] | null;
  readonly IPAMConfig?: object | null;
  readonly DriverOpts?: object | null;
  readonly GwPriority?: number;
}

interface ListedContainer {
  readonly Id: string;
  readonly NetworkSettings?: { readonly Networks?: Readonly<Record<string, EndpointSettings>> | null } | null;
}

export interface SharedNetworksOptions {
  readonly api: DockerApi;
  readonly host: Pick<DockerHost, "networks">;
  readonly records: DockerRecords;
  readonly log: Logger;
  /** The name by which Docker knows the plugin. */
  readonly driver: string;
  isDockerRunning(): boolean;
}

/** Reports whether Docker's network is as Weft would create it for this one. */
function fits({ IPAM, Internal = false }: ListedNetwork, { ipam, internal }: NetworkRecord): boolean {
  const subnets = (IPAM?.Config ?? []).map(({ Subnet }) => Subnet);
  const wanted = [false, true].flatMap((family) => ipam.find(({ subnet }) => isIpv6(subnet) === family)?.subnet ?? []);
  return Internal === internal && subnets.length === wanted.length && wanted.every((subnet) => subnets.includes(subnet));
}

export class SharedNetworks {
  readonly #options: SharedNetworksOptions;
  readonly #locks = new KeyedLocks();
  /** By the id of the Weft network. */
  #warnings = new Map<Id, string>();
  #compared = "";

  constructor(options: SharedNetworksOptions) {
    this.#options = options;
  }

  /** Whether there is anything to keep or remove. */
  get #isInUse(): boolean {
    return this.#options.records.created.size > 0 || this.#wanted.length > 0;
  }

  get #wanted(): NetworkRecord[] {
    return this.#options.host.networks.list().filter(isSharedWithDocker);
  }

  /** Whether other networks are wanted than at the last comparison, as after a change on another host. */
  get isBehind(): boolean {
    return this.#wanted.map(({ id }) => id).join() !== this.#compared;
  }

  get warnings(): ReadonlyMap<Id, string> {
    return this.#warnings;
  }

  /** Docker's refusals become warnings. Rejects if Docker doesn't answer. */
  compare(): Promise<void> {
    return this.#locks.run([exclusive("networks")], async () => {
      const { api, records, isDockerRunning, log } = this.#options;
      const warnings = new Map<Id, string>();
      const attempt = (id: Id, what: string, work: Promise<unknown>, remedy = ""): Promise<unknown> =>
        work.catch((error: Error) => {
          if (!(error instanceof DockerRefusal)) throw error;
          // Docker puts "remote:" before the errors of its plugins.
          if (!warnings.has(id)) warnings.set(id, `${what}: ${error.message.replace(/^remote: /, "")}${remedy}`);
          if (this.#warnings.get(id) !== warnings.get(id)) log.warn({ reason: error.message }, what);
        });
      this.#compared = this.#wanted.map(({ id }) => id).join();
      if (this.#isInUse && isDockerRunning()) {
        let listed = await api.get<ListedNetwork[]>("/networks");
        const wanted = this.#wanted;
        for (const one of listed) {
          const { Id, Name, Labels, Driver } = one;
          const owner = Driver === this.#options.driver ? Labels?.[CREATED_LABEL] : undefined;
          if (owner === undefined || wanted.some(({ id }) => id === owner)) continue;
          const successor = wanted.find(({ name }) => name === Name);
          const record = records.network(Id);
          if (successor !== undefined && record !== undefined && fits(one, successor)) {
            if (record.network !== successor.id) await records.setNetwork(Id, { ...record, network: successor.id });
            continue;
          }
          const removal = api.send("DELETE", `/networks/${Id}`).then(() => (listed = listed.filter((other) => other.Id !== Id)));
          const remedy = successor === undefined ? "stop its containers" : "stop its containers, and start them when Weft has recreated it";
          const why = successor === undefined ? "whose Weft network is gone" : "whose Weft network now has other subnets or options";
          await attempt(owner, `cannot remove Docker's network ${Name}, ${why}`, removal, `. To continue, ${remedy}`);
        }
        for (const network of wanted) await attempt(network.id, `Docker can't use network ${network.name}`, this.#keep(network, listed));
        for (const [id, name] of [...records.created])
          if (!listed.some(({ Id }) => Id === id) && !wanted.some((one) => one.name === name)) await records.setCreated(id, null);
      }
      this.#warnings = warnings;
    });
  }

  async #keep(network: NetworkRecord, listed: readonly ListedNetwork[]): Promise<void> {
    const { records } = this.#options;
    const { name } = network;
    const present = listed.find(({ Name }) => Name === name);
    const record = present && records.network(present.Id);
    if (present !== undefined && record?.network !== network.id && record?.name !== name)
      throw new DockerRefusal(`it has another network with this name: remove that with \`docker network rm ${name}\``, 409);
    const id = present?.Id ?? (await this.#create(network));
    if ((present === undefined || present.Labels?.[CREATED_LABEL]) && !records.created.has(id)) await records.setCreated(id, name);
    const earlier = [...records.created].flatMap(([other, itsName]) => (itsName === name && other !== id ? other : []));
    if (earlier.length === 0) return;
    await this.#reconnect(name, id, earlier);
    for (const other of earlier) await records.setCreated(other, null);
  }

  /** With its subnets named, because Docker chooses none that the host has a route to. Returns Docker's id. */
  async #create({ id, name, ipam, internal }: NetworkRecord): Promise<string> {
    const { api, driver, log } = this.#options;
    const [ipv4, ipv6] = [false, true].map((family) => ipam.find(({ subnet }) => isIpv6(subnet) === family));
    const Options = { [NETWORK_OPTION]: name };
    const answer = await api.send("POST", "/networks/create", {
      ...{ Name: name, CheckDuplicate: true, Driver: driver, Internal: internal, Options, Labels: { [CREATED_LABEL]: id } },
      ...{ EnableIPv4: ipv4 !== undefined, EnableIPv6: ipv6 !== undefined },
      IPAM: { Driver: driver, Options, Config: [ipv4, ipv6].flatMap((one) => (one === undefined ? [] : { Subnet: one.subnet })) },
    });
    log.info({ network: name }, "created a network in Docker");
    return (JSON.parse(answer) as { Id: string }).Id;
  }

  /** `docker network prune` removes a network that only has stopped containers. These remember its id, and could never start again. */
  async #reconnect(name: string, id: string, earlier: readonly string[]): Promise<void> {
    const { api } = this.#options;
    const isLeft = ({ NetworkSettings }: ListedContainer): boolean => earlier.includes(NetworkSettings?.Networks?.[name]?.NetworkID ?? "");
    for (const { Id: Container } of (await api.get<ListedContainer[]>("/containers/json?all=1")).filter(isLeft)) {
      // The list leaves out the aliases.
      const { NetworkSettings } = await api.get<ListedContainer>(`/containers/${Container}/json`);
      const { Aliases, Links, IPAMConfig, DriverOpts, GwPriority } = NetworkSettings?.Networks?.[name] ?? {};
      await api.send("POST", `/networks/${name}/disconnect`, { Container, Force: true });
      await api.send("POST", `/networks/${id}/connect`, {
        Container,
        EndpointConfig: { Aliases, Links, IPAMConfig, DriverOpts, GwPriority },
      });
    }
  }
}
