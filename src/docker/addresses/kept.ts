// Keeps the addresses of Docker's containers for their names (controller/state/reservations.ts).
//
//   RequestAddress   Docker 29 names the container, and requester.ts may find it. It gets its own address, any other a spare
//   Join             Docker's files name the container. Another container's address is refused, any other is kept for this name
//   Docker's list    shows which names are gone, and names the containers that were renamed or started by an earlier version
//
// Neither request depends on Docker's API or its files.
//
// Containers that start together get spares, of which other hosts only learn from a manager. Refusing them instead would leave them
// stopped, because Docker tries only once. So they run, and `weft status` asks for a restart of each, which brings its address back.
import { pause, systemTimers, type Timers } from "../../base/clock.ts";
import { addressInUse, unavailable, WeftError } from "../../base/errors.ts";
import type { ContainerAddress } from "../../controller/changes/endpoints/kept.ts";
import { keptForAnother } from "../../controller/changes/endpoints/reserved.ts";
import type { Family } from "../../controller/state/leases.ts";
import { familyOf } from "../../controller/state/reservations.ts";
import { command, type Diagnostic, diagnostic, remedy } from "../../diagnostics/diagnostic.ts";
import { NO_MANAGER, WRONG_ADDRESS } from "../../diagnostics/sentences.ts";
import { canonicalAddress, isSameAddress, parseAddress } from "../../net/address.ts";
import { containsAddress, parsePrefix } from "../../net/prefix.ts";
import { bareAddress } from "../../net/text.ts";
import type { NetworkRecord } from "../../records/records.ts";
import type { DockerContext, DockerHost } from "../host.ts";
import { endpointsOf, type Listed, nameOf } from "../mirror/answers.ts";
import type { ListedContainer } from "../mirror/files/identity.ts";
import type { DockerMirror } from "../mirror/mirror.ts";
import { Requesters } from "../mirror/requester.ts";
import type * as messages from "../protocol/messages.ts";
import type { DockerEndpoint } from "../records.ts";

const ENGINE = "docker";
const NAMING_VERSION = 29;
/** A request without an address is tried this often while no container joins. A retired address may be on its way to becoming a spare. */
const TRIES = 5;
const TRY_MS = 500;
/** For all tries. Docker gives up after 30 s. */
const TURN_MS = 18_000;

export interface KeptAddressesOptions extends Pick<DockerContext, "records"> {
  readonly host: Pick<DockerHost, "networks" | "engines">;
  readonly docker: Pick<DockerMirror, "inspect">;
  /** All of Docker's containers. Null: they are unknown. */
  readonly listed: () => readonly Listed[] | null;
  /** Both return null if Docker's files can't be read. */
  readonly files: { list(): readonly ListedContainer[] | null; nameIn(sandboxKey: string): string | null };
  readonly timers?: Timers;
}

export class KeptAddresses {
  readonly #options: KeptAddressesOptions;
  readonly #requesters: Requesters;
  /** The names that were guessed wrongly, until their containers join. */
  readonly #mistaken = new Set<string>();
  /** Whether Docker's last request has named its container. Null: there was none. */
  #isNaming: boolean | null = null;
  /** Aborted when the next container has joined. */
  #joined = new AbortController();

  constructor(options: KeptAddressesOptions) {
    const { docker, timers = systemTimers } = options;
    this.#options = options;
    this.#requesters = new Requesters(docker, timers);
  }

  /** Leases an address. `name`: the container's, if Docker has sent it. `free` leases any address of a network that isn't a cluster's. */
  async lease(network: string, family: Family, name: string | null, free: () => Promise<string>): Promise<string> {
    const { engines } = this.#options.host;
    this.#isNaming = name !== null;
    const kept = name === null ? this.#leaseUnnamed(network, family) : engines.leaseKept(network, family, { engine: ENGINE, name });
    const address = (await kept) ?? (await free());
    // Join refuses a container that is on the network already, and it must then keep the address that it has.
    const isAttached = engines.keptAddresses(network, ENGINE).some((one) => one.name === name && !one.isIdle && familyOf(one) === family);
    if (name !== null && (!isAttached || this.#isAssigned(network, address)))
      await engines.keepAddresses(network, { engine: ENGINE, name }, [{ address, isChosen: false }]);
    return address;
  }

  /** More containers may start together than there are spares. Each that joins retires its last address for the next one. */
  async #leaseUnnamed(network: string, family: Family): Promise<string | null> {
    const { host, timers = systemTimers } = this.#options;
    let isLate = false;
    const cancel = timers.after(TURN_MS, () => {
      isLate = true;
    });
    try {
      for (let vain = 0; ;) {
        const joined = this.#joined.signal;
        const name = await this.#guess(network, family);
        try {
          return await host.engines.leaseKept(network, family, name === null ? null : { engine: ENGINE, name });
        } catch (error) {
          const code = error instanceof WeftError ? error.code : null;
          // Without a manager, the claim has waited already.
          if (isLate || !(code === "RESOURCE_EXHAUSTED" || (code === "UNAVAILABLE" && joined.aborted))) throw error;
          const mayRetire = host.engines.keptAddresses(network, ENGINE).some(({ isIdle, isChosen }) => isIdle && !isChosen);
          if (!joined.aborted && (!mayRetire || vain++ >= TRIES)) throw error;
          await pause(timers, TRY_MS, joined);
          if (joined.aborted) vain = 0;
        }
      }
    } finally {
      cancel();
    }
  }

  async #guess(network: string, family: Family): Promise<string | null> {
    const { host, files } = this.#options;
    const kept = host.engines.keptAddresses(network, ENGINE).filter(({ address }) => familyOf({ address }) === family);
    const waiting = new Set(kept.flatMap(({ name, isIdle, isChosen }) => (isIdle && !isChosen && !this.#mistaken.has(name) ? name : [])));
    if (waiting.size === 0) return null;
    const attached = new Set(kept.flatMap(({ name, isIdle }) => (isIdle ? [] : name)));
    // `docker network connect` leaves no trace in the files of a running container before it has succeeded.
    const suspects = (files.list() ?? []).filter(
      ({ name, isRunning, networks }) => !attached.has(name) && (isRunning || this.#mayBeOn(network, networks)),
    );
    return await this.#requesters.find(network, suspects, (name) => waiting.has(name));
  }

  /** `networks`: Docker's ids. */
  #mayBeOn(network: string, networks: readonly string[]): boolean {
    return networks.some((id) => id === "" || this.#options.records.network(id)?.network === network);
  }

  /** Runs `attach`, which answers Docker's request, unless the endpoint has an address that is kept for another container. */
  async join({ EndpointID, SandboxKey }: messages.Message<typeof messages.join>, attach: () => Promise<object>): Promise<object> {
    const { host, records, files } = this.#options;
    const endpoint = records.endpoint(EndpointID);
    const network = this.#networkOf(endpoint);
    if (endpoint === undefined || network === undefined) return await attach();
    const isClaimed = host.engines.isClaimed(network);
    const leased = host.engines.leasedAddresses().filter((one) => one.network === network.id);
    const isLeased = (address: string): boolean => leased.some((one) => isSameAddress(one.address, address));
    // Docker's own IPAM chooses without regard to names. If it repeats the request, the endpoint has taken the lease.
    const isOfDocker = (address: string): boolean => !isLeased(address) && !this.#isAssigned(network.id, address);
    const addresses = this.#addressesOf(network, endpoint, isOfDocker);
    const name = isClaimed || addresses.some(({ isChosen }) => !isChosen) ? files.nameIn(SandboxKey) : null;
    if (name === null) return await attach();
    for (const one of isClaimed ? addresses : []) {
      this.#refuseKept(network, name, one);
      if (this.#needsSpare && !one.isChosen && host.engines.lacksManager()) this.#refuseNew(network, name, familyOf(one));
    }
    const answer = await attach();
    this.#mistaken.delete(name);
    await this.#keep(network.id, name, addresses);
    this.#joined.abort();
    this.#joined = new AbortController();
    void host.engines.reviewReservations();
    return answer;
  }

  #isAssigned(network: string, address: string): boolean {
    return this.#options.host.engines.keptAddresses(network, ENGINE).some((one) => one.address === address && !one.isChosen);
  }

  #refuseKept(network: NetworkRecord, name: string, address: ContainerAddress): void {
    const kept = this.#options.host.engines.keptFrom(network.id, { engine: ENGINE, name }, address);
    if (kept === null) return;
    if (address.isChosen) throw keptForAnother(kept, network.name);
    this.#mistaken.add(kept.owner!.name);
    throw addressInUse(
      `${WRONG_ADDRESS} ${kept.owner!.name}, whose address on network ${network.name} is ${bareAddress(kept.address)}, because Docker before version ${NAMING_VERSION} doesn't say which container it starts: try again`,
    );
  }

  /** A new container mustn't use up the spares with which the others start after a reboot. */
  #refuseNew({ id, name: network }: NetworkRecord, name: string, family: Family): void {
    const { engines } = this.#options.host;
    if (engines.keptAddresses(id, ENGINE).some((one) => one.name === name) || engines.hasSpareForAnother(id, family)) return;
    throw unavailable(
      `${NO_MANAGER}, and this host has no address left for new containers on network ${network}: start a manager. \`weft cluster status\` names them`,
    );
  }

  /** Some builds have no version number. */
  get #needsSpare(): boolean {
    return !(this.#isNaming ?? Number.parseInt(this.#options.records.version ?? "", 10) >= NAMING_VERSION);
  }

  #networkOf(endpoint: DockerEndpoint | undefined): NetworkRecord | undefined {
    const { host, records } = this.#options;
    const { network } = records.network(endpoint?.networkId ?? "") ?? {};
    return host.networks.list().find(({ id }) => id === network);
  }

  #addressesOf({ id, ipam }: NetworkRecord, { ipv4, ipv6 }: DockerEndpoint, isOfDocker: (address: string) => boolean): ContainerAddress[] {
    const subnets = ipam.map(({ subnet }) => parsePrefix(subnet));
    return [ipv4, ipv6].flatMap((text) => {
      const subnet = text === "" ? undefined : subnets.find((one) => containsAddress(one, parseAddress(text)));
      if (subnet === undefined) return [];
      const address = `${canonicalAddress(text)}/${subnet.length}`;
      return { address, isChosen: this.#options.records.isChosen(id, address) || isOfDocker(address) };
    });
  }

  async #keep(network: string, name: string, addresses: readonly ContainerAddress[]): Promise<void> {
    await this.#options.host.engines.keepAddresses(network, { engine: ENGINE, name }, addresses, this.#needsSpare);
  }

  /** Names the running containers whose new addresses other hosts don't know. */
  warnings(): Diagnostic[] {
    const { networks, engines } = this.#options.host;
    if (!engines.lacksManager()) return [];
    const kept = networks.list().flatMap(({ id }) => engines.keptAddresses(id, ENGINE));
    const moved = new Set(kept.flatMap(({ name, hasMoved, isIdle }) => (hasMoved && !isIdle ? name : [])));
    return [...moved].sort().map((name) => {
      const warn = diagnostic("container-address-changed", name);
      return warn`other hosts can't reach container ${name} until a manager answers, because it has a new address: ${remedy`to give it the old one, run ${command(`docker restart ${name}`)} while no other container is starting`}`;
    });
  }

  /** Compares the kept addresses with Docker's containers. Without their list, nothing changes. */
  async review(): Promise<void> {
    const { host, records } = this.#options;
    const isKeeping = host.networks.list().some(({ id }) => host.engines.keptAddresses(id, ENGINE).length > 0);
    if (!isKeeping && records.joined.length === 0) return;
    const listed = this.#options.listed();
    if (listed === null) return;
    for (const container of listed)
      for (const { NetworkID = "", EndpointID = "" } of endpointsOf(container))
        await this.#adopt(nameOf(container), NetworkID, records.endpoint(EndpointID));
    const networksOf = new Map(listed.map((one) => [nameOf(one), endpointsOf(one).map(({ NetworkID = "" }) => NetworkID)]));
    await host.engines.noteContainers((network, name) => this.#mayBeOn(network, networksOf.get(name) ?? []));
  }

  /** Keeps the addresses of a running container for its present name. */
  async #adopt(name: string, dockerNetwork: string, endpoint: DockerEndpoint | undefined): Promise<void> {
    const { host, records } = this.#options;
    const network = this.#networkOf(endpoint);
    if (!endpoint?.joined || network === undefined) return;
    const kept = host.engines.keptAddresses(network.id, ENGINE);
    const isOfDocker = (address: string): boolean =>
      kept.find((one) => one.address === address)?.isChosen ?? records.network(dockerNetwork)?.isOwn === true;
    const addresses = this.#addressesOf(network, endpoint, isOfDocker);
    const isWanted = host.engines.isClaimed(network) || addresses.some(({ isChosen }) => !isChosen);
    // After a reboot, Docker may list an endpoint that is gone.
    if (isWanted && addresses.every(({ address }) => host.engines.addressOwner(network.id, bareAddress(address)) !== null))
      await this.#keep(network.id, name, addresses);
  }
}
