// What changes about a machine while Weft runs on it. Few tests use these, and await what follows.
import type { Host, Lab } from "../hosts.ts";

/** DHCP gives the host another address: "192.0.2.9/24". */
export const readdress = (host: Host, interfaceName: string, from: string, to: string): Promise<string> =>
  host.ip(`address del ${from} dev ${interfaceName}\naddress add ${to} dev ${interfaceName}`);

/** The name of a machine, which may only get it after its programs have started. */
export class HostName {
  /** Starts programs that see the name. */
  readonly by: readonly string[];

  private constructor(holder: number) {
    this.by = ["nsenter", `--uts=/proc/${holder}/ns/uts`];
  }

  static async of(lab: Lab, host: Host, name: string): Promise<HostName> {
    const holder = lab.background(host, ["unshare", "--uts", "sh", "-c", 'hostname "$0"; echo ready; exec sleep infinity', name]);
    await holder.until(/ready/);
    return new HostName(holder.pid);
  }

  async set(host: Host, name: string): Promise<void> {
    await host.must([...this.by, "hostname", name]);
  }
}
