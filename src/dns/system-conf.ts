// The host's DNS servers on a system that has them elsewhere than in resolv.conf (src/system/resolvers.ts). A reading takes time, so
// queries use the last good one. Until there is one, the file counts.
import type { DnsServers, ReadSystemDns, SystemDns } from "../system/resolvers.ts";
import { HostConf, type ResolvConf } from "./resolv-conf.ts";

export class SystemConf extends HostConf {
  readonly #read: ReadSystemDns;
  #last: SystemDns | undefined;

  constructor(path: string, read: ReadSystemDns) {
    super(path);
    this.#read = read;
  }

  /** Rejects if the reading fails, and changes nothing then. */
  async refresh(): Promise<void> {
    this.#last = await this.#read();
  }

  override get current(): ResolvConf {
    if (this.#last === undefined) return super.current;
    return { servers: this.#last.servers.addresses, search: this.#last.search, options: [] };
  }

  override get text(): string {
    return JSON.stringify(this.#last ?? super.current);
  }

  /** A domain's names never go to other servers, even if its own are silent. They may be secret. */
  override serversFor(name: string): DnsServers {
    if (this.#last === undefined) return super.serversFor(name);
    const match = this.#last.domains.find(({ domain }) => name === domain || name.endsWith(`.${domain}`));
    return (match ?? this.#last).servers;
  }
}
