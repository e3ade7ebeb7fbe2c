// Carries out plans on the host: nftables rules and the kernel's switches for forwarding. Changes run one at a time. If several plans
// arrive during a change, only the last one is applied, because each plan is complete.
//
// The kernel gets only what differs from the last change (change-set.ts). It gets the whole table if the last state is unknown, or if it
// refused the difference. An audit reads the table only if the kernel has counted other programs' transactions. If the table was changed
// since it was last listed, the audit replaces it, and then knows how the kernel lists it. Until then, the anchor keeps
// connections going and networks closed (anchor.ts).
//
// Rules are set before interfaces are opened (forwarding.ts), and removed after these are closed, so the host never forwards without them.
// A daemon that stops closes the interfaces, unless sandboxes have traffic without it. Then it leaves the anchor too, in case anyone
// flushes the rules. Tracked connections are cut last (flows.ts), because later ones start under the new rules.
//
// If the kernel accepts no rules (no nf_tables, no permission, no libnftables), sandboxes reach only each other and the host. Forwarding
// remains as it is, ports are refused with the reason, and every change and audit tries again. If the record of opened interfaces can't be
// written, for example on a read-only disk, there are no rules either, and the plan is retried every second.

import type { Clock } from "../base/clock.ts";
import { unavailable } from "../base/errors.ts";
import { ignore, type Job, job } from "../base/jobs.ts";
import { SerialQueue } from "../base/serial-queue.ts";
import { type Diagnostic, diagnostic, type Phrase, remedy, say } from "../diagnostics/diagnostic.ts";
import type { Native } from "../ports/native.ts";
import { Anchor, type AnchorOptions, withLabels } from "./anchor.ts";
import { CLOSURES, type ClosedPort } from "./bridge-closures.ts";
import { BridgeGuard, type ConfinedPort, GUARD } from "./bridge-guard.ts";
import { changeSet, difference, reduced } from "./change-set.ts";
import type { HostClaim } from "./claim.ts";
import { DockerChain, type DockerChainOptions, SETTLED_MS } from "./docker-chain.ts";
import { DockerZone } from "./firewalld.ts";
import { FlowCutter, flowsOf } from "./flows.ts";
import { ForeignRules } from "./foreign-rules.ts";
import { Forwarding } from "./forwarding.ts";
import { uplinksAmong } from "./guests.ts";
import { HostPorts, type PortHolder } from "./host-ports.ts";
import type { Iptables } from "./iptables.ts";
import { Listeners } from "./listeners.ts";
import { Nft, ordered } from "./nft.ts";
import { awaitOuterPort, checkOuterPort, type Outside } from "./outer-ports.ts";
import { isForwarded, NO_RULES, needsRules, replacement, rulesOf } from "./rules.ts";
import { sampleRulesets } from "./sample-rules.ts";
import type { Blocked, Families, HostNat, HostPort, ListeningPort, NatNetwork, NatPlan, NearRange, Opened } from "./types.ts";

type Log = (level: "warn" | "info", message: string, fields?: Readonly<Record<string, unknown>>) => void;

const NO_RULES_ACCEPTED = "cannot set nftables rules: networks can't reach anything outside of this host, and no ports are published";
const RULES_REJECTED = "cannot set the nftables rules for new networks and ports";
export const TABLE_RESTORED = "another program changed the nftables table inet weft: restoring it";
const NO_ANCHOR =
  "`nft flush ruleset` will interrupt connections and leave networks unprotected until the rules are restored, unless Linux is 5.12 or newer";
/** How often a plan is retried that never reached the kernel because of an error, such as a read-only disk. */
const RETRY_MS = 1000;
/** The kernel doesn't report changes of legacy iptables. */
const LEGACY_MS = 10_000;

type HostKernel = PortHolder &
  Pick<Native, "runNftables" | "links" | "addresses" | "forgetFlows" | "routeLoopbackIpv6"> &
  AnchorOptions["native"];

export interface KernelNatOptions {
  readonly stateDir: string;
  readonly native: HostKernel;
  readonly clock: Pick<Clock, "monotonicMs">;
  readonly log: Log;
  /** Absent if no other daemon can have the host's rules. */
  readonly claim?: Pick<HostClaim, "take" | "release">;
  readonly anchorHolder?: AnchorOptions["holder"];
  /** The interface of a gateway that is created when a sandbox first needs it; null: there is none. */
  readonly awaitedGateway?: string | null;
  /** Where pasta opens ports for a daemon without root. Absent: the daemon has the host's network itself. */
  readonly outside?: Outside | undefined;
  /** Whether the addon opens ports in another namespace than the daemon's (native/src/relay/outside.rs). */
  readonly portsAreOutside?: boolean;
  /** Absent: Weft neither reads nor changes the rules of iptables. `opensDocker`: whether it may change other firewalls. */
  readonly iptables?: { readonly programs: Iptables; readonly opensDocker: boolean } & Pick<DockerChainOptions, "isDockerFirewallOff">;
}

/** What a table is computed from. */
interface TableInput {
  readonly plan: NatPlan;
  readonly opened: Opened;
}

interface AnchoredInput extends TableInput {
  readonly isAnchored: boolean;
}

/** The last table sent to the kernel. */
interface AppliedTable extends AnchoredInput {
  /** How the kernel lists it; null if it hasn't been listed since. */
  readonly listing: string | null;
  /** The generation of the kernel's rules, if only this daemon has changed them since the table was known to be complete; else null. */
  readonly generation: number | null;
}

const after = (generation: number | null): number | null => (generation === null ? null : generation + 1);

/** The address families in which packets are forwarded between these networks and the outside, or other hosts' parts of them. */
function routed(networks: readonly NatNetwork[]): Families {
  const forwards = (family: "ipv4" | "ipv6"): boolean =>
    networks.some((network) => isForwarded(network) && network[family] !== null && network[family].mode !== "isolated");
  return { ipv4: forwards("ipv4"), ipv6: forwards("ipv6") };
}

export class KernelNat implements HostNat {
  readonly #log: Log;
  readonly #native: HostKernel;
  readonly #claim: KernelNatOptions["claim"];
  readonly #nft: Nft;
  readonly #anchor: Anchor;
  readonly #guard: BridgeGuard<ConfinedPort>;
  readonly #closures: BridgeGuard<ClosedPort>;
  readonly #forwarding: Forwarding;
  /** Interfaces created before a plan named their networks. The two happen in parallel. */
  readonly #early = new Set<string>();
  readonly #flows: FlowCutter;
  readonly #foreign: ForeignRules;
  readonly #docker: DockerChain | null;
  readonly #zone: DockerZone | null;
  #settleTimer: NodeJS.Timeout | null = null;
  #legacyChecks: Job | null = null;
  /** What can't be kept in other firewalls, with the reason that was logged. */
  readonly #unkept = new Map<string, string>();
  readonly #listeners = new Listeners();
  readonly #ports: HostPorts;
  readonly #outside: Outside | undefined;
  readonly #portsAreOutside: boolean;
  readonly #queue = new SerialQueue();
  /** The last requested plan, and the change that will apply it. */
  #requested: NatPlan = { networks: [], publications: [], relays: [] };
  #next: Promise<void> | null = null;
  /** The last applied plan. */
  #plan: NatPlan = this.#requested;
  /** Null if it is unknown what the kernel has. */
  #table: AppliedTable | null = null;
  /** The interfaces that are open, and for which families; null if the host's interfaces may have changed. */
  #interfaces: { readonly families: Families; readonly opened: Opened } | null = null;
  /** Why the host accepts no rules; null if it does, as far as is known. */
  #whyNoRules: Phrase | null = null;
  /** Why there are no rules although the host would accept them; null if there are, or if there is nothing to set. */
  #failure: Error | null = null;
  /** Why the library rejects some of our rules, whether a network needs them or not. It stays loaded as long as the process lives. */
  #whyRejected: Phrase | null = null;
  /** The last table, if it was refused. It outlasts the failed change, after which the host may need no rules. */
  #refused: { readonly commands: string; readonly error: Error } | null = null;
  #retryTimer: NodeJS.Timeout | null = null;

  constructor(options: KernelNatOptions) {
    this.#log = options.log;
    this.#native = options.native;
    this.#claim = options.claim;
    this.#nft = new Nft(options.native);
    this.#anchor = new Anchor({
      native: options.native,
      holder: options.anchorHolder,
      changed: (generation) => this.#anchorChanged(generation),
      failed: (reason) => options.log("info", NO_ANCHOR, { reason }),
    });
    this.#guard = new BridgeGuard(GUARD, this.#nft, (generation) => this.#anchorChanged(generation));
    this.#closures = new BridgeGuard(CLOSURES, this.#nft, (generation) => this.#anchorChanged(generation));
    this.#flows = new FlowCutter(options.native);
    this.#foreign = new ForeignRules(this.#nft, options.clock, options.awaitedGateway);
    const { iptables, clock } = options;
    const warn = (message: string, reason: string): void => options.log("warn", message, { reason });
    this.#docker = iptables
      ? new DockerChain({
          iptables: iptables.programs,
          nft: this.#nft,
          isWanted: iptables.opensDocker,
          isDockerFirewallOff: iptables.isDockerFirewallOff,
          clock,
          warn,
        })
      : null;
    this.#zone = iptables?.opensDocker ? new DockerZone(this.#nft, iptables.programs) : null;
    this.#forwarding = new Forwarding(options.stateDir);
    this.#portsAreOutside = options.portsAreOutside ?? false;
    this.#ports = new HostPorts(options.native, undefined, this.#portsAreOutside);
    this.#outside = options.outside;
  }

  /** Call this once, before sandboxes use up descriptors. */
  async open(): Promise<void> {
    const check = async (): Promise<void> => (this.#docker?.hasLegacy ? await this.othersChanged() : undefined);
    this.#legacyChecks = job("iptables-legacy", check, { everyMs: LEGACY_MS, failed: ignore }); // the next check tries again
    await this.#nft.open();
    this.#whyRejected = await this.#nft.whyRejected(sampleRulesets());
  }

  apply(plan: NatPlan): Promise<void> {
    this.#requested = plan;
    if (this.#next !== null) return this.#next;
    const next = this.#queue.run(() => {
      this.#next = null;
      return this.#attempt(() => this.#carryOut(this.#requested));
    });
    this.#next = next;
    return next;
  }

  closeBridgePorts(ports: readonly ClosedPort[]): Promise<boolean> {
    return this.#queue.run(async () => {
      if (this.#otherOwner() !== null) return false;
      await this.#closures.follow(ports);
      return this.#closures.warning === null;
    });
  }

  interfaceMade(interfaceName: string): Promise<void> {
    return this.#queue.run(async () => {
      const network = this.#plan.networks.find((one) => one.interfaceName === interfaceName);
      if (network === undefined) this.#early.add(interfaceName);
      else if (this.#table !== null) await this.#openGateway(network, true);
    });
  }

  async reserve(ports: HostPort, isProbe = false): Promise<void> {
    if (this.#whyNoRules !== null) this.#whyNoRules = this.#otherOwner() ?? (await this.#nft.whyUnusable());
    if (this.#whyNoRules !== null) throw unavailable(say`ports can't be published on this host: ${this.#whyNoRules}`);
    if (this.#portsAreOutside) checkOuterPort(ports);
    if (isProbe && this.#outside === undefined) this.#ports.probe(ports);
    else this.#ports.reserve(ports);
    if (this.#outside !== undefined) await awaitOuterPort(ports, this.#outside);
  }

  forget(addresses: readonly string[]): Promise<void> {
    return this.#flows.end(addresses.map(flowsOf));
  }

  ephemeralPorts(): Iterable<number> {
    return this.#ports.ephemeral();
  }

  listeners(): Promise<readonly ListeningPort[]> {
    return this.#listeners.list();
  }

  get warnings(): readonly Diagnostic[] {
    const reason = this.#whyNoRules ?? this.#failure;
    const cause = reason ?? this.#whyRejected ?? this.#refused?.error ?? null;
    return [
      cause && diagnostic("nftables-failed")`${reason ? NO_RULES_ACCEPTED : RULES_REJECTED}: ${cause}`,
      // Without rules there are no translated connections to end.
      this.#whyNoRules === null ? this.#flows.warning : null,
      this.#guard.warning ?? this.#closures.warning,
      this.#ports.warning,
      ...this.blocked.map(({ warning, isQuiet }) => (isQuiet ? null : warning)),
    ].filter((one) => one !== null);
  }

  get isUnconfined(): boolean {
    return this.#guard.warning !== null;
  }

  get blocked(): readonly Blocked[] {
    return this.#foreign.blocked;
  }

  /** Updates `warnings` with the rules of other programs, which are otherwise only read at audits. */
  async refreshWarnings(): Promise<void> {
    // The user may just have run the command of a warning. A dry run leaves its table in the library's cache unless it removes it.
    this.#ports.retry();
    const refused = this.#refused;
    if (refused && (await this.#nft.accepts(refused.commands + NO_RULES)) && refused === this.#refused) this.#refused = null;
    if (this.#docker?.hasLegacy || this.blocked.some(({ port }) => port)) await this.#queue.run(() => this.#followDocker(true));
    await this.#foreign.refresh(this.#plan);
    await this.#queue.run(() => this.#followShut()).catch(() => {}); // the next audit tries again
  }

  /**
   * To be called after other programs have changed their own rules. Other hosts that send plain packets here have to learn immediately if
   * these are now dropped.
   */
  async othersChanged(): Promise<void> {
    for (const one of [this.#guard, this.#closures]) await this.#queue.run(() => one.audit());
    await this.#queue.run(() => this.#followDocker(true));
    this.#foreign.changed();
    const { near = [] } = this.#plan;
    // Doors wait with their certificates until a firewall is open.
    if (near.length === 0 && this.blocked.length === 0) {
      // Domains must not stay listed as open.
      if (this.#plan.publications.some(({ isOfDocker }) => !isOfDocker)) this.#checkSoon();
      return;
    }
    await this.#foreign.check(this.#plan);
    await this.#queue.run(() => this.#followShut());
  }

  /** Keeps Weft's chains in iptables, and its gateways in firewalld. `reads`: others may have written. */
  async #followDocker(reads: boolean): Promise<void> {
    const docker = this.#docker;
    if (docker === null) return;
    if (reads) for (const one of [docker, this.#zone]) one?.changed();
    if (this.#table === null) return;
    await this.#keep("Docker's networks in firewalld's zone docker", async () => {
      if (await this.#zone?.follow(this.#plan.dockerGateways ?? [])) this.#foreign.changed();
    });
    await this.#keep("Weft's chains in iptables", async () => {
      if (await docker.follow(this.#plan)) this.#foreign.changed();
      this.#foreign.noteTables(docker.tables);
      if (docker.isWaiting) this.#followSoon();
      const { dockerBridges = [], isStrict = false } = this.#table?.plan ?? {};
      if (docker.bridges.join() !== dockerBridges.join() || isStrict !== (this.#zone?.isStrict ?? false)) await this.#followShut();
    });
  }

  #checkSoon(): void {
    this.#foreign.checkSoon(this.#plan, () => void this.#queue.run(() => this.#followShut()).catch(() => {}));
  }

  #followSoon(): void {
    this.#settleTimer ??= setTimeout(() => {
      this.#settleTimer = null;
      this.othersChanged().catch(() => {}); // the next check tries again
    }, SETTLED_MS).unref();
  }

  async #keep(what: string, work: () => Promise<void>): Promise<void> {
    try {
      await work();
      this.#unkept.delete(what);
    } catch (error) {
      const { message: reason } = error as Error;
      if (reason !== this.#unkept.get(what)) this.#log("warn", `cannot keep ${what}`, { reason });
      this.#unkept.set(what, reason);
    }
  }

  /** Releases held ports, and closes the host's interfaces unless it `keepsForwarding`. The rules remain for the next daemon. */
  async close(keepsForwarding = false): Promise<void> {
    this.#foreign.close();
    await this.#legacyChecks?.end();
    if (this.#settleTimer !== null) clearTimeout(this.#settleTimer);
    if (this.#retryTimer !== null) clearTimeout(this.#retryTimer);
    this.#ports.close();
    await this.#queue
      .run(async () => {
        // If another daemon has the rules, the interfaces are open for that one.
        if (!keepsForwarding && this.#otherOwner() === null) await this.#closeInterfaces();
        await this.#anchor.release(keepsForwarding);
      })
      .finally(() => this.#claim?.release());
  }

  /** Restores the table and the forwarding of interfaces if another program has changed them. Reports whether that was necessary. */
  audit(): Promise<boolean> {
    return this.#queue.run(async () => {
      this.#docker?.forgetRefusals();
      for (const one of [this.#guard, this.#closures]) await one.audit();
      await this.#followDocker(true);
      await this.#foreign.check(this.#plan);
      if (this.#table === null) return await this.#attempt(() => this.#retry());
      await this.#followShut();
      const wasClosed = await this.#followLinks(true);
      return (await this.#restoreTable()) || wasClosed;
    });
  }

  /** Call this when interfaces of the host have changed, or what they forward. */
  async linksChanged(): Promise<void> {
    await this.#queue.run(async () => {
      if (this.#table !== null) await this.#followLinks(false);
      // Docker has started, or has a new bridge.
      if (this.#docker?.hasLegacy) await this.#followDocker(true);
    });
  }

  /** If `work` fails and leaves the host without any rules, retries soon. With rules, only the caller's change has failed. */
  async #attempt<T>(work: () => Promise<T>): Promise<T> {
    try {
      const result = await work();
      this.#failure = null;
      return result;
    } catch (error) {
      if (this.#table === null) this.#retrySoon(error as Error);
      throw error;
    }
  }

  #retrySoon(error: Error): void {
    this.#failure = error;
    this.#retryTimer ??= setTimeout(() => {
      this.#retryTimer = null;
      this.#queue.run(() => this.#attempt(() => this.#retry())).catch(() => {}); // `warnings` has the reason
    }, RETRY_MS).unref();
  }

  /** Applies a plan that failed earlier: the kernel may have been short of memory. */
  async #retry(): Promise<boolean> {
    if (!needsRules(this.#requested)) return false;
    await this.#carryOut(this.#requested);
    return this.#table !== null;
  }

  /**
   * Opens new uplinks, and leaves forwarding to a program that has taken it over for the whole host. Reports whether a program has closed
   * something that was open: some set sysctls at boot or for a VPN.
   */
  async #followLinks(eachGateway: boolean): Promise<boolean> {
    const before = this.#interfaces?.opened;
    this.#interfaces = null;
    const opened = await this.#prepareInterfaces(this.#plan, eachGateway);
    const { isDue, isUndone } = this.#forwarding;
    if (!isDue && JSON.stringify(opened) === JSON.stringify(before)) return false;
    await this.#carryOut(this.#plan);
    if (isUndone) this.#log("warn", "another program switched forwarding off: switching it on again");
    return isUndone;
  }

  /** Returns which interfaces have to be open for a plan. Only reads the host's interfaces if they may have changed. */
  async #prepareInterfaces({ networks }: NatPlan, eachGateway = false): Promise<Opened> {
    const families = routed(networks);
    const last = this.#interfaces;
    if (last !== null && last.families.ipv4 === families.ipv4 && last.families.ipv6 === families.ipv6) return last.opened;
    const links = await this.#native.links(null);
    await this.#forwarding.recover(links, () => this.#listRules());
    const gateways = new Set(networks.flatMap(({ interfaceName, transitName }) => [interfaceName, ...(transitName ? [transitName] : [])]));
    const opened = { ...this.#forwarding.prepare(families, links, gateways, eachGateway), uplinks: uplinksAmong(links) };
    this.#interfaces = { families, opened };
    return opened;
  }

  async #closeInterfaces(): Promise<void> {
    this.#interfaces = null;
    await this.#forwarding.restore(await this.#native.links(null), () => this.#listRules());
  }

  /** Our table. A host without nftables has none. */
  #listRules(): Promise<string> {
    return this.#nft.listTable().catch(() => "");
  }

  async #restoreTable(): Promise<boolean> {
    if (this.#table === null) return false;
    const { plan, opened, listing } = this.#table;
    const generation = await this.#nft.generation();
    if (generation !== null && generation === this.#table.generation) return false;
    // A table that can't be listed counts as changed.
    const found = await this.#nft.listTable().catch(() => "");
    if (found === listing) {
      this.#table = { ...this.#table, generation };
      return false;
    }
    this.#table = null;
    if (!(await this.#setTable({ plan, opened }))) return false;
    const restored = await this.#nft.listTable();
    this.#table = { ...this.#table!, listing: restored };
    if (ordered(found) === ordered(restored)) return false;
    await this.#flows.restored(plan);
    this.#log("warn", TABLE_RESTORED);
    return true;
  }

  /** Returns which other daemon has the host's rules, with the remedy; null if this one has them. */
  #otherOwner(): Phrase | null {
    const owner = this.#claim?.take() ?? null;
    return owner === null ? null : say`${owner}: ${remedy`stop it, or start this one in its own network namespace`}`;
  }

  async #carryOut(plan: NatPlan): Promise<void> {
    const owner = this.#otherOwner();
    if (owner !== null) {
      this.#whyNoRules = owner;
      return;
    }
    for (const { hostAddress, hostPort, protocol, reason } of this.#ports.follow(plan.publications, plan.relays, plan.gates)) {
      const fields = { hostAddress, hostPort, protocol, reason };
      this.#log("warn", "cannot reserve a published port: if a program on the host uses it, that program receives nothing", fields);
    }
    await this.#guard.follow(plan.confined);
    const isFirst = this.#table === null;
    const opened = await this.#prepareInterfaces(plan);
    // A host without networks to route doesn't need nft either.
    if (!needsRules(plan) && isFirst && (await this.#listRules()) === "") return;
    if (!(await this.#setTable({ plan, opened }))) return;
    this.#forwarding.open();
    const { come } = difference(this.#plan.networks, plan.networks);
    const others = [difference(this.#plan.near ?? [], plan.near ?? []), difference(this.#plan.publications, plan.publications)];
    this.#plan = plan;
    await this.#followDocker(false);
    if (come.length > 0 || others.some((one) => one.come.length > 0)) this.#checkSoon();
    const made = come.filter(({ interfaceName }) => this.#early.delete(interfaceName));
    for (const network of isFirst ? plan.networks : made) await this.#openGateway(network, !isFirst);
    await this.#flows.follow(plan);
  }

  /** Ports in another namespace are relayed, and the same ports here are free. */
  #rulesOf({ plan, opened, isAnchored }: AnchoredInput): ReturnType<typeof rulesOf> {
    const rules = rulesOf(this.#portsAreOutside ? { ...plan, publications: [] } : plan, opened);
    return isAnchored ? withLabels(rules) : rules;
  }

  /** The anchor's transactions are no reason to read any table. */
  #anchorChanged(generation: number | null): void {
    this.#foreign.skip(generation);
    if (this.#table?.generation === generation) this.#table = { ...this.#table, generation: after(generation) };
  }

  /** Changes our table, and returns the previous generation. */
  async #change(commands: string): Promise<number | null> {
    const generation = await this.#nft.apply(commands);
    this.#foreign.skip(generation);
    return generation;
  }

  /** Tells other hosts whether their packets arrive, after another firewall has changed. */
  async #followShut(): Promise<void> {
    if (this.#table !== null) await this.#setTable({ ...this.#table, plan: this.#plan });
  }

  /** Returns which ranges other firewalls block. */
  #withShut(plan: NatPlan): NatPlan {
    const { shut } = this.#foreign;
    const near = plan.near ?? [];
    const isShut = ({ uplink, interfaceName }: NearRange): boolean => shut.has(`${uplink} ${interfaceName}`);
    if (near.every((one) => isShut(one) === (one.isShut ?? false))) return plan;
    return { ...plan, near: near.map((one) => ({ ...one, isShut: isShut(one) })) };
  }

  /** Adds what Docker's rules and firewalld's require of ours. */
  #withOthers({ dockerBridges: _, isStrict: __, ...plan }: NatPlan): NatPlan {
    const dockerBridges = this.#docker?.bridges ?? [];
    return { ...plan, ...(dockerBridges.length > 0 && { dockerBridges }), ...(this.#zone?.isStrict && { isStrict: true }) };
  }

  /** Returns false if the host accepts no rules at all. Throws if it accepts some, but not these. */
  async #setTable({ plan, opened }: TableInput): Promise<boolean> {
    const isAnchored = needsRules(plan) && (await this.#anchor.ensure());
    const isSet = await this.#sendTable({ plan: this.#withOthers(this.#withShut(plan)), opened, isAnchored });
    if (isSet && isAnchored) await this.#anchor.cover(plan, opened);
    else await this.#anchor.release();
    return isSet;
  }

  async #sendTable(input: AnchoredInput): Promise<boolean> {
    if (this.#table !== null && (await this.#changeTable(this.#table, input))) return true;
    this.#table = null;
    const commands = replacement(this.#rulesOf(input));
    let generation: number | null;
    try {
      generation = after(await this.#change(commands));
      this.#whyNoRules = null;
      if (commands !== NO_RULES) this.#refused = null;
    } catch (error) {
      this.#whyNoRules = await this.#nft.whyUnusable();
      if (this.#whyNoRules === null) {
        this.#refused = { commands, error: error as Error };
        throw error;
      }
      // If an earlier table exists, it still guards what is open.
      if ((await this.#listRules()) === "") await this.#closeInterfaces();
      return false;
    }
    this.#table = { ...input, listing: null, generation };
    return true;
  }

  /** Sends only the difference. Returns false if that isn't possible. If the kernel refuses it, another program has changed the table. */
  async #changeTable(applied: AppliedTable, input: AnchoredInput): Promise<boolean> {
    const [before, now] = reduced(applied.plan, input.plan);
    const commands = changeSet(this.#rulesOf({ ...applied, plan: before }), this.#rulesOf({ ...input, plan: now }));
    if (commands === null) return false;
    if (commands === "") {
      this.#table = { ...applied, ...input };
      return true;
    }
    try {
      const generation = await this.#change(commands);
      // If other programs have changed rules in between, the number is higher, and the next audit reads the table.
      const isOurs = generation !== null && generation === applied.generation;
      this.#table = { ...input, listing: null, generation: isOurs ? after(generation) : null };
      return true;
    } catch (error) {
      this.#log("warn", TABLE_RESTORED, { reason: (error as Error).message });
      return false;
    }
  }

  /**
   * Makes a gateway forward, lets programs on the host reach published ports at 127.0.0.1 and ::1, and accepts a sandbox's answers that
   * arrive from another of its networks. `exists`: the interface was created. Otherwise it may still be missing, and `interfaceMade`
   * follows.
   */
  async #openGateway(network: NatNetwork, exists: boolean): Promise<void> {
    const { interfaceName, transitName, internal, ipv4, ipv6 } = network;
    // The first packets to and from another host's range arrive as soon as there is a route.
    for (const name of [interfaceName, transitName]) if (name !== undefined) this.#forwarding.openGateway(name, routed([network]));
    if (ipv4 !== null) {
      this.#forwarding.routeLocalnet(interfaceName);
      this.#forwarding.allowOtherSources(interfaceName);
      // Another host's packets may be encapsulated even if this host's packets to it aren't.
      if (transitName !== undefined) this.#forwarding.allowOtherSources(transitName);
    }
    if (ipv6 !== null && transitName !== undefined) this.#forwarding.retryNextHops(transitName);
    if (ipv6 === null || internal) return;
    await this.#native.routeLoopbackIpv6(null, interfaceName).catch((error: Error & { code?: string }) => {
      if (!exists && error.code === "ENODEV") return;
      this.#log("warn", "ports published for IPv6 can't be reached at ::1", { interfaceName, error: error.message });
    });
  }
}
