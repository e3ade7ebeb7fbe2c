// Keeps a Docker network for each Weft network with the label `weft.docker`, on every host that has Docker.
//
//   missing                              it is created, and stopped containers that remember an earlier one are connected to it
//   leads to the same Weft network       nothing to do, whoever has created it
//   created here for an earlier one      it leads to the successor with that name and those subnets, as after a cluster was replaced
//   another network has the name         a warning
//   created here, but no longer wanted   it is removed
//
// Docker calls the plugin for each of these requests, so they must never be made while Docker waits for an answer.
import { alreadyExists, WeftError } from "../../base/errors.ts";
import { exclusive, KeyedLocks } from "../../controller/state/locks.ts";
import { NETWORK_OPTION } from "../../controller/views/engine-options.ts";
import { command, type Diagnostic, diagnostic, type Phrase, remedy, say } from "../../diagnostics/diagnostic.ts";
import { isIpv6 } from "../../net/text.ts";
import type { Id, NetworkRecord } from "../../records/records.ts";
import { isSharedWithDocker } from "../../records/roles.ts";
import type { DockerContext } from "../host.ts";
import type { Connected, NetworkAnswer } from "../mirror/answers.ts";
import { DockerRefusal } from "../mirror/api.ts";

/** On Docker's network, with the id of Weft's. */
export const CREATED_LABEL = "weft.created-for";

/** Reports whether Docker's network is as Weft would create it for this one. */
function fits({ IPAM, Internal = false }: NetworkAnswer, { ipam, internal }: NetworkRecord): boolean {
  const subnets = (IPAM?.Config ?? []).map(({ Subnet }) => Subnet);
  const wanted = [false, true].flatMap((family) => ipam.find(({ subnet }) => isIpv6(subnet) === family)?.subnet ?? []);
  return Internal === internal && subnets.length === wanted.length && wanted.every((subnet) => subnets.includes(subnet));
}

export class SharedNetworks {
  readonly #options: DockerContext;
  readonly #locks = new KeyedLocks();
  /** By the id of the Weft network. */
  warnings: ReadonlyMap<Id, Diagnostic> = new Map();
  #compared = "";

  constructor(options: DockerContext) {
    this.#options = options;
  }

  get #wanted(): NetworkRecord[] {
    return this.#options.host.networks.list().filter(isSharedWithDocker);
  }

  /** Whether other networks are wanted than at the last comparison, as after a change on another host. */
  get isBehind(): boolean {
    return this.#wanted.map(({ id }) => id).join() !== this.#compared;
  }

  /** Docker's refusals become warnings. Rejects if Docker doesn't answer. */
  compare(): Promise<void> {
    return this.#locks.run([exclusive("networks")], async () => {
      const { docker, records } = this.#options;
      const warnings = new Map<Id, Diagnostic>();
      const attempt = (id: Id, name: string, what: string, work: Promise<unknown>, advice: Phrase = []): Promise<unknown> =>
        work.catch((error: Error) => {
          if (!(error instanceof DockerRefusal || error instanceof WeftError)) throw error;
          // Docker puts "remote:" before the errors of its plugins.
          const reason = error instanceof WeftError ? error : error.message.replace(/^remote: /, "");
          if (!warnings.has(id)) warnings.set(id, diagnostic("docker-network-conflict", name)`${what}: ${reason}${advice}`);
        });
      this.#compared = this.#wanted.map(({ id }) => id).join();
      if (records.created.size + this.#wanted.length > 0 && docker.isRunning) {
        let listed = (await docker.read()).networks;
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
          const removal = docker.api.send("DELETE", `/networks/${Id}`).then(() => (listed = listed.filter((other) => other.Id !== Id)));
          const stop = successor === undefined ? "stop its containers" : "stop its containers, and start them when Weft has recreated it";
          const why = successor === undefined ? "whose Weft network is gone" : "whose Weft network now has other subnets or options";
          await attempt(owner, Name, `cannot remove Docker's network ${Name}, ${why}`, removal, say`. ${remedy`To continue, ${stop}`}`);
        }
        for (const network of wanted)
          await attempt(network.id, network.name, `Docker can't use network ${network.name}`, this.#keep(network, listed));
        for (const [id, { name }] of [...records.created])
          if (!listed.some(({ Id }) => Id === id) && !wanted.some((one) => one.name === name)) await records.set("created/", id, null);
      }
      this.warnings = warnings;
    });
  }

  async #keep(network: NetworkRecord, listed: readonly NetworkAnswer[]): Promise<void> {
    const { records } = this.#options;
    const { name } = network;
    const present = listed.find(({ Name }) => Name === name);
    const record = present && records.network(present.Id);
    if (present !== undefined && record?.network !== network.id && record?.name !== name)
      throw alreadyExists(say`it has another network with this name: ${remedy`remove that with ${command(`docker network rm ${name}`)}`}`);
    const id = present?.Id ?? (await this.#create(network));
    if ((present === undefined || present.Labels?.[CREATED_LABEL]) && !records.created.has(id)) await records.set("created/", id, { name });
    const earlier = [...records.created].flatMap(([other, one]) => (one.name === name && other !== id ? other : []));
    if (earlier.length === 0) return;
    await this.#reconnect(name, id, earlier);
    for (const other of earlier) await records.set("created/", other, null);
  }

  /** With its subnets named, because Docker chooses none that the host has a route to. Returns Docker's id. */
  async #create({ id, name, ipam, internal }: NetworkRecord): Promise<string> {
    const { docker, driver, log } = this.#options;
    const [ipv4, ipv6] = [false, true].map((family) => ipam.find(({ subnet }) => isIpv6(subnet) === family));
    const Options = { [NETWORK_OPTION]: name };
    const answer = await docker.api.send("POST", "/networks/create", {
      ...{ Name: name, CheckDuplicate: true, Driver: driver, Internal: internal, Options, Labels: { [CREATED_LABEL]: id } },
      ...{ EnableIPv4: ipv4 !== undefined, EnableIPv6: ipv6 !== undefined },
      IPAM: { Driver: driver, Options, Config: [ipv4, ipv6].flatMap((one) => (one === undefined ? [] : { Subnet: one.subnet })) },
    });
    log.info({ network: name }, "created a network in Docker");
    return (JSON.parse(answer) as { Id: string }).Id;
  }

  /** `docker network prune` removes a network that only has stopped containers. These remember its id, and could never start again. */
  async #reconnect(name: string, id: string, earlier: readonly string[]): Promise<void> {
    const { docker } = this.#options;
    const isLeft = ({ NetworkSettings }: Connected): boolean => earlier.includes(NetworkSettings?.Networks?.[name]?.NetworkID ?? "");
    for (const { Id: Container } of (await docker.current()).containers.filter(isLeft)) {
      // The list leaves out the aliases.
      const { NetworkSettings } = (await docker.inspect(Container)) ?? {};
      const { Aliases, Links, IPAMConfig, DriverOpts, GwPriority } = NetworkSettings?.Networks?.[name] ?? {};
      await docker.api.send("POST", `/networks/${name}/disconnect`, { Container, Force: true });
      await docker.api.send("POST", `/networks/${id}/connect`, {
        Container,
        EndpointConfig: { Aliases, Links, IPAMConfig, DriverOpts, GwPriority },
      });
    }
  }
}
