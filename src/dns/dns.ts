// The embedded DNS: a resolver at 127.0.0.11 in each sandbox's namespace, over UDP and TCP, and the files that refer to it.
//
// Answers are computed from records when a query arrives. The names of a network are cached until any record changes, so the commit that
// removes a sandbox also removes its names.
import { randomInt } from "node:crypto";
import { setImmediate as turn } from "node:timers/promises";
import type { Clock } from "../base/clock.ts";
import { WeftError } from "../base/errors.ts";
import { OWN_NAMESPACE } from "../base/paths.ts";
import type { Repeated } from "../base/repeat.ts";
import { descriptorLimit } from "../config/defaults.ts";
import type { ChangingHost } from "../host/host-watch.ts";
import { SERVICE_IPV4, SERVICE_RESOLVER_IPV6 } from "../net/service-addresses.ts";
import { bareAddress, isIpv6 } from "../net/text.ts";
import type { LoopbackService, Native } from "../ports/native.ts";
import { isNetfilterError } from "../ports/port.ts";
import type { EngineNames, EngineView } from "../records/engine-names.ts";
import { ipv6Of } from "../records/ipv6.ts";
import { ownFiles } from "../records/own-files.ts";
import { type EndpointRecord, type ExtraHost, type Id, isServedByEngine, type SandboxRecord } from "../records/records.ts";
import { afterNeighbours, beforeDocker } from "./before-docker.ts";
import { AnswerCache } from "./cache.ts";
import type { DockerResolver } from "./docker-resolver.ts";
import { withEngineDns, withEngineNames } from "./engine-view.ts";
import { hostResolvConf, plainResolvConf, resolvedHosts, SandboxFiles, sandboxHosts, sandboxResolvConf } from "./files.ts";
import { type FrontKind, type FrontNative, Fronts } from "./fronts.ts";
import { addressText } from "./limited.ts";
import { LookedUpNames } from "./looked-up.ts";
import { TYPE } from "./message.ts";
import { HOST_GATEWAY, type LookupLimits, type NameRecords, type NameService, type WhereTo } from "./names.ts";
import { SharedLimit } from "./query-limits.ts";
import { HostConf, patienceMs } from "./resolv-conf.ts";
import { Resolver, type ResolverOptions, type View } from "./resolver.ts";
import { type Answering, ResolverServer } from "./server.ts";
import { StandIn } from "./stand-in.ts";
import { type Connect, type SocketSource, socketExchange } from "./transport.ts";
import { GUEST_RESOLVER_ADDRESS, RESOLVER_ADDRESS, type Server, upstreamServers } from "./upstream.ts";
import { IO_TIMEOUT_MS, UpstreamQueries } from "./upstream-queries.ts";
import { answerTo, whereTo } from "./where-to.ts";
import { addressesOf, findHosts, type NetworkNames, networkNames, seenFrom, withLinks } from "./zone.ts";

const DNS_PORT = 53;
/** The nftables table in the sandbox's namespace. */
export const DNS_TABLE = "weft_dns";
/** Unused addresses, for the host's default routes: a server on its loopback may query any other server. */
const ANYWHERE = ["203.0.113.1", "2001:db8::1"];
/** After writing the files of this many sandboxes, other work gets a turn. */
const SANDBOXES_AT_ONCE = 20;

export interface EmbeddedDnsOptions {
  readonly native: SocketSource &
    FrontNative &
    Pick<Native, "addresses" | "filesContain" | "openLoopbackService" | "openLoopbackServices" | "removeLoopbackService" | "nextHops">;
  readonly stateDir: string;
  /** The host's file, with the servers for names that no sandbox has. */
  readonly resolvConfPath: string;
  readonly clock: Clock;
  /**
   * For a daemon in its own namespaces: how it connects from the host's, and the address at which it answers for the host's servers
   * (stand-in.ts).
   */
  readonly outside?: { readonly connect: Connect; readonly standIn: string | null } | null;
  /** The addresses for `host-gateway`, if they aren't those of a network's gateway. */
  readonly hostAddresses?: () => readonly string[];
  readonly warn?: (message: string, fields: Readonly<Record<string, unknown>>) => void;
}

/** What listens at the resolver's address in a sandbox. */
interface Service {
  readonly answers: boolean;
  /** Whether the loopback interface has ::1; null: not read yet. */
  readonly ipv6: boolean | null;
}

const placeIn = ({ namespacePath: namespace }: SandboxRecord, address: string) => ({
  namespace,
  address,
  port: DNS_PORT,
  table: DNS_TABLE,
});

const LEAK =
  "the kernel refuses the rules that close Docker's resolver, which can look up any name: start the container with --dns 127.0.0.12";
const NO_FRONT =
  "the container can't resolve services and other hosts' containers, because redirecting its DNS needs Linux 5.12 and nf_tables: start it with --dns 127.0.0.12";

const SILENT: Service = { answers: false, ipv6: null };

export class EmbeddedDns implements NameService {
  readonly #options: EmbeddedDnsOptions;
  readonly #files: SandboxFiles;
  readonly #cache: AnswerCache;
  readonly #lookedUp = new LookedUpNames();
  readonly #upstream: UpstreamQueries;
  readonly #hostConf: HostConf;
  /** A query in progress needs one socket, or up to three if servers are silent. */
  readonly #upstreamLimit = new SharedLimit(Math.floor(descriptorLimit() / 4), IO_TIMEOUT_MS);
  readonly #servers = new Map<Id, readonly ResolverServer[]>();
  /** The sockets that `prepare` opened, until `open` uses them. */
  readonly #prepared = new Map<Id, LoopbackService>();
  /** Resolvers at other addresses, by the sandbox that they answer for. */
  readonly #elsewhere = new Map<Id, ResolverServer>();
  readonly #zones = new Map<Id, NetworkNames>();
  /** Names visible to all sandboxes, looked up before those of their networks. */
  readonly #added: NetworkNames[] = [];
  readonly #standIn: StandIn | null;
  readonly #fronts: Fronts;
  #engine: EngineNames | null = null;
  #limits: (id: Id) => LookupLimits | null = () => null;
  /** What doesn't work, by sandbox. */
  readonly #warnings = new Map<Id, string>();
  /** Warnings about containers in which the kernel has refused the rules of fronts.ts. */
  readonly #frontWarnings = new Map<Id, string>();
  #zonesGeneration = -1;
  #records: NameRecords | undefined;
  /** The host settings that the sandboxes' files were written with. */
  #hostText = "";
  /** The host's routes to its servers, when they were last checked. */
  #nextHops = "";
  #hostAddresses: readonly string[] = [];
  readonly #checks: Repeated[] = [];
  #onHostSearch: () => Promise<void> = async () => {};
  #onFlush: () => void = () => {};

  constructor(options: EmbeddedDnsOptions) {
    this.#options = options;
    this.#files = new SandboxFiles(options.stateDir, options.native, (message) => options.warn?.(message, {}));
    this.#cache = new AnswerCache(options.clock);
    const { outside = null } = options;
    this.#hostConf = new HostConf(options.resolvConfPath, { standIn: outside?.standIn ?? null });
    this.#upstream = new UpstreamQueries({
      exchange: socketExchange(options.native, outside?.connect),
      clock: options.clock,
      random: (bound) => randomInt(bound),
      ...(options.warn === undefined ? {} : { warn: options.warn }),
    });
    this.#fronts = new Fronts(options.native, (id, docker) =>
      afterNeighbours(docker === null ? this.#frontResolver(id) : this.#beforeDocker(id, docker), () => {
        const sandbox = this.#followed.sandbox(id);
        return (sandbox && this.#engine?.awaitNeighbours(sandbox)) ?? null;
      }),
    );
    const open = (address: string) => this.#openHere(address);
    this.#standIn = outside === null ? null : new StandIn({ resolver: this.#hostResolver(), open, address: outside.standIn });
  }

  /** Call this before the first `open`. */
  follow(records: NameRecords, host?: ChangingHost): void {
    this.#records = records;
    this.#hostText = this.#hostConf.text;
    void this.#standIn?.follow(this.#hostConf.current.servers);
    if (host === undefined) return;
    this.#checks.push(host.follow(["resolver"], "the host's resolv.conf", () => this.#followHost()));
    this.#checks.push(host.follow(["addresses", "routes"], "the routes to the host's name servers", () => this.#followRoutes()));
  }

  /**
   * Most homes and cafes have a server at 192.168.1.1, and each gives different answers. So servers behind another route count as other
   * servers, and so do servers whose route was gone for a while.
   */
  async #followRoutes(): Promise<void> {
    this.#hostAddresses = (await this.#options.native.addresses(null)).map(({ address }) => address);
    const { current, behindStub } = this.#hostConf;
    const servers = [...current.servers, ...behindStub.servers].filter((address) => !address.includes("%"));
    const nextHops = JSON.stringify(await this.#options.native.nextHops(null, [...servers, ...ANYWHERE]));
    if (nextHops === this.#nextHops) return;
    const isFirst = this.#nextHops === "";
    this.#nextHops = nextHops;
    if (!isFirst) this.flush();
  }

  /** Calls `flushed` when names may lead elsewhere, because the host has other servers or the cache was cleared. */
  onFlush(flushed: () => void): void {
    this.#onFlush = flushed;
  }

  /** `limits`: what a sandbox can look up; null: everything. */
  limitBy(limits: (id: Id) => LookupLimits | null): void {
    this.#limits = limits;
  }

  /** `engine`: what Docker knows about the containers in which Weft answers for it. */
  askEngine(engine: EngineNames): void {
    this.#engine = engine;
  }

  /** The addresses that a name leads to in the sandbox, if it is one of Weft's. */
  addressesOf(id: Id, name: string): string[] {
    const found = this.#followed.sandbox(id) === undefined ? null : findHosts(this.#view(id).networks, name);
    return (["ipv4", "ipv6"] as const).flatMap((family) => (found === null ? [] : addressesOf(found, family).map(addressText)));
  }

  async lookUp(id: Id, names: readonly string[]): Promise<void> {
    const resolver = this.#resolver(id);
    await Promise.all(names.flatMap((name) => [TYPE.A, TYPE.AAAA].map((type) => answerTo(resolver, name, type))));
  }

  async whereTo(id: Id, question: WhereTo): ReturnType<typeof whereTo> {
    await this.#learn(id);
    if (this.#followed.sandbox(id) === undefined) return null;
    // Answers from these open nothing, and keep nothing open.
    if (this.#upstreamServers(id).some(({ isForgeable }) => isForgeable)) return { addresses: [], ttlS: 0 };
    return await whereTo(this.#resolver(id, null), question);
  }

  namesOf(address: string): readonly string[] {
    return this.#lookedUp.of(address);
  }

  /** Adds names that are visible to all sandboxes. */
  addNames(names: NetworkNames): void {
    this.#added.push(names);
  }

  /** Answers at an address in the daemon's own namespace as if in the sandbox, until the sandbox is removed. */
  async answerAt(address: string, sandbox: Id): Promise<void> {
    this.#elsewhere.set(sandbox, await ResolverServer.start(this.#resolver(sandbox), await this.#openHere(address)));
  }

  #openHere(address: string): Promise<LoopbackService> {
    const place = { namespace: OWN_NAMESPACE, address, port: DNS_PORT, table: DNS_TABLE, direct: true };
    return this.#options.native.openLoopbackService(place);
  }

  /** Clears the cache of answers, and returns how many there were. */
  flush(): number {
    const count = this.#cache.size;
    this.#cache.clear();
    this.#upstream.forget();
    this.#onFlush();
    return count;
  }

  async #followHost(): Promise<void> {
    const { text } = this.#hostConf;
    if (text === this.#hostText) return;
    this.#hostText = text;
    this.flush();
    await this.#standIn?.follow(this.#hostConf.current.servers);
    let written = 0;
    for (const { id } of [...this.#followed.sandboxes()]) {
      // The sandbox may have been removed since the last step.
      const sandbox = this.#followed.sandbox(id);
      if (sandbox === undefined || !ownFiles(sandbox).resolvConf || !this.#files.has(id)) continue;
      const [answers, served] = [this.#answersFor(sandbox), this.#servers.has(id)];
      // If it should have a resolver but has none, `open` is in progress, and reads the new settings.
      if (answers && !served && !this.#warnings.has(id)) continue;
      await this.#files.write(id, { resolvConf: this.#resolvConf(sandbox, served), hosts: null, hostname: null });
      if (++written % SANDBOXES_AT_ONCE === 0) await turn();
    }
    await this.#onHostSearch();
  }

  hostSearch(): readonly string[] {
    return this.#hostConf.current.search;
  }

  onHostSearch(changed: () => Promise<void>): void {
    this.#onHostSearch = changed;
  }

  async joining(sandbox: SandboxRecord): Promise<void> {
    await this.#withFront(sandbox, (kind) => this.#fronts.expect(sandbox, kind));
  }

  async #followFront(sandbox: SandboxRecord): Promise<void> {
    await this.#withFront(sandbox, (kind) => this.#fronts.open(sandbox, kind));
    void this.#learn(sandbox.id);
  }

  /** If the kernel refuses the rules, the container runs anyway, with a warning. */
  async #withFront(sandbox: SandboxRecord, open: (kind: FrontKind) => Promise<void>): Promise<void> {
    if (!isServedByEngine(sandbox)) return;
    const { id, name, namespacePath } = sandbox;
    const isExclusive = this.#limits(id) !== null;
    try {
      await open(isExclusive ? "exclusive" : "passing");
      this.#frontWarnings.delete(id);
    } catch (error) {
      const { message: reason } = error as Error;
      if (isExclusive && !isNetfilterError(error))
        throw new WeftError("UNAVAILABLE", `cannot close Docker's resolver in container ${name}: ${reason}`, { cause: error });
      if (this.#options.native.namespaceInode(namespacePath) === null) return;
      const warning = isExclusive ? LEAK : NO_FRONT;
      if (this.#frontWarnings.get(id) !== warning) this.#options.warn?.(warning, { sandbox: name, reason });
      this.#frontWarnings.set(id, warning);
    }
  }

  /** The container, if Weft answers instead of its engine. */
  #replacing(id: Id): SandboxRecord | undefined {
    return this.#fronts.kindOf(id) === "exclusive" ? this.#followed.sandbox(id) : undefined;
  }

  /** Null: there is nothing to wait for. */
  #learn(id: Id): Promise<void> | null {
    const sandbox = this.#replacing(id);
    return (sandbox && this.#engine?.learn(sandbox)) ?? null;
  }

  #engineView(id: Id): EngineView | undefined {
    const sandbox = this.#replacing(id);
    return sandbox && this.#engine?.known(sandbox);
  }

  #beforeDocker(id: Id, docker: DockerResolver): Answering {
    const sandbox = (): SandboxRecord | undefined => this.#followed.sandbox(id);
    const known = (): EngineView | undefined => sandbox() && this.#engine?.known(sandbox()!);
    const local = (view: () => View): Resolver => new Resolver({ ...this.#common(id), view, servers: () => [], patienceMs: () => 0 });
    return beforeDocker({
      ...{ docker, own: local(() => this.#view(id)), informed: local(() => this.#view(id, known())) },
      networks: () => (sandbox() === undefined ? null : this.#view(id).networks),
      learn: async () => {
        await this.#engine?.learn(sandbox()!);
        return known() !== undefined;
      },
    });
  }

  /** With the DNS settings that its engine has for it. */
  #sandbox(id: Id): SandboxRecord {
    return withEngineDns(this.#followed.sandbox(id)!, this.#engineView(id));
  }

  #frontResolver(id: Id): Answering {
    // As for a sandbox with a second network that has no list.
    const limits = (): LookupLimits | null => {
      const own = this.#limits(id);
      return own !== null && this.#engineView(id)?.hasOtherWayOut ? { ...own, mayAsk: () => true } : own;
    };
    const resolver = this.#resolver(id, limits);
    return {
      answer: (bytes, overTcp) => {
        // The container may have ended in the meantime.
        const answer = () => (this.#followed.sandbox(id) === undefined ? null : resolver.answer(bytes, overTcp));
        return this.#learn(id)?.then(answer) ?? answer();
      },
    };
  }

  async open(sandbox: SandboxRecord): Promise<void> {
    await this.#followFront(sandbox);
    await this.#writeFiles(sandbox, this.#answersFor(sandbox) ? await this.#serve(sandbox) : SILENT);
  }

  async prepare(sandboxes: readonly SandboxRecord[]): Promise<void> {
    const served = sandboxes.filter((sandbox) => sandbox.machine === undefined && this.#answersFor(sandbox));
    const places = served.map((sandbox) => placeIn(sandbox, this.#resolverAddresses(sandbox)[0]!));
    const opened = await this.#options.native.openLoopbackServices(places);
    for (const [i, { id }] of served.entries()) if (opened[i]) this.#prepared.set(id, opened[i]);
  }

  async refresh(sandbox: SandboxRecord): Promise<void> {
    await this.#followFront(sandbox);
    const answers = this.#answersFor(sandbox);
    // A virtual machine's resolver addresses depend on its networks.
    const stays = this.#servers.has(sandbox.id) && sandbox.machine === undefined;
    // resolv.conf must not refer to a resolver that isn't running.
    const service = !answers ? SILENT : stays ? { answers, ipv6: null } : await this.#serve(sandbox);
    await this.#writeFiles(sandbox, service);
    if (!answers && this.#servers.has(sandbox.id)) await this.#endServing(sandbox);
  }

  /**
   * Reports whether the sandbox gets a resolver. It doesn't on the host's stack, nor if its only network is the predefined bridge: that
   * network has no names, and programs ask the host's servers directly. But if the sandbox has a list of allowed names, the resolver has to
   * enforce it.
   */
  #answersFor({ id, stack }: SandboxRecord): boolean {
    if (stack.kind === "host") return false;
    if (this.#limits(id) !== null) return true;
    const attachments = this.#followed.attachments(id);
    return attachments.length === 0 || attachments.some(({ named }) => named);
  }

  async #serve(sandbox: SandboxRecord): Promise<Service> {
    try {
      const ipv6 = await this.#listen(sandbox, false);
      this.#warnings.delete(sandbox.id);
      return { answers: true, ipv6 };
    } catch (error) {
      if (!isNetfilterError(error)) {
        throw new WeftError("UNAVAILABLE", `cannot serve DNS in sandbox ${sandbox.name}: ${(error as Error).message}`, { cause: error });
      }
      return await this.#serveWithoutRules(sandbox, (error as Error).message);
    }
  }

  /**
   * For kernels without nf_tables: binds port 53 itself, which keeps programs from binding 0.0.0.0:53. If another program uses the port,
   * the sandbox has no resolver.
   */
  async #serveWithoutRules(sandbox: SandboxRecord, reason: string): Promise<Service> {
    this.#stopServing(sandbox.id);
    let warning = "this kernel has no nf_tables: programs in the sandbox can't bind port 53 on all addresses";
    let service: Service = SILENT;
    try {
      service = { answers: true, ipv6: await this.#listen(sandbox, true) };
      // If a kernel refuses these rules to users without root, there is no remedy, and few programs miss the port.
      if (process.env.WEFT_ROOTLESS !== undefined) return service;
    } catch (error) {
      warning = `this kernel has no nf_tables, and port 53 is in use (${(error as Error).message}): there is no DNS here`;
    }
    if (this.#warnings.get(sandbox.id) !== warning) this.#options.warn?.(warning, { sandbox: sandbox.name, reason });
    this.#warnings.set(sandbox.id, warning);
    return service;
  }

  /** Returns what it found out about IPv6, as in Service. */
  async #listen(sandbox: SandboxRecord, direct: boolean): Promise<boolean | null> {
    const resolver = this.#resolver(sandbox.id);
    let ipv6: boolean | null = null;
    const servers: ResolverServer[] = [];
    // The port can't be bound twice.
    if (sandbox.machine !== undefined) this.#stopServing(sandbox.id);
    try {
      for (const address of this.#resolverAddresses(sandbox)) {
        const options = { ...placeIn(sandbox, address), direct: direct || sandbox.machine !== undefined };
        const service = this.#prepared.get(sandbox.id) ?? (await this.#options.native.openLoopbackService(options));
        this.#prepared.delete(sandbox.id);
        ipv6 = service.ipv6;
        servers.push(await ResolverServer.start(resolver, service, isIpv6(address) ? 6 : 4));
      }
    } catch (error) {
      for (const server of servers) server.close();
      throw error;
    }
    this.#stopServing(sandbox.id);
    this.#servers.set(sandbox.id, servers);
    return ipv6;
  }

  /** A virtual machine asks through the interface that serves it, where no program needs the port. */
  #resolverAddresses(sandbox: SandboxRecord): string[] {
    if (sandbox.machine === undefined) return [isServedByEngine(sandbox) ? GUEST_RESOLVER_ADDRESS : RESOLVER_ADDRESS];
    const endpoints = this.#followed.attachments(sandbox.id).map(({ endpoint }) => endpoint);
    const addresses = endpoints.some(({ ipv4 }) => ipv4 !== null) ? [SERVICE_IPV4] : [];
    return endpoints.some(({ ipv6 }) => ipv6 !== null) ? [...addresses, SERVICE_RESOLVER_IPV6] : addresses;
  }

  #stopServing(id: Id): void {
    for (const server of this.#servers.get(id) ?? []) server.close();
    this.#servers.delete(id);
  }

  warning(id: Id): string | null {
    return this.#frontWarnings.get(id) ?? this.#warnings.get(id) ?? null;
  }

  async #endServing(sandbox: SandboxRecord): Promise<void> {
    this.#stopServing(sandbox.id);
    await this.#options.native.removeLoopbackService(sandbox.namespacePath, DNS_TABLE);
  }

  async #writeFiles(sandbox: SandboxRecord, { answers, ipv6: known }: Service): Promise<void> {
    const own = ownFiles(sandbox);
    let ipv6 = known ?? true;
    if (own.hosts && known === null) {
      const had = this.#files.has(sandbox.id);
      ipv6 = await this.#loopbackHasIpv6(sandbox);
      // `close` has removed them in the meantime.
      if (had && !this.#files.has(sandbox.id)) return;
    }
    await this.#files.write(sandbox.id, {
      resolvConf: own.resolvConf ? this.#resolvConf(sandbox, answers) : null,
      hosts: own.hosts ? this.#hosts(sandbox, ipv6) : null,
      hostname: own.hostname ? `${sandbox.hostname}\n` : null,
    });
  }

  /** Reads it from the namespace, which may be the user's; the kernel may also lack IPv6. */
  async #loopbackHasIpv6({ namespacePath }: SandboxRecord): Promise<boolean> {
    try {
      return (await this.#options.native.addresses(namespacePath)).some(({ address }) => address === "::1");
    } catch {
      return true; // the namespace is gone, which the next step reports
    }
  }

  #resolvConf(sandbox: SandboxRecord, answers: boolean): string {
    const search = this.#followed.lease?.(sandbox.id)?.search;
    if (answers) return sandboxResolvConf(sandbox.dns, { ...this.#hostConf.current, ...(search && { search }) });
    if (sandbox.stack.kind === "host") return hostResolvConf(sandbox.dns, this.#hostConf.current);
    const ipv6 = this.#followed.attachments(sandbox.id).some(({ endpoint }) => ipv6Of(sandbox, endpoint) !== null);
    return plainResolvConf(sandbox.dns, this.#hostConf.behindStub, ipv6);
  }

  /**
   * On the host's stack, it doesn't contain the host's lines either, as in Docker: `--add-host` may give one of these names another
   * address.
   */
  #hosts(sandbox: SandboxRecord, ipv6: boolean): string {
    const { id, hostname, domainname } = sandbox;
    const extra = this.extraHosts(sandbox);
    return sandboxHosts(hostname, this.#addresses(sandbox), this.#followed.links(id), { domainname, extra, ipv6 });
  }

  #addresses(sandbox: SandboxRecord): Pick<EndpointRecord, "ipv4" | "ipv6">[] {
    return this.#followed.attachments(sandbox.id).map(({ endpoint }) => ({ ipv4: endpoint.ipv4, ipv6: ipv6Of(sandbox, endpoint) }));
  }

  extraHosts(sandbox: SandboxRecord): readonly ExtraHost[] {
    const { id, extraHosts } = sandbox;
    if (extraHosts.length === 0) return [];
    const hasIpv6 = this.#addresses(sandbox).some((one) => one.ipv6 !== null);
    const ofHost = this.#options.hostAddresses?.().filter((address) => hasIpv6 || !isIpv6(address));
    const given = extraHosts.flatMap((one) =>
      one.address === HOST_GATEWAY && ofHost !== undefined ? ofHost.map((address) => ({ ...one, address })) : [one],
    );
    const networks = this.#followed.attachments(id).map(({ network }) => network);
    return resolvedHosts(given, networks, this.#followed.defaultBridge?.());
  }

  async close(sandbox: SandboxRecord, namespaceStays: boolean): Promise<void> {
    this.#stopServing(sandbox.id);
    this.#elsewhere.get(sandbox.id)?.close();
    this.#elsewhere.delete(sandbox.id);
    this.#warnings.delete(sandbox.id);
    this.#frontWarnings.delete(sandbox.id);
    if (isServedByEngine(sandbox)) await this.#fronts.close(sandbox, namespaceStays);
    await this.#files.remove(sandbox.id);
    if (namespaceStays && sandbox.stack.kind !== "host") await this.#options.native.removeLoopbackService(sandbox.namespacePath, DNS_TABLE);
  }

  hasFiles(id: Id): boolean {
    return this.#files.has(id);
  }

  prune(known: ReadonlySet<Id>): Promise<void> {
    return this.#files.prune(known);
  }

  /** Stops all resolvers with the daemon. Files and rules remain for the next daemon. */
  stop(): void {
    for (const checks of this.#checks) void checks.end();
    for (const id of [...this.#servers.keys()]) this.#stopServing(id);
    for (const server of this.#elsewhere.values()) server.close();
    this.#fronts.stop();
    this.#standIn?.close();
  }

  get #followed(): NameRecords {
    if (this.#records === undefined) throw new Error("the name service has no records yet");
    return this.#records;
  }

  /** `limits` null: it can look up everything, and opens nothing. */
  #resolver(id: Id, limits: (() => LookupLimits | null) | null = () => this.#limits(id)): Resolver {
    const servers = (): Server[] => this.#upstreamServers(id);
    const limited = limits === null ? {} : { limits };
    return new Resolver({ ...this.#common(id), view: () => this.#view(id), servers, ...limited, patienceMs: () => this.#patienceMs(id) });
  }

  /** Doesn't know any of Weft's names. */
  #hostResolver(): Resolver {
    const view: View = { sandbox: { dns: { servers: [], search: [], options: [] } }, networks: [] };
    const servers = (): Server[] => this.#hostConf.current.servers.map((address) => ({ address, namespacePath: null }));
    return new Resolver({ ...this.#common(""), view: () => view, servers, patienceMs: () => patienceMs(this.#hostConf.current.options) });
  }

  #common(id: Id): Pick<ResolverOptions, "upstream" | "cache" | "lookedUp" | "shared" | "random"> {
    const random = (bound: number): number => randomInt(bound);
    return { upstream: this.#upstream, cache: this.#cache, lookedUp: this.#lookedUp, shared: this.#upstreamLimit.of(id), random };
  }

  #view(id: Id, engine = this.#engineView(id)): View {
    const records = this.#followed;
    if (this.#zonesGeneration !== records.generation) {
      this.#zones.clear();
      this.#zonesGeneration = records.generation;
    }
    const named = records.attachments(id).filter((attachment) => attachment.named);
    const networks = named.map(({ network, endpoint }) => {
      let names = this.#zones.get(network.id);
      if (names === undefined) {
        names = networkNames(network, records.members(network.id), records.services?.(network.id));
        this.#zones.set(network.id, names);
      }
      return withLinks(seenFrom(names, endpoint), endpoint.links);
    });
    return {
      sandbox: this.#sandbox(id),
      networks: withEngineNames(engine, [...this.#added, ...networks]),
      isClosed: this.#isClosed(id),
    };
  }

  #upstreamServers(id: Id): Server[] {
    const endpoints = this.#addresses(this.#followed.sandbox(id)!);
    const addresses = endpoints.flatMap(({ ipv4, ipv6 }) => [ipv4, ipv6].flatMap((text) => (text === null ? [] : bareAddress(text))));
    const asker = { isClosed: this.#isClosed(id), isLimited: this.#limits(id) !== null, addresses };
    const lan = { leased: this.#followed.lease?.(id)?.dnsServers ?? [], hostAddresses: this.#hostAddresses };
    return upstreamServers(this.#sandbox(id), { ...asker, ...lan }, this.#hostConf.current.servers);
  }

  #isClosed(id: Id): boolean {
    return this.#followed.attachments(id).every(({ network }) => network.internal) && !this.#engineView(id)?.hasOtherWayOut;
  }

  #patienceMs(id: Id): number {
    const { options } = this.#sandbox(id).dns;
    return patienceMs(options.length > 0 ? options : this.#hostConf.current.options);
  }
}
