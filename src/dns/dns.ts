// The embedded DNS: a resolver at 127.0.0.11 in each sandbox's namespace, over UDP and TCP, and the files that refer to it.
//
// Answers are computed from records when a query arrives. The names of a network are cached until any record changes, so the commit that
// removes a sandbox also removes its names.
import { setImmediate as turn } from "node:timers/promises";
import type { Clock } from "../base/clock.ts";
import { WeftError } from "../base/errors.ts";
import type { Job } from "../base/jobs.ts";
import { type Diagnostic, diagnostic, option, remedy } from "../diagnostics/diagnostic.ts";
import type { ChangingHost } from "../host/host-watch.ts";
import { CONTAINER_RESOLVER_ADDRESS } from "../net/resolver-addresses.ts";
import { isIpv6 } from "../net/text.ts";
import type { LoopbackService, Native } from "../ports/native.ts";
import { isNetfilterError } from "../ports/port.ts";
import type { EngineNames, EngineView } from "../records/engine-names.ts";
import { ipv6Of } from "../records/ipv6.ts";
import { ownFiles } from "../records/own-files.ts";
import { type ExtraHost, type Id, isServedByEngine, type SandboxRecord } from "../records/records.ts";
import { afterNeighbours, beforeDocker, withoutDenial } from "./before-docker.ts";
import type { DockerResolver } from "./docker-resolver.ts";
import { hostResolvConf, plainResolvConf, resolvedHosts, SandboxFiles, sandboxHosts, sandboxResolvConf } from "./files.ts";
import { Forwarder } from "./forwarder.ts";
import { type FrontKind, type FrontNative, Fronts } from "./fronts.ts";
import { DnsHelper, type DnsHelperOptions } from "./helper/helper.ts";
import { namesBeyondDocker } from "./helper/snapshot.ts";
import { DNS_TABLE, Listeners, type Service, SILENT } from "./listeners.ts";
import { HOST_GATEWAY, type LookupLimits, type NameRecords, type NameService, type WhereTo } from "./names.ts";
import { HostConf } from "./resolv-conf.ts";
import { LOCAL_TTL_S } from "./resolver.ts";
import { ownAddresses, Resolvers } from "./resolvers.ts";
import type { Answering, Serving } from "./server.ts";
import { type Connect, type SocketSource, socketExchange } from "./transport.ts";
import type { NetworkNames } from "./zone.ts";

/** Unused addresses, for the host's default routes: a server on its loopback may query any other server. */
const ANYWHERE = ["203.0.113.1", "2001:db8::1"];
/** After writing the files of this many sandboxes, other work gets a turn. */
const SANDBOXES_AT_ONCE = 20;
/** How long the DNS helper repeats an answer that only depends on records, unless they change. */
const REPEATED_S = 3600;

export interface EmbeddedDnsOptions {
  readonly native: SocketSource &
    FrontNative &
    DnsHelperOptions["native"] &
    Pick<Native, "addresses" | "filesContain" | "openLoopbackService" | "openLoopbackServices" | "removeLoopbackService" | "nextHops">;
  readonly stateDir: string;
  /** The host's file, with the servers for names that no sandbox has. */
  readonly resolvConfPath: string;
  readonly clock: Clock;
  /** For how long names are resolved while the daemon is down or hung. Default: 0. */
  readonly outageS?: number;
  /**
   * For a daemon in its own namespaces: how it connects from the host's, and the address at which it answers for the host's servers
   * (forwarder.ts).
   */
  readonly outside?: { readonly connect: Connect; readonly forwarder: string | null } | null;
  /** The addresses for `host-gateway`, if they aren't those of a network's gateway. */
  readonly hostAddresses?: () => readonly string[];
  readonly warn?: (message: string, fields: Readonly<Record<string, unknown>>) => void;
}

const LEAK =
  "the kernel refuses the rules that block Docker's resolver, so the container can look up any name, and can't reach the listed ones";
const NO_FRONT =
  "the container can't resolve services and other hosts' containers, because redirecting its DNS needs Linux 5.12 and nf_tables";

export class EmbeddedDns implements NameService {
  /** Gets each answer to a sandbox, except those that the helper repeats. */
  onAnswer: ((sandbox: Id, message: Uint8Array) => void) | null = null;
  readonly #options: EmbeddedDnsOptions;
  readonly #files: SandboxFiles;
  readonly #resolvers: Resolvers;
  readonly #listeners: Listeners;
  readonly #hostConf: HostConf;
  readonly #forwarder: Forwarder | null;
  readonly #fronts: Fronts;
  readonly #helper: DnsHelper;
  #engine: EngineNames | null = null;
  #limits: (id: Id) => LookupLimits | null = () => null;
  /** Warnings about containers in which the kernel has refused the rules of fronts.ts. */
  readonly #frontWarnings = new Map<Id, Diagnostic>();
  #records: NameRecords | undefined;
  /** The host settings that the sandboxes' files were written with. */
  #hostText = "";
  /** The host's routes to its servers, when they were last checked. */
  #nextHops = "";
  #hostAddresses: readonly string[] = [];
  readonly #checks: Job[] = [];
  #onHostSearch: () => Promise<void> = async () => {};
  #onFlush: () => void = () => {};

  constructor(options: EmbeddedDnsOptions) {
    this.#options = options;
    this.#files = new SandboxFiles(options.stateDir, options.native, (message) => options.warn?.(message, {}));
    const { outside = null } = options;
    this.#hostConf = new HostConf(options.resolvConfPath, { forwarder: outside?.forwarder ?? null });
    const { native, clock, warn } = options;
    this.#resolvers = new Resolvers({
      exchange: socketExchange(native, outside?.connect),
      clock,
      warn,
      hostConf: this.#hostConf,
      hostAddresses: () => this.#hostAddresses,
      records: () => this.#followed,
      limits: (id) => this.#limits(id),
      engineView: (id) => this.#engineView(id),
    });
    this.#helper = new DnsHelper({ native, warn, stateDir: options.stateDir, outageS: options.outageS ?? 0 });
    this.#listeners = new Listeners({
      native,
      resolverOf: (id) => this.#noting(id, this.#resolvers.of(id)),
      helped: (sandbox, sockets) => this.#serve(sandbox, sockets, this.#resolvers.of(sandbox.id), false),
      attachments: (id) => this.#followed.attachments(id),
    });
    this.#fronts = new Fronts(options.native, (container, sockets, docker) => {
      const { id } = container;
      const answering = afterNeighbours(docker === null ? this.#frontResolver(id) : this.#beforeDocker(id, docker), () => {
        const sandbox = this.#followed.sandbox(id);
        return (sandbox && this.#engine?.awaitNeighbours(sandbox)) ?? null;
      });
      return this.#serve(container, sockets, answering, docker !== null);
    });
    const open = (address: string) => this.#listeners.openHere(address);
    this.#forwarder = outside === null ? null : new Forwarder({ resolver: this.#resolvers.ofHost(), open, address: outside.forwarder });
  }

  /** Passes the answers to `onAnswer` too. */
  #noting(id: Id, answering: Answering): Answering {
    const noted = (message: Uint8Array | null): Uint8Array | null => {
      if (message !== null) this.onAnswer?.(id, message);
      return message;
    };
    return {
      answer: (bytes, overTcp) => {
        const message = answering.answer(bytes, overTcp);
        return this.onAnswer === null ? message : message instanceof Promise ? message.then(noted) : noted(message);
      },
    };
  }

  #serve({ id, namespacePath }: SandboxRecord, sockets: LoopbackService, answering: Answering, isBeforeDocker: boolean): Serving {
    const isLimited = (): boolean => this.#resolvers.isRestricted(id);
    const local = this.#resolvers.local(id);
    return this.#helper.serve({
      namespacePath,
      sockets,
      answering: this.#noting(id, answering),
      isLimited,
      lifetimeS: (query, isPrompt) => {
        if (this.#followed.sandbox(id) === undefined || this.#limits(id) !== null) return 0;
        // Docker's events may be late or missing.
        if (isBeforeDocker) return local.answerLocally(query, false) === null ? 0 : LOCAL_TTL_S;
        return isPrompt ? REPEATED_S : 0;
      },
      outlook: () => {
        const sandbox = this.#followed.sandbox(id);
        return sandbox === undefined ? null : this.#resolvers.outlook(id, isBeforeDocker ? { engine: this.#engine?.known(sandbox) } : null);
      },
      learn: () => this.#learnForHelper(id),
    });
  }

  /** Docker's other networks only matter to the helper if one of their names could hide one of Weft's. */
  #learnForHelper(id: Id): Promise<void> | null {
    const sandbox = this.#followed.sandbox(id);
    if (sandbox === undefined || !isServedByEngine(sandbox)) return null;
    const mayHide = [...this.#resolvers.zones(id).values()].some((zone) => namesBeyondDocker(zone).size > 0);
    return mayHide ? this.#askEngine(sandbox) : null;
  }

  /** Asks Docker for the container's neighbours, and then updates the DNS helper. Null: there is nothing to wait for. */
  #askEngine(sandbox: SandboxRecord): Promise<void> | null {
    const asking = this.#engine?.learn(sandbox) ?? null;
    void asking?.then(() => this.#helper.learned());
    return asking;
  }

  /** Takes over from the previous daemon's DNS helper. Call this when the cluster's names are known, and Docker can be asked. */
  async resume(): Promise<void> {
    await this.#helper.resume(() => [...this.#followed.sandboxes()].flatMap(({ id }) => this.#learnForHelper(id) ?? []));
  }

  /** Leaves all queries to the DNS helper. Call this first when the daemon stops, while it still knows all names. */
  async leave(): Promise<void> {
    await this.#helper.drain();
    await this.#helper.stop();
  }

  /** Changes `outageS` of the options. Neither may be 0. */
  allowOutages(seconds: number): void {
    this.#helper.allowOutages(seconds);
  }

  /** Call this before the first `open`. */
  follow(records: NameRecords, host?: ChangingHost): void {
    this.#records = records;
    this.#hostText = this.#hostConf.text;
    void this.#forwarder?.follow(this.#hostConf.current.servers);
    if (host === undefined) return;
    this.#checks.push(host.follow(["resolver"], "resolv-conf", () => this.#followHost()));
    this.#checks.push(host.follow(["addresses", "routes"], "name-server-routes", () => this.#followRoutes()));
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
    return this.#resolvers.addressesOf(id, name);
  }

  lookUp(id: Id, names: readonly string[]): Promise<void> {
    return this.#resolvers.lookUp(id, names);
  }

  async whereTo(id: Id, question: WhereTo): ReturnType<Resolvers["whereTo"]> {
    await this.#learn(id);
    return await this.#resolvers.whereTo(id, question);
  }

  isForgeable(id: Id): boolean {
    return this.#resolvers.isForgeable(id);
  }

  searchOf(id: Id): readonly string[] {
    return this.#resolvers.searchOf(id);
  }

  engineNames(id: Id): readonly string[] | null {
    const networks = this.#engineView(id)?.networks ?? [];
    return networks.some(({ allNames }) => allNames === undefined) ? null : networks.flatMap(({ allNames }) => allNames ?? []);
  }

  foreignNames(id: Id): readonly string[] {
    return this.#resolvers.foreignNames(id);
  }

  isNeighbour(id: Id, name: string): boolean {
    return this.#resolvers.isNeighbour(id, name);
  }

  namesOf(address: string): readonly string[] {
    return this.#resolvers.lookedUp.of(address);
  }

  /** Adds names that are visible to all sandboxes. */
  addNames(names: NetworkNames): void {
    this.#resolvers.addNames(names);
  }

  /** Answers at an address in the daemon's own namespace as if in the sandbox, until the sandbox is removed. */
  async answerAt(address: string, sandbox: Id): Promise<void> {
    await this.#listeners.answerAt(address, sandbox);
  }

  /** Clears the cache of answers, and returns how many there were. */
  flush(): number {
    const count = this.#resolvers.flush();
    this.#helper.flush();
    this.#onFlush();
    return count;
  }

  async #followHost(): Promise<void> {
    const { text } = this.#hostConf;
    if (text === this.#hostText) return;
    this.#hostText = text;
    this.flush();
    await this.#forwarder?.follow(this.#hostConf.current.servers);
    let written = 0;
    for (const { id } of [...this.#followed.sandboxes()]) {
      // The sandbox may have been removed since the last step.
      const sandbox = this.#followed.sandbox(id);
      if (sandbox === undefined || !ownFiles(sandbox).resolvConf || !this.#files.has(id)) continue;
      const [answers, served] = [this.#answersFor(sandbox), this.#listeners.has(id)];
      // If it should have a resolver but has none, `open` is in progress, and reads the new settings.
      if (answers && !served && this.#listeners.warning(id) === null) continue;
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
    // A second table would take the queries from the previous helper.
    const isPassing = isServedByEngine(sandbox) && this.#limits(sandbox.id) === null && this.#fronts.kindOf(sandbox.id) === undefined;
    const later = async (): Promise<void> => {
      const still = this.#followed.sandbox(sandbox.id);
      if (still !== undefined && this.#files.has(still.id)) await this.#followFront(still).catch(() => {});
    };
    if (isPassing && this.#helper.postpone(later)) return;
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
        throw new WeftError("UNAVAILABLE", `cannot block Docker's resolver in container ${name}: ${reason}`, { cause: error });
      if (this.#options.native.namespaceInode(namespacePath) === null) return;
      const advice = remedy`start ${isExclusive ? "the container" : "it"} with ${option("dns", CONTAINER_RESOLVER_ADDRESS)}`;
      this.#frontWarnings.set(id, diagnostic("dns-not-redirected", name)`${isExclusive ? LEAK : NO_FRONT} (${reason}): ${advice}`);
    }
  }

  /** The container, if Weft answers instead of its engine. */
  #replacing(id: Id): SandboxRecord | undefined {
    return this.#fronts.kindOf(id) === "exclusive" ? this.#followed.sandbox(id) : undefined;
  }

  /** Null: there is nothing to wait for. */
  #learn(id: Id): Promise<void> | null {
    const sandbox = this.#replacing(id);
    return sandbox === undefined ? null : this.#askEngine(sandbox);
  }

  #engineView(id: Id): EngineView | undefined {
    const sandbox = this.#replacing(id);
    return sandbox && this.#engine?.known(sandbox);
  }

  /** Reports whether Docker has yet to tell some names on the container's other networks, as after a restart of the daemon. */
  #lacksNames(id: Id): boolean {
    return Boolean(this.#engine && this.#replacing(id)?.foreign?.length) && this.#engineView(id)?.isPartial !== false;
  }

  #beforeDocker(id: Id, docker: DockerResolver): Answering {
    const sandbox = (): SandboxRecord | undefined => this.#followed.sandbox(id);
    const known = (): EngineView | undefined => sandbox() && this.#engine?.known(sandbox()!);
    return beforeDocker({
      ...{ docker, own: this.#resolvers.local(id), informed: this.#resolvers.local(id, known) },
      networks: () => (sandbox() === undefined ? null : this.#resolvers.view(id).networks),
      isContested: (name) => {
        const project = sandbox() && this.#resolvers.view(id).project;
        return project?.isContested(project.unqualified(name)) === true;
      },
      learn: async () => {
        await this.#askEngine(sandbox()!);
        return known() !== undefined;
      },
    });
  }

  #frontResolver(id: Id): Answering {
    // If another driver's network has the default route, the list doesn't apply to the container's traffic, so it needs all names.
    const limits = (): LookupLimits | null => {
      const own = this.#limits(id);
      const isBypassed = this.#followed.sandbox(id)?.foreign?.some(({ defaultRoutes }) => defaultRoutes.length > 0);
      return own !== null && isBypassed ? { ...own, mayAsk: () => true } : own;
    };
    const resolver = this.#resolvers.of(id, limits);
    return {
      answer: (bytes, overTcp) => {
        // The container may have ended in the meantime.
        const answer = () => (this.#followed.sandbox(id) === undefined ? null : resolver.answer(bytes, overTcp));
        const honest = () => (this.#lacksNames(id) ? withoutDenial(bytes, answer()) : answer());
        const learnt = () => this.#learn(id)?.then(honest) ?? honest();
        const sandbox = this.#followed.sandbox(id);
        // Programs give up after "no such name", but repeat a query that has no answer.
        return (sandbox && this.#engine?.awaitLists(sandbox))?.then((areKnown) => (areKnown ? learnt() : null)) ?? learnt();
      },
    };
  }

  async open(sandbox: SandboxRecord): Promise<void> {
    await this.#followFront(sandbox);
    await this.#writeFiles(sandbox, this.#answersFor(sandbox) ? await this.#listeners.serve(sandbox) : SILENT);
  }

  async prepare(sandboxes: readonly SandboxRecord[]): Promise<void> {
    await this.#helper.adopt();
    await this.#listeners.prepare(sandboxes.filter((sandbox) => sandbox.machine === undefined && this.#answersFor(sandbox)));
  }

  async refresh(sandbox: SandboxRecord): Promise<void> {
    await this.#followFront(sandbox);
    const answers = this.#answersFor(sandbox);
    // A virtual machine's resolver addresses depend on its networks.
    const stays = this.#listeners.has(sandbox.id) && sandbox.machine === undefined;
    // resolv.conf must not refer to a resolver that isn't running.
    const service = !answers ? SILENT : stays ? { answers, ipv6: null } : await this.#listeners.serve(sandbox);
    await this.#writeFiles(sandbox, service);
    if (!answers && this.#listeners.has(sandbox.id)) await this.#listeners.endServing(sandbox);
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

  warning(id: Id): Diagnostic | null {
    const ofFront = this.#frontWarnings.get(id);
    return ofFront === undefined || this.#onlyAsksWeft(id) ? this.#listeners.warning(id) : ofFront;
  }

  /** Reports whether the container's `--dns` makes the rules unnecessary. False until its engine has answered. */
  #onlyAsksWeft(id: Id): boolean {
    const sandbox = this.#followed.sandbox(id);
    const servers = sandbox && this.#engine?.known(sandbox)?.dns.servers;
    if (sandbox && !servers) void this.#askEngine(sandbox);
    return servers?.length === 1 && servers[0] === CONTAINER_RESOLVER_ADDRESS;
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
    return sandboxHosts(hostname, ownAddresses(this.#followed, sandbox), this.#followed.links(id), { domainname, extra, ipv6 });
  }

  extraHosts(sandbox: SandboxRecord): readonly ExtraHost[] {
    const { id, extraHosts } = sandbox;
    if (extraHosts.length === 0) return [];
    const hasIpv6 = ownAddresses(this.#followed, sandbox).some((one) => one.ipv6 !== null);
    const ofHost = this.#options.hostAddresses?.().filter((address) => hasIpv6 || !isIpv6(address));
    const given = extraHosts.flatMap((one) =>
      one.address === HOST_GATEWAY && ofHost !== undefined ? ofHost.map((address) => ({ ...one, address })) : [one],
    );
    const networks = this.#followed.attachments(id).map(({ network }) => network);
    return resolvedHosts(given, networks, this.#followed.defaultBridge?.());
  }

  async close(sandbox: SandboxRecord, namespaceStays: boolean): Promise<void> {
    this.#listeners.close(sandbox.id);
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
    void this.#helper.stop();
    this.#listeners.stop();
    this.#fronts.stop();
    this.#forwarder?.close();
  }

  get #followed(): NameRecords {
    if (this.#records === undefined) throw new Error("the name service has no records yet");
    return this.#records;
  }
}
