// How this host enters a cluster: as its first host, through a manager that admits it, or from a backup. A refused host is unchanged.

import { waitUntil, within } from "../base/clock.ts";
import { forbidden, invalidArgument, unavailable, WeftError } from "../base/errors.ts";
import { render } from "../base/phrase.ts";
import type { Diagnostic } from "../diagnostics/diagnostic.ts";
import { canonicalAddress, tryParseAddress } from "../net/address.ts";
import type { NetworkRecord } from "../records/records.ts";
import { partOf } from "../store/part.ts";
import type { Json, Store } from "../store/store.ts";
import { certificateFor, createAuthority, createNodeKey, fingerprint, issueCertificate, signText } from "../trust/authority.ts";
import type { Identity } from "../trust/credentials.ts";
import { createExchangeKey } from "../trust/secrets.ts";
import { parseToken } from "../trust/token.ts";
import type { ClusterAdmin, JoinRemarks, SharedStoreAccess } from "./admin.ts";
import { type AdvertisedOptions, type Advertising, publicAddressOf, readAdvertised } from "./advertised.ts";
import { type Backup, replicaOf } from "./backup.ts";
import { type EtcdReconciler, type Founder, isManaged } from "./managed-etcd/reconciler.ts";
import { rowOf } from "./manager/admission.ts";
import { Manager } from "./manager/manager.ts";
import { claimsOf, conflictsWith } from "./manager/networks.ts";
import { firstThatAnswers, managerAt, textOf } from "./manager-place.ts";
import type { Agent } from "./member/agent.ts";
import { deleteRows, writeCopy } from "./member/copy.ts";
import { firstPlace, type Membership } from "./member/identity.ts";
import { type AgentOptions, featuresOf, managerOptions, ROWS } from "./member/options.ts";
import { NUMBERS_SKIPPED } from "./member/store-role.ts";
import { placesOf } from "./node-places.ts";
import { roleWarnings } from "./operators.ts";
import { isPortable } from "./portable-hosts.ts";
import { type JoinRequest, signedPart } from "./protocol.ts";
import { refuseLaterRows } from "./protocol-number.ts";
import { newHexId } from "./random-id.ts";
import { locateRestored } from "./restored-site.ts";
import { CLUSTER_KEY, ENDPOINT_PREFIX, nodeKey as rowKeyOf, type SharedStore, STORE_KEY } from "./rows.ts";
import { withSealedRing } from "./sealed-store.ts";
import { isStationary } from "./sites.ts";
import { unreadableRows } from "./status.ts";
import { restoredStoreId } from "./store-id.ts";
import { isHostName, refuseHostName } from "./texts.ts";
import type { ClusterHost } from "./view.ts";
import type { ManagerAddress, Reach } from "./wire.ts";

export interface JoiningOptions extends AgentOptions, Pick<AdvertisedOptions, "whereIs"> {
  readonly underlayAddresses: readonly string[];
  /** Addresses that others could use for this host instead of the chosen ones. */
  readonly otherAddresses?: (chosen: readonly string[]) => readonly string[];
  /** Updates `underlayAddresses` if the settings name none. `towards`: where managers are; null: this is the first host. */
  readonly chooseUnderlay?: (advertised: string, towards: readonly string[] | null) => Promise<void>;
  /** This host's part of an etcd that the managers run themselves. Absent: it can't have one. */
  readonly etcd?: EtcdReconciler;
  /** Why this host can't enter a cluster. Absent: it can. */
  readonly whyUnavailable?: string;
}

type KeyPair = ReturnType<typeof createNodeKey>;

export type JoinOrder = Parameters<ClusterAdmin["join"]>[0];

/** A store outside this host's file, for the rows of a new cluster. */
interface NewStore {
  readonly place: SharedStore;
  readonly rows: Store;
  /** Undoes what was created there. */
  undo(): Promise<void>;
}

const FIRST_ROWS_MS = 15_000;
const ROAMING =
  "other hosts can't connect to this one, because it is behind a NAT or a firewall, or joins with --roaming: it can only use encrypted networks, and reaches hosts behind other NATs directly or through a relay";
const throughProxy = (proxy: string): string =>
  `this host reaches the manager through the proxy ${proxy}: it can only use encrypted networks, over TCP, and other hosts can't connect to it`;
const USES_TCP = "UDP to the manager is blocked, so Weft uses TCP, which is slower";
const BYPASSED = "where UDP is closed, Weft uses TCP, which is slower. If that is enough, there is nothing to do";
/** How long a manager can take to answer. */
const ANSWER_MS = 2000;

const textsOf = (all: readonly Diagnostic[]): string[] => all.map(({ phrase }) => render(phrase));

/** The host's overlays whose names, subnets and VNIs the cluster mustn't have. */
function mustBeUnique(host: ClusterHost): NetworkRecord[] {
  const kept = host.keptOverlays?.() ?? [];
  return host.overlays().filter(({ id }) => !kept.includes(id));
}

export class Joining {
  readonly #options: JoiningOptions;
  readonly #begin: (host: ClusterHost, membership: Membership) => Promise<Agent>;
  /**
   * The keys of the last attempt to join. A manager whose answer was lost recognises this host by them, and admits it again with the same
   * token.
   */
  #attempt: { readonly token: string; readonly nodeKey: KeyPair; readonly exchange: KeyPair } | null = null;

  /** `begin` stores the membership, and starts this host as a member. */
  constructor(options: JoiningOptions, begin: (host: ClusterHost, membership: Membership) => Promise<Agent>) {
    this.#options = options;
    this.#begin = begin;
  }

  /**
   * Creates a cluster from this host and its overlays. `place`: the etcd that gets the rows; absent: this host has them.
   */
  async found(host: ClusterHost, advertised: Advertising, place?: SharedStoreAccess): Promise<void> {
    const { etcd, openSharedStore, randomBytes } = this.#options;
    if (place === undefined) return await this.#found(host, advertised);
    if (openSharedStore === undefined) throw unavailable("this host can't keep rows in etcd");
    if (isManaged(place)) {
      if (etcd === undefined) throw unavailable("this host can't run an etcd");
      return await this.#found(host, advertised, async (founder) => {
        const own = await etcd.found(founder);
        const rows = await openSharedStore(own, "founder");
        return { place: own, rows, undo: () => etcd.abandon() };
      });
    }
    const shared = { ...place, endpoints: [...place.endpoints], prefix: `/weft/${newHexId(randomBytes)}/` };
    await this.#found(host, advertised, async () => {
      const rows = await openSharedStore(shared, "founder");
      return { place: shared, rows, undo: () => deleteRows(rows) };
    });
  }

  /** `open` creates the store that gets the rows; absent: they are in this host's file. */
  async #found(host: ClusterHost, advertised: Advertising, open?: (founder: Founder) => Promise<NewStore>): Promise<void> {
    const { clock, store, randomBytes } = this.#options;
    const { addresses, outside, stored: place } = await this.#choose(advertised, null);
    const location = outside && { location: { public: outside } };
    await deleteRows(partOf(store, ROWS)); // a crash may have left some
    const authority = createAuthority("weft-cluster");
    const [nodeKey, exchange] = [createNodeKey(), createExchangeKey()];
    const secrets = { key: nodeKey.privateKey, exchangeKey: exchange.privateKey, authorityKey: authority.key };
    const authorities = [authority.certificate];
    const networks = host.overlays().map((network) => ({ ...network, cluster: true }));
    const identity = (): Identity => ({ authority: authority.certificate, certificate: "", key: nodeKey.privateKey });
    const options = managerOptions(this.#options, { authority: () => authority, identity });
    const id = newHexId(randomBytes);
    const shared = (await open?.({ self: id, addresses, authorityKey: authority.key })) ?? null;
    const sharedRows = shared === null ? null : withSealedRing(shared.rows, authority.key);
    let agent: Agent;
    try {
      const founded = await Manager.found(sharedRows === null ? options : { ...options, store: sharedRows, isStoreShared: true }, {
        node: { ...this.#description(addresses), ...location, publicKey: nodeKey.publicKey, exchangeKey: exchange.publicKey },
        authority: authority.certificate,
        ...{ id, networks, addresses: [], endpoints: [], sharedStore: shared?.place },
      });
      const { store: storeId, revision, cluster } = founded.manager.replica;
      await founded.manager.close();
      const { number, name } = founded.node;
      const self = { clusterId: cluster!.id, id, number, name, ...place, ...location, authorities, certificate: founded.certificate };
      // This host follows the shared rows, and needs a copy to know where they are.
      if (sharedRows !== null) await writeCopy(partOf(store, ROWS), await sharedRows.list(""), { store: storeId, revision });
      agent = await this.#begin(host, { self: { ...self, managers: [], roams: false, life: 0, joinedAt: clock.nowIso() }, secrets });
    } catch (error) {
      await shared?.undo().catch(() => {}); // no other host will look for them
      throw error;
    } finally {
      await shared?.rows.close();
    }
    await this.#firstRows(agent);
    // The networks of this host may already have sandboxes, whose addresses no other host must get.
    await agent.publish();
  }

  /**
   * Recreates the cluster of a backup, with this host as its manager. The other hosts follow as soon as they find it. `force`: even if a
   * manager of the cluster answers. Returns what the administrator should know.
   */
  async restore(host: ClusterHost, advertised: Advertising, backup: Backup, force: boolean): Promise<readonly string[]> {
    const { clock, timers, store, randomBytes, wire } = this.#options;
    const replica = replicaOf(backup);
    const { nodes, cluster, networks, unreadable } = replica;
    refuseLaterRows(replica, this.#options.version);
    if (cluster === null) throw invalidArgument("the backup contains no cluster: use another backup");
    const conflicts = mustBeUnique(host).flatMap((network) => conflictsWith(networks.values(), claimsOf(network)));
    if (conflicts.length > 0) {
      const reasons = conflicts.map(({ message }) => message).join("; ");
      throw forbidden(`this host's networks conflict with the cluster's: ${reasons}. Remove them from this host first`);
    }
    const { addresses, outside, stored } = await this.#choose(advertised, null);
    const authority = certificateFor(backup.authorityKey, cluster.authorities);
    if (authority === undefined)
      throw invalidArgument("the backup's key doesn't belong to any of its cluster's authorities: use another backup");
    const [nodeKey, exchange, id] = [createNodeKey(), createExchangeKey(), newHexId(randomBytes)];
    const subject = { publicKey: nodeKey.publicKey, node: id, isManager: true };
    const issued = issueCertificate({ certificate: authority, key: backup.authorityKey }, subject);
    // The backup may have been taken while an authority was being replaced.
    const certificate = issued + (authority === cluster.authorities.at(-1) ? (cluster.crossSigned ?? "") : "");
    const identity = (): Identity => ({ authority: cluster.authorities.join("\n"), certificate, key: nodeKey.privateKey });
    const managers = [...nodes.values()].filter(({ role }) => role === "manager");
    const answers = async (place: string): Promise<string[]> => {
      // A manager refuses this host because it doesn't know it.
      const answer = wire.standings?.ask(place, identity, true).then(
        () => [place],
        (error: unknown) => (error instanceof WeftError && error.code === "PERMISSION_DENIED" ? [place] : []),
      );
      return (answer && (await within(timers, ANSWER_MS, answer))) ?? [];
    };
    const [living] = force ? [] : (await Promise.all(managers.flatMap((node) => placesOf(node)).map(answers))).flat();
    if (living !== undefined) {
      throw forbidden(
        `a manager of this cluster answers at ${living}: join it with a token instead. With --force, this host takes over from it, and changes since the backup are lost`,
      );
    }
    const named = { ...this.#description(addresses), publicKey: nodeKey.publicKey, exchangeKey: exchange.publicKey };
    // The host as it was before it lost its state, or the host that it replaces.
    const former = [...nodes.values()].filter(({ name }) => name === named.name).map((node) => node.id);
    const others = [...nodes.values()].filter((node) => !former.includes(node.id));
    const located = await locateRestored({ wire, identity, addresses, outside, others });
    const description = { ...named, ...located };
    const isFormer = (key: string, value: unknown): boolean =>
      former.some((one) => key === rowKeyOf(one) || (value as { readonly node?: unknown } | null)?.node === one);
    const number = cluster.nextNumber + NUMBERS_SKIPPED;
    const place = { id, number, role: "manager" as const, fingerprints: [fingerprint(certificate)], joinedAt: clock.nowIso() };
    const { store: _, ...known } = cluster;
    const rows = partOf(store, ROWS);
    await deleteRows(rows);
    await rows.commit({
      puts: [
        ...Object.entries(backup.rows)
          // The hosts publish their endpoints again.
          .filter(([key, value]) => !isFormer(key, value) && !(key.startsWith(ENDPOINT_PREFIX) && unreadable.has(key)))
          .map(([key, value]) => ({ key, value: value as Json })),
        { key: CLUSTER_KEY, value: { ...known, nextNumber: number + 1 } as unknown as Json },
        { key: STORE_KEY, value: { id: restoredStoreId(backup.store, randomBytes) } },
        { key: rowKeyOf(id), value: rowOf(description, place) as unknown as Json },
      ],
    });
    const { authorities, id: clusterId } = cluster;
    const self = { clusterId, id, number, name: description.name, authorities: [...authorities], certificate, managers: [] };
    const agent = await this.#begin(host, {
      self: { ...self, ...stored, location: located.location, roams: false, life: 0, joinedAt: place.joinedAt },
      secrets: { key: nodeKey.privateKey, exchangeKey: exchange.privateKey, authorityKey: backup.authorityKey },
    });
    await host.follow();
    await agent.publish();
    const places = placesOf(agent.node!);
    const isKnown = managers.some((node) => placesOf(node).some((one) => places.includes(one)));
    const behindNat = others.flatMap((node) => (isKnown || placesOf(node, agent.node).length > 0 ? [] : node.name));
    const advice = `this manager has a new address, and can't tell the hosts behind NAT (${behindNat.sort().join(", ")}). They learn it from other hosts that they know. If none is running, set cluster.managers to ["${places[0]}"] on each, and restart its daemon`;
    return [...(behindNat.length === 0 ? [] : [advice]), ...unreadableRows(replica).map(({ phrase }) => render(phrase))];
  }

  async join(host: ClusterHost, { token, managers: named, isRoaming = false, ...advertising }: JoinOrder): Promise<JoinRemarks> {
    const { authority, secret } = parseToken(token);
    const { wire, clock, store, clusterPort, version } = this.#options;
    const places = this.#managersAt(named);
    const {
      addresses,
      outside: advertised,
      stored,
    } = await this.#choose(
      advertising,
      places.map((place) => place.host),
    );
    if (isRoaming && advertised !== undefined)
      throw invalidArgument(
        "--roaming is for hosts that accept no inbound connections: leave it out, or leave out the public --advertise-address",
      );
    if (this.#attempt?.token !== token) this.#attempt = { token, nodeKey: createNodeKey(), exchange: createExchangeKey() };
    const { nodeKey, exchange } = this.#attempt;
    const asking = {
      ...this.#description(addresses),
      ...{ secret, publicKey: nodeKey.publicKey, exchangeKey: exchange.publicKey },
      networks: mustBeUnique(host).map(({ name, ipam, driverState }) => ({
        ...{ name, subnets: ipam.map(({ subnet }) => subnet) },
        vnis: (driverState.vnis ?? []) as readonly number[],
      })),
    };
    const readOwnFirewall = async ({ hasPlain }: Reach): Promise<Diagnostic[]> =>
      isRoaming ? [] : ((await wire.findShutHere?.(addresses, hasPlain ? "neighbours" : [])) ?? []);
    // A manager that stands by also answers, but can't admit hosts.
    const admitted = await firstThatAnswers(places, async (manager) => {
      const certificate = await wire.greet(manager, authority);
      const place = { manager: textOf(manager), authority: certificate };
      const asked = { ...place, secret, addresses, port: clusterPort, version, isRoaming, advertised };
      const reach: Reach = (await wire.findReach?.(asked)) ?? { shut: [], isRoaming };
      if (reach.shut.length > 0) return [...reach.shut, ...textsOf(await readOwnFirewall(reach))];
      const request: JoinRequest = {
        ...asking,
        ...(reach.isRoaming && { isRoaming: true }),
        ...(reach.location && { location: reach.location }),
      };
      const signature = signText(signedPart(request), nodeKey.privateKey);
      return { reach, admission: await wire.enrol(place.manager, certificate, { ...request, signature }) };
    });
    if (!("admission" in admitted)) throw unavailable(`this host can't join yet: ${admitted.join("; ")}`);
    const { reach, admission } = admitted;
    const { clusterId, authorities, node, certificate, managers, managerSecrets } = admission;
    await deleteRows(partOf(store, ROWS));
    const { id, number, name } = node;
    const self = { clusterId, id, number, name, authorities: [...authorities], certificate, roams: isRoaming };
    // A proxy may only allow forwarded ports, which no row names.
    const entrances = reach.proxy === undefined ? [] : places.map(textOf);
    const known = {
      managers: [...new Set([...(reach.place === undefined ? [] : [reach.place]), ...entrances, ...managers])],
      managerNames: places.filter((place) => tryParseAddress(place.host) === null).map(textOf),
    };
    const agent = await this.#begin(host, {
      self: { ...self, ...known, ...stored, location: reach.location, life: 0, joinedAt: clock.nowIso() },
      secrets: { key: nodeKey.privateKey, exchangeKey: exchange.privateKey, authorityKey: managerSecrets?.authorityKey ?? null },
    });
    this.#attempt = null;
    await this.#firstRows(agent);
    // If another host had the address, the manager first checks who answers there. Its status reports if that takes longer.
    if (!node.isRoaming) await agent.known(({ nodes }) => nodes.get(id)?.addresses.join() === addresses.join());
    // Its first sandboxes should find the hosts of its own private network there.
    if (node.isRoaming && [...agent.replica.nodes.values()].some((one) => one.public !== undefined))
      await agent.locating?.locator.checkSite();
    await host.follow();
    if (reach.proxy !== undefined) return { warnings: [], notes: [throughProxy(reach.proxy)] };
    const warnings = managerSecrets === null ? [] : roleWarnings(node, agent.replica);
    const { bypassed = [], shutPlain = [], isWalled } = reach;
    const hasPorts = isStationary(agent.located);
    const ofFirewall = (hasPorts || isWalled) && !agent.isShortLived ? await readOwnFirewall(reach) : [];
    const ofFallback = bypassed.length === 0 ? [] : isRoaming || agent.isShortLived ? [USES_TCP] : [...bypassed, BYPASSED];
    return {
      warnings: [...(hasPorts ? warnings : [ROAMING]), ...shutPlain, ...textsOf(ofFirewall.filter(({ severity }) => severity !== "note"))],
      notes: [...textsOf(ofFirewall.filter(({ severity }) => severity === "note")), ...ofFallback],
    };
  }

  /** Leaves out addresses that this host has itself: a manager at another provider may have the same private one. */
  #managersAt(named: readonly string[]): ManagerAddress[] {
    if (named.length === 0) throw invalidArgument("no manager: specify the address of one, as `weft cluster token` prints it");
    const { clusterPort, isOwnAddress } = this.#options;
    const all = named.map((text) => managerAt(text, clusterPort));
    const places = all.filter(
      ({ host, port }) => port !== clusterPort || tryParseAddress(host) === null || !isOwnAddress?.(canonicalAddress(host)),
    );
    if (places.length > 0) return places;
    const { host } = all[0]!;
    const onOneMachine = isPortable({ features: featuresOf(this.#options) })
      ? ". If the manager runs on this machine, a portable host can't join it. Connect a program or container through the manager's daemon instead, as with `weft run --network NETWORK`"
      : "";
    throw invalidArgument(
      `${host} is an address of this host itself: use an address at which it reaches the manager, such as its public one. If the manager has ${host} too, as behind the NAT of virtual machines, set underlayAddresses on the manager to its other address, and restart its daemon${onOneMachine}`,
    );
  }

  /** Waits for the first rows, so that the cluster's networks can be used when `join` returns. */
  async #firstRows({ session }: Agent): Promise<void> {
    if (session === null) return;
    await waitUntil(
      this.#options,
      () => session.state === "following" || session.isRefused,
      FIRST_ROWS_MS,
      () =>
        unavailable(
          `this host has joined, but can't reach a manager yet (${session.lastError?.message ?? "none answers"}): it keeps trying, see \`weft cluster status\``,
        ),
    );
    if (session.isRefused) throw forbidden(`this host has joined, but can't follow its manager yet: ${session.lastError!.message}`);
  }

  #description(addresses: readonly string[]) {
    const { nodeName: name, vxlanPort, clusterPort, version } = this.#options;
    if (!isHostName(name)) throw refuseHostName(name);
    return { name, addresses, vxlanPort, clusterPort, version, features: featuresOf(this.#options) };
  }

  /** Chooses this host's addresses. `outside`: the public one that the user has specified. `stored`: for its membership. */
  async #choose(advertising: Advertising, towards: readonly string[] | null) {
    const advertised = await readAdvertised(this.#options, advertising);
    const addresses = await this.#addresses(advertised.own, towards);
    const stored = { ...firstPlace(addresses, advertised.own), ...(advertised.stored && { advertised: advertised.stored }) };
    return { addresses, stored, outside: publicAddressOf(advertised, addresses) };
  }

  async #addresses(advertised: string, towards: readonly string[] | null): Promise<string[]> {
    const { underlayAddresses, chooseUnderlay } = this.#options;
    await chooseUnderlay?.(advertised, towards);
    if (underlayAddresses.length === 0) {
      throw unavailable(
        "this host has no address that other hosts can reach: start the daemon with --underlay-address, or set underlayAddresses",
      );
    }
    if (advertised === "") return [...underlayAddresses];
    const address = canonicalAddress(advertised, "advertised address");
    if (underlayAddresses.includes(address)) return [address, ...underlayAddresses.filter((one) => one !== address)];
    throw invalidArgument(
      `advertised address ${address} isn't one of the daemon's underlay addresses, which are ${underlayAddresses.join(" and ")}: use one of these`,
    );
  }
}
