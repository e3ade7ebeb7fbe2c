// Decides what it means if Docker doesn't list one of Weft's networks. It may have removed it while Weft was down. Or it runs with other
// data: its disk wasn't mounted, `data-root` has a typo, userns-remap is on, or a backup was restored.
//
//   the installation of Weft's records     the network is removed
//   another one                            nothing changes, until that installation uses Weft. Its networks need the names and subnets then
//   Docker lists a removed network again   it is rebuilt, and gets its project's policies as after `docker compose down`
//
// A network that Weft has no trace of isn't rebuilt, because its policies would be missing.
import { SerialQueue } from "../../base/serial-queue.ts";
import { parseAddress } from "../../net/address.ts";
import { containsAddress, formatPrefix, parsePrefix } from "../../net/prefix.ts";
import { bareAddress, isIpv6 } from "../../net/text.ts";
import { type DockerContext, networkOf } from "../host.ts";
import type { NetworkAnswer } from "../mirror/answers.ts";
import type { Snapshot } from "../mirror/mirror.ts";
import { ENABLE_IPV4, ENABLE_IPV6, GENERIC, INTERNAL } from "../protocol/options.ts";
import type { DockerNetwork } from "../records.ts";
import type { DockerNetworks } from "./networks.ts";
import { isOfSwarm } from "./swarm.ts";

/** If there are more networks or containers, the oldest are forgotten. */
const REMEMBERED_MAX = 200;

export interface InstallationsOptions extends Pick<DockerContext, "host" | "records" | "log"> {
  readonly networks: Pick<DockerNetworks, "create">;
  /** Does what Docker's request DeleteNetwork does. */
  readonly remove: (id: string) => Promise<unknown>;
  /** Removes the placeholders of sleeping containers that the lists lack, because they keep their networks. */
  readonly vacate: (snapshot: Snapshot) => Promise<void>;
}

export class Installations {
  readonly #options: InstallationsOptions;
  /** What the running dockerd has removed. It still lists a network for a moment. */
  readonly deleted = new Set<string>();
  /** The networks that Weft has failed to rebuild. */
  readonly #tried = new Set<string>();
  readonly #queue = new SerialQueue();

  constructor(options: InstallationsOptions) {
    this.#options = options;
  }

  /** Call this before Docker creates a network. */
  async use(snapshot: Snapshot | null): Promise<void> {
    if (snapshot !== null && !this.#isHome(snapshot)) await this.#queue.run(() => this.#moveTo(snapshot));
  }

  /** `older`: records from well before the snapshot. Docker may be about to store a newer network that it doesn't list. */
  compare(snapshot: Snapshot, older: ReadonlyMap<string, DockerNetwork>): Promise<void> {
    return this.#queue.run(async () => {
      const { records, log } = this.#options;
      const returned = snapshot.networks.filter(({ Id }) => Id in records.installation.networks && !this.deleted.has(Id));
      const isUsed = returned.length > 0 || records.networks.size === 0 || snapshot.networks.some(({ Id }) => records.network(Id));
      if (isUsed) await this.#moveTo(snapshot, records.installation.id === null ? older : undefined);
      if (!this.#isHome(snapshot)) return;
      // Remove the newer networks first, so that the rebuilt ones inherit their policies.
      await this.#removeUnlisted(snapshot, returned.some(({ Id }) => !this.#tried.has(Id)) ? new Map(records.networks) : older);
      // Its containers can't start meanwhile, and `weft status` names them.
      for (const one of returned)
        await this.#rebuild(one).catch(({ message }: Error) =>
          log.warn({ network: one.Name, reason: message }, "cannot rebuild a network"),
        );
    });
  }

  /** Call this before Docker's request to remove a network. Never rejects, because that must also work on a full disk. */
  async deleting(id: string): Promise<void> {
    for (const one of this.deleted) if (this.deleted.size >= REMEMBERED_MAX) this.deleted.delete(one);
    this.deleted.add(id);
    await this.#queue.run(() => this.#remember(id)).catch(() => {});
  }

  #isHome({ installation }: Snapshot): boolean {
    return installation === this.#options.records.installation.id;
  }

  async #moveTo(snapshot: Snapshot, older = this.#options.records.networks): Promise<void> {
    const { records, vacate } = this.#options;
    if (this.#isHome(snapshot)) return;
    const networks = new Map(older);
    await vacate(snapshot);
    await this.#removeUnlisted(snapshot, networks);
    const containers = records.labelled.filter((id) => !snapshot.containers.some(({ Id }) => Id === id)).slice(-REMEMBERED_MAX);
    await records.changeInstallation({ id: snapshot.installation, containers });
  }

  async #removeUnlisted(snapshot: Snapshot, older: ReadonlyMap<string, DockerNetwork>): Promise<void> {
    const { records, remove } = this.#options;
    for (const [id, record] of older) {
      if (records.network(id) !== record || record.isRemoved || snapshot.networks.some(({ Id }) => Id === id)) continue;
      await this.#remember(id);
      await remove(id);
    }
  }

  /** Docker's list may lack the gateways. A swarm creates its networks again by itself. */
  async #remember(id: string): Promise<void> {
    const { host, records } = this.#options;
    const record = records.network(id);
    if (record === undefined || isOfSwarm(id)) return;
    const gateways = record.gateways ?? networkOf(host, record.network)?.ipam.flatMap(({ gateway }) => gateway ?? []) ?? [];
    const all = Object.entries({ ...records.installation.networks, [id]: record.isOwn ? { ...record, gateways } : record });
    await records.changeInstallation({ networks: Object.fromEntries(all.slice(-REMEMBERED_MAX)) });
  }

  async #rebuild({ Id, Name, IPAM, Options, Internal, EnableIPv4, EnableIPv6 }: NetworkAnswer): Promise<void> {
    const { host, records, networks, log } = this.#options;
    const { [Id]: record, ...others } = records.installation.networks;
    const left = records.network(Id);
    this.#tried.add(Id);
    if (left?.isOwn && left.isRemoved) await host.projects.reviveNetwork(left.network);
    if (left !== undefined || !record!.isOwn) await records.setNetwork(Id, { ...(left ?? record!), isRemoved: false });
    else {
      const pools = (IPAM?.Config ?? []).map(({ Subnet = "", AuxiliaryAddresses }) => ({
        Pool: formatPrefix(parsePrefix(Subnet)),
        Gateway: record!.gateways?.find((one) => containsAddress(parsePrefix(Subnet), parseAddress(bareAddress(one)))),
        AuxAddresses: AuxiliaryAddresses,
      }));
      await networks.create({
        NetworkID: Id,
        Options: { [GENERIC]: Options, [INTERNAL]: Internal, [ENABLE_IPV4]: EnableIPv4, [ENABLE_IPV6]: EnableIPv6 },
        IPv4Data: pools.filter(({ Pool }) => !isIpv6(Pool)),
        IPv6Data: pools.filter(({ Pool }) => isIpv6(Pool)),
      });
    }
    await records.changeInstallation({ networks: others });
    this.#tried.delete(Id);
    log.info({ network: Name }, "rebuilt a network that Docker lists again");
  }
}
