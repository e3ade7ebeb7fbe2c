// Containers of CNI runtimes and of podman. Each is a sandbox in the namespace that its engine created, with one endpoint per interface.
// Nothing is known about them except the stored sandboxes.

import { alreadyExists, hasCode, ifFound, invalidArgument } from "../base/errors.ts";
import type { Logger } from "../base/log.ts";
import { SHORT_ID_DIGITS, shortId } from "../base/text.ts";
import type { ContainerKey } from "../controller/changes/containers/in-place.ts";
import type { CnmController } from "../controller/controller.ts";
import { exclusive, KeyedLocks } from "../controller/state/locks.ts";
import { NAME_BYTES_MAX } from "../controller/state/names.ts";
import type { AttachRequest, SandboxView } from "../controller/types.ts";
import type { PortSpec } from "../net/port-spec.ts";
import { isIpv6 } from "../net/text.ts";
import type { RateLimit } from "../netns/namespaces.ts";
import { listLabels } from "../policy/list-labels.ts";
import { SERVICE_LABEL, wantsService } from "../projects/labels.ts";
import type { Id, NetworkRecord, SandboxRecord } from "../records/records.ts";
import { isEgress, policyOf } from "../records/roles.ts";

export interface Attachment {
  readonly container: ContainerKey;
  readonly namespacePath: string;
  readonly interfaceName: string;
  readonly network: NetworkRecord;
  /** The engine's name for the network. */
  readonly cniNetwork: string;
  /** The name that others use for the container. Empty: derived from its id. */
  readonly name: string;
  readonly aliases: readonly string[];
  readonly hostname: string;
  readonly labels: Readonly<Record<string, string>>;
  /** Whether it gets more labels later, and is closed by policies until then. */
  readonly isUnnamed?: boolean;
  /** Without prefix length. Containers have one address per family, and more are refused. */
  readonly addresses: readonly string[];
  readonly mac: string;
  readonly publish: readonly PortSpec[];
  readonly limit: RateLimit;
  readonly dns: { readonly servers: readonly string[]; readonly search: readonly string[]; readonly options: readonly string[] };
}

export type AttachedEndpoint = SandboxView["endpoints"][number];

export interface Attached {
  readonly sandbox: SandboxRecord;
  readonly endpoints: readonly AttachedEndpoint[];
  /** The requested one. */
  readonly own: AttachedEndpoint;
}

export const NO_LIMIT: RateLimit = { incoming: null, outgoing: null };

/** Leaves room for the id, which is appended if the name is in use. */
const NAME_MAX = NAME_BYTES_MAX - SHORT_ID_DIGITS - 1;
const HOSTNAME_MAX = 63;

export class Containers {
  readonly #host: CnmController["containers"];
  readonly #log: Logger;
  readonly #created: (sandbox: SandboxRecord) => void;
  readonly #getsLabels: (wanted: Attachment) => boolean;
  /** An engine that gives up may ask to remove a container that is still starting. */
  readonly #locks = new KeyedLocks();

  /**
   * `created` is called for each new sandbox, before it joins a service. `getsLabels` reports whether it then asks for the container's
   * labels, which may restrict its ports.
   */
  constructor(
    host: CnmController["containers"],
    log: Logger,
    created: (sandbox: SandboxRecord) => void = () => {},
    getsLabels: (wanted: Attachment) => boolean = () => false,
  ) {
    this.#created = created;
    this.#getsLabels = getsLabels;
    this.#host = host;
    this.#log = log;
  }

  /** `isRepeated`: the engine got no answer to the same request, which may have been carried out. */
  async attach(wanted: Attachment, isRepeated: boolean): Promise<Attached> {
    const { container, interfaceName, namespacePath } = wanted;
    // Ended containers may still have the name, the ports or the namespace.
    await this.removeEnded();
    return await this.#inTurn(container, async () => {
      let known = this.#host.find(container);
      if (known !== undefined && (known.sandbox.namespacePath !== namespacePath || this.#host.isGone(known.sandbox))) {
        // It was started again, but its end wasn't reported.
        await this.#remove(known.sandbox.id);
        known = undefined;
      }
      const present = known && attached(known, interfaceName);
      if (present !== undefined) {
        if (isRepeated) return await this.#limited(present, wanted);
        throw alreadyExists(
          `container ${shortId(container.id)} already has an interface ${interfaceName}: delete it first, or use another name`,
        );
      }
      try {
        const view = known === undefined ? await this.#create(wanted) : await this.#connect(known, wanted);
        // Some CNI runtimes pass labels, which then restrict the container before its program starts.
        if (listLabels({ labels: wanted.labels }).length > 0) await this.#host.applyListLabels(view.sandbox.id);
        if (known === undefined) this.#created(view.sandbox);
        await (wantsService(view.sandbox) ? this.#host.applyDomainLabel(view.sandbox.id) : this.#enlist(view.sandbox));
        return await this.#limited(attached(view, interfaceName)!, wanted);
      } catch (error) {
        throw explained(error, wanted);
      }
    });
  }

  /** A container without its requested limits would take capacity from others, so it isn't started. */
  async #limited(done: Attached, { container, interfaceName, limit }: Attachment): Promise<Attached> {
    if (limit.incoming === null && limit.outgoing === null) return done;
    try {
      await this.#host.limitRate(done.sandbox, limit);
      return done;
    } catch (error) {
      await this.#detach(container, interfaceName);
      throw error;
    }
  }

  async #create(wanted: Attachment): Promise<SandboxView> {
    const { namespacePath, publish, hostname, labels, dns, isUnnamed = false } = wanted;
    const container = { ...wanted.container, isUnnamed, awaitsLabels: publish.length > 0 && this.#getsLabels(wanted) };
    const id = shortId(container.id);
    const name = wanted.name.slice(0, NAME_MAX) || id;
    const create = (name: string, aliases: readonly string[]): Promise<SandboxView> =>
      this.#host.create({
        ...{ name, namespacePath, container, publish: [...publish], labels: { ...labels } },
        ...(hostname === "" || hostname.length > HOSTNAME_MAX ? {} : { hostname }),
        dns: { servers: [...dns.servers], search: [...dns.search], options: [...dns.options] },
        networks: [attachRequest(wanted, aliases)],
      });
    try {
      return await create(name, wanted.aliases);
    } catch (error) {
      if (!hasCode(error, "ALREADY_EXISTS")) throw error;
      // Pods with the same name follow each other, and the previous one may not have ended yet.
      return await create(`${name}-${id}`, [...wanted.aliases, name]);
    }
  }

  async #connect({ sandbox }: SandboxView, wanted: Attachment): Promise<SandboxView> {
    const { id, ports } = sandbox;
    await this.#host.connect(id, attachRequest(wanted, wanted.aliases));
    // Engines repeat the same ports for each network.
    const publishAdd = wanted.publish.filter(
      (spec) =>
        !ports.some((port) => port.protocol === spec.protocol && port.hostPort === spec.hostPorts?.first && port.port === spec.ports.first),
    );
    if (publishAdd.length > 0) {
      try {
        await this.#host.publish(id, publishAdd);
      } catch (error) {
        await this.#host.disconnect(id, wanted.network.id);
        throw error;
      }
    }
    return this.#host.inspect(id);
  }

  /** The container runs even if, for example, its service doesn't exist. */
  async #enlist({ id, labels, service }: SandboxRecord): Promise<void> {
    const wanted = labels[SERVICE_LABEL];
    if (wanted && service === null) await this.#host.enlist(id, wanted);
  }

  /** Lets containers join services that were created later. The controller does that for those whose labels create one. */
  async enlistAll(): Promise<void> {
    for (const sandbox of this.#host.list()) if (!wantsService(sandbox)) await this.#enlist(sandbox);
  }

  /** Removes one interface of a container, and the sandbox with the last interface. Missing objects aren't errors. */
  detach(container: ContainerKey, interfaceName: string): Promise<void> {
    return this.#inTurn(container, () => this.#detach(container, interfaceName));
  }

  async #detach(container: ContainerKey, interfaceName: string): Promise<void> {
    const known = this.#host.find(container);
    const own = known && attached(known, interfaceName)?.own;
    if (known === undefined || own === undefined) return;
    const { id } = known.sandbox;
    if (known.endpoints.some((one) => one !== own && !isEgress(one.network))) {
      await this.#host.disconnect(id, own.network.id).catch(ifFound);
      return;
    }
    // Some engines reuse the namespace. The kernel takes some 10 ms for this, even if there are no limits.
    const unlimited = this.#host.limitRate(known.sandbox, NO_LIMIT).catch(() => {});
    await this.#remove(id);
    await unlimited;
  }

  async #remove(id: Id): Promise<void> {
    await this.#host.remove(id).catch(ifFound);
  }

  /** Removes containers whose namespace is gone, because their end wasn't reported. */
  async removeEnded(): Promise<void> {
    for (const sandbox of this.#host.list()) {
      if (!this.#host.isGone(sandbox)) continue;
      const key = { engine: sandbox.engine!, id: sandbox.container!.id };
      await this.#inTurn(key, async () => {
        // It may have been removed or restarted since the last check.
        const found = this.#host.find(key);
        if (found === undefined || !this.#host.isGone(found.sandbox)) return;
        this.#log.info({ sandbox: sandbox.name }, "a container has stopped: removed its endpoints");
        await this.#remove(found.sandbox.id);
      });
    }
  }

  #inTurn<T>({ engine, id }: ContainerKey, work: () => Promise<T>): Promise<T> {
    return this.#locks.run([exclusive(`${engine}/${id}`)], work);
  }
}

/** The container's namespace may have an interface with that name from elsewhere. */
function explained(error: unknown, { interfaceName, namespacePath }: Attachment): unknown {
  if (!hasCode(error, "ADDRESS_IN_USE") || error.facts.address !== interfaceName) return error;
  return alreadyExists(`${namespacePath} already has an interface ${interfaceName}: delete it, or use another name`);
}

/** Undefined: the container has no such interface. */
export function attached({ sandbox, endpoints }: SandboxView, interfaceName: string): Attached | undefined {
  const own = endpoints.find(({ endpoint }) => endpoint.interfaceName === interfaceName);
  return own && { sandbox, endpoints, own };
}

function attachRequest(wanted: Attachment, aliases: readonly string[]): AttachRequest {
  const { network, addresses, mac, interfaceName, cniNetwork } = wanted;
  // podman repeats a chosen address when it recreates the networks of a running container.
  const different = [...new Set(addresses)];
  const families = [different.filter((one) => !isIpv6(one)), different.filter(isIpv6)] as const;
  const several = families.find((all) => all.length > 1);
  if (several !== undefined) {
    throw invalidArgument(
      `addresses ${several.join(" and ")} for interface ${interfaceName}: a container has only one address of each family on a network: request one`,
    );
  }
  const [[ipv4], [ipv6]] = families;
  return {
    ...{ network: network.id, cniNetwork, driverOptions: { "com.docker.network.endpoint.ifname": interfaceName } },
    ...(ipv4 === undefined ? {} : { ipv4 }),
    ...(ipv6 === undefined ? {} : { ipv6 }),
    ...(mac === "" ? {} : { mac }),
    // The default network doesn't resolve names.
    ...(aliases.length > 0 && policyOf(network).resolvesNames ? { aliases: [...aliases] } : {}),
  };
}
