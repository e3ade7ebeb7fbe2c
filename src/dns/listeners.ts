// Opens and closes the resolver's sockets in each sandbox's network namespace.
import { WeftError } from "../base/errors.ts";
import { OWN_NAMESPACE } from "../base/paths.ts";
import { IN_USER_NAMESPACE, IS_ROOTLESS } from "../base/platform.ts";
import { command, type Diagnostic, diagnostic, remedy } from "../diagnostics/diagnostic.ts";
import { CONTAINER_RESOLVER_ADDRESS, RESOLVER_ADDRESS } from "../net/resolver-addresses.ts";
import { SERVICE_IPV4, SERVICE_RESOLVER_IPV6 } from "../net/service-addresses.ts";
import { isIpv6 } from "../net/text.ts";
import type { LoopbackService, Native } from "../ports/native.ts";
import { isNetfilterError } from "../ports/port.ts";
import { type Id, isServedByEngine, type SandboxRecord } from "../records/records.ts";
import type { NameRecords } from "./names.ts";
import { type Answering, ResolverServer, type Serving } from "./server.ts";

const DNS_PORT = 53;
/** The nftables table in the sandbox's namespace. */
export const DNS_TABLE = "weft_dns";

/** What listens at the resolver's address in a sandbox. */
export interface Service {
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

export const SILENT: Service = { answers: false, ipv6: null };

export interface ListenersOptions {
  readonly native: Pick<Native, "openLoopbackService" | "openLoopbackServices" | "removeLoopbackService">;
  readonly resolverOf: (id: Id) => Answering;
  /** Serves the sandbox's resolver together with the DNS helper, and takes ownership of the sockets. */
  readonly helped: (sandbox: SandboxRecord, sockets: LoopbackService) => Serving;
  readonly attachments: NameRecords["attachments"];
}

export class Listeners {
  readonly #options: ListenersOptions;
  readonly #servers = new Map<Id, readonly Serving[]>();
  /** The sockets that `prepare` opened, until `serve` uses them. */
  readonly #prepared = new Map<Id, LoopbackService>();
  /** Resolvers at other addresses, by the sandbox that they answer for. */
  readonly #elsewhere = new Map<Id, ResolverServer>();
  /** What doesn't work, by sandbox. */
  readonly #warnings = new Map<Id, Diagnostic>();

  constructor(options: ListenersOptions) {
    this.#options = options;
  }

  /** Reports whether a resolver listens in the sandbox. */
  has(id: Id): boolean {
    return this.#servers.has(id);
  }

  warning(id: Id): Diagnostic | null {
    return this.#warnings.get(id) ?? null;
  }

  /** Opens the sockets of many sandboxes with one call. */
  async prepare(sandboxes: readonly SandboxRecord[]): Promise<void> {
    const places = sandboxes.map((sandbox) => placeIn(sandbox, this.#resolverAddresses(sandbox)[0]!));
    const opened = await this.#options.native.openLoopbackServices(places);
    for (const [i, { id }] of sandboxes.entries()) if (opened[i]) this.#prepared.set(id, opened[i]);
  }

  async serve(sandbox: SandboxRecord): Promise<Service> {
    try {
      const ipv6 = await this.#listen(sandbox, false);
      this.#warnings.delete(sandbox.id);
      return { answers: true, ipv6 };
    } catch (error) {
      if (!isNetfilterError(error)) {
        throw new WeftError("UNAVAILABLE", `cannot serve DNS in sandbox ${sandbox.name}: ${(error as Error).message}`, { cause: error });
      }
      return await this.#serveWithoutRules(sandbox);
    }
  }

  /**
   * For kernels without nf_tables: binds port 53 itself, which keeps programs from binding 0.0.0.0:53. If another program uses the port,
   * the sandbox has no resolver.
   */
  async #serveWithoutRules(sandbox: SandboxRecord): Promise<Service> {
    this.#stopServing(sandbox.id);
    const warn = diagnostic("dns-port-shared", sandbox.name);
    const cause = `this kernel has no nf_tables${IN_USER_NAMESPACE ? " with NAT" : ""}`;
    const advice = IN_USER_NAMESPACE
      ? remedy`Run ${command("modprobe nft_nat")} on the machine that this container runs on, and restart the daemon`
      : remedy`Load it with ${command("modprobe nf_tables")}, and restart the daemon`;
    try {
      const ipv6 = await this.#listen(sandbox, true);
      // If a kernel refuses these rules to users without root, there is no remedy, and few programs miss the port.
      if (!IS_ROOTLESS)
        this.#warnings.set(sandbox.id, warn`${cause}: programs in the sandbox can't bind port 53 on all addresses. ${advice}`);
      return { answers: true, ipv6 };
    } catch (error) {
      this.#warnings.set(sandbox.id, warn`${cause}, and port 53 is in use (${error as Error}): there is no DNS here. ${advice}`);
      return SILENT;
    }
  }

  /** Returns what it found out about IPv6, as in Service. */
  async #listen(sandbox: SandboxRecord, direct: boolean): Promise<boolean | null> {
    let ipv6: boolean | null = null;
    const servers: Serving[] = [];
    // The port can't be bound twice.
    if (sandbox.machine !== undefined) this.#stopServing(sandbox.id);
    try {
      for (const address of this.#resolverAddresses(sandbox)) {
        const options = { ...placeIn(sandbox, address), direct: direct || sandbox.machine !== undefined };
        const service = this.#prepared.get(sandbox.id) ?? (await this.#options.native.openLoopbackService(options));
        this.#prepared.delete(sandbox.id);
        ipv6 = service.ipv6;
        // A helper that had port 53 itself would keep the next daemon from binding it.
        if (!options.direct) servers.push(this.#options.helped(sandbox, service));
        else servers.push(await ResolverServer.start(this.#options.resolverOf(sandbox.id), service, isIpv6(address) ? 6 : 4));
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
    if (sandbox.machine === undefined) return [isServedByEngine(sandbox) ? CONTAINER_RESOLVER_ADDRESS : RESOLVER_ADDRESS];
    const endpoints = this.#options.attachments(sandbox.id).map(({ endpoint }) => endpoint);
    const addresses = endpoints.some(({ ipv4 }) => ipv4 !== null) ? [SERVICE_IPV4] : [];
    return endpoints.some(({ ipv6 }) => ipv6 !== null) ? [...addresses, SERVICE_RESOLVER_IPV6] : addresses;
  }

  #stopServing(id: Id): void {
    for (const server of this.#servers.get(id) ?? []) server.close();
    this.#servers.delete(id);
  }

  /** Also removes the rules from the namespace. */
  async endServing(sandbox: SandboxRecord): Promise<void> {
    this.#stopServing(sandbox.id);
    await this.#options.native.removeLoopbackService(sandbox.namespacePath, DNS_TABLE);
  }

  /** Opens port 53 of an address in the daemon's own namespace. */
  openHere(address: string): Promise<LoopbackService> {
    const place = { namespace: OWN_NAMESPACE, address, port: DNS_PORT, table: DNS_TABLE, direct: true };
    return this.#options.native.openLoopbackService(place);
  }

  /** Also answers for the sandbox at an address in the daemon's own namespace. */
  async answerAt(address: string, sandbox: Id): Promise<void> {
    this.#elsewhere.set(sandbox, await ResolverServer.start(this.#options.resolverOf(sandbox), await this.openHere(address)));
  }

  /** Closes the sockets of a removed sandbox. */
  close(id: Id): void {
    this.#stopServing(id);
    this.#elsewhere.get(id)?.close();
    this.#elsewhere.delete(id);
    this.#warnings.delete(id);
  }

  stop(): void {
    for (const id of [...this.#servers.keys()]) this.#stopServing(id);
    for (const server of this.#elsewhere.values()) server.close();
  }
}
