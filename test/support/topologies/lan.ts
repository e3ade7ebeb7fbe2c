// A host on a LAN, whose router may serve DHCP.
//
//   host: eth0 10.70.0.9, fd70::9 ── veth ── router: lan0 10.70.0.1, fd70::1
import { existsSync, mkdtempSync, readFileSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import type { Background, Host, Lab } from "../hosts.ts";

export const LAN = ["--subnet", "10.70.0.0/24", "--gateway", "10.70.0.1", "--ip-range", "10.70.0.32/27"];
export const LAN6 = ["--ipv6", "--subnet", "fd70::/64", "--gateway", "fd70::1", "--ip-range", "fd70::100/120"];

export async function hostOnLan(lab: Lab): Promise<{ host: Host; router: Host }> {
  const [host, router] = [await lab.host("h"), await lab.host("r")];
  await lab.wire([host, "eth0", "10.70.0.9/24", "fd70::9/64"], [router, "lan0", "10.70.0.1/24", "fd70::1/64"], 1500);
  await host.ip("route add default via 10.70.0.1\nroute add default via fd70::1");
  return { host, router };
}

/** dnsmasq. */
export class DhcpServer {
  readonly #lab: Lab;
  readonly #host: Host;
  readonly #folder = mkdtempSync(join(tmpdir(), "weft-t"));
  #program: Background | undefined;

  constructor(lab: Lab, host: Host) {
    [this.#lab, this.#host] = [lab, host];
    lab.defer(() => rmSync(this.#folder, { recursive: true }));
  }

  /** `range`: the first and the last address. Clients have to renew after `renewS`. `options`: DHCP options or flags of dnsmasq. */
  async start(range: string, renewS = 1800, lease = "1h", options: readonly string[] = []): Promise<void> {
    await this.stop();
    this.#program = this.#lab.background(this.#host, [
      ...["dnsmasq", "--no-daemon", "--conf-file=/dev/null", "--no-resolv", "--no-hosts", "--no-ping", "--dhcp-authoritative"],
      ...[`--dhcp-range=${range},${lease}`, `--dhcp-option=option:T1,${renewS}`, `--dhcp-leasefile=${join(this.#folder, "leases")}`],
      ...options.map((option) => (option.startsWith("--") ? option : `--dhcp-option=${option}`)),
    ]);
    await this.#program.until(/DHCP, IP range/);
  }

  async stop(): Promise<void> {
    await this.#program?.end();
  }

  /** How many messages of this type it has logged for a client's address. */
  count(type: string, address: string): number {
    return this.#program!.stderr.split("\n").filter((line) => line.includes(`DHCP${type}(`) && line.includes(` ${address} `)).length;
  }

  /** The addresses by the clients' names. */
  leases(): Record<string, string> {
    const file = join(this.#folder, "leases");
    const lines = existsSync(file) ? readFileSync(file, "utf8").split("\n").filter(Boolean) : [];
    return Object.fromEntries(lines.map((line) => line.split(" ")).map(([, , address, name]) => [name!, address!]));
  }
}
