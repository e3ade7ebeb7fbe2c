// Answers in place of the host's resolvers, for a daemon in its own namespaces. Programs there read the host's resolv.conf too, and it may
// name a resolver on loopback, such as 127.0.0.53, which only exists in the host's own namespace.
import { isIpv6 } from "../net/text.ts";
import type { LoopbackService } from "../ports/native.ts";
import type { Resolver } from "./resolver.ts";
import { ResolverServer } from "./server.ts";
import { isLoopback } from "./upstream.ts";

export interface ForwarderOptions {
  readonly resolver: Resolver;
  /** Opens port 53 of an address in the daemon's namespace. */
  open(address: string): Promise<Pick<LoopbackService, "udp" | "tcp">>;
  /** Where sandboxes without their own resolver send their queries; null: nowhere. */
  readonly address: string | null;
}

export class Forwarder {
  readonly #options: ForwarderOptions;
  readonly #servers = new Map<string, ResolverServer>();
  /** Changes happen one after the other. */
  #changes: Promise<void> = Promise.resolve();

  constructor(options: ForwarderOptions) {
    this.#options = options;
  }

  /** Answers at the loopback addresses that the host's resolv.conf names. */
  follow(hostServers: readonly string[]): Promise<void> {
    const wanted = new Set([...(this.#options.address === null ? [] : [this.#options.address]), ...hostServers.filter(isLoopback)]);
    this.#changes = this.#changes.then(() => this.#serve(wanted));
    return this.#changes;
  }

  async #serve(wanted: ReadonlySet<string>): Promise<void> {
    for (const [address, server] of this.#servers) {
      if (wanted.has(address)) continue;
      server.close();
      this.#servers.delete(address);
    }
    for (const address of wanted) {
      if (this.#servers.has(address)) continue;
      try {
        const sockets = await this.#options.open(address);
        this.#servers.set(address, await ResolverServer.start(this.#options.resolver, sockets, isIpv6(address) ? 6 : 4));
      } catch {
        // The port is in use: by a program there, or by pasta, which leads to the host's resolver.
      }
    }
  }

  close(): void {
    for (const server of this.#servers.values()) server.close();
    this.#servers.clear();
  }
}
