// The addresses at which other hosts reach this one. The settings name them, or the host gets one when it enters a cluster, so a fresh
// installation needs no settings for that. The store keeps it, with everything else that the host knows about its cluster.
import { isDeepStrictEqual } from "node:util";
import { systemClock, systemTimers, type Timers } from "../base/clock.ts";
import { unavailable, type WeftError } from "../base/errors.ts";
import type { Job } from "../base/jobs.ts";
import type { Logger } from "../base/log.ts";
import type { Cluster } from "../cluster/cluster.ts";
import { managerAt } from "../cluster/manager-place.ts";
import { readMembership, type StoredSelf, writeMembership } from "../cluster/member/identity.ts";
import { OUTSIDE, type OwnInterfaces, OwnPlace, type OwnPlaceOptions } from "../cluster/member/own-place.ts";
import type { WeftDatapath } from "../datapath/datapath.ts";
import { type Diagnostic, diagnostic, remedy } from "../diagnostics/diagnostic.ts";
import { TrackedUnderlay } from "../drivers/underlay.ts";
import { present, sourceTowards, withOtherFamily } from "../host/addresses.ts";
import type { ChangingHost } from "../host/host-watch.ts";
import { canonicalAddress } from "../net/address.ts";
import { isIpv6 } from "../net/text.ts";
import { underlayMtu } from "../netns/host.ts";
import type { Store } from "../store/store.ts";
import { httpProxy, isLoopback, PROXY_ADVICE } from "../trust/http-proxy.ts";
import { isAnswered } from "../trust/is-answered.ts";

/** Everything else that needs to know about a new address. */
interface Moving {
  readonly store: Store;
  readonly datapath: Pick<WeftDatapath, "setUnderlay">;
  readonly cluster: Pick<Cluster, "readdress">;
  readonly log: Logger;
}

/** The current interfaces, and their smallest MTU. */
interface Interfaces extends OwnInterfaces {
  underlayMtu(addresses: readonly string[]): Promise<number>;
}

const KERNEL: Interfaces = {
  ...{ present, sourceTowards, withOtherFamily, underlayMtu },
  isAnswered: (from, place, trust) => isAnswered({ from, ...trust, ...managerAt(place, 0) }),
};

export interface UnderlayOptions extends Omit<OwnPlaceOptions, "interfaces"> {
  readonly interfaces: Interfaces;
}

/** How often a host that has lost its address looks for another. */
const LOST_MS = 3000;

const THIS_HOST = { interfaces: KERNEL, clock: systemClock, timers: systemTimers, random: Math.random };

export class HostUnderlay extends TrackedUnderlay {
  /** Why other hosts can't reach this one; null: this host has its addresses. */
  warning: Diagnostic | null = null;
  /** Called when the warning appears or clears. */
  warningChanged = (): void => {};
  readonly #isSet: boolean;
  readonly #interfaces: Interfaces;
  readonly #place: OwnPlace;
  readonly #timers: Timers;
  /** Whether the cluster still has to be told about a change. */
  #isNew = false;
  /** Whether the last change failed, which may have left the data path without any address. */
  #hasFailed = false;

  /** `options`: where the settings say managers are, and the interfaces, which by default are the kernel's. */
  constructor(
    addresses: readonly string[],
    vxlanPort: number,
    mtuBytes: number,
    options: Partial<UnderlayOptions> & Pick<UnderlayOptions, "managers">,
  ) {
    super({ addresses, vxlanPort, mtuBytes });
    this.#isSet = addresses.length > 0;
    const all = { ...THIS_HOST, ...options };
    this.#interfaces = all.interfaces;
    this.#place = new OwnPlace(all);
    this.#timers = all.timers;
  }

  get isAutomatic(): boolean {
    return !this.#isSet;
  }

  /**
   * Restores the addresses that this host has in its cluster, before the cluster is opened. If the host has none of them, `adapt` decides.
   */
  async recall(store: Store, log: Logger): Promise<void> {
    const membership = await readMembership(store).catch(() => null); // the cluster reports that it can't be read
    if (membership === null) return;
    const { self } = membership;
    // The first address may differ from the one in the settings, because --advertise-address chooses it.
    const isSame = isDeepStrictEqual(new Set(self.addresses), new Set(this.addresses));
    const addresses = this.#isSet ? (isSame ? self.addresses : [...this.addresses]) : await this.#place.remembered(self);
    if (addresses === null) {
      log.warn({ addresses: self.addresses }, "this host doesn't have its address in the cluster yet: overlays are waiting for it");
      return;
    }
    if (!isDeepStrictEqual(addresses, self.addresses)) {
      log.warn({ before: self.addresses, addresses }, "this host's address in its cluster has changed");
      const home = this.#isSet ? [...addresses] : (self.home ?? self.addresses);
      await writeMembership(store, { ...membership, self: { ...self, addresses: [...addresses], home } });
    }
    if (!this.#isSet) this.#take(addresses, await this.#interfaces.underlayMtu(addresses));
  }

  /** Adapts after each change of the host, and then calls `adapted`. */
  follow(host: ChangingHost, moving: Moving, adapted: (isMtuNew: boolean) => Promise<void>): Job {
    let { mtuBytes } = this;
    const looks = host.follow(["links", "addresses", "routes"], "underlay-addresses", async () => {
      await this.adapt(moving);
      await adapted(this.mtuBytes !== mtuBytes);
      mtuBytes = this.mtuBytes;
      // Other hosts may start answering later, without any change here.
      if (this.#place.isUnsettled) this.#timers.after(LOST_MS, () => looks.cause());
    });
    return looks;
  }

  /** Adapts to the host's current addresses and MTU. */
  async adapt(moving: Moving): Promise<void> {
    const membership = this.#isSet ? null : await readMembership(moving.store).catch(() => null);
    const known = membership === null ? this.addresses : await this.#move(moving, membership.self);
    const missing = await this.#missing(known);
    if (missing.length === 0) this.mtuBytes = await this.#interfaces.underlayMtu(this.addresses).catch(() => this.mtuBytes);
    const advice = this.#isSet
      ? "add it to an interface again, or change the setting underlayAddresses and restart the daemon"
      : membership?.self.isAdvertised
        ? "add it to an interface again, or set underlayAddresses to another address and restart the daemon. If other hosts answer at another address, Weft switches to that automatically"
        : "Weft switches to another address as soon as other hosts answer there";
    const lost = `this host no longer has ${missing.join(" and ")}, where other hosts reach it`;
    const wasLost = this.warning !== null;
    this.warning = missing.length === 0 ? null : diagnostic("host-address-lost")`${lost}: ${remedy`${advice}`}`;
    if (wasLost !== (this.warning !== null)) this.warningChanged();
  }

  async #missing(addresses: readonly string[]): Promise<string[]> {
    const kept = await this.#interfaces.present(addresses);
    return addresses.filter((address) => !kept.includes(address));
  }

  /** Returns the addresses that others will use for this host. */
  async #move({ store, datapath, cluster, log }: Moving, self: StoredSelf): Promise<readonly string[]> {
    const found = await this.#place.find(store, self);
    if (found === null) return self.addresses;
    const { addresses } = found;
    const before = { addresses: [...this.addresses], mtuBytes: this.mtuBytes };
    if (this.#hasFailed || !isDeepStrictEqual(addresses, before.addresses)) {
      this.#take(addresses, await this.#interfaces.underlayMtu(addresses));
      try {
        await datapath.setUnderlay(this.addresses);
      } catch (error) {
        this.#take(before.addresses, before.mtuBytes); // the next call retries
        this.#hasFailed = true;
        throw error;
      }
      this.#hasFailed = false;
      this.#isNew = true;
      log.info({ before: before.addresses, addresses }, "overlays use this host's current address");
    }
    // Its port and the paths to other hosts have to follow even if it has had the address before.
    if (this.#isNew || !isDeepStrictEqual(addresses, self.addresses)) await cluster.readdress(found);
    this.#isNew = false;
    return addresses;
  }

  /**
   * Chooses addresses for a host whose settings name none: the given address, or else the one that it uses to reach the managers,
   * `towards`, or the default route. A host that was in another cluster may have different addresses in the next one.
   */
  async choose(datapath: Pick<WeftDatapath, "setUnderlay">, advertised: string, towards: readonly string[] | null): Promise<void> {
    if (this.#isSet) return;
    const { withOtherFamily, underlayMtu } = this.#interfaces;
    const address = advertised === "" ? await this.#sourceTowards(towards) : canonicalAddress(advertised, "advertised address");
    if (address === null) throw noRoute(towards);
    const addresses = await withOtherFamily(address);
    if (isDeepStrictEqual(this.addresses, addresses)) return;
    const mtuBytes = await underlayMtu(addresses);
    await datapath.setUnderlay(addresses);
    this.#take(addresses, mtuBytes);
  }

  /** A host behind an HTTP proxy may have no route to the managers, and no DNS for their names. */
  async #sourceTowards(managers: readonly string[] | null): Promise<string | null> {
    const { sourceTowards } = this.#interfaces;
    const address = await sourceTowards(managers ?? OUTSIDE);
    const proxy = httpProxy();
    if (address !== null || managers === null || proxy === null) return address;
    return await sourceTowards(proxy.host === null || isLoopback(proxy.host) ? OUTSIDE : [proxy.host, ...OUTSIDE]);
  }

  /** Uses the addresses that other Kubernetes nodes have for this one, unless the settings name others. */
  async adopt(datapath: Pick<WeftDatapath, "setUnderlay">, known: readonly string[]): Promise<void> {
    if (this.#isSet || isDeepStrictEqual(this.addresses, known)) return;
    const addresses = await present(known);
    if (addresses.length === 0) {
      throw unavailable(
        `this host doesn't have the address ${known.join(" or ")} that Kubernetes knows for its node: correct kubelet's --node-ip, or set underlayAddresses to this host's address`,
      );
    }
    if (isDeepStrictEqual(this.addresses, addresses)) return;
    const mtuBytes = await underlayMtu(addresses);
    await datapath.setUnderlay(addresses);
    this.#take(addresses, mtuBytes);
  }

  #take(addresses: readonly string[], mtuBytes: number): void {
    this.addresses = addresses;
    this.mtuBytes = mtuBytes;
  }
}

/** The error for a host that can't find an address for itself. */
function noRoute(towards: readonly string[] | null): WeftError {
  if (towards === null)
    return unavailable("this host has no default route, so it can't choose an address for other hosts: set one with --advertise-address");
  const [wanted, other] = towards.some(isIpv6) ? ["IPv6", "IPv4"] : ["IPv4", "IPv6"];
  const proxy = httpProxy();
  const ofProxy =
    proxy === null
      ? PROXY_ADVICE
      : `It has no route to the proxy ${proxy.shown} either: check ${proxy.variable}, which must be a URL such as http://HOST:PORT`;
  return unavailable(
    `this host has no route to ${towards.join(" or ")}: check the address and this host's routes. Hosts of a cluster need addresses of the same family, so use an ${other} address of the manager, or set an ${wanted} address of this host with --advertise-address. ${ofProxy}`,
  );
}
